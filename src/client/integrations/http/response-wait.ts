/**
 * Measures how long the caller of an HTTP request has been waiting for the instance, which the load
 * balancer needs to classify an abort.
 */
import type { CallResult, PickHandle } from '../../index.js';

export class ResponseWait {
  readonly #nowMs: () => number;
  #sinceMs: number;
  #statusResult: CallResult | undefined;
  #isStream = false;

  constructor(nowMs = () => performance.now()) {
    this.#nowMs = nowMs;
    this.#sinceMs = nowMs();
  }

  /** Restarts the wait, because a body has advanced or the caller has resumed reading. */
  readonly restart = (): void => {
    this.#sinceMs = this.#nowMs();
  };

  /** A response without a length may be a stream, which can be silent for any time. */
  onHeaders(statusResult: CallResult, headers: Readonly<Record<string, unknown>>): void {
    this.#statusResult = statusResult;
    this.#isStream = headers['content-length'] === undefined;
    this.restart();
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
