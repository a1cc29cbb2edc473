/**
 * Whom to call next: pure. Knows the configured endpoints and those learned from the cluster, prefers
 * whoever failed longest ago, random among equals, and never says "none" while it knows one: when all
 * rest after a failure, it says how long.
 */
import { type Backoff, delayMs } from '../../lib/backoff.js';
import type { Random } from '../../lib/environment.js';
import { type History, isSameHistory } from '../../model/cluster-epoch.js';
import { SESSION_TIMEOUT_MS_MAX } from '../../model/limits.js';
import { RECONNECT_BACKOFF } from './time.js';

/** Whoever belongs to another cluster is looked at again this often. */
const SHUNNED_REST_MS = 30_000;
/** A cluster that starts again is back by then. One that has nobody left is never: its last sessions are over. */
const RESTART_MS_MAX = 10_000;
/** A member that ended is back by then, if anybody started it again. */
const SUSPECT_MS = 3_000;
/** A cluster has a handful of members; what learns more than this is misled. */
const ENDPOINTS_MAX = 64;

interface EndpointRecord {
  readonly endpoint: string;
  readonly isConfigured: boolean;
  failures: number;
  /** Not tried again before this time. */
  restsUntilMs: number;
  failedAtMs: number;
  /** Of the last failure, while it is failing. */
  lastError: string | undefined;
  /** Of the member there, by its last word; undefined: it has said nothing yet. */
  history: History | undefined;
  /** Another history answered there while ours answered elsewhere. */
  isShunned: boolean;
}

export class Endpoints {
  readonly #records = new Map<string, EndpointRecord>();
  readonly backoff: Backoff;
  readonly #random: Random;
  readonly #mayLearn: (endpoint: string) => boolean;

  /** `mayLearn`: whether a member that the cluster names may be called at all. */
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

  /** Every endpoint failed at its last try. */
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

  /** The members as the cluster tells them: configured ones stay whatever it says. */
  learn(endpoints: readonly string[]): void {
    const named = new Set(endpoints.filter(this.#mayLearn));
    for (const { endpoint, isConfigured } of this.#records.values()) {
      if (!isConfigured && !named.has(endpoint)) this.#records.delete(endpoint);
    }
    for (const endpoint of named) this.#add(endpoint, false);
  }

  /** The member there has said whose it is. */
  told(endpoint: string, history: History): void {
    const record = this.#records.get(endpoint);
    if (record !== undefined) record.history = history;
  }

  /** What was said before counts no more, and whoever was shunned for it may be called at once. */
  forgetHistories(): void {
    for (const record of this.#records.values()) {
      if (record.isShunned) record.restsUntilMs = 0;
      record.history = undefined;
      record.isShunned = false;
    }
  }

  /** `own` answers: those who said otherwise are shunned from now on. Returns who was not before. */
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
   * Whether nobody answers for `own` any more, so that the member at `endpoint` may be followed: at once when all
   * endpoints are others' by now, else when ours has been away for longer than any trouble of it lasts.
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

  /** Who can be called soonest. */
  choose(nowMs: number) {
    return this.#choose([...this.#records.values()], nowMs, ({ failures }) => failures === 0);
  }

  /**
   * For the spare connection, beside `endpoint`, which is in use. There is time to try a member that failed a while ago.
   * Without that, a restarted member would get no clients until the others fail. Undefined: there is no other.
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
