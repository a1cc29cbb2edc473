/**
 * The table of suspects: instances that timed out and are still within their service's suspect
 * timeout. A row holds everything needed to put the instance back into the catalog. The leader
 * decides whether it is *listed* there (`server/leader/suspect-monitor.ts`).
 *
 * - After a session timeout, a listed suspect is a node of a placeholder session
 *   (`placeholder-sessions.ts`). An unlisted one has no node, like any deregistered instance.
 * - After a probe timeout, the node stays with its session. It is UP while listed, otherwise DOWN.
 */

import { mayHaveMore, Tally } from '../admission/fair-share.js';
import { decodePlace } from '../codec/instance.js';
import type { SuspectRow } from '../codec/record-row.js';
import { SUSPECT_BYTES_MAX, SUSPECTS_MAX } from '../model/limits.js';
import { rootAbove } from '../model/namespace.js';
import { comparePaths, parentPath, ROOT } from '../model/path.js';
import { placeText } from './departures.js';
import { KeptRow, type TrackedRow, type Tracker } from './dirty-tracking.js';

type SuspectRecord = KeptRow<SuspectRow>;
type Index = Map<string, Set<SuspectRecord>>;

export class SuspectTable {
  readonly #tracker: Tracker;
  readonly #byPath = new Map<string, SuspectRecord>();
  readonly #byService: Index = new Map();
  readonly #byAddress: Index = new Map();
  readonly #perNamespace = new Tally();
  #bytes = 0;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#byPath.size;
  }

  records(): Iterable<SuspectRecord> {
    return this.#byPath.values();
  }

  get(path: string): SuspectRow | undefined {
    return this.#byPath.get(path)?.row;
  }

  /** The paths of the services that have suspects. */
  services(): Iterable<string> {
    return this.#byService.keys();
  }

  /** Returns the suspects of the service at this path. The order differs between members. */
  inService(service: string): SuspectRow[] {
    return [...(this.#byService.get(service) ?? [])].map(({ row }) => row);
  }

  /** The suspects with the namespace, address and port of this node, sorted by path. */
  atAddressOf(node: Pick<SuspectRow, 'path' | 'data'>): SuspectRow[] {
    const rows = [...(this.#byAddress.get(addressKey(node)) ?? [])].map(({ row }) => row);
    return rows.sort((a, b) => comparePaths(a.path, b.path));
  }

  /** Whether the table, and the namespace's share of it, can take this instance. */
  hasRoom({ path, data }: Pick<SuspectRow, 'path' | 'data'>): boolean {
    const root = rootAbove(path);
    const shared = { limit: SUSPECTS_MAX, used: this.size, own: this.#perNamespace.of(root) };
    const hasBytes = this.#bytes + data.length <= SUSPECT_BYTES_MAX;
    return hasBytes && mayHaveMore(shared, () => root === ROOT);
  }

  add(row: SuspectRow): void {
    this.remove(row.path);
    this.#tracker.weigh(row.data.length);
    this.#tracker.created(this.load(row));
  }

  load(row: SuspectRow): TrackedRow {
    // Copy the data, which is a view of a slab or checkpoint buffer that must not be kept alive.
    const record = new KeptRow(`u${row.path}`, { ...row, data: new Uint8Array(row.data) });
    this.#byPath.set(row.path, record);
    addTo(this.#byService, parentPath(row.path)!, record);
    addTo(this.#byAddress, addressKey(row), record);
    this.#count(row, 1);
    return record;
  }

  remove(path: string): void {
    const record = this.#byPath.get(path);
    if (record === undefined) return;
    this.#tracker.removed(record);
    this.#byPath.delete(path);
    removeFrom(this.#byService, parentPath(path)!, record);
    removeFrom(this.#byAddress, addressKey(record.row), record);
    this.#count(record.row, -1);
  }

  removeWhere(matches: (row: SuspectRow) => boolean): void {
    for (const { row } of [...this.records()]) if (matches(row)) this.remove(row.path);
  }

  #count({ path, data }: SuspectRow, change: 1 | -1): void {
    this.#perNamespace.add(rootAbove(path), change);
    this.#bytes += change * data.length;
  }
}

/**
 * Returns an index key that is equal for instances with the same address and port in the same
 * namespace.
 */
export function addressKey({ path, data }: Pick<SuspectRow, 'path' | 'data'>): string {
  const place = decodePlace(data);
  return place === undefined ? '' : `${rootAbove(path)} ${placeText(place)}`;
}

function addTo(index: Index, key: string, record: SuspectRecord): void {
  index.set(key, (index.get(key) ?? new Set()).add(record));
}

function removeFrom(index: Index, key: string, record: SuspectRecord): void {
  const records = index.get(key)!;
  records.delete(record);
  if (records.size === 0) index.delete(key);
}
