/**
 * The lifecycle of one served application, from listening to closed: its health check, its
 * registration and its graceful shutdown sequence. Shutdown runs only once, however often it is
 * requested.
 */
import { createSafeLogger } from '../../client/core/log.js';
import type { Client, ClientLogger, Registration } from '../../client/index.js';
import { formatHostPort, isWildcard } from '../../lib/net/address.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { sleep } from '../../lib/time/timeout.js';
import { runCheckLoop } from '../../lifecycle/health-check-loop.js';
import { onSignals, SHUTDOWN_SIGNALS } from '../../lifecycle/signals.js';
import { pickRegistrationFields } from '../../model/instance.js';
import {
  createListenerStub,
  type RunningServer,
  type ServeOptions,
  type ServerAdapter,
} from './app-types.js';
import { RegistrationLoop } from './registration-loop.js';

/**
 * During shutdown, a connection that has been idle for this long is closed, once callers have moved
 * to other instances.
 */
const IDLE_CONNECTION_MS = 250;
const DEADLINE_MS = 10_000;
const HEALTH_INTERVAL_MS = 5_000;
const HEALTH_FAILURES = 2;

export interface ServedAppOptions {
  readonly client: Client;
  readonly service: string;
  readonly adapter: ServerAdapter;
  readonly options: ServeOptions;
}

export class ServedApp implements RunningServer {
  readonly #adapter: ServerAdapter;
  readonly #options: ServeOptions;
  readonly #log: ClientLogger;
  readonly #registrationLoop: RegistrationLoop;
  readonly #health: HealthCheck | undefined;
  readonly #removeSignalHandlers: () => void;
  readonly #isDisconnected: () => boolean;
  #deregistration: Promise<void> = Promise.resolve();
  #stopPromise: Promise<void> | undefined;

  constructor(config: ServedAppOptions) {
    const { client, adapter, options } = config;
    const { signals = SHUTDOWN_SIGNALS, state, health } = options;
    this.#adapter = adapter;
    this.#options = options;
    this.#isDisconnected = () => client.state !== 'READY';
    this.#log = createSafeLogger(options.logger);
    this.#registrationLoop = new RegistrationLoop({
      register: (attemptOptions) => {
        const options = {
          ...buildRegisterOptions(config),
          ...attemptOptions,
          drainOnSigterm: false,
        };
        return client.register(config.service, createListenerStub(adapter.listenAddress), options);
      },
      state: state ?? (health === undefined ? 'UP' : 'STARTING'),
      log: this.#log,
    });
    this.#health = health && this.#createHealthCheck(health);
    // Register the shutdown hooks now, so that a stop request before the registration completes is
    // not missed.
    adapter.shutdown.add({
      announceDraining: () => this.#announceDraining(),
      remove: () => this.#deregister(),
      quietMs: options.drainWaitMs ?? IDLE_CONNECTION_MS,
    });
    this.#removeSignalHandlers = onSignals(signals || [], {
      // Log the error, because no caller awaits a shutdown that a signal started.
      shutDown: () => this.stop().catch((error) => this.#log.error({ error }, 'stopping failed')),
      releaseResources: async () => {
        if (client.describe().registrations.length === 0) await client.close();
      },
    });
  }

  /** Runs the first health check and then registers, so that a healthy server registers as UP. */
  async start(): Promise<void> {
    if (this.#health === undefined) this.#adapter.setServing(true);
    else await this.#health.start();
    await this.#registrationLoop.start(this.#options.requireRegistration === true);
  }

  get url(): string {
    const { listenAddress, protocol } = this.#adapter;
    const host = isWildcard(listenAddress.address) ? 'localhost' : listenAddress.address;
    return this.registration?.url ?? `${protocol}://${formatHostPort(host, listenAddress.port)}`;
  }

  get registration(): Registration | undefined {
    return this.#registrationLoop.registration;
  }

  get registered(): Promise<Registration> {
    return this.#registrationLoop.registered;
  }

  stop(): Promise<void> {
    this.#stopPromise ??= this.#stop();
    return this.#stopPromise;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  #createHealthCheck(check: Check): HealthCheck {
    const { healthIntervalMs = HEALTH_INTERVAL_MS, healthFailures } = this.#options;
    return new HealthCheck({
      check,
      intervalMs: healthIntervalMs,
      failures: healthFailures ?? HEALTH_FAILURES,
      onStatusChange: (isUp) => {
        this.#adapter.setServing(isUp);
        this.#registrationLoop.setDesiredState(isUp ? 'UP' : 'DOWN');
      },
      onFailure: (error) => this.#log.warn({ error }, 'the health check failed'),
    });
  }

  async #stop(): Promise<void> {
    const { deadlineMs = DEADLINE_MS } = this.#options;
    await this.#adapter.shutdown.end(deadlineMs);
    try {
      await this.#deregistration;
    } finally {
      await this.#close(deadlineMs);
    }
  }

  /**
   * Marks the instance as DRAINING and waits for callers to notice. It waits only briefly if the
   * cluster is unreachable.
   */
  async #announceDraining(): Promise<void> {
    this.#health?.stop();
    const { drainWaitMs } = this.#options;
    const timeoutMs = this.#isDisconnected() ? (drainWaitMs ?? IDLE_CONNECTION_MS) : undefined;
    const registration = await this.#registrationLoop.drain(timeoutMs);
    if (registration === undefined) return;
    await sleep(systemTime, drainWaitMs ?? registration.drainWaitMs);
  }

  #deregister(): Promise<void> {
    this.#deregistration = this.#registrationLoop.close();
    // If the application closed the server itself, there is nothing left for a signal to stop.
    if (this.#stopPromise === undefined) this.#removeSignalHandlers();
    return this.#deregistration;
  }

  /** Closes the application. Its close hooks get the same deadline as its in-flight requests. */
  async #close(deadlineMs: number): Promise<void> {
    const timerController = new AbortController();
    try {
      await Promise.race([
        this.#adapter.close(),
        sleep(systemTime, deadlineMs, timerController.signal),
      ]);
    } finally {
      timerController.abort();
      this.#removeSignalHandlers();
    }
  }
}

/** Builds the registration options, apart from the listen address and the state. */
function buildRegisterOptions({ adapter, options }: ServedAppOptions) {
  const { id, advertise, takeover, static: isStatic, sessionTimeoutMs, graceMs } = options;
  const registrationOptions = {
    id,
    advertise,
    takeover,
    static: isStatic,
    sessionTimeoutMs,
    graceMs,
  };
  return {
    ...pickRegistrationFields(options),
    ...registrationOptions,
    protocol: options.protocol ?? adapter.protocol,
  };
}

/** An application's health check. `signal` aborts when the check times out or is stopped. */
type Check = (config: { readonly signal: AbortSignal }) => boolean | Promise<boolean>;

export interface HealthCheckOptions {
  readonly check: Check;
  readonly intervalMs: number;
  /** The number of consecutive failures after which the server is DOWN. */
  readonly failures: number;
  /** Called whenever the health status changes. */
  readonly onStatusChange: (isUp: boolean) => void;
  /** Called with the error of each failed check. */
  readonly onFailure: (error: unknown) => void;
}

/**
 * Runs the application's health check periodically. A check that takes longer than the interval
 * fails.
 */
export class HealthCheck {
  readonly #config: HealthCheckOptions;
  readonly #stopController = new AbortController();
  #isUp: boolean | undefined;
  #failures = 0;

  constructor(config: HealthCheckOptions) {
    this.#config = config;
  }

  /** Starts checking. Resolves when the first check has completed or timed out. */
  start(): Promise<void> {
    const { check, intervalMs } = this.#config;
    return new Promise((resolve) => {
      const checkLoop = runCheckLoop(
        {
          runCheck: async (signal) => check({ signal }),
          timeoutMs: intervalMs,
          onResult: (result, hasTimedOut) => {
            this.#recordResult(result);
            resolve();
            // A check that timed out has already used up the interval.
            return hasTimedOut ? 0 : intervalMs;
          },
        },
        this.#stopController.signal,
      );
      void checkLoop.then(resolve);
    });
  }

  stop(): void {
    this.#stopController.abort();
  }

  #recordResult(result: PromiseSettledResult<boolean>): void {
    const { failures, onFailure } = this.#config;
    const hasPassed = result.status === 'fulfilled' && result.value === true;
    this.#failures = hasPassed ? 0 : this.#failures + 1;
    if (result.status === 'rejected') onFailure(result.reason);
    else if (!hasPassed) onFailure(new Error('the health check did not return true'));
    const isDecided = hasPassed || this.#failures >= failures;
    if (!isDecided || hasPassed === this.#isUp) return;
    this.#isUp = hasPassed;
    this.#config.onStatusChange(hasPassed);
  }
}
