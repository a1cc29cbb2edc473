/**
 * The lifecycle of one served application, from listening to closed: its health check, its
 * registration and its graceful shutdown sequence. Shutdown runs only once, however often it is
 * requested.
 */

import { CheckMonitor } from '../../../common/health/local/check-monitor.js';
import { formatHostPort, isWildcard } from '../../../common/lib/net/address.js';
import { systemTime } from '../../../common/lib/time/system-clock.js';
import { sleep } from '../../../common/lib/time/timeout.js';
import { RollcallError } from '../../../common/model/errors.js';
import { pickRegistrationFields } from '../../../common/model/instance.js';
import { type PeriodicCheck, splitChecks } from '../../../common/model/periodic-check.js';
import { createSafeLogger } from '../../core/log.js';
import type { CheckUpdate, Client, ClientLogger, Registration } from '../../index.js';
import { onSignals, SHUTDOWN_SIGNALS } from '../../lifecycle/signals.js';
import {
  createListenerStub,
  type RunningServer,
  type ServeOptions,
  type ServerAdapter,
} from './app-types.js';

/**
 * During shutdown, a connection that has been idle for this long is closed, once callers have moved
 * to other instances.
 */
const IDLE_CONNECTION_MS = 250;
const DEADLINE_MS = 10_000;
const HEALTH_INTERVAL_MS = 5_000;
const HEALTH_FAILURES = 2;
/** Timeout for a registration attempt. */
const REGISTER_TIMEOUT_MS = 5_000;
/** Maximum time that a shutdown waits for an unresponsive cluster. */
const DRAIN_TIMEOUT_MS = 1_500;

export interface ServedAppOptions {
  readonly client: Client;
  readonly service: string;
  readonly adapter: ServerAdapter;
  readonly options: ServeOptions;
}

export class ServedApp implements RunningServer {
  readonly #config: ServedAppOptions;
  readonly #adapter: ServerAdapter;
  readonly #options: ServeOptions;
  readonly #log: ClientLogger;
  readonly #monitor: CheckMonitor | undefined;
  readonly #removeSignalHandlers: () => void;
  /** Set once the first health checks have run, whether or not the cluster has responded. */
  #registration: Registration | undefined;
  #isShuttingDown = false;
  #deregistration: Promise<void> = Promise.resolve();
  #stopPromise: Promise<void> | undefined;

  constructor(config: ServedAppOptions) {
    const { client, adapter, options } = config;
    const { signals = SHUTDOWN_SIGNALS } = options;
    this.#config = config;
    this.#adapter = adapter;
    this.#options = options;
    this.#log = createSafeLogger(options.logger);
    this.#monitor = this.#createMonitor(config.service);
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

  /**
   * Runs each health check once and then registers, so that a healthy server registers as UP. It
   * waits for the first attempt, and rejects if that fails and is not to be retried.
   */
  async start(): Promise<void> {
    if (this.#monitor === undefined) this.#adapter.setServing(true);
    else await this.#monitor.start();
    if (this.#isShuttingDown) return;
    const hasStarted = this.#monitor !== undefined && this.#monitor.state !== 'STARTING';
    const registration = await this.#register(hasStarted);
    this.#registration = registration;
    if (this.#isShuttingDown) return registration.close();
    for await (const { state, error } of registration.states()) {
      if (state === 'REGISTERING' && error === undefined) continue;
      if (error === undefined || registration.revision > 0) break;
      if (state === 'FAILED' || this.#options.requireRegistration === true) throw error;
      this.#log.warn({ error }, 'not registered yet: serving anyway and retrying');
      break;
    }
    registration.ready().catch((error: unknown) => {
      if (registration.state === 'FAILED')
        this.#log.error({ error }, 'registration was rejected: serving without it');
    });
    this.#monitor?.reportTo({
      reportCheck: (check, callOptions) => registration.reportCheck(check, callOptions),
      markStarted: async (callOptions) =>
        hasStarted ? registration : registration.setState('UP', callOptions),
    });
  }

  get url(): string {
    const { listenAddress, protocol } = this.#adapter;
    const hostPort = formatHostPort(this.#localHost, listenAddress.port);
    return this.registration?.url ?? `${protocol}://${hostPort}`;
  }

  get #localHost(): string {
    const { address } = this.#adapter.listenAddress;
    return isWildcard(address) ? 'localhost' : address;
  }

  get registration(): Registration | undefined {
    return this.#registration?.revision === 0 ? undefined : this.#registration;
  }

  get registered(): Promise<Registration> {
    return (
      this.#registration?.ready() ??
      Promise.reject(new RollcallError('CLOSED', 'the server was stopped'))
    );
  }

  stop(): Promise<void> {
    this.#stopPromise ??= this.#stop();
    return this.#stopPromise;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  #createMonitor(service: string): CheckMonitor | undefined {
    const checks = listPeriodicChecks(this.#options);
    if (checks.length === 0) return undefined;
    const { listenAddress, protocol } = this.#adapter;
    return new CheckMonitor({
      checks,
      getEndpoint: () => ({ address: this.#localHost, port: listenAddress.port, protocol }),
      log: (level, text) => this.#log[level]({ service }, text),
      onStateChange: (state) => this.#adapter.setServing(state === 'UP'),
      onFunctionError: (error) => this.#log.warn({ error }, 'the health check failed'),
    });
  }

  #register(hasStarted: boolean): Promise<Registration> {
    const { client, service, adapter, options } = this.#config;
    const defaultState = this.#monitor === undefined ? 'UP' : 'STARTING';
    const { others } = splitChecks<CheckUpdate>(options.checks ?? []);
    return client.register(service, createListenerStub(adapter.listenAddress), {
      ...buildRegisterOptions(this.#config),
      state: hasStarted ? 'UP' : (options.state ?? defaultState),
      checks: [...others, ...(this.#monitor?.reports ?? [])],
      drainOnSigterm: false,
      retry: 'transient',
      timeoutMs: REGISTER_TIMEOUT_MS,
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
    this.#isShuttingDown = true;
    this.#monitor?.stop();
    const { registration } = this;
    if (registration === undefined) return this.#registration?.close();
    const { drainWaitMs } = this.#options;
    const isConnected = this.#config.client.state === 'READY';
    const waitMs = isConnected ? DRAIN_TIMEOUT_MS : (drainWaitMs ?? IDLE_CONNECTION_MS);
    await registration
      .setState('DRAINING', { timeoutMs: Math.min(waitMs, DRAIN_TIMEOUT_MS) })
      .catch((error: unknown) =>
        this.#log.warn({ error }, 'failed to mark the instance as DRAINING'),
      );
    await sleep(systemTime, drainWaitMs ?? registration.drainWaitMs);
  }

  #deregister(): Promise<void> {
    this.#monitor?.stop();
    this.#isShuttingDown = true;
    this.#deregistration = this.#registration?.close() ?? Promise.resolve();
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
    // The option `host` is the listen address.
    host: options.hostName,
    ...registrationOptions,
    protocol: options.protocol ?? adapter.protocol,
  };
}

/** Returns the checks that `serve` runs: those of the `checks` option, and the `health` function. */
export function listPeriodicChecks(options: ServeOptions): PeriodicCheck[] {
  const { checks = [], health, healthIntervalMs = HEALTH_INTERVAL_MS, healthFailures } = options;
  const { periodic } = splitChecks(checks);
  if (health === undefined) return periodic;
  const timing = { intervalMs: healthIntervalMs, timeoutMs: healthIntervalMs };
  const failuresBeforeCritical = healthFailures ?? HEALTH_FAILURES;
  return [...periodic, { ...timing, id: 'health', probe: health, failuresBeforeCritical }];
}
