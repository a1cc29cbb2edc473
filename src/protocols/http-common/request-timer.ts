/** Times HTTP requests for the slow request log. */
import type { Socket } from 'node:net';
import type { Clock } from '../../common/lib/environment.js';
import { unmapIpv4 } from '../../common/lib/net/address.js';
import { SLOW_REQUEST_MS } from '../../common/model/limits.js';
import type { ProtocolMetrics } from '../api/protocol-adapter.js';

/** A client chooses the length of its path, and the log retains it for an hour. */
const PATH_CHARACTERS_MAX = 300;

interface RequestTimerDeps {
  readonly time: Pick<Clock, 'nowMs'>;
  readonly metrics: Pick<ProtocolMetrics, 'slow'>;
}

export class RequestTimer {
  readonly #deps: RequestTimerDeps;
  readonly #from: string;
  #startedMs: number;

  constructor(deps: RequestTimerDeps, socket: Socket | undefined) {
    this.#deps = deps;
    // A socket has no address after its client has given up.
    this.#from = unmapIpv4(socket?.remoteAddress ?? '');
    this.#startedMs = deps.time.nowMs();
  }

  /** Stops the timer while a blocking query waits. */
  async exclude<Result>(wait: Promise<Result>): Promise<Result> {
    const fromMs = this.#deps.time.nowMs();
    try {
      return await wait;
    } finally {
      this.#startedMs += this.#deps.time.nowMs() - fromMs;
    }
  }

  /** Records the request if it was slow. `path` must lack the query, which may hold a token. */
  finish(method: string, path: string, code: string): void {
    const ms = this.#deps.time.nowMs() - this.#startedMs;
    if (ms < SLOW_REQUEST_MS) return;
    const request = { type: 'http', path: path.slice(0, PATH_CHARACTERS_MAX) };
    this.#deps.metrics.slow({ method, code, ms, request, from: this.#from });
  }
}
