/**
 * The primary records, which `rollcall promote` creates. A record is stored apart from its service's
 * node, so that it outlives the instances and the node itself.
 */
import type { PrimaryRow } from '../../common/codec/auxiliary-table-rows.js';
import { comparePaths } from '../../common/model/path.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { PRIMARY_RECORDS_MAX } from './limits.js';
import { PathTable } from './path-keyed-table.js';

/** The ID of the primary, keyed by the path of the service. A restore or recovery empties it. */
export class PrimaryTable extends PathTable<RetainedRow<PrimaryRow>> {
  constructor(tracker: DirtyTracker) {
    super(tracker, PRIMARY_RECORDS_MAX);
  }

  get(path: string): string | undefined {
    return this.byPath.size === 0 ? undefined : this.byPath.get(path)?.row.id;
  }

  set(path: string, id: string): void {
    this.removeAt(path);
    this.tracker.markCreated(this.load({ table: 'primary', path, id }));
  }

  /** Returns the sorted paths of the services that have a record. */
  listServices(): string[] {
    return [...this.byPath.keys()].sort(comparePaths);
  }

  load(row: PrimaryRow): TrackedRow {
    const retainedRow = new RetainedRow(`P${row.path}`, row);
    this.byPath.set(row.path, retainedRow);
    return retainedRow;
  }
}
