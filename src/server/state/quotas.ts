/**
 * Subtree quotas and their usage. Usage is updated as nodes are created and deleted, and is never
 * stored. A quota belongs to a path whether or not a node exists there, and outlives the node.
 * Without any quotas, this code adds no overhead. Invariant: a quota's usage equals the result of
 * walking its subtree.
 */
import type { QuotaRow } from '../../common/codec/checkpoint-row.js';
import type { QuotaLimits, QuotaUsage } from '../../common/model/node.js';
import { compareNames, isWithin, parentPath } from '../../common/model/path.js';
import { type DirtyTracker, RetainedRow } from './dirty-tracking.js';
import { QUOTAS_MAX, SUBTREE_WALK_NODES_MAX } from './limits.js';
import { isCopy, type NodeRecord } from './node-table.js';
import { PathTable } from './path-keyed-table.js';

/** Maximum path length for which quotas are found by looking up each ancestor. */
const ANCESTOR_LOOKUP_PATH_LENGTH_MAX = 128;

export interface SubtreeUsage {
  nodes: number;
  bytes: number;
}

export class QuotaRecord extends RetainedRow<QuotaRow> implements SubtreeUsage {
  nodes = 0;
  bytes = 0;
}

export class QuotaTable extends PathTable<QuotaRecord> {
  constructor(tracker: DirtyTracker) {
    super(tracker, QUOTAS_MAX);
  }

  get(path: string): QuotaRecord | undefined {
    return this.byPath.get(path);
  }

  /** Returns all quotas with their usage, sorted by path. */
  usages(): QuotaUsage[] {
    const usages = [...this.byPath.values()].map(({ row, nodes, bytes }) => {
      return { path: row.path, limits: row.limits, nodes, bytes };
    });
    return usages.sort((a, b) => compareNames(a.path, b.path));
  }

  /** Adds a quota for a path that has none, initialized with the subtree's current usage. */
  add(path: string, limits: QuotaLimits, count: SubtreeUsage): void {
    const record = this.load({ table: 'quota', path, limits });
    record.nodes = count.nodes;
    record.bytes = count.bytes;
    this.tracker.markCreated(record);
  }

  updateLimits(record: QuotaRecord, limits: QuotaLimits): void {
    this.tracker.touch(record);
    record.row = { ...record.row, limits };
  }

  load(row: QuotaRow): QuotaRecord {
    const record = new QuotaRecord(`q${row.path}`, row);
    this.byPath.set(row.path, record);
    return record;
  }

  /** Adds to the usage of every quota that covers the node. Another region must not exhaust one. */
  charge(node: NodeRecord, nodes: number, bytes: number): void {
    if (isCopy(node)) return;
    for (const record of this.#findCoveringQuotas(node.path)) {
      record.nodes += nodes;
      record.bytes += bytes;
    }
  }

  /**
   * Returns the quota that a write would exceed, if any. `paths` are the nodes being written, from
   * ancestor to descendant, and the last one grows by `bytes`. A write that does not increase usage
   * is never rejected.
   */
  findExceeded(paths: readonly string[], isNew: boolean, bytes: number): QuotaRecord | undefined {
    for (const record of this.#findCoveringQuotas(paths.at(-1)!)) {
      const addedNodes = isNew ? paths.filter((path) => isWithin(path, record.row.path)).length : 0;
      if (exceeds(record.nodes, addedNodes, record.row.limits.nodes)) return record;
      if (exceeds(record.bytes, bytes, record.row.limits.bytes)) return record;
    }
    return undefined;
  }

  /**
   * Returns the quotas that cover a path, nearest first. A long path can have two thousand
   * ancestors, so in that case all quotas are scanned instead.
   */
  #findCoveringQuotas(path: string): readonly QuotaRecord[] {
    const coveringQuotas: QuotaRecord[] = [];
    if (path.length > ANCESTOR_LOOKUP_PATH_LENGTH_MAX) {
      for (const record of this.byPath.values())
        if (isWithin(path, record.row.path)) coveringQuotas.push(record);
      return coveringQuotas.sort((a, b) => b.row.path.length - a.row.path.length);
    }
    for (
      let ancestor: string | undefined = path;
      ancestor !== undefined;
      ancestor = parentPath(ancestor)
    ) {
      const record = this.byPath.get(ancestor);
      if (record !== undefined) coveringQuotas.push(record);
    }
    return coveringQuotas;
  }
}

function exceeds(currentUsage: number, addedUsage: number, limit: number): boolean {
  return limit > 0 && addedUsage > 0 && currentUsage + addedUsage > limit;
}

/**
 * Counts the nodes and data bytes of a subtree, except copies. Returns undefined if it is too large
 * to walk synchronously. A nested subtree with its own quota is not walked, because its usage is already
 * known.
 */
export function countSubtree(
  subtreeRoot: NodeRecord,
  quotas?: QuotaTable,
  mayEnter: (node: NodeRecord) => boolean = () => true,
): SubtreeUsage | undefined {
  const totalUsage = { nodes: 0, bytes: 0 };
  const pendingNodes = [subtreeRoot];
  let visitedCount = 0;
  for (let node = pendingNodes.pop(); node !== undefined; node = pendingNodes.pop()) {
    if (++visitedCount > SUBTREE_WALK_NODES_MAX) return undefined;
    if (isCopy(node)) continue;
    const quotaUsage = quotas?.get(node.path);
    totalUsage.nodes += quotaUsage === undefined ? 1 : quotaUsage.nodes;
    totalUsage.bytes += quotaUsage === undefined ? node.dataLength : quotaUsage.bytes;
    if (quotaUsage !== undefined || node.children === undefined || !mayEnter(node)) continue;
    if (visitedCount + node.children.size > SUBTREE_WALK_NODES_MAX) return undefined;
    node.children.appendTo(pendingNodes);
  }
  return totalUsage;
}
