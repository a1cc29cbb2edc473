/**
 * Records everything that one watch delivers. It starts a separate record for each cluster epoch.
 */
import type { ErrorCode } from '../../../src/model/errors.js';
import type { EventBatch } from '../../../src/model/event.js';
import type { TreeNode } from '../../../src/model/node.js';
import type { WatchItem, WatchRecord } from './history.js';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export type OpenWatch = Mutable<WatchRecord> & { items: WatchItem[] };

interface WatchRecorderTerms {
  /** Returns the cluster epoch that the watch's client is currently in. */
  readonly whose: () => string | undefined;
  readonly stamp: () => { readonly clientOrder: number; readonly atMs: number };
  /**
   * Called with the new record when the watch continues in another cluster epoch, where revisions
   * are not comparable.
   */
  readonly goesOn: (record: WatchRecord) => void;
}

interface ShownSnapshot {
  readonly revision: number;
  readonly nodes: readonly TreeNode[];
  readonly resync: boolean;
  readonly clusterEpoch?: string | undefined;
}

export class WatchRecorder {
  #record: OpenWatch;
  readonly #terms: WatchRecorderTerms;

  constructor(record: OpenWatch, terms: WatchRecorderTerms) {
    this.#record = record;
    this.#terms = terms;
  }

  events(batch: EventBatch): void {
    this.#record.history ??= this.#terms.whose();
    this.#record.items.push({ ...this.#terms.stamp(), type: 'events', batch });
  }

  snapshot({ clusterEpoch = this.#terms.whose(), ...of }: ShownSnapshot): void {
    if (this.#record.history !== undefined && this.#record.history !== clusterEpoch) this.#goOn();
    this.#record.history = clusterEpoch;
    this.#record.items.push({ ...this.#terms.stamp(), type: 'snapshot', ...of });
  }

  /**
   * Starts the record for a new cluster epoch. It starts at `now`, not with an initial snapshot, so
   * its first snapshot must be marked as a resync.
   */
  #goOn(): void {
    const { stamp, goesOn } = this.#terms;
    const next: OpenWatch = { ...this.#record, start: 'now', startMs: stamp().atMs, items: [] };
    this.abandon();
    this.#record = next;
    goesOn(next);
  }

  bookmark(revision: number): void {
    this.#record.history ??= this.#terms.whose();
    this.#record.items.push({ ...this.#terms.stamp(), type: 'bookmark', revision });
  }

  stale(): void {
    this.#record.items.push({ ...this.#terms.stamp(), type: 'stale' });
  }

  /**
   * Records that a new connection resumed the watch after `revision`. A revision of 0 requests a
   * snapshot.
   */
  resumed(revision: number): void {
    this.#record.items.push({ ...this.#terms.stamp(), type: 'resumed', revision });
  }

  end(how: 'closed' | ErrorCode): void {
    this.#record.end = how;
  }

  /**
   * Marks the record as incomplete: the consumer may not have received everything that was sent.
   */
  abandon(): void {
    this.#record.isComplete = false;
  }
}
