/**
 * Runs a health check and keeps the instance's state in the catalog in line with it. Never rejects.
 * Invariant: the state that was, or may have been, last sent to the catalog is tracked separately
 * from the check's result.
 */
import type { InstanceState, Registration } from '../../client/index.js';
import { describeDuration } from '../../format/units.js';
import { keepAsking } from '../../lifecycle/check-loop.js';
import { CHECK_STARTING_INTERVAL_MS } from '../../model/client-limits.js';
import { isRollcallError } from '../../model/errors.js';
import type { CheckTarget } from '../parse.js';
import { probe, type Verdict } from './probe.js';

/** The parts of a registration that the health check needs. */
export type Told = Pick<Registration, 'signal' | 'setState'>;

export interface CheckTerms extends Thresholds {
  readonly target: CheckTarget;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Logs a message about the instance for the user. */
  readonly say: (text: string) => void;
}

/**
 * The timeout for sending a state change to the cluster. A failed update is retried after the next
 * probe.
 */
const TELL_MS_MAX = 2_000;
/**
 * The random jitter of the probe interval, as a fraction of it, so that many checks of one server
 * spread out.
 */
const JITTER = 0.1;

/** Runs the health check until `signal` aborts or the registration ends. */
export async function followCheck(
  registration: Told,
  terms: CheckTerms,
  signal: AbortSignal,
): Promise<void> {
  const over = AbortSignal.any([signal, registration.signal]);
  const follower = new Follower(registration, terms);
  const { target, timeoutMs } = terms;
  const late = `no response within ${describeDuration(timeoutMs)}`;
  await keepAsking(
    {
      ask: (limit) => probe(target, limit),
      timeoutMs,
      hear: async (answer, isLate) => {
        if (answer.status === 'fulfilled') await follower.report(answer.value, over);
        else if (isLate) await follower.report(late, over);
        else follower.couldNotAsk(answer.reason as Error);
        return follower.pauseMs * (1 + JITTER * (2 * Math.random() - 1));
      },
    },
    over,
  );
}

class Follower {
  readonly #registration: Told;
  readonly #terms: CheckTerms;
  readonly #judge: Judge;
  /**
   * The state last confirmed by the cluster, or undefined if an update failed and the outcome is
   * unknown.
   */
  #told: CheckedState | undefined = 'STARTING';
  #couldAsk = true;
  /**
   * The latest probe result. The reason can change while the state does not, for example from
   * "connection refused" to a persistent 404.
   */
  #latest: Verdict;
  #times = 0;
  /** The failure reason that was last logged. */
  #said: Verdict;

  constructor(registration: Told, terms: CheckTerms) {
    this.#registration = registration;
    this.#terms = terms;
    this.#judge = new Judge(terms);
  }

  /**
   * The delay before the next probe. It is shorter while the instance is STARTING, to detect
   * readiness quickly.
   */
  get pauseMs(): number {
    const { intervalMs } = this.#terms;
    if (this.#judge.state !== 'STARTING') return intervalMs;
    return Math.min(intervalMs, CHECK_STARTING_INTERVAL_MS);
  }

  /**
   * Logs, once, that the probe could not run. A local resource shortage says nothing about the
   * server's health.
   */
  couldNotAsk({ message }: Error): void {
    if (this.#couldAsk) this.#terms.say(`cannot be checked: ${message}`);
    this.#couldAsk = false;
  }

  async report(verdict: Verdict, over: AbortSignal): Promise<void> {
    this.#couldAsk = true;
    const { fall, say } = this.#terms;
    const state = this.#judge.report(verdict === undefined);
    this.#times = verdict === this.#latest ? this.#times + 1 : 1;
    this.#latest = verdict;
    const isOther = this.#times >= fall && verdict !== this.#said;
    const isLate = state === 'STARTING' && this.#judge.streak === fall;
    const isIll = state !== 'UP' && verdict !== undefined;
    if (isIll && state === this.#told && (isLate || isOther)) {
      this.#said = verdict;
      say(`is still ${state}: health check fails: ${verdict}`);
    }
    if (state === this.#told) return;
    this.#said = verdict;
    const isTold = await this.#tell(state, verdict ?? 'health check succeeds', over);
    this.#told = isTold ? state : undefined;
  }

  async #tell(state: CheckedState, why: string, over: AbortSignal): Promise<boolean> {
    const { say } = this.#terms;
    try {
      const options = { timeoutMs: TELL_MS_MAX, signal: over };
      const { revision } = await this.#registration.setState(state, options);
      say(`${state}: ${why}, rev ${revision}`);
      return true;
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      const isNews = this.#told !== undefined && !over.aborted;
      if (isNews) say(`${state}: ${why}; not yet reported to the cluster: ${error.message}`);
      return false;
    }
  }
}

type CheckedState = InstanceState & ('STARTING' | 'UP' | 'DOWN');

interface Thresholds {
  /** The number of consecutive successes that mark the instance UP. */
  readonly rise: number;
  /** The number of consecutive failures that mark the instance DOWN. */
  readonly fall: number;
}

/**
 * Derives an instance's state from probe results, using rise and fall thresholds. Has no side
 * effects. Invariant: an instance that has never passed stays STARTING however often its check
 * fails, because it is slow to start rather than broken.
 */
export class Judge {
  readonly #thresholds: Thresholds;
  #state: CheckedState = 'STARTING';
  #wasWell = false;
  #isWell = false;
  #streak = 0;

  constructor(thresholds: Thresholds) {
    this.#thresholds = thresholds;
  }

  get state(): CheckedState {
    return this.#state;
  }

  /** The number of consecutive identical results, up to the latest. */
  get streak(): number {
    return this.#streak;
  }

  /** Records one probe result and returns the resulting state. */
  report(isWell: boolean): CheckedState {
    this.#streak = isWell === this.#isWell ? this.#streak + 1 : 1;
    this.#isWell = isWell;
    this.#wasWell ||= isWell;
    const { rise, fall } = this.#thresholds;
    if (isWell && this.#streak >= rise) this.#state = 'UP';
    if (!isWell && this.#wasWell && this.#streak >= fall) this.#state = 'DOWN';
    return this.#state;
  }
}
