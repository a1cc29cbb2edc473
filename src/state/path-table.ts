/** What is kept of full paths, whether a node stands there or not: so many in the whole cluster. */

import { mayHaveMore } from '../admission/fair-share.js';
import { rootAbove } from '../model/namespace.js';
import { isWithin, ROOT } from '../model/path.js';
import type { TrackedRow, Tracker } from './dirty-tracking.js';

export abstract class PathTable<Record extends TrackedRow> {
  protected readonly byPath = new Map<string, Record>();
  protected readonly tracker: Tracker;
  readonly #limit: number;

  constructor(tracker: Tracker, limit: number) {
    this.tracker = tracker;
    this.#limit = limit;
  }

  get size(): number {
    return this.byPath.size;
  }

  records(): Iterable<Record> {
    return this.byPath.values();
  }

  /** Whether a namespace may have one more. The default one is the cluster's own, and gets the last. */
  hasRoom(root: string): boolean {
    const shared = { limit: this.#limit, used: this.size };
    // Whoever may have more though all of it were his needs no counting.
    if (mayHaveMore({ ...shared, own: this.size }, () => false)) return true;
    let own = 0;
    for (const path of this.byPath.keys()) if (rootAbove(path) === root) own++;
    return mayHaveMore({ ...shared, own }, () => root === ROOT);
  }

  /** Whether there was one to lift. */
  lift(path: string): boolean {
    const record = this.byPath.get(path);
    if (record === undefined) return false;
    this.tracker.removed(record);
    return this.byPath.delete(path);
  }

  /** A whole namespace goes. */
  removeWithin(root: string): void {
    for (const path of [...this.byPath.keys()]) if (isWithin(path, root)) this.lift(path);
  }
}
