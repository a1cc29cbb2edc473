/**
 * One direction of a simulated connection, with flow control. Packets travel in order, limited by
 * the route's bandwidth and by the receiver. At most one window of bytes is in flight or unread;
 * the rest queues at the sender, which is notified when a packet is sent.
 */
import type { World } from '../../world.js';
import type { Route } from './route.js';

/**
 * Flow-control window: the bytes that HTTP/2 and both kernels buffer for a receiver that does not
 * read.
 */
const WINDOW_BYTES = 256 * 1024;

interface Packet {
  readonly bytes: number;
  readonly task: () => void;
  readonly onSent: (() => void) | undefined;
}

export interface PipeOptions {
  readonly world: World;
  readonly route: Route;
  /**
   * Called when a packet arrives. Runs the task in the receiving process, or drops it if that
   * process is gone.
   */
  readonly deliver: (task: () => void) => void;
}

export class Pipe {
  readonly #options: PipeOptions;
  /** Packets that have not been sent yet. */
  #queue: Packet[] = [];
  /** Packets that were in flight when the route was blocked. */
  #stalled: Packet[] = [];
  #bytesInFlight = 0;
  #freeAtMs = 0;
  #lastArrivalMs = 0;
  #isPumpScheduled = false;
  #isCut = false;

  constructor(options: PipeOptions) {
    this.#options = options;
  }

  /** Number of packets queued at the sender. */
  get queuedCount(): number {
    return this.#queue.length;
  }

  send(bytes: number, task: () => void, onSent?: () => void): void {
    if (this.#isCut) return;
    this.#queue.push({ bytes, task, onSent });
    if (!this.#isPumpScheduled) this.#pump();
  }

  /** Cuts the pipe: drops all packets, and delivers nothing from now on. */
  cut(): void {
    this.#isCut = true;
    this.#queue = [];
    this.#stalled = [];
  }

  #pump(): void {
    const { world, route } = this.#options;
    this.#isPumpScheduled = false;
    while (this.#queue.length > 0 && this.#bytesInFlight < WINDOW_BYTES) {
      const nowMs = world.nowMs();
      if (route.isBlocked) return this.#pumpLater((wake) => route.whenOpen(wake));
      const waitMs = this.#freeAtMs - nowMs;
      if (waitMs > 0) return this.#pumpLater((wake) => world.schedule(waitMs, wake));
      this.#transmit(this.#queue.shift()!, nowMs);
    }
  }

  #pumpLater(schedule: (wake: () => void) => void): void {
    this.#isPumpScheduled = true;
    schedule(() => this.#pump());
  }

  #transmit(packet: Packet, nowMs: number): void {
    const { world, route } = this.#options;
    this.#bytesInFlight += packet.bytes;
    this.#freeAtMs = nowMs + packet.bytes / route.bytesPerMs;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, this.#freeAtMs + route.delayMs());
    if (packet.onSent !== undefined) queueMicrotask(packet.onSent);
    world.schedule(this.#lastArrivalMs - nowMs, () => this.#arrive(packet));
  }

  #arrive(packet: Packet): void {
    const { route } = this.#options;
    if (this.#isCut) return;
    if (this.#stalled.length === 0 && !route.isBlocked) return this.#deliver(packet);
    if (this.#stalled.push(packet) === 1) route.whenOpen(() => this.#release());
  }

  #release(): void {
    const { route } = this.#options;
    if (route.isBlocked) return route.whenOpen(() => this.#release());
    const stalled = this.#stalled;
    this.#stalled = [];
    for (const packet of stalled) this.#deliver(packet);
  }

  #deliver({ bytes, task }: Packet): void {
    if (this.#isCut) return;
    this.#options.deliver(() => {
      this.#bytesInFlight -= bytes;
      if (!this.#isPumpScheduled) this.#pump();
      task();
    });
  }
}
