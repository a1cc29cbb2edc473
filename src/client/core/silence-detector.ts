/**
 * Failure detector for one session stream. A busy member still sends a message when one is due
 * (`model/stream-liveness.ts`), so silence beyond that time suggests that it hangs. Like TCP's
 * retransmission timeout, the limit grows with the delays that were recently observed.
 */
import {
  getProgressDelayMs,
  PROGRESS_DELAY_MS,
  QUIET_MS_MAX,
} from '../../common/model/stream-liveness.js';

/** A member is silent once its `progress` message has taken this many times its nominal delay. */
const TOLERANCE = 1.8;
/** Silence after which the client looks for another member while a call is waiting. */
export const SILENCE_MS_MAX = TOLERANCE * PROGRESS_DELAY_MS;
/** How much longer than normal a client waits for a member that is likely to be overloaded. */
const OVERLOAD_FACTOR = 3;
/** How long an observed delay raises the limit. */
const DELAY_TTL_MS = 10_000;

/** What the client is waiting for. */
export interface Expectation {
  /** A response to a call of the application. */
  readonly call: boolean;
  /** A response to a heartbeat, a session handshake or a watch request. */
  readonly acknowledgement: boolean;
  readonly bookmarks: boolean;
  readonly sessionTimeoutMs: number;
}

/** Returns how long a stream can wait in a member's accept queue without trying another. */
export function getQueueWaitMs(hasCalls: boolean, sessionTimeoutMs: number): number {
  const delayMs = hasCalls ? PROGRESS_DELAY_MS : getProgressDelayMs(sessionTimeoutMs);
  return OVERLOAD_FACTOR * TOLERANCE * delayMs;
}

export class SilenceDetector {
  /** Start of the wait for each kind of message, or Infinity while none is expected. */
  #callSinceMs = Infinity;
  #acknowledgementSinceMs = Infinity;
  #expectsBookmarks = false;
  #backgroundLimitMs = SILENCE_MS_MAX;
  #lastFrameAtMs = 0;
  #hasReceivedFrame = false;
  /** True if the stream was opened after a connection loss, which may start a reconnect storm. */
  #isReconnect = false;
  /** True if the member has announced that its next message may take QUIET_MS_MAX. */
  #isQuiet = false;
  /** The longest recent wait for a response. */
  #delayMs = 0;
  #delayAtMs = -Infinity;

  /** Time from which the member counts as silent, or Infinity if no message is expected. */
  get dueMs(): number {
    const limitMs = this.#extend(this.#backgroundLimitMs);
    const responseDueMs = Math.min(
      this.#callSinceMs + this.#extend(SILENCE_MS_MAX),
      this.#acknowledgementSinceMs + limitMs,
    );
    const quietDueMs = this.#lastFrameAtMs + QUIET_MS_MAX + limitMs;
    const dueMs = this.#isQuiet ? Math.max(responseDueMs, quietDueMs) : responseDueMs;
    return this.#expectsBookmarks ? Math.min(dueMs, quietDueMs) : dueMs;
  }

  get expectsResponse(): boolean {
    return this.#callSinceMs < Infinity || this.#acknowledgementSinceMs < Infinity;
  }

  expect(nowMs: number, { call, acknowledgement, bookmarks, sessionTimeoutMs }: Expectation): void {
    this.#callSinceMs = call ? Math.min(this.#callSinceMs, nowMs) : Infinity;
    this.#acknowledgementSinceMs = acknowledgement
      ? Math.min(this.#acknowledgementSinceMs, nowMs)
      : Infinity;
    if (bookmarks && !this.#expectsBookmarks) this.#lastFrameAtMs = nowMs;
    this.#expectsBookmarks = bookmarks;
    this.#backgroundLimitMs = TOLERANCE * getProgressDelayMs(sessionTimeoutMs);
    if (nowMs - this.#delayAtMs >= DELAY_TTL_MS) this.#delayMs = 0;
  }

  onOpened(nowMs: number, isReconnect: boolean): void {
    this.#restart(nowMs, false);
    this.#isReconnect = isReconnect;
    this.#hasReceivedFrame = false;
  }

  onFrame(nowMs: number, isQuiet: boolean): void {
    // Announced waits, as for an election, say nothing about the member's load.
    if (!this.#isQuiet) this.#recordDelay(nowMs);
    this.#restart(nowMs, isQuiet);
    this.#hasReceivedFrame = true;
  }

  /** Doubles the limit if the stream got no response at all, because every member may be slow. */
  onAbandoned(nowMs: number): void {
    if (!this.#hasReceivedFrame) this.#recordDelay(nowMs);
  }

  /** Excludes a pause of this process, during which it could neither send nor receive. */
  onProcessPaused(pauseMs: number, nowMs: number): void {
    const shift = (atMs: number) => (atMs === Infinity ? atMs : Math.min(atMs + pauseMs, nowMs));
    this.#callSinceMs = shift(this.#callSinceMs);
    this.#acknowledgementSinceMs = shift(this.#acknowledgementSinceMs);
    this.#lastFrameAtMs = shift(this.#lastFrameAtMs);
  }

  #restart(nowMs: number, isQuiet: boolean): void {
    this.#callSinceMs = Infinity;
    this.#acknowledgementSinceMs = Infinity;
    this.#lastFrameAtMs = nowMs;
    this.#isQuiet = isQuiet;
  }

  #recordDelay(nowMs: number): void {
    const delayMs = nowMs - Math.min(this.#callSinceMs, this.#acknowledgementSinceMs);
    if (delayMs < this.#delayMs) return;
    this.#delayMs = delayMs;
    this.#delayAtMs = nowMs;
  }

  #extend(limitMs: number): number {
    const overloadMs = OVERLOAD_FACTOR * limitMs;
    if (this.#hasReceivedFrame) return Math.min(Math.max(limitMs, 2 * this.#delayMs), overloadMs);
    // In a reconnect storm, the first request can wait unread in the member's socket buffer. The
    // member sends no `progress` message until it reads the request, so use the longer timeout.
    const minMs = this.#isReconnect ? overloadMs : limitMs;
    return Math.min(Math.max(minMs, 2 * this.#delayMs), QUIET_MS_MAX + limitMs);
  }
}
