/**
 * The table behind the primaries of services. A record is stored apart from its service's node, so
 * that it outlives the instances and the node itself.
 */
import type { PrimaryRow } from '../codec/auxiliary-table-rows.js';
import type { PrimaryRecord } from '../model/primary.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { PRIMARY_RECORDS_MAX } from './limits.js';
import { PathTable } from './path-keyed-table.js';

/** One record for each service that has had a claim, keyed by the path of the service. */
export class PrimaryTable extends PathTable<RetainedRow<PrimaryRow>> {
  constructor(tracker: DirtyTracker) {
    super(tracker, PRIMARY_RECORDS_MAX);
  }

  get(path: string): PrimaryRecord | undefined {
    return this.byPath.size === 0 ? undefined : this.byPath.get(path)?.row.record;
  }

  set(path: string, record: PrimaryRecord): void {
    this.removeAt(path);
    this.tracker.markCreated(this.load({ table: 'primary', path, record }));
  }

  load(row: PrimaryRow): TrackedRow {
    const retainedRow = new RetainedRow(`P${row.path}`, row);
    this.byPath.set(row.path, retainedRow);
    return retainedRow;
  }
}
