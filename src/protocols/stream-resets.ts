/**
 * Rate limiter for the stream resets of an HTTP/2 connection (the Rapid Reset attack). Every
 * cancelled call is a reset, so a gateway can reach the limit too. nghttp2 has a limiter of its
 * own, which fails all streams of the connection, including registrations. This one acts earlier,
 * with a graceful GOAWAY: open streams continue, and the client opens new ones on another
 * connection. nghttp2 stops counting after a GOAWAY.
 */
import { constants, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { Clock } from '../common/lib/environment.js';
import { RateLimiter } from '../common/lib/rate-limiter.js';

export interface ResetLimit {
  readonly burst: number;
  readonly perSecond: number;
}

/**
 * Raises nghttp2's limit above ours. It also counts a reset that arrives after the response, which
 * causes no work and which Node.js does not report.
 */
export const RESET_SESSION_OPTIONS = { streamResetBurst: 20_000, streamResetRate: 10_000 };

/** This is below nghttp2's default of 1,000 and 33, with a margin for unreported resets. */
export const DEFAULT_RESET_LIMIT: ResetLimit = { burst: 800, perSecond: 25 };

/** A gRPC client may cancel all of its calls at once. */
export const GRPC_RESET_LIMIT: ResetLimit = { burst: 10_000, perSecond: 2_000 };

export class StreamResetLimiter {
  readonly #session: ServerHttp2Session;
  readonly #clock: Clock;
  readonly #limiter: RateLimiter;

  constructor(session: ServerHttp2Session, clock: Clock, { burst, perSecond }: ResetLimit) {
    this.#session = session;
    this.#clock = clock;
    this.#limiter = new RateLimiter(1_000 / perSecond, burst);
  }

  onStreamClosed({ aborted, rstCode }: ServerHttp2Stream): void {
    if (aborted || rstCode !== constants.NGHTTP2_NO_ERROR) this.onReset();
  }

  onReset(): void {
    if (!this.#limiter.tryAcquire(this.#clock.nowMs())) this.#session.close();
  }
}
