/**
 * A server's place on the roll, however the cluster is: asked for until it is there, and told what the
 * server wants to be said of it. A refusal that asking again does not change is final.
 */

import { systemRandom } from '../../client/core/random.js';
import type { CallOptions, ClientLogger, InstanceState, Registration } from '../../client/index.js';
import { equalJitterDelayMs } from '../../lib/backoff.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { pause } from '../../lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';

/** For the cluster to answer a first registration, or a change. */
const ANSWER_MS_MAX = 5_000;
/** Leaving does not wait longer for a cluster that does not answer. */
const LEAVE_MS_MAX = 1_500;
const RETRY_BACKOFF = { baseMs: 200, maxMs: 5_000 };

export interface EnrolmentTerms {
  readonly register: (
    options: CallOptions & { readonly state: InstanceState },
  ) => Promise<Registration>;
  readonly state: InstanceState;
  readonly log: ClientLogger;
}

export class Enrolment {
  /** Rejects when it never will be. */
  readonly registered: Promise<Registration>;
  readonly #terms: EnrolmentTerms;
  readonly #over = new AbortController();
  #wanted: InstanceState;
  registration: Registration | undefined;
  /** For a place, as long as there is none. */
  #asking: Promise<void> = Promise.resolve();
  #isTelling = false;
  #resolve: (registration: Registration) => void = () => undefined;
  #reject: (error: unknown) => void = () => undefined;

  constructor(terms: EnrolmentTerms) {
    this.#terms = terms;
    this.#wanted = terms.state;
    this.registered = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    // Who wants to know asks; for the others it is in the log.
    this.registered.catch(() => undefined);
  }

  /** The first attempt; `isRequired`: the last one, too. Rejects when it is over without a place. */
  async start(isRequired: boolean): Promise<void> {
    const attempt = this.#attempt();
    this.#asking = attempt.catch(() => undefined);
    try {
      await attempt;
    } catch (error) {
      if (this.#isOver) return;
      if (isRequired || !isPassing(error)) {
        this.#reject(error);
        throw error;
      }
      this.#terms.log.warn({ error }, 'not registered yet: serving, and trying again');
      this.#asking = this.#goOn();
    }
  }

  want(state: InstanceState): void {
    this.#wanted = state;
    if (this.registration !== undefined && !this.#isTelling) void this.#tell(this.registration);
  }

  /** Tells callers, as far as the cluster can be told. Undefined: nobody has ever heard of the server. */
  async drain(timeoutMs = LEAVE_MS_MAX): Promise<Registration | undefined> {
    const registration = await this.#settled();
    await registration
      ?.setState('DRAINING', { timeoutMs: Math.min(timeoutMs, LEAVE_MS_MAX) })
      .catch((error: unknown) => this.#terms.log.warn({ error }, 'callers could not be told'));
    return registration;
  }

  async close(): Promise<void> {
    await (await this.#settled())?.close();
  }

  /** Asks for nothing any more; answers what there is then. */
  async #settled(): Promise<Registration | undefined> {
    this.#over.abort();
    await this.#asking;
    if (this.registration === undefined)
      this.#reject(new RollcallError('CLOSED', 'the server was stopped'));
    return this.registration;
  }

  get #isOver(): boolean {
    return this.#over.signal.aborted;
  }

  async #attempt(): Promise<void> {
    const state = this.#wanted;
    const { signal } = this.#over;
    const registration = await this.#terms.register({ state, signal, timeoutMs: ANSWER_MS_MAX });
    this.registration = registration;
    this.#resolve(registration);
    if (this.#wanted !== state) void this.#tell(registration);
  }

  async #goOn(): Promise<void> {
    for (let failures = 0; !this.#isOver; failures++) {
      const delayMs = equalJitterDelayMs(RETRY_BACKOFF, failures, systemRandom);
      await pause(systemTime, delayMs, this.#over.signal);
      if (this.#isOver) return;
      try {
        return await this.#attempt();
      } catch (error) {
        if (this.#isOver || isPassing(error)) continue;
        this.#terms.log.error({ error }, 'registration refused: serving without it');
        this.#reject(error);
        return;
      }
    }
  }

  /** One at a time: what is wanted may change meanwhile, and change back. */
  async #tell(registration: Registration): Promise<void> {
    this.#isTelling = true;
    let told: InstanceState | undefined;
    while (told !== this.#wanted && !this.#isOver && !registration.signal.aborted) {
      const state = this.#wanted;
      try {
        await registration.setState(state, { timeoutMs: ANSWER_MS_MAX, signal: this.#over.signal });
        told = state;
      } catch (error) {
        if (this.#isOver) break;
        this.#terms.log.warn({ error, state }, 'the cluster could not be told');
        if (!isPassing(error)) break;
        await pause(systemTime, RETRY_BACKOFF.baseMs, this.#over.signal);
      }
    }
    this.#isTelling = false;
  }
}

/** Tokens and certificates are renewed while servers run: one that is late keeps no server down. */
function isPassing(error: unknown): boolean {
  const passing = ['SESSION_EXPIRED', 'MOVED', 'UNAUTHENTICATED'];
  return isRollcallError(error) && (error.retryable || passing.includes(error.code));
}
