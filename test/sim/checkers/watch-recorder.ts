/**
 * Records everything that one watch delivers. It starts a separate record for each cluster epoch.
 */
import type { ErrorCode } from '../../../src/common/model/errors.js';
import type { EventBatch } from '../../../src/common/model/event.js';
import type { TreeNode } from '../../../src/common/model/node.js';
import type { WatchItem, WatchRecord } from './history.js';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export type OpenWatch = Mutable<WatchRecord> & { items: WatchItem[] };

interface WatchRecorderDeps {
  /** Returns the cluster epoch that the watch's client is currently in. */
  readonly getClusterEpoch: () => string | undefined;
  readonly stamp: () => { readonly clientOrder: number; readonly atMs: number };
  /**
   * Called with the new record when the watch continues in another cluster epoch, where revisions
   * are not comparable.
   */
  readonly onNewRecord: (record: WatchRecord) => void;
}

interface DeliveredSnapshot {
  readonly revision: number;
  readonly nodes: readonly TreeNode[];
  readonly resync: boolean;
  readonly clusterEpoch?: string | undefined;
}

export class WatchRecorder {
  #record: OpenWatch;
  readonly #deps: WatchRecorderDeps;

  constructor(record: OpenWatch, deps: WatchRecorderDeps) {
    this.#record = record;
    this.#deps = deps;
  }

  events(batch: EventBatch): void {
    this.#record.history ??= this.#deps.getClusterEpoch();
    this.#record.items.push({ ...this.#deps.stamp(), type: 'events', batch });
  }

  snapshot({
    clusterEpoch = this.#deps.getClusterEpoch(),
    ...snapshotFields
  }: DeliveredSnapshot): void {
    if (this.#record.history !== undefined && this.#record.history !== clusterEpoch)
      this.#startNewRecord();
    this.#record.history = clusterEpoch;
    this.#record.items.push({ ...this.#deps.stamp(), type: 'snapshot', ...snapshotFields });
  }

  /**
   * Starts the record for a new cluster epoch. It starts at `now`, not with an initial snapshot, so
   * its first snapshot must be marked as a resync.
   */
  #startNewRecord(): void {
    const { stamp, onNewRecord } = this.#deps;
    const next: OpenWatch = { ...this.#record, start: 'now', startMs: stamp().atMs, items: [] };
    this.abandon();
    this.#record = next;
    onNewRecord(next);
  }

  bookmark(revision: number): void {
    this.#record.history ??= this.#deps.getClusterEpoch();
    this.#record.items.push({ ...this.#deps.stamp(), type: 'bookmark', revision });
  }

  stale(): void {
    this.#record.items.push({ ...this.#deps.stamp(), type: 'stale' });
  }

  /**
   * Records that a new connection resumed the watch after `revision`. A revision of 0 requests a
   * snapshot.
   */
  resumed(revision: number): void {
    this.#record.items.push({ ...this.#deps.stamp(), type: 'resumed', revision });
  }

  end(reason: 'closed' | ErrorCode): void {
    this.#record.end = reason;
  }

  /**
   * Marks the record as incomplete: the consumer may not have received everything that was sent.
   */
  abandon(): void {
    this.#record.isComplete = false;
  }
}
