/**
 * The HTTP/2 flow control window that one side of a connection grants to each stream. It grows to
 * what the link delivers in half a second. A smaller one would cost a far link a round trip for
 * each window. With a larger one, a large message would fill the queues of a slow link, and the
 * heartbeats of the other streams would wait behind it until their sessions expire.
 */
import type { Http2Session } from 'node:http2';

/** The window of a stream until its receiver changes it, as HTTP/2 defines it. */
export const DEFAULT_WINDOW_BYTES = 65_535;
/** The largest window. It holds the largest request, or several pages of a snapshot. */
export const WINDOW_BYTES_MAX = 2 * 1024 * 1024;
/** The window covers two of these periods, because a receiver renews it when half is used. */
const PERIOD_MS = 250;

type Session = Pick<Http2Session, 'destroyed' | 'settings' | 'setLocalWindowSize'>;

export class ReceiveWindow {
  readonly #session: Session;
  #windowBytes = DEFAULT_WINDOW_BYTES;
  #periodStartMs = Number.NEGATIVE_INFINITY;
  #periodBytes = 0;

  constructor(session: Session) {
    this.#session = session;
    // The window of the connection must not be the limit, or one stream could use all of it.
    if (!session.destroyed) session.setLocalWindowSize(2 * WINDOW_BYTES_MAX);
  }

  /** Records received bytes. The window doubles in each step, so it takes only a few. */
  record(bytes: number, nowMs: number): void {
    if (nowMs - this.#periodStartMs > PERIOD_MS) {
      this.#periodStartMs = nowMs;
      this.#periodBytes = 0;
    }
    this.#periodBytes += bytes;
    if (2 * this.#periodBytes <= this.#windowBytes || this.#windowBytes === WINDOW_BYTES_MAX)
      return;
    this.#windowBytes = Math.min(2 * this.#windowBytes, WINDOW_BYTES_MAX);
    if (!this.#session.destroyed) this.#session.settings({ initialWindowSize: this.#windowBytes });
  }
}
