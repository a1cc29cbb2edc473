/**
 * Measures how long the caller of an HTTP request has been waiting for the instance, which the load
 * balancer needs to classify an abort, a timeout or a broken response.
 */
import type { CallResult, PickHandle } from '../../index.js';
import { ReaderDelay } from '../shared/reader-delay.js';

/** No server gives up on a slow reader sooner than this. */
const SEND_TIMEOUT_MS_MIN = 1_000;

export class ResponseWait {
  readonly #nowMs: () => number;
  #sinceMs: number;
  #statusResult: CallResult | undefined;
  #isStream = false;
  #headersAtMs = 0;
  /** Created by the first pause, which most responses never have. */
  #readerDelay: ReaderDelay | undefined;

  constructor(nowMs = () => performance.now()) {
    this.#nowMs = nowMs;
    this.#sinceMs = nowMs();
  }

  /** Restarts the wait, because a body has advanced. */
  readonly restart = (): void => {
    this.#sinceMs = this.#nowMs();
  };

  /** Notes that the response is held up until the caller reads on. */
  pause(): void {
    this.#readerDelay ??= new ReaderDelay(this.#nowMs, this.#headersAtMs);
    this.#readerDelay.pause();
  }

  resume(): void {
    this.#readerDelay?.resume();
    this.restart();
  }

  /** A response without a length may be a stream, which can be silent for any time. */
  onHeaders(statusResult: CallResult, headers: Readonly<Record<string, unknown>>): void {
    this.#statusResult = statusResult;
    this.#isStream = headers['content-length'] === undefined;
    this.restart();
    this.#headersAtMs = this.#sinceMs;
  }

  /**
   * Returns the result of a request whose timeout has expired. The status stands if the time went to
   * the caller. `isUnread`: the caller is known not to have asked for the body.
   */
  classifyTimeout(isUnread = false): CallResult {
    const isCallerSlow = isUnread || this.#readerDelay?.isCallerSlow === true;
    return (isCallerSlow && this.#statusResult) || 'error';
  }

  /** Returns the result of a request whose connection broke, as it does for a slow reader. */
  classifyBreak(): CallResult {
    const pausedMs = this.#readerDelay?.totalMs ?? 0;
    return pausedMs < SEND_TIMEOUT_MS_MIN ? 'error' : this.classifyTimeout();
  }

  /**
   * Returns the result of the request if it is aborted now. An error status stands, because many
   * callers discard its body. `isBlockedByCaller`: the caller is still sending, or is not reading.
   */
  classifyAbort(pick: Pick<PickHandle, 'classifyAbort'>, isBlockedByCaller: boolean): CallResult {
    if (this.#statusResult !== undefined && this.#statusResult !== 'ok') return this.#statusResult;
    if (this.#isStream || isBlockedByCaller) return 'cancelled';
    return pick.classifyAbort(this.#nowMs() - this.#sinceMs);
  }
}
