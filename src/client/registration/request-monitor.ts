/**
 * Decides whether a server is failing (`model/shared-penalty.ts`): since its third request after the
 * last success, it has had none for twice as long as usual. Errors and stuck handlers are thus one
 * case. The usual wait includes those that long polls, failing routes and incidents have caused. A
 * server that has recently failed requests, as one that sheds load, needs a longer run of them.
 *
 * Health checks succeed on a server that fails every call. A success therefore counts only if its
 * route has at least half as many recent successes as those of the waiting requests, on average.
 */
import type { Time } from '../../common/lib/environment.js';
import {
  FAILING_REQUESTS_MIN,
  OVERDUE_FACTOR,
  OVERDUE_MS_MIN,
  PENALTY_INTERVAL_MS,
  SUCCESS_SAMPLES,
} from '../../common/model/shared-penalty.js';
import { FAILURE_PENALTY_MS_MAX } from '../balancers/limits.js';
import { DeadlineTimer } from '../core/timers.js';
import { AbortThreshold } from '../health/abort-threshold.js';

/** The requests since the last success. */
interface Wait {
  requests: number;
  /** The number of those that have closed. */
  failures: number;
  /** The sum of the recent successes of their routes. */
  routeUse: number;
  /** The arrival of the request from which the wait is timed. */
  sinceMs: number;
  /** Checks the last of them, which may be a stream that has succeeded long before it closes. */
  checkLatest?: () => void;
  failingSinceMs?: number;
}

export class RequestMonitor {
  readonly #time: Time;
  readonly #report: (kind: 'failing' | 'recovered') => void;
  readonly #timer: DeadlineTimer;
  readonly #usualWaits = new AbortThreshold();
  readonly #routes = new RecentRoutes();
  #wait: Wait = { requests: 0, failures: 0, routeUse: 0, sinceMs: 0 };
  /** The longest recent run of failures. It decays with every success. */
  #usualFailures = 0;
  #isClosed = false;

  /** `failing` is reported once per interval for as long as it holds. */
  constructor(time: Time, report: (kind: 'failing' | 'recovered') => void) {
    this.#time = time;
    this.#report = report;
    this.#timer = new DeadlineTimer(time, (wasPaused) => this.#onTimer(wasPaused));
  }

  /** Counts a request, and returns the function to call when it closes. */
  onRequest(url: string, hasSucceeded: () => boolean): () => void {
    const wait = this.#wait;
    const route = toRoute(url);
    const use = this.#routes.count(route);
    let isCounted = false;
    const check = (): void => {
      if (isCounted || this.#isClosed || !hasSucceeded()) return;
      isCounted = true;
      wait.requests--;
      wait.routeUse -= use;
      this.#onSuccess(route, wait === this.#wait);
    };
    wait.routeUse += use;
    wait.checkLatest = check;
    if (++wait.requests === this.#requestsMin) {
      wait.sinceMs = this.#time.nowMs();
      this.#timer.fireBy(wait.sinceMs + OVERDUE_MS_MIN);
    }
    return () => {
      check();
      if (!isCounted) wait.failures++;
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.stop();
  }

  get #requestsMin(): number {
    return FAILING_REQUESTS_MIN + Math.floor(OVERDUE_FACTOR * this.#usualFailures);
  }

  #onSuccess(route: string, isOfThisWait: boolean): void {
    const { requests, failures, routeUse, sinceMs } = this.#wait;
    if (OVERDUE_FACTOR * this.#routes.count(route) * requests < routeUse) return;
    const nowMs = this.#time.nowMs();
    const wasTimed = requests + Number(isOfThisWait) >= this.#requestsMin;
    this.#usualWaits.addResponse(wasTimed ? nowMs - sinceMs : 0, nowMs);
    // A long outage says nothing about sporadic errors, and would be remembered for too long.
    const run = Math.min(failures, this.#requestsMin);
    this.#usualFailures = Math.max(run, this.#usualFailures * (1 - 1 / SUCCESS_SAMPLES));
    this.#routes.add(route);
    this.#endWait();
  }

  #endWait(): void {
    if (this.#wait.failingSinceMs !== undefined) this.#report('recovered');
    this.#wait = { requests: 0, failures: 0, routeUse: 0, sinceMs: 0 };
  }

  #onTimer(wasPaused: boolean): void {
    const nowMs = this.#time.nowMs();
    if (this.#wait.requests >= this.#requestsMin) this.#wait.checkLatest?.();
    const wait = this.#wait;
    if (wait.failingSinceMs === undefined) {
      if (wait.requests < this.#requestsMin) return;
      // After a pause of this process, the handlers' input may be waiting in its sockets.
      const dueMs = wait.sinceMs + this.#usualWaits.overdueMs;
      if (wasPaused || nowMs < dueMs) return this.#timer.fireBy(dueMs);
      wait.failingSinceMs = nowMs;
    }
    // A server that gets no more requests could not show that it has recovered.
    if (nowMs >= wait.failingSinceMs + FAILURE_PENALTY_MS_MAX) return this.#endWait();
    this.#report('failing');
    this.#timer.fireBy(nowMs + PENALTY_INTERVAL_MS);
  }
}

/** Returns the part of a URL before its query and its first digit, which usually belongs to an ID. */
function toRoute(url: string): string {
  const end = url.search(/\?|(?<!\/v)\d/);
  return end < 0 ? url : url.slice(0, end);
}

/** The routes of the last successes. */
class RecentRoutes {
  readonly #ring: string[] = [];
  readonly #counts = new Map<string, number>();
  #next = 0;

  count(route: string): number {
    return this.#counts.get(route) ?? 0;
  }

  add(route: string): void {
    const oldest = this.#ring[this.#next];
    this.#ring[this.#next] = route;
    this.#next = (this.#next + 1) % SUCCESS_SAMPLES;
    if (oldest === route) return;
    this.#counts.set(route, this.count(route) + 1);
    if (oldest === undefined) return;
    if (this.count(oldest) > 1) this.#counts.set(oldest, this.count(oldest) - 1);
    else this.#counts.delete(oldest);
  }
}
