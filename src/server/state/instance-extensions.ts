/**
 * The table of instance extensions: the checks, maintenance mode, protocol data and owner that are
 * stored beside an instance's node. Invariant: a row exists only while its node does. An extension
 * is immutable, so nodes and events share it.
 */

import { UsageCounter, withinFairShare } from '../../common/admission/fair-share.js';
import type { ExtensionRow, HostMaintenanceRow } from '../../common/codec/auxiliary-table-rows.js';
import { getSuspectTimeoutMs } from '../../common/codec/balancing-fields.js';
import { isCopyPath } from '../../common/codec/instance.js';
import { EXTENSION } from '../../common/codec/instance-extension.js';
import { decodeServiceNode } from '../../common/codec/service-node.js';
import { encodeWith } from '../../common/codec/struct-codec.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { MultiMap } from '../../common/lib/collections/multi-map.js';
import type { CheckDefinition, HealthCheck } from '../../common/model/health-check.js';
import type { Revision } from '../../common/model/id-types.js';
import type { InstanceExtension, ManagedFilter } from '../../common/model/instance-extension.js';
import { CHECK_OUTPUT_BYTES_MAX } from '../../common/model/limits.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { parentPath, ROOT } from '../../common/model/path.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { EXTENSION_BYTES_MAX, HOSTS_IN_MAINTENANCE_MAX } from './limits.js';
import { ManagedIndex } from './managed-index.js';
import type { NodeRecord, NodeTable } from './node-table.js';
import { PathTable } from './path-keyed-table.js';
import { OVERHEAD_BYTES } from './storage-usage.js';

class ExtensionRecord extends RetainedRow<ExtensionRow> {
  readonly #bytes: number;

  constructor(row: ExtensionRow, bytes: number) {
    super(`x${row.path}`, row);
    this.#bytes = bytes;
  }

  override measure(): number {
    return this.#bytes;
  }
}

/** A check whose timers the leader runs. */
export interface TimedCheck
  extends Pick<HealthCheck, 'status' | 'since'>,
    Pick<CheckDefinition, 'ttlMs' | 'deregisterAfterMs'> {
  readonly path: string;
  readonly checkId: string;
  /** The revision of the check's last write. */
  readonly revision: Revision;
  readonly incarnation: Revision;
  readonly timedOut: boolean;
  /**
   * The time that the check has in addition to `deregisterAfterMs`, unless another instance registers
   * at its endpoint.
   */
  readonly extraMs: number;
  /** True if a member runs a probe for the check. */
  readonly isProbed: boolean;
}

/** Returns the encoded size of an extension. */
export function getExtensionBytes(extension: InstanceExtension): number {
  return encodeWith(EXTENSION, extension).length;
}

/**
 * A check that gets no response has the suspect timeout in addition to its deregistration timeout:
 * the cause may be the members' own network, and Consul clients register only when they start.
 */
function getExtraMs(timedOut: boolean, service: NodeRecord): number {
  return timedOut ? getSuspectTimeoutMs(decodeServiceNode(service.data).fields) : 0;
}

export class ExtensionTable {
  readonly getBytes = memoizeWeak(getExtensionBytes);
  readonly #tracker: DirtyTracker;
  readonly #nodes: NodeTable;
  readonly #byPath = new Map<string, ExtensionRecord>();
  readonly #index = new ManagedIndex();
  readonly #bytesByNamespace = new UsageCounter();
  readonly #claimsByService = new UsageCounter();
  #bytes = 0;

  constructor(tracker: DirtyTracker, nodes: NodeTable) {
    this.#tracker = tracker;
    this.#nodes = nodes;
  }

  records(): Iterable<ExtensionRecord> {
    return this.#byPath.values();
  }

  get(path: string): InstanceExtension | undefined {
    return this.#byPath.size === 0 ? undefined : this.#byPath.get(path)?.row.extension;
  }

  /** Returns whether an instance of the service at this path has the annotation `primary`. */
  hasClaims(service: string): boolean {
    return this.#claimsByService.get(service) > 0;
  }

  /** Returns the sorted paths of the managed instances of a namespace that match the filter. */
  findManaged(root: string, filter: ManagedFilter): string[] {
    return this.#index.find(root, filter);
  }

  /** Yields the checks that have a definition. The table may change during the iteration. */
  *timedChecks(): Iterable<TimedCheck> {
    for (const path of this.#byPath.keys()) yield* this.timedChecksAt(path);
  }

  timedChecksAt(path: string): TimedCheck[] {
    const extension = this.get(path);
    if (extension === undefined || extension.definitions.size === 0) return [];
    const node = this.#nodes.get(path)!;
    const { incarnation } = node.stat;
    return extension.health.checks.flatMap(({ id: checkId, status, since, timedOut }) => {
      const definition = extension.definitions.get(checkId);
      if (definition === undefined) return [];
      const { ttlMs, probe } = definition;
      const deregisterAfterMs = extension.health.annotations?.failOpen
        ? 0
        : definition.deregisterAfterMs;
      const { revision } = extension.writes!.get(checkId)!;
      const check = { path, checkId, revision, incarnation, status, since };
      return {
        ...check,
        timedOut: timedOut === true,
        isProbed: probe !== undefined,
        ttlMs,
        deregisterAfterMs,
        extraMs: deregisterAfterMs === 0 ? 0 : getExtraMs(timedOut === true, node.parent!),
      };
    });
  }

  /** Returns whether the extension fits within the size limit and its namespace's fair share. */
  hasCapacity(path: string, extension: InstanceExtension): boolean {
    if (this.#getChargedBytes(extension) <= this.#getChargedBytes(this.get(path))) return true;
    const root = extractNamespaceRoot(path);
    const usedByClient = this.#bytesByNamespace.get(root);
    const usage = { limit: EXTENSION_BYTES_MAX, used: this.#bytes, usedByClient };
    return withinFairShare(usage, () => root === ROOT);
  }

  /** Returns the size that counts against the storage quota. */
  measure(extension: InstanceExtension | undefined): number {
    if (extension === undefined) return 0;
    const checkBytes = extension.health.checks.length * OVERHEAD_BYTES.check;
    return OVERHEAD_BYTES.row + checkBytes + this.#getChargedBytes(extension);
  }

  /** Sets the extension of a node, or removes it if `extension` is undefined. */
  set(path: string, extension: InstanceExtension | undefined): void {
    const record = this.#byPath.get(path);
    if (record !== undefined) {
      this.#tracker.markRemoved(record);
      this.#byPath.delete(path);
      this.#account(record.row, -1);
    }
    if (extension === undefined) return;
    this.#tracker.addUnhashedBytes(this.getBytes(extension));
    this.#tracker.markCreated(this.load({ table: 'extension', path, extension }));
  }

  load(row: ExtensionRow): TrackedRow {
    const record = new ExtensionRecord(row, this.measure(row.extension));
    this.#byPath.set(row.path, record);
    this.#account(row, 1);
    return record;
  }

  /**
   * Returns the size that counts against the table's limit. Each check is charged for the longest
   * output, so that a result never has to be rejected.
   */
  #getChargedBytes(extension: InstanceExtension | undefined): number {
    if (extension === undefined) return 0;
    return extension.health.checks.reduce(
      (bytes, { output }) => bytes + CHECK_OUTPUT_BYTES_MAX - output.length,
      this.getBytes(extension),
    );
  }

  #account(row: ExtensionRow, delta: 1 | -1): void {
    // The importer limits copies, so that another region cannot use up the space of local instances.
    if (isCopyPath(row.path)) return;
    const bytes = delta * this.#getChargedBytes(row.extension);
    this.#bytes += bytes;
    this.#bytesByNamespace.add(extractNamespaceRoot(row.path), bytes);
    this.#index.account(row, delta);
    if (row.extension.health.annotations?.primary !== undefined)
      this.#claimsByService.add(parentPath(row.path)!, delta);
  }
}

/** The extension table without its mutators. Only log entries may change it. */
export type ReadonlyExtensionTable = Omit<ExtensionTable, 'set' | 'load'>;

/** The hosts that are in maintenance mode. A row's key is a path below its namespace's root. */
export class HostMaintenanceTable extends PathTable<RetainedRow<HostMaintenanceRow>> {
  readonly #byHost = new MultiMap<string, HostMaintenanceRow>();

  constructor(tracker: DirtyTracker) {
    super(tracker, HOSTS_IN_MAINTENANCE_MAX);
  }

  /** Returns the rows of a host, sorted by owner so that all members see the same order. */
  list(root: string, host: string): HostMaintenanceRow[] {
    return [...this.#byHost.get(toHostKey(root, host))].sort((a, b) =>
      a.owner < b.owner ? -1 : 1,
    );
  }

  set(row: HostMaintenanceRow): void {
    this.remove(row);
    this.tracker.markCreated(this.load(row));
  }

  remove(row: HostMaintenanceRow): void {
    this.removeAt(toRowKey(row));
  }

  override removeAt(key: string): boolean {
    const row = this.byPath.get(key)?.row;
    if (row !== undefined) this.#byHost.delete(toHostKey(row.root, row.host), row);
    return super.removeAt(key);
  }

  load(row: HostMaintenanceRow): TrackedRow {
    const key = toRowKey(row);
    const record = new RetainedRow(`m${key}`, row);
    this.byPath.set(key, record);
    this.#byHost.add(toHostKey(row.root, row.host), row);
    return record;
  }
}

function toRowKey({ root, host, owner }: HostMaintenanceRow): string {
  return toHostKey(root, JSON.stringify([host, owner]));
}

function toHostKey(root: string, host: string): string {
  return `${root === ROOT ? '' : root}/hosts/${host}`;
}
