/**
 * The event history: recent events for watches that resume or lag behind, bounded by count and
 * bytes. It is not replicated, and after a restart it begins at the loaded revision. Invariant:
 * every event above `compactRevision` is retained.
 */
import type { EventBatch, TreeEvent } from '../../common/model/event.js';
import type { Revision } from '../../common/model/id-types.js';
import { HISTORY_BYTES_MAX, HISTORY_EVENTS_MAX } from '../../common/model/limits.js';
import { EventRing } from './event-ring.js';

export interface EventHistoryOptions {
  readonly historyEventsMax?: number;
  readonly historyBytesMax?: number;
}

/**
 * One page of the watch event history. If `through` is below the current revision, more events
 * remain: request the next page starting after `through`.
 */
export interface EventHistoryPage {
  /**
   * The event batches (one per revision) that match the watch's filter. A batch in which only some
   * events match is a filtered copy.
   */
  readonly batches: readonly EventBatch[];
  /** All matching events up to this revision are in this page or an earlier one. */
  readonly through: Revision;
}

/**
 * The memory that an event uses besides its path and data: its slot in the ring and the rest of its
 * row.
 */
const EVENT_OVERHEAD_BYTES = 120;

export class EventHistory {
  readonly #ring = new EventRing();
  #bytes = 0;
  #compactRevision: Revision;
  readonly #eventsMax: number;
  readonly #bytesMax: number;

  constructor(compactRevision: Revision, options: EventHistoryOptions = {}) {
    this.#compactRevision = compactRevision;
    this.#eventsMax = options.historyEventsMax ?? HISTORY_EVENTS_MAX;
    this.#bytesMax = options.historyBytesMax ?? HISTORY_BYTES_MAX;
  }

  get compactRevision(): Revision {
    return this.#compactRevision;
  }

  get events(): number {
    return this.#ring.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Appends a batch and evicts the oldest ones if over the limit. `dataBytes` is the total data
   * size of its events, including their extensions.
   */
  push(batch: EventBatch, dataBytes: number): void {
    const bytes = dataBytes + computeOverheadBytes(batch);
    this.#ring.push(batch, bytes);
    this.#bytes += bytes;
    while (this.#isOverLimit() && this.#ring.length > 0) this.#dropFirst();
  }

  /**
   * Returns the matching batches above `revision`, oldest first, scanning at most `scanMax`
   * batches.
   */
  since(
    revision: Revision,
    matches: (event: TreeEvent) => boolean,
    page: { readonly now: Revision; readonly scanMax: number },
  ): EventHistoryPage | 'compacted' {
    if (revision < this.#compactRevision) return 'compacted';
    const batches: EventBatch[] = [];
    let scannedRevision = revision;
    let position = this.#ring.firstAbove(revision);
    for (let remaining = page.scanMax; remaining > 0 && position < this.#ring.length; remaining--) {
      const batch = this.#ring.batchAt(position);
      const matchingBatch = filterBatch(batch, matches);
      if (matchingBatch !== undefined) batches.push(matchingBatch);
      scannedRevision = batch.revision;
      position += batch.events.length;
    }
    return { batches, through: position === this.#ring.length ? page.now : scannedRevision };
  }

  #isOverLimit(): boolean {
    return this.#ring.length > this.#eventsMax || this.#bytes > this.#bytesMax;
  }

  #dropFirst(): void {
    const { revision, weight } = this.#ring.shift();
    this.#bytes -= weight;
    this.#compactRevision = revision;
  }
}

function filterBatch(
  batch: EventBatch,
  matches: (event: TreeEvent) => boolean,
): EventBatch | undefined {
  if (batch.events.every(matches)) return batch;
  const events = batch.events.filter(matches);
  return events.length === 0 ? undefined : { revision: batch.revision, events };
}

function computeOverheadBytes(batch: EventBatch): number {
  let bytes = 0;
  for (const event of batch.events) bytes += EVENT_OVERHEAD_BYTES + event.path.length;
  return bytes;
}
