/**
 * Keeps a server registered regardless of cluster availability. It retries with backoff until the
 * registration succeeds, and keeps the instance's state in sync with the desired state. A
 * non-transient rejection is final.
 */

import { systemRandom } from '../../client/core/random.js';
import type { CallOptions, ClientLogger, InstanceState, Registration } from '../../client/index.js';
import { equalJitterDelayMs } from '../../lib/backoff.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { pause } from '../../lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';

/** Timeout for a registration attempt or a state update. */
const ANSWER_MS_MAX = 5_000;
/** Maximum time that a shutdown waits for an unresponsive cluster. */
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
  /** Resolves once the server is registered. Rejects if it never will be. */
  readonly registered: Promise<Registration>;
  readonly #terms: EnrolmentTerms;
  readonly #over = new AbortController();
  #wanted: InstanceState;
  registration: Registration | undefined;
  /** The registration attempt or retry loop that is in progress. */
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
    // Avoid an unhandled rejection. Interested callers await the promise, and the error is logged
    // for the others.
    this.registered.catch(() => undefined);
  }

  /**
   * Makes the first registration attempt. With `isRequired`, it is also the only one. Rejects if
   * registration has failed for good.
   */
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
      this.#terms.log.warn({ error }, 'not registered yet: serving anyway and retrying');
      this.#asking = this.#goOn();
    }
  }

  want(state: InstanceState): void {
    this.#wanted = state;
    if (this.registration !== undefined && !this.#isTelling) void this.#tell(this.registration);
  }

  /**
   * Marks the instance as DRAINING if the cluster is reachable. Returns undefined if the server was
   * never registered.
   */
  async drain(timeoutMs = LEAVE_MS_MAX): Promise<Registration | undefined> {
    const registration = await this.#settled();
    await registration
      ?.setState('DRAINING', { timeoutMs: Math.min(timeoutMs, LEAVE_MS_MAX) })
      .catch((error: unknown) => this.#terms.log.warn({ error }, 'failed to mark the instance as DRAINING'));
    return registration;
  }

  async close(): Promise<void> {
    await (await this.#settled())?.close();
  }

  /**
   * Stops retrying, waits for the current attempt, and returns the registration if there is one.
   */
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
        this.#terms.log.error({ error }, 'registration was rejected: serving without it');
        this.#reject(error);
        return;
      }
    }
  }

  /**
   * Sends state updates one at a time until the cluster has the desired state, which may change,
   * and change back, in the meantime.
   */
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
        this.#terms.log.warn({ error, state }, 'failed to update the instance state');
        if (!isPassing(error)) break;
        await pause(systemTime, RETRY_BACKOFF.baseMs, this.#over.signal);
      }
    }
    this.#isTelling = false;
  }
}

/**
 * Returns whether an error is worth retrying. Authentication errors are, because tokens and
 * certificates are renewed at run time, and a late renewal must not keep a server unregistered.
 */
function isPassing(error: unknown): boolean {
  const passing = ['SESSION_EXPIRED', 'MOVED', 'UNAUTHENTICATED'];
  return isRollcallError(error) && (error.retryable || passing.includes(error.code));
}
