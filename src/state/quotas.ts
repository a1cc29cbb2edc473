/**
 * Subtree quotas and their usage. Usage is updated as nodes are created and deleted, and is never
 * stored. A quota belongs to a path whether or not a node exists there, and outlives the node.
 * Without any quotas, this code adds no overhead. Invariant: a quota's usage equals the result of
 * walking its subtree.
 */
import type { QuotaRow } from '../codec/row.js';
import { QUOTAS_MAX, SUBTREE_WALK_NODES_MAX } from '../model/limits.js';
import type { QuotaLimits, QuotaUsage } from '../model/node.js';
import { compareNames, isWithin, parentPath } from '../model/path.js';
import { KeptRow, type Tracker } from './dirty-tracking.js';
import type { NodeRecord } from './nodes.js';
import { PathTable } from './path-table.js';

/** Maximum path length for which quotas are found by looking up each ancestor. */
const CLIMBED_CHARACTERS_MAX = 128;

export interface Count {
  nodes: number;
  bytes: number;
}

export class QuotaRecord extends KeptRow<QuotaRow> implements Count {
  nodes = 0;
  bytes = 0;
}

export class QuotaTable extends PathTable<QuotaRecord> {
  constructor(tracker: Tracker) {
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
  add(path: string, limits: QuotaLimits, count: Count): void {
    const record = this.load({ table: 'quota', path, limits });
    record.nodes = count.nodes;
    record.bytes = count.bytes;
    this.tracker.created(record);
  }

  change(record: QuotaRecord, limits: QuotaLimits): void {
    this.tracker.touch(record);
    record.row = { ...record.row, limits };
  }

  load(row: QuotaRow): QuotaRecord {
    const record = new QuotaRecord(`q${row.path}`, row);
    this.byPath.set(row.path, record);
    return record;
  }

  /** Adds to the usage of every quota that covers the node. */
  charge(node: NodeRecord, nodes: number, bytes: number): void {
    for (const record of this.#over(node.path)) {
      record.nodes += nodes;
      record.bytes += bytes;
    }
  }

  /**
   * Returns the quota that a write would exceed, if any. Each of `paths` is a child of the previous
   * one, and `bytes` are added to the last. A write that does not increase usage is never rejected.
   */
  broken(paths: readonly string[], isNew: boolean, bytes: number): QuotaRecord | undefined {
    for (const record of this.#over(paths.at(-1)!)) {
      const added = isNew ? paths.filter((path) => isWithin(path, record.row.path)).length : 0;
      if (exceeds(record.nodes, added, record.row.limits.nodes)) return record;
      if (exceeds(record.bytes, bytes, record.row.limits.bytes)) return record;
    }
    return undefined;
  }

  /**
   * Returns the quotas that cover a path, nearest first. A long path can have two thousand
   * ancestors, so in that case all quotas are scanned instead.
   */
  #over(path: string): readonly QuotaRecord[] {
    const over: QuotaRecord[] = [];
    if (path.length > CLIMBED_CHARACTERS_MAX) {
      for (const record of this.byPath.values())
        if (isWithin(path, record.row.path)) over.push(record);
      return over.sort((a, b) => b.row.path.length - a.row.path.length);
    }
    for (let at: string | undefined = path; at !== undefined; at = parentPath(at)) {
      const record = this.byPath.get(at);
      if (record !== undefined) over.push(record);
    }
    return over;
  }
}

function exceeds(standing: number, added: number, limit: number): boolean {
  return limit > 0 && added > 0 && standing + added > limit;
}

/**
 * Counts the nodes and data bytes of a subtree. Returns undefined if it is too large to walk
 * synchronously. A nested subtree with its own quota is not walked, because its usage is already
 * known.
 */
export function countSubtree(
  top: NodeRecord,
  known?: QuotaTable,
  mayEnter: (node: NodeRecord) => boolean = () => true,
): Count | undefined {
  const total = { nodes: 0, bytes: 0 };
  const pending = [top];
  let seen = 0;
  for (let node = pending.pop(); node !== undefined; node = pending.pop()) {
    if (++seen > SUBTREE_WALK_NODES_MAX) return undefined;
    const counted = known?.get(node.path);
    total.nodes += counted === undefined ? 1 : counted.nodes;
    total.bytes += counted === undefined ? node.dataLength : counted.bytes;
    if (counted !== undefined || node.children === undefined || !mayEnter(node)) continue;
    if (seen + node.children.size > SUBTREE_WALK_NODES_MAX) return undefined;
    node.children.appendTo(pending);
  }
  return total;
}
