/**
 * Keeps the state of an instance on the roll true to its check. Never rejects. Invariant: what the roll was last told,
 * or may have been told, is never taken for what the check says.
 */
import type { InstanceState, Registration } from '../../client/index.js';
import { describeDuration } from '../../format/units.js';
import { keepAsking } from '../../lifecycle/check-loop.js';
import { CHECK_STARTING_INTERVAL_MS } from '../../model/client-limits.js';
import { isRollcallError } from '../../model/errors.js';
import type { CheckTarget } from '../parse.js';
import { probe, type Verdict } from './probe.js';

/** What it needs of a registration. */
export type Told = Pick<Registration, 'signal' | 'setState'>;

export interface CheckTerms extends Thresholds {
  readonly target: CheckTarget;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** About the instance, for people. */
  readonly say: (text: string) => void;
}

/** Time limit for telling the cluster; what it was not told is told after the next probe. */
const TELL_MS_MAX = 2_000;
/** Of a pause, so that many checks of one server spread out. */
const JITTER = 0.1;

/** Ends when `signal` aborts or the registration ended. */
export async function followCheck(
  registration: Told,
  terms: CheckTerms,
  signal: AbortSignal,
): Promise<void> {
  const over = AbortSignal.any([signal, registration.signal]);
  const follower = new Follower(registration, terms);
  const { target, timeoutMs } = terms;
  const late = `no answer within ${describeDuration(timeoutMs)}`;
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
  /** undefined: it may be either. */
  #told: CheckedState | undefined = 'STARTING';
  #couldAsk = true;
  /** Why it fails may change while the state does not: "connection refused", then a 404 for good. */
  #latest: Verdict;
  #times = 0;
  /** What people were told last. */
  #said: Verdict;

  constructor(registration: Told, terms: CheckTerms) {
    this.#registration = registration;
    this.#terms = terms;
    this.#judge = new Judge(terms);
  }

  /** Before its first success, it is awaited rather than observed. */
  get pauseMs(): number {
    const { intervalMs } = this.#terms;
    if (this.#judge.state !== 'STARTING') return intervalMs;
    return Math.min(intervalMs, CHECK_STARTING_INTERVAL_MS);
  }

  /** What this process lacks is no verdict on the server. */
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
      if (isNews) say(`${state}: ${why}; the cluster does not know yet: ${error.message}`);
      return false;
    }
  }
}

type CheckedState = InstanceState & ('STARTING' | 'UP' | 'DOWN');

interface Thresholds {
  /** Successes in a row that make it UP. */
  readonly rise: number;
  /** Failures in a row that make it DOWN. */
  readonly fall: number;
}

/**
 * From single probes to the state of an instance: one answer is no verdict. Pure. Invariant: an instance that has never
 * been well is STARTING, however often its check fails: it is late, not broken.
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

  /** Answers that agree, up to the latest. */
  get streak(): number {
    return this.#streak;
  }

  /** The state after one more probe. */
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
