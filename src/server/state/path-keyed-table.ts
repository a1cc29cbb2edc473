/**
 * Base class for tables keyed by a fully qualified path, whether or not a node exists there. The
 * number of records has a cluster-wide limit.
 */

import { withinFairShare } from '../../common/admission/fair-share.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { isWithin, ROOT } from '../../common/model/path.js';
import type { DirtyTracker, TrackedRow } from './dirty-tracking.js';

export abstract class PathTable<Record extends TrackedRow> {
  protected readonly byPath = new Map<string, Record>();
  protected readonly tracker: DirtyTracker;
  readonly #limit: number;

  constructor(tracker: DirtyTracker, limit: number) {
    this.tracker = tracker;
    this.#limit = limit;
  }

  get size(): number {
    return this.byPath.size;
  }

  records(): Iterable<Record> {
    return this.byPath.values();
  }

  /**
   * Returns whether a namespace may add another record without exceeding its fair share of the
   * table's size limit. Part of the limit is reserved for the default namespace.
   */
  hasCapacity(root: string): boolean {
    const usage = { limit: this.#limit, used: this.size };
    // Fast path: skip counting the namespace's records if it would be within its fair share even if
    // all records in the table were its own.
    if (withinFairShare({ ...usage, usedByClient: this.size }, () => false)) return true;
    let namespaceCount = 0;
    for (const path of this.byPath.keys())
      if (extractNamespaceRoot(path) === root) namespaceCount++;
    return withinFairShare({ ...usage, usedByClient: namespaceCount }, () => root === ROOT);
  }

  /** Removes the record at a path. Returns whether there was one. */
  removeAt(path: string): boolean {
    const record = this.byPath.get(path);
    if (record === undefined) return false;
    this.tracker.markRemoved(record);
    return this.byPath.delete(path);
  }

  /** Removes all records of a namespace. */
  removeWithin(root: string): void {
    for (const path of [...this.byPath.keys()]) if (isWithin(path, root)) this.removeAt(path);
  }
}
