/**
 * The former primaries of services without a primary record. A failed primary often returns with the
 * tag and without the later writes, so its ID is remembered while it is away. A row is removed with
 * its service's node.
 */
import type { FormerPrimariesRow } from '../../common/codec/auxiliary-table-rows.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { PRIMARY_RECORDS_MAX, SUPERSEDED_IDS_MAX } from './limits.js';
import { PathTable } from './path-keyed-table.js';

export type FormerPrimaries = Pick<FormerPrimariesRow, 'lastHolder' | 'superseded'>;

const NONE: FormerPrimaries = { lastHolder: undefined, superseded: [] };

/** Keyed by the path of the service. */
export class FormerPrimaryTable extends PathTable<RetainedRow<FormerPrimariesRow>> {
  constructor(tracker: DirtyTracker) {
    super(tracker, PRIMARY_RECORDS_MAX);
  }

  get(path: string): FormerPrimaries {
    return this.byPath.get(path)?.row ?? NONE;
  }

  /** Keeps the latest IDs. It does nothing for a further service once the table is full. */
  set(path: string, { lastHolder, superseded }: FormerPrimaries): void {
    const previous = this.get(path);
    if (previous.lastHolder === lastHolder && previous.superseded === superseded) return;
    const hadRow = this.removeAt(path);
    if (lastHolder === undefined && superseded.length === 0) return;
    if (!hadRow && !this.hasCapacity(extractNamespaceRoot(path))) return;
    const ids = { lastHolder, superseded: superseded.slice(-SUPERSEDED_IDS_MAX) };
    this.tracker.markCreated(this.load({ table: 'formerPrimaries', path, ...ids }));
  }

  load(row: FormerPrimariesRow): TrackedRow {
    const retainedRow = new RetainedRow(`F${row.path}`, row);
    this.byPath.set(row.path, retainedRow);
    return retainedRow;
  }
}
