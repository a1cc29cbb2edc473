/**
 * One server from the time it listens until it is closed: its check, its place on the roll, and the order
 * in which it leaves. It leaves once, whoever asks and how often.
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

/** A connection on which nothing came for so long is closed, once callers go elsewhere. */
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
    // From now on: what asks it to stop before it is on the roll must not be missed.
    door.ending.add({
      tell: () => this.#tell(),
      remove: () => this.#remove(),
      quietMs: options.drainWaitMs ?? QUIET_MS,
    });
    this.#forget = onSignals(signals || [], {
      // Nobody waits for what a signal began.
      leave: () => this.stop().catch((error) => this.#log.error({ error }, 'stopping failed')),
      letGo: async () => {
        if (client.describe().registrations.length === 0) await client.close();
      },
    });
  }

  /** The check first: a server that works joins as one that does. */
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

  /** Nobody waits long for a cluster that is out of reach. */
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
    // Closed by somebody else: there is nothing left to stop.
    if (this.#stopped === undefined) this.#forget();
    return this.#removed;
  }

  /** The application's own hooks are given as long as its requests were. */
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

/** What the roll is told beside the place and the state. */
function claim({ door, options }: ServedTerms) {
  const { id, advertise, takeover, static: isStatic, sessionTimeoutMs, graceMs } = options;
  const session = { id, advertise, takeover, static: isStatic, sessionTimeoutMs, graceMs };
  return { ...statedOf(options), ...session, protocol: options.protocol ?? door.protocol };
}

/** `signal` aborts when nobody waits for the answer any longer. */
type Check = (terms: { readonly signal: AbortSignal }) => boolean | Promise<boolean>;

export interface HealthTerms {
  readonly check: Check;
  readonly intervalMs: number;
  /** In a row, until it is down. */
  readonly failures: number;
  /** At every change. */
  readonly verdict: (isUp: boolean) => void;
  /** A check that failed, with what it threw. */
  readonly trouble: (error: unknown) => void;
}

/** The application's own check, asked again and again. One that takes longer than the interval has failed. */
export class HealthCheck {
  readonly #terms: HealthTerms;
  readonly #over = new AbortController();
  #isUp: boolean | undefined;
  #failures = 0;

  constructor(terms: HealthTerms) {
    this.#terms = terms;
  }

  /** Resolves when the first check has answered, or has failed to. */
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
            // It has taken the time of the pause, too.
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
    else if (!isFit) trouble(new Error('the check did not answer true'));
    const isDecided = isFit || this.#failures >= failures;
    if (!isDecided || isFit === this.#isUp) return;
    this.#isUp = isFit;
    this.#terms.verdict(isFit);
  }
}
