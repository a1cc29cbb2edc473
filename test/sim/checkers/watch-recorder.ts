/** Writes down what one watch shows, a record for each history that it is told of. */
import type { ErrorCode } from '../../../src/model/errors.js';
import type { EventBatch } from '../../../src/model/event.js';
import type { TreeNode } from '../../../src/model/node.js';
import type { WatchItem, WatchRecord } from './history.js';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export type OpenWatch = Mutable<WatchRecord> & { items: WatchItem[] };

interface WatchRecorderTerms {
  /** The history that its client follows now. */
  readonly whose: () => string | undefined;
  readonly stamp: () => { readonly clientOrder: number; readonly atMs: number };
  /** As a record of its own, in another history: revisions mean something else there. */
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

  /** It begins `now`, not fresh: what comes first must say that it replaces what was shown. */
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

  /** A new connection asks for everything after `revision`; 0: for a snapshot. */
  resumed(revision: number): void {
    this.#record.items.push({ ...this.#terms.stamp(), type: 'resumed', revision });
  }

  end(how: 'closed' | ErrorCode): void {
    this.#record.end = how;
  }

  /** Its reader may not have been shown all that it was sent. */
  abandon(): void {
    this.#record.isComplete = false;
  }
}
