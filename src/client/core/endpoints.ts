/**
 * Selects the member endpoint to connect to next, from the configured endpoints and those
 * discovered from the cluster. It picks randomly among healthy endpoints, and otherwise the one
 * that failed longest ago. If all endpoints are in backoff, it still returns one, with the time to
 * wait.
 */
import { type Backoff, delayMs } from '../../lib/backoff.js';
import type { Random } from '../../lib/environment.js';
import { type History, isSameHistory } from '../../model/cluster-epoch.js';
import { SESSION_TIMEOUT_MS_MAX } from '../../model/limits.js';
import { RECONNECT_BACKOFF } from './time.js';

/** Retry interval for an endpoint that belongs to another cluster. */
const SHUNNED_REST_MS = 30_000;
/**
 * Maximum expected downtime of a restarting cluster. After this, the client may switch to a cluster
 * that has replaced it. For an endpoint already marked foreign, it waits until all old sessions
 * would have expired.
 */
const RESTART_MS_MAX = 10_000;
/**
 * Time after which a failed endpoint is considered healthy again, because a restarted member should
 * be back by then.
 */
const SUSPECT_MS = 3_000;
/**
 * Maximum number of tracked endpoints. A cluster has only a few members, so more indicates bad
 * data.
 */
const ENDPOINTS_MAX = 64;

interface EndpointRecord {
  readonly endpoint: string;
  readonly isConfigured: boolean;
  failures: number;
  /** End of the backoff period. The endpoint is not retried before this time. */
  restsUntilMs: number;
  failedAtMs: number;
  /** Message of the last failure. Cleared when a connection succeeds. */
  lastError: string | undefined;
  /** The cluster epoch that this endpoint last reported, or undefined if it has reported none. */
  history: History | undefined;
  /**
   * True if this endpoint reported a different cluster epoch while the client's own cluster was
   * reachable elsewhere.
   */
  isShunned: boolean;
}

export class Endpoints {
  readonly #records = new Map<string, EndpointRecord>();
  readonly backoff: Backoff;
  readonly #random: Random;
  readonly #mayLearn: (endpoint: string) => boolean;

  /** `isAllowed` decides whether an endpoint discovered from the cluster may be used. */
  constructor(
    endpoints: readonly string[],
    random: Random,
    backoff: Backoff = RECONNECT_BACKOFF,
    mayLearn: (endpoint: string) => boolean = () => true,
  ) {
    this.#random = random;
    this.backoff = backoff;
    this.#mayLearn = mayLearn;
    for (const endpoint of endpoints) this.#add(endpoint, true);
  }

  get all(): readonly string[] {
    return [...this.#records.keys()];
  }

  /** True if the last connection attempt to every endpoint failed. */
  get allFailed(): boolean {
    return [...this.#records.values()].every(({ failures }) => failures > 0);
  }

  describe() {
    return [...this.#records.values()].map(({ endpoint, failures, lastError }) => ({
      endpoint,
      isFailing: failures > 0,
      lastError,
    }));
  }

  /**
   * Replaces the discovered endpoints with the member list that the cluster reported. Configured
   * endpoints are always kept.
   */
  learn(endpoints: readonly string[]): void {
    const named = new Set(endpoints.filter(this.#mayLearn));
    for (const { endpoint, isConfigured } of this.#records.values()) {
      if (!isConfigured && !named.has(endpoint)) this.#records.delete(endpoint);
    }
    for (const endpoint of named) this.#add(endpoint, false);
  }

  /** Records the cluster epoch that the member at `endpoint` reported. */
  told(endpoint: string, history: History): void {
    const record = this.#records.get(endpoint);
    if (record !== undefined) record.history = history;
  }

  /**
   * Clears all recorded epochs, and makes endpoints that were marked foreign available immediately.
   */
  forgetHistories(): void {
    for (const record of this.#records.values()) {
      if (record.isShunned) record.restsUntilMs = 0;
      record.history = undefined;
      record.isShunned = false;
    }
  }

  /**
   * Marks endpoints whose epoch differs from `currentEpoch` as foreign. Called when the client's
   * own cluster has responded. Returns the newly marked endpoints.
   */
  shunOthers(own: History): { readonly endpoint: string; readonly history: History }[] {
    const shunned = [];
    for (const record of this.#records.values()) {
      const { endpoint, history, isShunned } = record;
      record.isShunned = history !== undefined && !isSameHistory(history, own);
      if (record.isShunned && !isShunned) shunned.push({ endpoint, history: history! });
    }
    return shunned;
  }

  /**
   * Returns true if the client's cluster epoch is gone, so that it may switch to the one at
   * `endpoint`. That is the case immediately if all endpoints report other epochs, and otherwise
   * once the cluster has been unreachable for longer than a normal outage.
   */
  haveLeft(own: History, endpoint: string, awayMs: number): boolean {
    const others = [...this.#records.values()].filter((each) => each.endpoint !== endpoint);
    const isOthers = ({ history }: EndpointRecord): boolean =>
      history !== undefined && !isSameHistory(history, own);
    if (others.every(isOthers)) return true;
    const isShunned = this.#records.get(endpoint)?.isShunned === true;
    if (awayMs < (isShunned ? SESSION_TIMEOUT_MS_MAX : RESTART_MS_MAX)) return false;
    return others.every((each) => each.failures > 0 || isOthers(each));
  }

  succeeded(endpoint: string): void {
    const record = this.#records.get(endpoint);
    if (record === undefined) return;
    record.failures = 0;
    record.restsUntilMs = 0;
    record.lastError = undefined;
  }

  failed(endpoint: string, nowMs: number, reason?: string): void {
    const record = this.#records.get(endpoint);
    if (record === undefined) return;
    const restMs = delayMs(this.backoff, record.failures, this.#random);
    record.restsUntilMs = nowMs + (record.isShunned ? SHUNNED_REST_MS : restMs);
    record.failures++;
    record.failedAtMs = nowMs;
    record.lastError = reason;
  }

  /** Returns the endpoint that can be tried soonest, and how long to wait before trying it. */
  choose(nowMs: number) {
    return this.#choose([...this.#records.values()], nowMs, ({ failures }) => failures === 0);
  }

  /**
   * Chooses an endpoint other than the active `endpoint` for the standby connection, or returns
   * undefined if there is none. Members that failed a while ago are eligible again; otherwise a
   * restarted member would get no clients until the others failed.
   */
  chooseBeside(endpoint: string, nowMs: number) {
    const others = [...this.#records.values()].filter((each) => each.endpoint !== endpoint);
    const isWell = ({ failures, failedAtMs }: EndpointRecord) =>
      failures === 0 || nowMs - failedAtMs >= SUSPECT_MS;
    return this.#choose(others, nowMs, isWell);
  }

  #choose(
    open: readonly EndpointRecord[],
    nowMs: number,
    isWell: (record: EndpointRecord) => boolean,
  ) {
    if (open.length === 0) return undefined;
    const rested = open.filter(({ restsUntilMs }) => restsUntilMs <= nowMs);
    if (rested.length === 0) {
      const soonest = open.reduce((a, b) => (b.restsUntilMs < a.restsUntilMs ? b : a));
      return { endpoint: soonest.endpoint, waitMs: soonest.restsUntilMs - nowMs };
    }
    const well = rested.filter(isWell);
    if (well.length > 0)
      return { endpoint: well[this.#random.below(well.length)]!.endpoint, waitMs: 0 };
    const leastSuspect = rested.reduce((a, b) => (b.failedAtMs < a.failedAtMs ? b : a));
    return { endpoint: leastSuspect.endpoint, waitMs: 0 };
  }

  #add(endpoint: string, isConfigured: boolean): void {
    if (this.#records.has(endpoint) || this.#records.size >= ENDPOINTS_MAX) return;
    this.#records.set(endpoint, {
      endpoint,
      isConfigured,
      failures: 0,
      restsUntilMs: 0,
      failedAtMs: 0,
      lastError: undefined,
      history: undefined,
      isShunned: false,
    });
  }
}
