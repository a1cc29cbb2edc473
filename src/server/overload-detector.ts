/**
 * Detects that a member is overloaded, from the utilization of its event loop. The loop is never
 * idle while a connection waits to be accepted or a message to be read, so this one signal covers
 * the backlog of every listener and protocol, and a throttled container too.
 */
import { SATURATED_UTILIZATION, UTILIZATION_WINDOW_MS } from './limits.js';

export interface OverloadDetectorDeps {
  /** Returns the total time for which the process had nothing to do. Omitted if it is unknown. */
  readonly idleMs?: (() => number) | undefined;
}

export class OverloadDetector {
  readonly #idleMs: OverloadDetectorDeps['idleMs'];
  #windowStart: { readonly atMs: number; readonly idleMs: number } | undefined;
  #isSaturated = false;
  #hasBacklog = false;

  constructor({ idleMs }: OverloadDetectorDeps) {
    this.#idleMs = idleMs;
  }

  /** True if the event loop had almost no idle time in the last complete window. */
  get isSaturated(): boolean {
    return this.#isSaturated;
  }

  /** True if clients may be waiting for this member, so that their silence proves nothing. */
  get isOverloaded(): boolean {
    return this.#isSaturated || this.#hasBacklog;
  }

  /** Takes a sample. `hasBacklog` is true if session handshakes are left in their queue. */
  tick(nowMs: number, hasBacklog: boolean): void {
    this.#hasBacklog = hasBacklog;
    const start = this.#windowStart;
    if (start !== undefined && nowMs - start.atMs < UTILIZATION_WINDOW_MS) return;
    const idleMs = this.#idleMs?.();
    if (idleMs === undefined) return;
    this.#windowStart = { atMs: nowMs, idleMs };
    if (start === undefined) return;
    const utilization = 1 - (idleMs - start.idleMs) / (nowMs - start.atMs);
    this.#isSaturated = utilization >= SATURATED_UTILIZATION;
  }
}
