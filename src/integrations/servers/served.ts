/**
 * The lifecycle of one served application, from listening to closed: its health check, its
 * registration and its graceful shutdown sequence. Shutdown runs only once, however often it is
 * requested.
 */
import { guarded } from '../../client/core/log.js';
import type { Client, ClientLogger, Registration } from '../../client/index.js';
import { formatHostPort, isWildcard } from '../../lib/net/address.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { pause } from '../../lib/time/timeout.js';
import { keepAsking } from '../../lifecycle/check-loop.js';
import { ASKS_TO_END, onSignals } from '../../lifecycle/signals.js';
import { statedOf } from '../../model/instance.js';
import { listenerAt, type RunningServer, type ServeOptions, type ServerDoor } from './apps.js';
import { Enrolment } from './registration-loop.js';

/**
 * During shutdown, a connection that has been idle for this long is closed, once callers have moved
 * to other instances.
 */
const QUIET_MS = 250;
const DEADLINE_MS = 10_000;
const HEALTH_INTERVAL_MS = 5_000;
const HEALTH_FAILURES = 2;

export interface ServedTerms {
  readonly client: Client;
  readonly service: string;
  readonly door: ServerDoor;
  readonly options: ServeOptions;
}

export class ServedApp implements RunningServer {
  readonly #door: ServerDoor;
  readonly #options: ServeOptions;
  readonly #log: ClientLogger;
  readonly #enrolment: Enrolment;
  readonly #health: HealthCheck | undefined;
  readonly #forget: () => void;
  readonly #isCutOff: () => boolean;
  #removed: Promise<void> = Promise.resolve();
  #stopped: Promise<void> | undefined;

  constructor(terms: ServedTerms) {
    const { client, door, options } = terms;
    const { signals = ASKS_TO_END, state, health } = options;
    this.#door = door;
    this.#options = options;
    this.#isCutOff = () => client.state !== 'READY';
    this.#log = guarded(options.logger);
    this.#enrolment = new Enrolment({
      register: (said) => {
        const options = { ...claim(terms), ...said, drainOnSigterm: false };
        return client.register(terms.service, listenerAt(door.place), options);
      },
      state: state ?? (health === undefined ? 'UP' : 'STARTING'),
      log: this.#log,
    });
    this.#health = health && this.#check(health);
    // Register the shutdown hooks now, so that a stop request before the registration completes is
    // not missed.
    door.ending.add({
      tell: () => this.#tell(),
      remove: () => this.#remove(),
      quietMs: options.drainWaitMs ?? QUIET_MS,
    });
    this.#forget = onSignals(signals || [], {
      // Log the error, because no caller awaits a shutdown that a signal started.
      leave: () => this.stop().catch((error) => this.#log.error({ error }, 'stopping failed')),
      letGo: async () => {
        if (client.describe().registrations.length === 0) await client.close();
      },
    });
  }

  /** Runs the first health check and then registers, so that a healthy server registers as UP. */
  async start(): Promise<void> {
    if (this.#health === undefined) this.#door.say(true);
    else await this.#health.start();
    await this.#enrolment.start(this.#options.requireRegistration === true);
  }

  get url(): string {
    const { place, protocol } = this.#door;
    const host = isWildcard(place.address) ? 'localhost' : place.address;
    return this.registration?.url ?? `${protocol}://${formatHostPort(host, place.port)}`;
  }

  get registration(): Registration | undefined {
    return this.#enrolment.registration;
  }

  get registered(): Promise<Registration> {
    return this.#enrolment.registered;
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  #check(check: Check): HealthCheck {
    const { healthIntervalMs = HEALTH_INTERVAL_MS, healthFailures } = this.#options;
    return new HealthCheck({
      check,
      intervalMs: healthIntervalMs,
      failures: healthFailures ?? HEALTH_FAILURES,
      verdict: (isUp) => {
        this.#door.say(isUp);
        this.#enrolment.want(isUp ? 'UP' : 'DOWN');
      },
      trouble: (error) => this.#log.warn({ error }, 'the health check failed'),
    });
  }

  async #stop(): Promise<void> {
    const { deadlineMs = DEADLINE_MS } = this.#options;
    await this.#door.ending.end(deadlineMs);
    try {
      await this.#removed;
    } finally {
      await this.#close(deadlineMs);
    }
  }

  /**
   * Marks the instance as DRAINING and waits for callers to notice. It waits only briefly if the
   * cluster is unreachable.
   */
  async #tell(): Promise<void> {
    this.#health?.stop();
    const { drainWaitMs } = this.#options;
    const timeoutMs = this.#isCutOff() ? (drainWaitMs ?? QUIET_MS) : undefined;
    const registration = await this.#enrolment.drain(timeoutMs);
    if (registration === undefined) return;
    await pause(systemTime, drainWaitMs ?? registration.drainWaitMs);
  }

  #remove(): Promise<void> {
    this.#removed = this.#enrolment.close();
    // If the application closed the server itself, there is nothing left for a signal to stop.
    if (this.#stopped === undefined) this.#forget();
    return this.#removed;
  }

  /** Closes the application. Its close hooks get the same deadline as its in-flight requests. */
  async #close(deadlineMs: number): Promise<void> {
    const over = new AbortController();
    try {
      await Promise.race([this.#door.close(), pause(systemTime, deadlineMs, over.signal)]);
    } finally {
      over.abort();
      this.#forget();
    }
  }
}

/** Builds the registration options, apart from the listen address and the state. */
function claim({ door, options }: ServedTerms) {
  const { id, advertise, takeover, static: isStatic, sessionTimeoutMs, graceMs } = options;
  const session = { id, advertise, takeover, static: isStatic, sessionTimeoutMs, graceMs };
  return { ...statedOf(options), ...session, protocol: options.protocol ?? door.protocol };
}

/** An application's health check. `signal` aborts when the check times out or is stopped. */
type Check = (terms: { readonly signal: AbortSignal }) => boolean | Promise<boolean>;

export interface HealthTerms {
  readonly check: Check;
  readonly intervalMs: number;
  /** The number of consecutive failures after which the server is DOWN. */
  readonly failures: number;
  /** Called whenever the health status changes. */
  readonly verdict: (isUp: boolean) => void;
  /** Called with the error of each failed check. */
  readonly trouble: (error: unknown) => void;
}

/**
 * Runs the application's health check periodically. A check that takes longer than the interval
 * fails.
 */
export class HealthCheck {
  readonly #terms: HealthTerms;
  readonly #over = new AbortController();
  #isUp: boolean | undefined;
  #failures = 0;

  constructor(terms: HealthTerms) {
    this.#terms = terms;
  }

  /** Starts checking. Resolves when the first check has completed or timed out. */
  start(): Promise<void> {
    const { check, intervalMs } = this.#terms;
    return new Promise((resolve) => {
      const asking = keepAsking(
        {
          ask: async (signal) => check({ signal }),
          timeoutMs: intervalMs,
          hear: (answer, isLate) => {
            this.#note(answer);
            resolve();
            // A check that timed out has already used up the interval.
            return isLate ? 0 : intervalMs;
          },
        },
        this.#over.signal,
      );
      void asking.then(resolve);
    });
  }

  stop(): void {
    this.#over.abort();
  }

  #note(answer: PromiseSettledResult<boolean>): void {
    const { failures, trouble } = this.#terms;
    const isFit = answer.status === 'fulfilled' && answer.value === true;
    this.#failures = isFit ? 0 : this.#failures + 1;
    if (answer.status === 'rejected') trouble(answer.reason);
    else if (!isFit) trouble(new Error('the health check did not return true'));
    const isDecided = isFit || this.#failures >= failures;
    if (!isDecided || isFit === this.#isUp) return;
    this.#isUp = isFit;
    this.#terms.verdict(isFit);
  }
}
