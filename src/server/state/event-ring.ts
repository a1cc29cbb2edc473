/**
 * Ring buffer that stores past events in columnar form. A hundred thousand event objects would be
 * promoted to the old generation and burden the garbage collector. Few events are ever read, and
 * those are recreated on demand.
 */
import type { Cause, EventBatch, EventType } from '../../common/model/event.js';
import { asRevision, type Revision } from '../../common/model/id-types.js';
import { NodeEvent } from './node-event.js';
import { NO_DATA } from './node-row-allocator.js';

const TYPE_CODES: Readonly<Record<EventType, number>> = {
  created: 0,
  changed: 1,
  deleted: 2,
  overridden: 3,
  healthChanged: 4,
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
const FIELDS_PER_EVENT = 6;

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
  #numbers = new Int32Array(CAPACITY_MIN * FIELDS_PER_EVENT);
  #paths = emptyColumn('', CAPACITY_MIN);
  #bytes = emptyColumn<Uint8Array>(NO_DATA, CAPACITY_MIN);
  /**
   * Cached `EventBatch` objects, by the slot of their first event. A batch is cached if its events
   * cannot be stored in the column arrays, or once it has been read, because lagging watchers tend
   * to read the same batches.
   */
  #batchObjects = emptyColumn<EventBatch | undefined>(undefined, CAPACITY_MIN);
  #head = 0;
  #length = 0;

  /** The number of events in the ring, not the number of batches. */
  get length(): number {
    return this.#length;
  }

  push(batch: EventBatch, weight: number): void {
    while (this.#length + batch.events.length > this.#paths.length) this.#grow();
    const firstSlot = this.#toSlot(this.#length);
    let needsBatchObject = false;
    for (const event of batch.events) {
      const slot = this.#toSlot(this.#length++);
      this.#revisions[slot] = batch.revision;
      if (event instanceof NodeEvent && event.isPlain) this.#write(slot, event);
      else needsBatchObject = true;
    }
    this.#weights[firstSlot] = weight;
    if (needsBatchObject) this.#batchObjects[firstSlot] = batch;
  }

  /** Removes the oldest batch. The ring must not be empty. */
  shift(): DroppedBatch {
    const firstSlot = this.#head;
    const revision = asRevision(this.#revisions[firstSlot]!);
    const weight = this.#weights[firstSlot]!;
    do {
      this.#paths[this.#head] = '';
      this.#bytes[this.#head] = NO_DATA;
      this.#batchObjects[this.#head] = undefined;
      this.#head = this.#toSlot(1);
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
      if (this.#revisions[this.#toSlot(middle)]! <= revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the batch that starts at a position. Repeated calls return the same object. */
  batchAt(position: number): EventBatch {
    const firstSlot = this.#toSlot(position);
    const cachedBatch = this.#batchObjects[firstSlot];
    if (cachedBatch !== undefined) return cachedBatch;
    const revision = asRevision(this.#revisions[firstSlot]!);
    const events: NodeEvent[] = [];
    for (let index = position; index < this.#length; index++) {
      const slot = this.#toSlot(index);
      if (this.#revisions[slot] !== revision) break;
      events.push(this.#read(slot, revision));
    }
    const batch = { revision, events };
    this.#batchObjects[firstSlot] = batch;
    return batch;
  }

  #toSlot(position: number): number {
    return (this.#head + position) & (this.#paths.length - 1);
  }

  #write(slot: number, event: NodeEvent): void {
    const numbers = this.#numbers;
    const slotOffset = slot * FIELDS_PER_EVENT;
    this.#paths[slot] = event.path;
    this.#bytes[slot] = event.bytes;
    numbers[slotOffset + ORDINAL] = event.ordinal;
    numbers[slotOffset + TYPE] = TYPE_CODES[event.type];
    numbers[slotOffset + CAUSE] = CAUSE_CODES[event.cause];
    numbers[slotOffset + ACL_ID] = event.aclId;
    numbers[slotOffset + CHILD_COUNT] = event.childCount;
    numbers[slotOffset + OFFSET] = event.offset;
  }

  #read(slot: number, revision: Revision): NodeEvent {
    const numbers = this.#numbers;
    const slotOffset = slot * FIELDS_PER_EVENT;
    const type = TYPES[numbers[slotOffset + TYPE]!]!;
    const cause = CAUSES[numbers[slotOffset + CAUSE]!]!;
    const node = {
      path: this.#paths[slot]!,
      aclId: numbers[slotOffset + ACL_ID]!,
      childCount: numbers[slotOffset + CHILD_COUNT]!,
      bytes: this.#bytes[slot]!,
      offset: numbers[slotOffset + OFFSET]!,
      large: undefined,
    };
    return new NodeEvent({ type, cause }, node, {
      revision,
      ordinal: numbers[slotOffset + ORDINAL]!,
    });
  }

  #grow(): void {
    const capacity = 2 * this.#paths.length;
    this.#revisions = copyToLargerColumn(this.#revisions, this.#head, new Float64Array(capacity));
    this.#weights = copyToLargerColumn(this.#weights, this.#head, new Float64Array(capacity));
    const numbers = new Int32Array(capacity * FIELDS_PER_EVENT);
    this.#numbers = copyToLargerColumn(this.#numbers, this.#head * FIELDS_PER_EVENT, numbers);
    this.#paths = growColumn(this.#paths, this.#head, '');
    this.#bytes = growColumn(this.#bytes, this.#head, NO_DATA);
    this.#batchObjects = growColumn(this.#batchObjects, this.#head, undefined);
    this.#head = 0;
  }
}

function emptyColumn<T>(emptyValue: T, length: number): T[] {
  return new Array<T>(length).fill(emptyValue);
}

function growColumn<T>(column: readonly T[], head: number, emptyValue: T): T[] {
  const emptySlots = emptyColumn(emptyValue, column.length);
  return column.slice(head).concat(column.slice(0, head), emptySlots);
}

/** Copies a ring column into a larger one, starting with the head element. */
function copyToLargerColumn<T extends Float64Array | Int32Array>(
  column: T,
  head: number,
  target: T,
): T {
  target.set(column.subarray(head));
  target.set(column.subarray(0, head), column.length - head);
  return target;
}
