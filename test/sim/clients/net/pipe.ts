/**
 * One direction of a simulated connection, with flow control. Packets travel in order, limited by
 * the route's bandwidth and by the receiver. At most one window of bytes is in flight or unread;
 * the rest queues at the sender, which is notified when a packet is sent.
 */
import type { World } from '../../world.js';
import type { Way } from './way.js';

/**
 * Flow-control window: the bytes that HTTP/2 and both kernels buffer for a receiver that does not
 * read.
 */
const WINDOW_BYTES = 256 * 1024;

interface Parcel {
  readonly bytes: number;
  readonly task: () => void;
  readonly taken: (() => void) | undefined;
}

export interface PipeTerms {
  readonly world: World;
  readonly way: Way;
  /**
   * Called when a packet arrives. Runs the task in the receiving process, or drops it if that
   * process is gone.
   */
  readonly deliver: (task: () => void) => void;
}

export class Pipe {
  readonly #terms: PipeTerms;
  /** Packets that have not been sent yet. */
  #queue: Parcel[] = [];
  /** Packets that were in flight when the route was blocked. */
  #held: Parcel[] = [];
  #unread = 0;
  #freeAtMs = 0;
  #arrivesMs = 0;
  #isPumpDue = false;
  #isCut = false;

  constructor(terms: PipeTerms) {
    this.#terms = terms;
  }

  /** Number of packets queued at the sender. */
  get waiting(): number {
    return this.#queue.length;
  }

  send(bytes: number, task: () => void, taken?: () => void): void {
    if (this.#isCut) return;
    this.#queue.push({ bytes, task, taken });
    if (!this.#isPumpDue) this.#pump();
  }

  /** Cuts the pipe: drops all packets, and delivers nothing from now on. */
  cut(): void {
    this.#isCut = true;
    this.#queue = [];
    this.#held = [];
  }

  #pump(): void {
    const { world, way } = this.#terms;
    this.#isPumpDue = false;
    while (this.#queue.length > 0 && this.#unread < WINDOW_BYTES) {
      const nowMs = world.nowMs();
      if (way.isBlocked) return this.#pumpLater((wake) => way.whenOpen(wake));
      const waitMs = this.#freeAtMs - nowMs;
      if (waitMs > 0) return this.#pumpLater((wake) => world.schedule(waitMs, wake));
      this.#depart(this.#queue.shift()!, nowMs);
    }
  }

  #pumpLater(arrange: (wake: () => void) => void): void {
    this.#isPumpDue = true;
    arrange(() => this.#pump());
  }

  #depart(parcel: Parcel, nowMs: number): void {
    const { world, way } = this.#terms;
    this.#unread += parcel.bytes;
    this.#freeAtMs = nowMs + parcel.bytes / way.bytesPerMs;
    this.#arrivesMs = Math.max(this.#arrivesMs, this.#freeAtMs + way.delayMs());
    if (parcel.taken !== undefined) queueMicrotask(parcel.taken);
    world.schedule(this.#arrivesMs - nowMs, () => this.#arrive(parcel));
  }

  #arrive(parcel: Parcel): void {
    const { way } = this.#terms;
    if (this.#isCut) return;
    if (this.#held.length === 0 && !way.isBlocked) return this.#deliver(parcel);
    if (this.#held.push(parcel) === 1) way.whenOpen(() => this.#release());
  }

  #release(): void {
    const { way } = this.#terms;
    if (way.isBlocked) return way.whenOpen(() => this.#release());
    const held = this.#held;
    this.#held = [];
    for (const parcel of held) this.#deliver(parcel);
  }

  #deliver({ bytes, task }: Parcel): void {
    if (this.#isCut) return;
    this.#terms.deliver(() => {
      this.#unread -= bytes;
      if (!this.#isPumpDue) this.#pump();
      task();
    });
  }
}
