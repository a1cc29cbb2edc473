/**
 * The table of suspects: instances that timed out recently but may still be alive. Each row holds
 * everything needed to put the instance back into the catalog. The leader decides whether a suspect
 * is *listed*, that is, returned by discovery (`member/leader/suspect-monitor.ts`).
 *
 * - After a session timeout, a listed suspect's node is owned by a clientless placeholder session
 *   (`placeholder-sessions.ts`). An unlisted suspect has no node.
 * - After a health probe timeout, the node stays with its owner. It is UP while listed, otherwise
 *   DOWN.
 */

import { UsageCounter, withinFairShare } from '../../common/admission/fair-share.js';
import type { SuspectRow } from '../../common/codec/auxiliary-table-rows.js';
import { decodeHostPort, decodeSpec } from '../../common/codec/instance.js';
import { MultiMap } from '../../common/lib/collections/multi-map.js';
import { toHostKey } from '../../common/model/hosts.js';
import { hasPort } from '../../common/model/instance.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { comparePaths, parentPath, ROOT } from '../../common/model/path.js';
import { formatEndpoint } from './departed-instances.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { getExtensionBytes } from './instance-extensions.js';
import { STORED_ADDRESS_LENGTH_MAX, SUSPECT_BYTES_MAX, SUSPECTS_MAX } from './limits.js';
import { OVERHEAD_BYTES } from './storage-usage.js';

type SuspectRecord = RetainedRow<SuspectRow>;
type SuspectIndex = MultiMap<string, SuspectRecord>;

export class SuspectTable {
  readonly #tracker: DirtyTracker;
  readonly #byPath = new Map<string, SuspectRecord>();
  readonly #byService: SuspectIndex = new MultiMap();
  readonly #byAddress: SuspectIndex = new MultiMap();
  readonly #byHost: SuspectIndex = new MultiMap();
  readonly #perNamespace = new UsageCounter();
  #bytes = 0;
  #changed: string[] = [];

  constructor(tracker: DirtyTracker) {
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

  /** Returns the paths of the services that have suspects. */
  services(): Iterable<string> {
    return this.#byService.keys();
  }

  /**
   * Returns the suspects of the service at this path. The order is not deterministic across
   * members, so sort the result before using it to change state.
   */
  inService(service: string): SuspectRow[] {
    return [...this.#byService.get(service)].map(({ row }) => row);
  }

  /**
   * Returns the suspects of all namespaces that have the same address and port as this node, sorted
   * by path.
   */
  findByAddress(node: Pick<SuspectRow, 'path' | 'data'>): SuspectRow[] {
    const rows = [...this.#byAddress.get(addressKey(node))].map(({ row }) => row);
    return rows.sort((a, b) => comparePaths(a.path, b.path));
  }

  /** Returns the suspects that name this host, or have it as their address and name none. */
  findByHost(root: string, name: string): SuspectRow[] {
    return [...this.#byHost.get(`${root} ${toHostKey(name)}`)].map(({ row }) => row);
  }

  /** Records that the status of a suspect may have changed, which emits no event without a node. */
  markChanged(path: string): void {
    this.#changed.push(path);
  }

  /** Returns and forgets the paths of the suspects that were added, changed or removed. */
  takeChanged(): readonly string[] {
    const changed = this.#changed;
    if (changed.length > 0) this.#changed = [];
    return changed;
  }

  /**
   * Returns whether another timed-out instance fits within the table's count and byte limits, and
   * within its namespace's fair share of them. Suspects do not count against the storage quota
   * (`quotaBytes`, 0 for none), but there are never more than instances that would fit into it.
   */
  hasCapacity(row: Pick<SuspectRow, 'path' | 'data' | 'extension'>, quotaBytes: number): boolean {
    const overheadBytes = this.size * (OVERHEAD_BYTES.node + OVERHEAD_BYTES.instance);
    if (quotaBytes > 0 && overheadBytes + this.#bytes > quotaBytes) return false;
    const root = extractNamespaceRoot(row.path);
    const usage = {
      limit: SUSPECTS_MAX,
      used: this.size,
      usedByClient: this.#perNamespace.get(root),
    };
    const fitsByteLimit = this.#bytes + getSavedBytes(row) <= SUSPECT_BYTES_MAX;
    return fitsByteLimit && withinFairShare(usage, () => root === ROOT);
  }

  add(row: SuspectRow): void {
    this.remove(row.path);
    this.#tracker.addUnhashedBytes(row.data.length);
    this.#tracker.markCreated(this.load(row));
    this.markChanged(row.path);
  }

  load(row: SuspectRow): TrackedRow {
    // Copy the data. It is a slice of a larger shared buffer, which this row would otherwise keep
    // from being garbage collected.
    const record = new RetainedRow(`u${row.path}`, { ...row, data: new Uint8Array(row.data) });
    this.#byPath.set(row.path, record);
    for (const [index, key] of this.#listKeys(row)) index.add(key, record);
    this.#adjustUsage(row, 1);
    return record;
  }

  remove(path: string): void {
    const record = this.#byPath.get(path);
    if (record === undefined) return;
    this.#tracker.markRemoved(record);
    this.#byPath.delete(path);
    for (const [index, key] of this.#listKeys(record.row)) index.delete(key, record);
    this.#adjustUsage(record.row, -1);
    this.markChanged(path);
  }

  removeWhere(matches: (row: SuspectRow) => boolean): void {
    for (const { row } of [...this.records()]) if (matches(row)) this.remove(row.path);
  }

  #listKeys(row: SuspectRow): [SuspectIndex, string][] {
    const spec = decodeSpec('', '', row.data);
    const host = toHostKey(spec?.host || spec?.address || '');
    return [
      [this.#byService, parentPath(row.path)!],
      [this.#byAddress, addressKey(row, spec)],
      [this.#byHost, `${extractNamespaceRoot(row.path)} ${host}`],
    ];
  }

  #adjustUsage(row: SuspectRow, delta: 1 | -1): void {
    this.#perNamespace.add(extractNamespaceRoot(row.path), delta);
    this.#bytes += delta * getSavedBytes(row);
  }
}

/**
 * Returns an index key that is equal for instances with the same address and port, whatever their
 * namespaces. An instance without a port shares its key with no other.
 */
export function addressKey(
  { path, data }: Pick<SuspectRow, 'path' | 'data'>,
  hostPort = decodeHostPort(data),
): string {
  if (hostPort === undefined) return '';
  if (!hasPort(hostPort)) return path;
  const address = toStoredAddress(hostPort.address);
  return formatEndpoint({ port: hostPort.port, address });
}

/**
 * Returns an address in a form that is bounded and that a checkpoint preserves. Data that a client
 * wrote directly can have any string as its address.
 */
function toStoredAddress(address: string): string {
  return address.slice(0, STORED_ADDRESS_LENGTH_MAX).toWellFormed();
}

/** Returns whether the data is that of a suspect that timed out and is served. */
export function isListed({ data }: Pick<SuspectRow, 'data'>): boolean {
  const marker = decodeSpec('', '', data)?.marker;
  return marker === 'session' || marker === 'probe';
}

function getSavedBytes({ data, extension }: Pick<SuspectRow, 'data' | 'extension'>): number {
  return data.length + (extension ? getExtensionBytes(extension) : 0);
}
