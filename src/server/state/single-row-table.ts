/** A table of the replicated state that has at most one row. */
import type { RecordRow } from '../../common/codec/auxiliary-table-rows.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';

export class SingleRowTable<Row extends RecordRow> {
  readonly #tracker: DirtyTracker;
  readonly #key: string;
  #record: RetainedRow<Row> | undefined;

  /** `key` identifies the row among the tracked rows of all tables. */
  constructor(tracker: DirtyTracker, key: string) {
    this.#tracker = tracker;
    this.#key = key;
  }

  get(): Row | undefined {
    return this.#record?.row;
  }

  set(row: Row): void {
    if (this.#record !== undefined) this.#tracker.markRemoved(this.#record);
    this.#tracker.markCreated(this.load(row));
  }

  load(row: Row): TrackedRow {
    this.#record = new RetainedRow(this.#key, row);
    return this.#record;
  }

  records(): Iterable<TrackedRow> {
    return this.#record === undefined ? [] : [this.#record];
  }
}
