/**
 * Quotas, and what stands under each: counted as nodes come and go, never stored. A quota is of a path,
 * whether a node stands there or not, and outlives it. While there are none, nothing here costs anything.
 * Invariant: the counts of a quota are those of a walk over its subtree.
 */
import type { QuotaRow } from '../codec/row.js';
import { QUOTAS_MAX, SUBTREE_WALK_NODES_MAX } from '../model/limits.js';
import type { QuotaLimits, QuotaUsage } from '../model/node.js';
import { compareNames, isWithin, parentPath } from '../model/path.js';
import { KeptRow, type Tracker } from './dirty-tracking.js';
import type { NodeRecord } from './nodes.js';
import { PathTable } from './path-table.js';

/** Of a path whose ancestors are looked up one by one. */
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

  /** In the order of their paths. */
  usages(): QuotaUsage[] {
    const usages = [...this.byPath.values()].map(({ row, nodes, bytes }) => {
      return { path: row.path, limits: row.limits, nodes, bytes };
    });
    return usages.sort((a, b) => compareNames(a.path, b.path));
  }

  /** Of a path that has none, with what stands there already. */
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

  /** Under every quota on the way up from the node. */
  charge(node: NodeRecord, nodes: number, bytes: number): void {
    for (const record of this.#over(node.path)) {
      record.nodes += nodes;
      record.bytes += bytes;
    }
  }

  /**
   * The quota that more would break: nodes at these paths, each below the one before it, and bytes in the
   * last. What does not grow is never refused.
   */
  broken(paths: readonly string[], isNew: boolean, bytes: number): QuotaRecord | undefined {
    for (const record of this.#over(paths.at(-1)!)) {
      const added = isNew ? paths.filter((path) => isWithin(path, record.row.path)).length : 0;
      if (exceeds(record.nodes, added, record.row.limits.nodes)) return record;
      if (exceeds(record.bytes, bytes, record.row.limits.bytes)) return record;
    }
    return undefined;
  }

  /** The nearest first. A long path may have two thousand ancestors: then all quotas are looked at instead. */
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
 * What stands at and below a node; undefined when that is too much to look at in one piece. A part below
 * that has a quota of its own is counted already, and not looked at.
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
