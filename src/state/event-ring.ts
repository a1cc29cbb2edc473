/**
 * Ring buffer that stores past events in columnar form. A hundred thousand event objects would be
 * promoted to the old generation and burden the garbage collector. Few events are ever read, and
 * those are recreated on demand.
 */
import type { Cause, EventBatch, EventType } from '../model/event.js';
import { asRevision, type Revision } from '../model/ids.js';
import { NodeEvent } from './node-event.js';
import { NO_DATA } from './row-store.js';

const TYPE_CODES: Readonly<Record<EventType, number>> = {
  created: 0,
  changed: 1,
  deleted: 2,
  overridden: 3,
};
const CAUSE_CODES: Readonly<Record<Cause, number>> = {
  client: 0,
  close: 1,
  expiry: 2,
  grace: 3,
  operator: 4,
  takeover: 5,
  reap: 6,
  revoke: 7,
  restore: 8,
  denied: 9,
  loss: 10,
  reclaim: 11,
};
const TYPES = Object.keys(TYPE_CODES) as EventType[];
const CAUSES = Object.keys(CAUSE_CODES) as Cause[];

/** Offsets of an event's integer fields within its slot of the `#numbers` column. */
const ORDINAL = 0;
const TYPE = 1;
const CAUSE = 2;
const ACL_ID = 3;
const CHILD_COUNT = 4;
const OFFSET = 5;
const NUMBERS = 6;

/** The initial capacity. Every capacity is a power of two. */
const CAPACITY_MIN = 1024;

export interface DroppedBatch {
  readonly revision: Revision;
  readonly weight: number;
}

export class EventRing {
  #revisions = new Float64Array(CAPACITY_MIN);
  /** The byte size of each batch, stored at the slot of its first event. */
  #weights = new Float64Array(CAPACITY_MIN);
  #numbers = new Int32Array(CAPACITY_MIN * NUMBERS);
  #paths = emptyColumn('', CAPACITY_MIN);
  #bytes = emptyColumn<Uint8Array>(NO_DATA, CAPACITY_MIN);
  /**
   * Batch objects, retained for batches that do not fit the columns and for batches that were read.
   * Lagging watchers tend to read the same batches.
   */
  #whole = emptyColumn<EventBatch | undefined>(undefined, CAPACITY_MIN);
  #head = 0;
  #length = 0;

  /** The number of events in the ring, not the number of batches. */
  get length(): number {
    return this.#length;
  }

  push(batch: EventBatch, weight: number): void {
    while (this.#length + batch.events.length > this.#paths.length) this.#grow();
    const first = this.#place(this.#length);
    let isWhole = false;
    for (const event of batch.events) {
      const place = this.#place(this.#length++);
      this.#revisions[place] = batch.revision;
      if (event instanceof NodeEvent && event.isPlain) this.#write(place, event);
      else isWhole = true;
    }
    this.#weights[first] = weight;
    if (isWhole) this.#whole[first] = batch;
  }

  /** Removes the oldest batch. The ring must not be empty. */
  shift(): DroppedBatch {
    const first = this.#head;
    const revision = asRevision(this.#revisions[first]!);
    const weight = this.#weights[first]!;
    do {
      this.#paths[this.#head] = '';
      this.#bytes[this.#head] = NO_DATA;
      this.#whole[this.#head] = undefined;
      this.#head = this.#place(1);
      this.#length--;
    } while (this.#length > 0 && this.#revisions[this.#head] === revision);
    return { revision, weight };
  }

  /**
   * Returns the position of the first event above a revision. It is the start of a batch, or the
   * end of the ring.
   */
  firstAbove(revision: Revision): number {
    let low = 0;
    let high = this.#length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#revisions[this.#place(middle)]! <= revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the batch that starts at a position. Repeated calls return the same object. */
  batchAt(position: number): EventBatch {
    const first = this.#place(position);
    const known = this.#whole[first];
    if (known !== undefined) return known;
    const revision = asRevision(this.#revisions[first]!);
    const events: NodeEvent[] = [];
    for (let at = position; at < this.#length; at++) {
      const place = this.#place(at);
      if (this.#revisions[place] !== revision) break;
      events.push(this.#read(place, revision));
    }
    const batch = { revision, events };
    this.#whole[first] = batch;
    return batch;
  }

  #place(position: number): number {
    return (this.#head + position) & (this.#paths.length - 1);
  }

  #write(place: number, event: NodeEvent): void {
    const numbers = this.#numbers;
    const at = place * NUMBERS;
    this.#paths[place] = event.path;
    this.#bytes[place] = event.bytes;
    numbers[at + ORDINAL] = event.ordinal;
    numbers[at + TYPE] = TYPE_CODES[event.type];
    numbers[at + CAUSE] = CAUSE_CODES[event.cause];
    numbers[at + ACL_ID] = event.aclId;
    numbers[at + CHILD_COUNT] = event.childCount;
    numbers[at + OFFSET] = event.offset;
  }

  #read(place: number, revision: Revision): NodeEvent {
    const numbers = this.#numbers;
    const at = place * NUMBERS;
    const type = TYPES[numbers[at + TYPE]!]!;
    const cause = CAUSES[numbers[at + CAUSE]!]!;
    const node = {
      path: this.#paths[place]!,
      aclId: numbers[at + ACL_ID]!,
      childCount: numbers[at + CHILD_COUNT]!,
      bytes: this.#bytes[place]!,
      offset: numbers[at + OFFSET]!,
      large: undefined,
    };
    return new NodeEvent({ type, cause }, node, { revision, ordinal: numbers[at + ORDINAL]! });
  }

  #grow(): void {
    const capacity = 2 * this.#paths.length;
    this.#revisions = moved(this.#revisions, this.#head, new Float64Array(capacity));
    this.#weights = moved(this.#weights, this.#head, new Float64Array(capacity));
    const numbers = new Int32Array(capacity * NUMBERS);
    this.#numbers = moved(this.#numbers, this.#head * NUMBERS, numbers);
    this.#paths = grown(this.#paths, this.#head, '');
    this.#bytes = grown(this.#bytes, this.#head, NO_DATA);
    this.#whole = grown(this.#whole, this.#head, undefined);
    this.#head = 0;
  }
}

function emptyColumn<T>(nothing: T, length: number): T[] {
  return new Array<T>(length).fill(nothing);
}

function grown<T>(column: readonly T[], head: number, nothing: T): T[] {
  const more = emptyColumn(nothing, column.length);
  return [...column.slice(head), ...column.slice(0, head), ...more];
}

/** Copies a ring column into a larger one, starting with the head element. */
function moved<T extends Float64Array | Int32Array>(column: T, head: number, longer: T): T {
  longer.set(column.subarray(head));
  longer.set(column.subarray(0, head), column.length - head);
  return longer;
}
