/**
 * The events of one watch that its consumer has not read yet, bounded by count and bytes. An event for
 * which the consumer is already waiting is never queued. After a failure the buffered events are still
 * delivered; an abort discards them.
 */
import { Fifo } from '../../common/lib/collections/queue.js';
import type { RollcallError } from '../../common/model/errors.js';
import type * as api from '../types.js';
import { ITERATOR_DONE } from './observable.js';

/** Maximum bytes of node data buffered for one watch. */
const WATCH_BYTES_MAX = 16 * 1024 * 1024;

/** Converts an event to the items that the consumer reads. It runs when the consumer gets to it. */
export type EventMapper<Item> = (event: api.WatchEvent) => readonly Item[];

export const toSingleItem: EventMapper<api.WatchEvent> = (event) => [event];

interface PendingRead {
  resolve(result: IteratorResult<unknown, undefined>): void;
  reject(error: RollcallError): void;
}

export class EventBuffer {
  /** Set by the consumer before its first read. */
  map: EventMapper<unknown> = toSingleItem;
  readonly #eventsMax: number;
  readonly #events = new Fifo<api.WatchEvent>();
  #bytes = 0;
  /** The unread items of the last event that was mapped. */
  readonly #items = new Fifo<unknown>();
  /** Invariant: while a read is pending, there are no items and no events. */
  readonly #reads: PendingRead[] = [];
  #end: { readonly error: RollcallError | undefined } | undefined;

  constructor(eventsMax: number) {
    this.#eventsMax = eventsMax;
  }

  get size(): number {
    return this.#events.length;
  }

  get isEnded(): boolean {
    return this.#end !== undefined;
  }

  get error(): RollcallError | undefined {
    return this.#end?.error;
  }

  /**
   * Adds an event. If the buffer is full, discards its events and returns false. An empty buffer
   * accepts an event of any size, so a snapshot always fits.
   */
  push(event: api.WatchEvent): boolean {
    if (this.#end !== undefined) return true;
    if (this.#reads.length > 0) {
      this.#deliver(event);
      return true;
    }
    const bytes = estimateBytes(event);
    const { length } = this.#events;
    if (length >= this.#eventsMax || (length > 0 && this.#bytes + bytes > WATCH_BYTES_MAX)) {
      this.takeAll();
      return false;
    }
    this.#events.push(event);
    this.#bytes += bytes;
    return true;
  }

  takeAll(): api.WatchEvent[] {
    const events = [...this.#events];
    this.#events.clear();
    this.#bytes = 0;
    return events;
  }

  /** Discards what the consumer has not read. */
  clear(): void {
    this.takeAll();
    this.#items.clear();
  }

  /**
   * Ends the buffer. Once it is drained, `take` rejects with `error` or, without one, reports the end.
   * Only the first call has an effect.
   */
  end(error?: RollcallError): void {
    this.#end ??= { error };
    for (const read of this.#reads.splice(0)) this.#finish(read);
  }

  /** Returns the next item, or `done` if the buffer has ended. Calls `onEmpty` before waiting. */
  take<Item = api.WatchEvent>(onEmpty: () => void): Promise<IteratorResult<Item, undefined>> {
    return new Promise((resolve, reject) => {
      const read = { resolve, reject } as PendingRead;
      while (this.#items.length === 0 && this.#events.length > 0) {
        const event = this.#events.shift()!;
        this.#bytes -= estimateBytes(event);
        this.#deliver(event);
      }
      if (this.#items.length > 0) return read.resolve({ done: false, value: this.#items.shift() });
      if (this.#end !== undefined) return this.#finish(read);
      this.#reads.push(read);
      onEmpty();
    });
  }

  #deliver(event: api.WatchEvent): void {
    for (const value of this.map(event)) {
      const read = this.#reads.shift();
      if (read === undefined) this.#items.push(value);
      else read.resolve({ done: false, value });
    }
  }

  #finish(read: PendingRead): void {
    if (this.error === undefined) read.resolve(ITERATOR_DONE);
    else read.reject(this.error);
  }
}

function estimateBytes(event: api.WatchEvent): number {
  if (event.type === 'snapshot')
    return event.nodes.reduce((sum, { path, data }) => sum + path.length + data.length, 64);
  if (event.type === 'change')
    return event.changes.reduce((sum, { path, node }) => sum + path.length + node.data.length, 64);
  return 64;
}
