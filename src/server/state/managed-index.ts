/** Index of managed instances by namespace, host, id and check id. */
import type { ExtensionRow } from '../../common/codec/auxiliary-table-rows.js';
import { MultiMap } from '../../common/lib/collections/multi-map.js';
import type { ManagedFilter } from '../../common/model/instance-extension.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { comparePaths, lastPathSegment } from '../../common/model/path.js';

type IndexedRow = Pick<ExtensionRow, 'path' | 'extension'>;

export class ManagedIndex {
  /** The paths of the instances, by each of their `getIndexKeys`. */
  readonly #paths = new MultiMap<string, string>();

  /** Returns the sorted paths of the instances of a namespace that match the filter. */
  find(root: string, { host, id, idPrefix = '', checkId }: ManagedFilter): string[] {
    const keys = [
      toIndexKey(root, 'all'),
      ...(host === undefined ? [] : [toIndexKey(root, 'host', host)]),
      ...(id === undefined ? [] : [toIndexKey(root, 'id', id)]),
      ...(checkId === undefined ? [] : [toIndexKey(root, 'check', checkId)]),
    ];
    const sets = keys.map((key) => this.#paths.get(key));
    const smallest = sets.reduce((a, b) => (b.size < a.size ? b : a));
    return [...smallest]
      .filter((path) => lastPathSegment(path).startsWith(idPrefix))
      .filter((path) => sets.every((set) => set.has(path)))
      .sort(comparePaths);
  }

  /** Adds or removes an instance. One that is not managed is ignored. */
  account(row: IndexedRow, delta: 1 | -1): void {
    for (const key of getIndexKeys(row))
      if (delta === 1) this.#paths.add(key, row.path);
      else this.#paths.delete(key, row.path);
  }
}

function getIndexKeys({ path, extension: { owner, health } }: IndexedRow): string[] {
  if (owner === undefined) return [];
  const root = extractNamespaceRoot(path);
  return [
    toIndexKey(root, 'all'),
    toIndexKey(root, 'host', owner.host),
    toIndexKey(root, 'id', lastPathSegment(path)),
    ...health.checks.map(({ id }) => toIndexKey(root, 'check', id)),
  ];
}

function toIndexKey(root: string, field: 'all' | 'host' | 'id' | 'check', value = ''): string {
  return `${root} ${field} ${value}`;
}
