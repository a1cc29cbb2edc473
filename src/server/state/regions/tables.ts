/** The tables of regions: the cluster's name, its links, and the services that they import. */

import {
  listRegionNames,
  type RegionLookup,
  resolveRegion,
} from '../../../common/catalog/region-lookup.js';
import { isServicesRoot, servicePath } from '../../../common/codec/instance.js';
import type { ImportRow, RegionLinkRow, RegionNameRow } from '../../../common/codec/regions.js';
import type { RollcallError } from '../../../common/model/errors.js';
import { extractNamespaceRoot, qualifyName } from '../../../common/model/namespace.js';
import { compareNames, lastPathSegment } from '../../../common/model/path.js';
import {
  type Copy,
  DEFAULT_REGION,
  type RegionLink,
  type RegionReader,
  toCopyId,
} from '../../../common/model/regions.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from '../dirty-tracking.js';
import type { ExtensionTable } from '../instance-extensions.js';
import type { NodeRecord, NodeTable } from '../node-table.js';
import { SingleRowTable } from '../single-row-table.js';

type ImportKey = Pick<ImportRow, 'root' | 'region' | 'service'>;

export function toServicePath({ root, service }: Omit<ImportKey, 'region'>): string {
  return servicePath(qualifyName(root, service));
}

/** Rows by path and region. */
export class RegionRows<Row extends RegionLinkRow | ImportRow> {
  readonly #tracker: DirtyTracker;
  readonly #getPath: (row: Row) => string;
  readonly #byPath = new Map<string, Map<string, RetainedRow<Row>>>();
  writeCount = 0;

  constructor(tracker: DirtyTracker, getPath: (row: Row) => string) {
    this.#tracker = tracker;
    this.#getPath = getPath;
  }

  get isEmpty(): boolean {
    return this.#byPath.size === 0;
  }

  has(path: string): boolean {
    return this.#byPath.has(path);
  }

  get(path: string, region: string): Row | undefined {
    return this.#byPath.get(path)?.get(region)?.row;
  }

  /** Returns the rows of a path, sorted by region. */
  at(path: string): Row[] {
    const rows = [...(this.#byPath.get(path)?.values() ?? [])].map(({ row }) => row);
    return rows.sort((a, b) => compareNames(a.region, b.region));
  }

  paths(): string[] {
    return [...this.#byPath.keys()].sort();
  }

  /** Returns all rows, sorted by path and region. */
  all(): Row[] {
    return this.paths().flatMap((path) => this.at(path));
  }

  *records(): Iterable<TrackedRow> {
    for (const records of this.#byPath.values()) yield* records.values();
  }

  set(row: Row): void {
    this.remove(row);
    this.#tracker.markCreated(this.load(row));
  }

  remove(row: Row): void {
    this.writeCount++;
    const path = this.#getPath(row);
    const records = this.#byPath.get(path);
    const record = records?.get(row.region);
    if (record === undefined) return;
    this.#tracker.markRemoved(record);
    records!.delete(row.region);
    if (records!.size === 0) this.#byPath.delete(path);
  }

  load(row: Row): TrackedRow {
    const path = this.#getPath(row);
    const record = new RetainedRow(`G${row.region} ${path}`, row);
    this.#byPath.set(path, (this.#byPath.get(path) ?? new Map()).set(row.region, record));
    return record;
  }
}

interface Tables {
  readonly tracker: DirtyTracker;
  readonly nodes: NodeTable;
  readonly extensions: ExtensionTable;
}

export class RegionTables implements RegionReader {
  readonly name: SingleRowTable<RegionNameRow>;
  /** By the root of their namespace. */
  readonly links: RegionRows<RegionLinkRow>;
  /** By the path of their service. */
  readonly imports: RegionRows<ImportRow>;
  readonly #state: Tables;

  constructor(state: Tables) {
    this.#state = state;
    this.name = new SingleRowTable(state.tracker, 'G');
    this.links = new RegionRows<RegionLinkRow>(state.tracker, ({ root }) => root);
    this.imports = new RegionRows<ImportRow>(state.tracker, toServicePath);
  }

  get localName(): string {
    return this.name.get()?.region ?? DEFAULT_REGION;
  }

  /** Increases with every change of an import. It is not replicated. */
  get importWriteCount(): number {
    return this.imports.writeCount;
  }

  listRoots(): readonly string[] {
    return this.links.paths();
  }

  listLinks(root: string): readonly RegionLink[] {
    return this.links
      .at(root)
      .map((link) => ({ ...link, imports: this.listImports(root, link.region) }));
  }

  listImports(root: string, region: string): ImportRow[] {
    const rows = this.imports.paths().flatMap((path) => this.imports.get(path, region) ?? []);
    return rows.filter((row) => row.root === root);
  }

  getImport(root: string, region: string, service: string): ImportRow | undefined {
    return this.imports.get(toServicePath({ root, service }), region);
  }

  /** Returns whether copies may have to be created below this path. */
  isParentOfCopies(path: string): boolean {
    if (this.imports.isEmpty) return false;
    return isServicesRoot(path)
      ? this.links.has(extractNamespaceRoot(path))
      : this.imports.has(path);
  }

  /** Returns the number of a service's children that are not copies. */
  countLocal(path: string): number {
    const count = this.#state.nodes.get(path)?.childCount ?? 0;
    return this.imports.at(path).reduce((rest, { copies }) => rest - copies, count);
  }

  /** Returns the nodes of an import's copies, in name order. */
  listNodes(key: ImportKey): NodeRecord[] {
    const path = toServicePath(key);
    const prefix = `${path}/${toCopyId(key.region, '')}`;
    const cursor = this.#state.nodes.get(path)?.children?.cursor(prefix);
    const nodes: NodeRecord[] = [];
    for (let node = cursor?.next(); node?.path.startsWith(prefix); node = cursor!.next())
      nodes.push(node);
    return nodes;
  }

  listCopies(root: string, region: string, service: string): readonly Copy[] {
    return this.listNodes({ root, region, service }).map(({ path, data }) => {
      const { protocolData, health } = this.#state.extensions.get(path) ?? {};
      return {
        id: lastPathSegment(path),
        data,
        protocolData,
        primary: health?.annotations?.primary,
      };
    });
  }

  resolve(root: string, region: string, service?: string): string | RollcallError {
    return resolveRegion(this.toLookup(root, region, service));
  }

  toLookup(root: string, region: string, service?: string): RegionLookup {
    const names = listRegionNames(this.localName, this.links.at(root));
    const imports =
      service === undefined
        ? this.listImports(root, region)
        : [this.getImport(root, region, service) ?? []].flat();
    return { names, region, service, imports };
  }
}
