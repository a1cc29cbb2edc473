/**
 * Keeps a server registered regardless of cluster availability. It retries with backoff until the
 * registration succeeds. A non-transient rejection is final.
 */

import type { CallOptions, ClientLogger, Registration } from '../../client/index.js';
import { equalJitterDelayMs } from '../../lib/backoff.js';
import { systemRandom } from '../../lib/system-random.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { sleep } from '../../lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';

/** Timeout for a registration attempt. */
const REQUEST_TIMEOUT_MS = 5_000;
/** Maximum time that a shutdown waits for an unresponsive cluster. */
const DRAIN_TIMEOUT_MS = 1_500;
const RETRY_BACKOFF = { baseMs: 200, maxMs: 5_000 };

export interface RegistrationLoopOptions {
  readonly register: (options: CallOptions) => Promise<Registration>;
  readonly log: ClientLogger;
}

export class RegistrationLoop {
  /** Resolves once the server is registered. Rejects if it never will be. */
  readonly registered: Promise<Registration>;
  readonly #config: RegistrationLoopOptions;
  readonly #stopController = new AbortController();
  registration: Registration | undefined;
  /** The registration attempt or retry loop that is in progress. */
  #pendingRegistration: Promise<void> = Promise.resolve();
  #resolve: (registration: Registration) => void = () => undefined;
  #reject: (error: unknown) => void = () => undefined;

  constructor(config: RegistrationLoopOptions) {
    this.#config = config;
    this.registered = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    // Avoid an unhandled rejection if the application never awaits `registered`. The error is
    // logged in any case.
    this.registered.catch(() => undefined);
  }

  /**
   * Makes the first registration attempt. After a transient failure it keeps retrying in the
   * background, unless `isRequired` is set. Rejects if there will be no retry.
   */
  async start(isRequired: boolean): Promise<void> {
    const attempt = this.#attempt();
    this.#pendingRegistration = attempt.catch(() => undefined);
    try {
      await attempt;
    } catch (error) {
      if (this.#isStopped) return;
      if (isRequired || !isTransient(error)) {
        this.#reject(error);
        throw error;
      }
      this.#config.log.warn({ error }, 'not registered yet: serving anyway and retrying');
      this.#pendingRegistration = this.#retryUntilRegistered();
    }
  }

  /**
   * Marks the instance as DRAINING if the cluster is reachable. Returns undefined if the server was
   * never registered.
   */
  async drain(timeoutMs = DRAIN_TIMEOUT_MS): Promise<Registration | undefined> {
    const registration = await this.#stopAndWait();
    await registration
      ?.setState('DRAINING', { timeoutMs: Math.min(timeoutMs, DRAIN_TIMEOUT_MS) })
      .catch((error: unknown) =>
        this.#config.log.warn({ error }, 'failed to mark the instance as DRAINING'),
      );
    return registration;
  }

  async close(): Promise<void> {
    await (await this.#stopAndWait())?.close();
  }

  /**
   * Stops retrying, waits for the current attempt, and returns the registration if there is one.
   */
  async #stopAndWait(): Promise<Registration | undefined> {
    this.#stopController.abort();
    await this.#pendingRegistration;
    if (this.registration === undefined)
      this.#reject(new RollcallError('CLOSED', 'the server was stopped'));
    return this.registration;
  }

  get #isStopped(): boolean {
    return this.#stopController.signal.aborted;
  }

  async #attempt(): Promise<void> {
    const { signal } = this.#stopController;
    const registration = await this.#config.register({
      signal,
      timeoutMs: REQUEST_TIMEOUT_MS,
    });
    this.registration = registration;
    this.#resolve(registration);
  }

  async #retryUntilRegistered(): Promise<void> {
    for (let failures = 0; !this.#isStopped; failures++) {
      const delayMs = equalJitterDelayMs(RETRY_BACKOFF, failures, systemRandom);
      await sleep(systemTime, delayMs, this.#stopController.signal);
      if (this.#isStopped) return;
      try {
        return await this.#attempt();
      } catch (error) {
        if (this.#isStopped || isTransient(error)) continue;
        this.#config.log.error({ error }, 'registration was rejected: serving without it');
        this.#reject(error);
        return;
      }
    }
  }
}

/**
 * Returns whether an error is worth retrying. Authentication errors are, because tokens and
 * certificates are renewed at run time, and a late renewal must not keep a server unregistered.
 */
function isTransient(error: unknown): boolean {
  const transientCodes = ['SESSION_EXPIRED', 'MOVED', 'UNAUTHENTICATED'];
  return isRollcallError(error) && (error.retryable || transientCodes.includes(error.code));
}
