/**
 * Detects that clients wait for a member. A saturated event loop alone does not show that: a few
 * fast readers leave it no idle time, and yet every heartbeat is handled within milliseconds.
 */
import {
  OVERLOAD_LAG_MS,
  PENDING_ARRIVALS_MAX,
  SATURATED_UTILIZATION,
  UTILIZATION_WINDOW_MS,
} from './limits.js';

export interface OverloadDetectorDeps {
  /** Returns the total time for which the process had nothing to do. Omitted if it is unknown. */
  readonly idleMs?: (() => number) | undefined;
  /** Returns the total number of client connections that the listeners have accepted. */
  readonly acceptedConnections?: () => number;
}

interface Sample {
  /** The session handshakes that are left in their queue, and the total number that arrived. */
  readonly handshakes: { readonly length: number; readonly arrivals: number };
  /** False if the leader's confirmations of heartbeats are overdue. */
  readonly isConfirmed: boolean;
}

export class OverloadDetector {
  readonly #deps: OverloadDetectorDeps;
  /** The totals at the start of the current window, and what was observed since. */
  #window:
    | { atMs: number; idleMs: number; arrivals: number; ticks: number; isLate: boolean }
    | undefined;
  #isSaturated = false;
  #isDelayingClients = false;
  #hasBacklog = false;
  /** A leaky bucket of new connections and handshakes, which loses one per tick. */
  #pendingArrivals = 0;

  constructor(deps: OverloadDetectorDeps) {
    this.#deps = deps;
  }

  /** True if the event loop had almost no idle time in the last complete window. */
  get isSaturated(): boolean {
    return this.#isSaturated;
  }

  /** True if clients may be waiting for this member, so that their silence proves nothing. */
  get isOverloaded(): boolean {
    return (this.#isSaturated && this.#isDelayingClients) || this.#hasBacklog;
  }

  /** Records how late a timer has run. A heartbeat waits as long in its socket. */
  recordLag(lateMs: number): void {
    if (this.#window !== undefined && lateMs >= OVERLOAD_LAG_MS) this.#window.isLate = true;
  }

  tick(nowMs: number, { handshakes, isConfirmed }: Sample): void {
    this.#hasBacklog = handshakes.length > 0;
    const window = this.#window;
    if (window !== undefined) {
      window.ticks++;
      if (nowMs - window.atMs < UTILIZATION_WINDOW_MS) return;
    }
    const idleMs = this.#deps.idleMs?.();
    if (idleMs === undefined) return;
    const arrivals = handshakes.arrivals + (this.#deps.acceptedConnections?.() ?? 0);
    this.#window = { atMs: nowMs, idleMs, arrivals, ticks: 0, isLate: false };
    if (window === undefined) return;
    const utilization = 1 - (idleMs - window.idleMs) / (nowMs - window.atMs);
    this.#isSaturated = utilization >= SATURATED_UTILIZATION;
    // Node.js cannot read the length of an accept queue. One that is not empty yields a connection
    // in every event-loop iteration, and therefore at least one per tick. The surplus is carried
    // over, because accepted connections still wait for their TLS and HTTP/2 handshakes.
    const surplus = this.#pendingArrivals + arrivals - window.arrivals - window.ticks;
    this.#pendingArrivals = Math.min(Math.max(0, surplus), PENDING_ARRIVALS_MAX);
    this.#isDelayingClients = window.isLate || !isConfirmed || surplus >= 0;
  }
}
