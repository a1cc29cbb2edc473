/**
 * Decides whether a server is failing (`model/shared-penalty.ts`): since its third request after the
 * last success, it has had none for twice as long as usual. Errors and stuck handlers are thus one
 * case. The usual wait includes those that long polls and failing routes have caused. A
 * server that has recently failed requests, as one that sheds load, needs a longer run of them.
 *
 * Only routes with recent successes count, so a first long poll or a poison path is no failure. Health
 * checks succeed on a server that fails every call. A failure therefore outlasts the success of a
 * known *minor* route, which is used less than half as much as those of the waiting requests.
 *
 * A server that callers avoid could not show that it has recovered, and the others may lack the
 * capacity to replace it for long. Like a circuit breaker, it therefore becomes half-open at
 * growing intervals, until one trial request has arrived.
 */
import type { Time } from '../../common/lib/environment.js';
import {
  FAILING_REQUESTS_MIN,
  type FailureSignal,
  OVERDUE_FACTOR,
  OVERDUE_MS_MIN,
  PENALTY_INTERVAL_MS,
  SUCCESS_SAMPLES,
  TRIAL_INTERVAL_MS_MAX,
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
  failure?: Failure;
}

interface Failure {
  readonly sinceMs: number;
  readonly state: 'failing' | 'half-open';
  /** The end of that state. */
  readonly untilMs: number;
}

export class RequestMonitor {
  readonly #time: Time;
  readonly #report: (signal: FailureSignal) => void;
  readonly #timer: DeadlineTimer;
  readonly #usualWaits = new AbortThreshold();
  readonly #routes = new RecentRoutes();
  #wait = createWait();
  /** The longest recent run of failures. It decays with every success. */
  #usualFailures = 0;
  #isClosed = false;

  /** The state of a failure is reported once per interval. */
  constructor(time: Time, report: (signal: FailureSignal) => void) {
    this.#time = time;
    this.#report = report;
    this.#timer = new DeadlineTimer(time, (wasPaused) => this.#onTimer(wasPaused));
  }

  /** Counts a request, and returns the function to call when it closes. */
  onRequest(url: string, hasSucceeded: () => boolean): () => void {
    const wait = this.#wait;
    const route = toRoute(url);
    const use = this.#routes.getUse(route);
    const weight = use > 0 ? 1 : 0;
    const unknownSinceMs = use > 0 ? undefined : this.#time.nowMs();
    let isCounted = false;
    const check = (): void => {
      if (isCounted || this.#isClosed || !hasSucceeded()) return;
      isCounted = true;
      wait.requests -= weight;
      wait.routeUse -= use;
      if (unknownSinceMs !== undefined && wait === this.#wait) this.#learnRoute(unknownSinceMs);
      this.#onSuccess(route, wait === this.#wait ? weight : 0);
    };
    if (wait.failure?.state === 'half-open' && !this.#isMinor(route))
      this.#fail(wait.failure.sinceMs);
    wait.requests += weight;
    wait.routeUse += use;
    wait.checkLatest = check;
    if (weight > 0 && wait.requests === this.#requestsMin) {
      wait.sinceMs = this.#time.nowMs();
      this.#timer.fireBy(wait.sinceMs + OVERDUE_MS_MIN);
    }
    return () => {
      check();
      if (!isCounted) wait.failures += weight;
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.stop();
  }

  get #requestsMin(): number {
    return FAILING_REQUESTS_MIN + Math.floor(OVERDUE_FACTOR * this.#usualFailures);
  }

  #isMinor(route: string): boolean {
    const { requests, routeUse } = this.#wait;
    return OVERDUE_FACTOR * this.#routes.getUse(route) * requests < routeUse;
  }

  /** `ownRequests` is 1 if the request was one of the current wait, and otherwise 0. */
  #onSuccess(route: string, ownRequests: number): void {
    const { requests, failure } = this.#wait;
    const isMinor = this.#isMinor(route);
    if (isMinor && failure !== undefined && this.#routes.has(route)) return;
    if (!isMinor) this.#learn(requests + ownRequests >= this.#requestsMin);
    this.#routes.add(route);
    this.#endWait();
  }

  /** A route counts from its first success on, so the wait for that one must be learned too. */
  #learnRoute(sinceMs: number): void {
    const nowMs = this.#time.nowMs();
    this.#usualWaits.addResponse(Math.min(nowMs - sinceMs, FAILURE_PENALTY_MS_MAX), nowMs);
  }

  /** The length of an outage is not learned, because it would hide the next one. */
  #learn(wasTimed: boolean): void {
    const { failures, sinceMs, failure } = this.#wait;
    const nowMs = this.#time.nowMs();
    const wasOutage = failure !== undefined && failures > 0;
    this.#usualWaits.addResponse(wasTimed && !wasOutage ? nowMs - sinceMs : 0, nowMs);
    const run = Math.min(failures, this.#requestsMin);
    this.#usualFailures = Math.max(run, this.#usualFailures * (1 - 1 / SUCCESS_SAMPLES));
  }

  #endWait(): void {
    if (this.#wait.failure !== undefined) this.#report('recovered');
    this.#wait = createWait();
  }

  #onTimer(wasPaused: boolean): void {
    const nowMs = this.#time.nowMs();
    if (this.#wait.requests >= this.#requestsMin) this.#wait.checkLatest?.();
    const { requests, sinceMs, failure } = this.#wait;
    if (failure !== undefined) return this.#renew(failure, nowMs);
    if (requests < this.#requestsMin) return;
    // After a pause of this process, the handlers' input may be waiting in its sockets.
    const dueMs = sinceMs + this.#usualWaits.overdueMs;
    if (wasPaused || nowMs < dueMs) this.#timer.fireBy(dueMs);
    else this.#fail(nowMs);
  }

  /** Makes callers avoid this server for twice as long as it has been failing. */
  #fail(sinceMs: number): void {
    const nowMs = this.#time.nowMs();
    const forMs = Math.max(PENALTY_INTERVAL_MS, OVERDUE_FACTOR * (nowMs - sinceMs));
    const untilMs = nowMs + Math.min(forMs, TRIAL_INTERVAL_MS_MAX);
    this.#setFailure({ sinceMs, state: 'failing', untilMs });
  }

  #renew(failure: Failure, nowMs: number): void {
    if (nowMs < failure.untilMs) return this.#setFailure(failure);
    // No trial request has come, so the failing routes are no longer in use.
    if (failure.state === 'half-open') return this.#endWait();
    this.#setFailure({ ...failure, state: 'half-open', untilMs: nowMs + FAILURE_PENALTY_MS_MAX });
  }

  #setFailure(failure: Failure): void {
    this.#wait.failure = failure;
    this.#report(failure.state);
    this.#timer.stop();
    this.#timer.fireBy(Math.min(failure.untilMs, this.#time.nowMs() + PENALTY_INTERVAL_MS));
  }
}

function createWait(): Wait {
  return { requests: 0, failures: 0, routeUse: 0, sinceMs: 0 };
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

  has(route: string): boolean {
    return this.#counts.has(route);
  }

  /** If most successes have a route of their own, as with names in paths, unknown ones count as one. */
  getUse(route: string): number {
    const { size } = this.#counts;
    return this.#counts.get(route) ?? (2 * size > this.#ring.length ? size : 0);
  }

  add(route: string): void {
    const oldest = this.#ring[this.#next];
    this.#ring[this.#next] = route;
    this.#next = (this.#next + 1) % SUCCESS_SAMPLES;
    if (oldest === route) return;
    this.#adjust(route, 1);
    if (oldest !== undefined) this.#adjust(oldest, -1);
  }

  #adjust(route: string, change: 1 | -1): void {
    const count = (this.#counts.get(route) ?? 0) + change;
    if (count === 0) this.#counts.delete(route);
    else this.#counts.set(route, count);
  }
}
