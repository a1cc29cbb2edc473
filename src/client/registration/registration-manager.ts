/**
 * Manages a client's registrations: creates them from the caller's arguments, shares sessions among
 * them, and closes them with the client.
 */

import type { Random, Time } from '../../common/lib/environment.js';
import { isLoopback } from '../../common/lib/net/address.js';
import { check, checkInteger } from '../../common/model/check-options.js';
import { RollcallError } from '../../common/model/errors.js';
import { SESSION_GRACE_MS_DEFAULT, SESSION_TIMEOUT_MS_DEFAULT } from '../../common/model/limits.js';
import { splitChecks } from '../../common/model/periodic-check.js';
import { isRejection } from '../../common/model/registration-errors.js';
import type { AnnounceHostOptions, PruneResumedOptions } from '../api/internal.js';
import type { Connection } from '../core/connection.js';
import { createSharedDeadline, withDeadline } from '../core/deadline.js';
import { isAuthError } from '../core/log.js';
import type { ObservableValue } from '../core/observable.js';
import { type SessionConfig, UnconfirmedSessions } from '../core/session.js';
import { checkName, checkTimeout } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import {
  AddressDetector,
  DetectedAddress,
  type FetchClusterAddresses,
} from './address/address-detector.js';
import type { HostNetwork } from './address/host-network.js';
import { checkMaintenanceReason, parseCheckResults } from './desired-state.js';
import { HostAnnouncer } from './host-announcer.js';
import type { ClaimOptions } from './id-claim.js';
import { IdReservations } from './id-reservations.js';
import type { PeriodicChecks } from './periodic-checks.js';
import { type RegistrationDeps, ServiceRegistration } from './registration.js';
import { RequestMonitor } from './request-monitor.js';
import { generateIds, type ResolvedTarget, resolveTarget } from './resolve-target.js';
import { ResumableSession } from './resumable-session.js';
import { observeRequests } from './server-requests.js';
import { ShutdownManager, type ShutdownManagerDeps } from './shutdown-manager.js';

export interface RegistrationsDeps extends ShutdownManagerDeps {
  readonly random: Random;
  readonly machine: HostNetwork;
  readonly checkTimers?: Pick<Time, 'after' | 'defer'>;
  readonly emitWarning?: ((text: string) => void) | undefined;
  readonly zone: string | undefined;
  readonly clientState: ObservableValue<api.ClientState>;
  readonly disconnectError: ObservableValue<RollcallError | undefined>;
  readonly haveAllEndpointsFailed: () => boolean;
  readonly fetchCluster: FetchClusterAddresses;
  /** The client's own connection, used for static instances, which belong to no session. */
  readonly connection: Connection;
  readonly connect: (sessionConfig: SessionConfig) => Connection;
  readonly sessionStore?: api.SessionStore | undefined;
  /** Aborts when the client closes. */
  readonly closeSignal: AbortSignal;
  /** Throws if the client is closed or the caller's signal has aborted. */
  checkOpen(signal: AbortSignal | undefined): void;
}

export class Registrations {
  readonly #deps: RegistrationsDeps;
  readonly #resumableSession: ResumableSession | undefined;
  readonly #pool: SessionPool | ResumableSession;
  readonly #addressDetector: AddressDetector;
  readonly #registrations = new Set<ServiceRegistration>();
  readonly #idReservations = new IdReservations();
  readonly #shutdowns: ShutdownManager;
  readonly #warnedCauses = new Set<string>();
  /** The functions that end the monitoring of each registration's requests. */
  readonly #monitorStops = new Map<ServiceRegistration, () => void>();

  constructor(deps: RegistrationsDeps) {
    this.#deps = deps;
    this.#shutdowns = new ShutdownManager(deps, this.#registrations);
    const connect: RegistrationsDeps['connect'] = (config) => {
      const connection = deps.connect(config);
      connection.onPing = this.#onPing;
      return connection;
    };
    this.#resumableSession =
      deps.sessionStore && new ResumableSession({ ...deps, connect }, deps.sessionStore);
    this.#pool = this.#resumableSession ?? new SessionPool(connect);
    this.#addressDetector = new AddressDetector(deps.fetchCluster, deps.machine);
  }

  get all(): Iterable<ServiceRegistration> {
    return this.#registrations;
  }

  get connections(): Connection[] {
    return this.#pool.connections;
  }

  get shutdowns(): Pick<ShutdownManager, 'handlesSignals' | 'functionTimeoutMs'> {
    return this.#shutdowns;
  }

  async register(
    service: string,
    targetArgument: api.RegistrationTarget,
    options: api.RegisterOptions,
  ): Promise<api.Registration> {
    const { time, zone, closeSignal, checkOpen } = this.#deps;
    checkOpen(options.signal);
    checkRegistration(service, options);
    const { periodic, others } = splitChecks<api.CheckUpdate>(options.checks ?? []);
    const results = parseCheckResults(others);
    // An adopted instance would be STARTING again until its periodic checks have passed.
    const canRunChecks = periodic.length === 0 || this.#resumableSession === undefined;
    check('checks', canRunChecks, 'results, not periodic checks, in a client with a sessionStore');
    const createChecks =
      periodic.length > 0 ? await loadPeriodicChecks(periodic, results, this.#deps) : undefined;
    const { timeoutMs } = options;
    const deadline =
      timeoutMs === undefined ? undefined : createSharedDeadline(timeoutMs, () => time.nowMs());
    const target = await resolveTarget(targetArgument, { options, zone, closeSignal });
    const periodicChecks = createChecks?.(service, target, options);
    const monitor = periodicChecks?.monitor;
    const isOwnServer = (target.server ?? target.adapter ?? options.close) !== undefined;
    try {
      if (isOwnServer) await this.#prepareServer(target, periodicChecks, options);
      checkOpen(options.signal);
      if (target.server?.listening === false)
        throw new RollcallError('CLOSED', 'the server was closed while it was being registered');
    } catch (error) {
      monitor?.stop();
      throw error;
    }
    const checks = [...results, ...parseCheckResults(monitor?.reports ?? [])];
    // An instance that would be UP has to pass its periodic checks first.
    const isStarting = monitor?.state === 'STARTING' && target.fields.state === 'UP';
    const fields = isStarting ? { ...target.fields, state: 'STARTING' as const } : target.fields;
    const { maintenance, isHostMaintenance, protocolData, registeredAt, retry, signal } = options;
    const reserveId: ClaimOptions['reserveId'] = (spec) =>
      this.#idReservations.reserve(registration, spec, options.id === undefined);
    const registration: ServiceRegistration = new ServiceRegistration(
      this.#createRegistrationDeps(options, target),
      { fields, checks, maintenance, isHostMaintenance, protocolData, registeredAt },
      { ...this.#createClaimOptions(service, options, target), reserveId },
    );
    this.#registrations.add(registration);
    this.#shutdowns.add(registration, target, options, monitor);
    if (options.static !== true) this.#monitorRequests(registration, target);
    const onRegistered = (): void => {
      periodicChecks?.reportTo(registration);
      if (fields.address !== '') void this.#warnIfLoopback(registration, fields.address);
    };
    if (retry === undefined) {
      await registration
        .start({ signal, timeoutMs: deadline?.nextTimeoutMs() })
        .then(onRegistered, (error: unknown) => {
          // After a signal, an unhandled rejection would end the process during its shutdown.
          if (!this.#shutdowns.isShutdownRequested(registration)) throw error;
        });
    } else {
      // A failure is reported by the registration's state and by `ready`.
      registration.start({ retry, timeoutMs }).then(onRegistered, () => undefined);
      // The first results may be outdated by the time that the cluster responds.
      if (isOwnServer) periodicChecks?.reportTo(registration);
    }
    return registration;
  }

  /** Ends all registrations because the client is closing. */
  async onClientClose(): Promise<void> {
    await Promise.all([...this.#registrations].map((registration) => registration.onClientClose()));
  }

  /** Ends all registrations, but leaves their instances and sessions in the cluster. */
  async detach(): Promise<void> {
    for (const connection of this.#pool.connections) connection.isDetached = true;
    await Promise.all([...this.#registrations].map((registration) => registration.detach()));
  }

  async pruneResumed(options: PruneResumedOptions): Promise<void> {
    const session = this.#resumableSession;
    check('sessionStore', session !== undefined, 'set to use pruneResumed');
    this.#deps.checkOpen(options.signal);
    checkTimeouts(options);
    const config = session.connections[0]?.sessionManager.config;
    const connection = session.acquire(
      options.sessionTimeoutMs ?? config?.timeoutMs ?? SESSION_TIMEOUT_MS_DEFAULT,
      options.graceMs ?? config?.graceMs ?? SESSION_GRACE_MS_DEFAULT,
    );
    const { timeoutMs, signal } = options;
    const deadline =
      timeoutMs === undefined
        ? undefined
        : createSharedDeadline(timeoutMs, () => this.#deps.time.nowMs());
    const getOptions = () => ({ timeoutMs: deadline?.nextTimeoutMs(), signal });
    // An instance whose adoption the cluster keeps rejecting would stay in an outdated state.
    const getRegistered = () =>
      [...this.#registrations].filter(
        ({ revision, error }) => revision > 0 || error === undefined || !isRejection(error),
      );
    await session.prune(connection, getRegistered, getOptions);
  }

  async announceHost(options: AnnounceHostOptions): Promise<void> {
    const session = this.#resumableSession;
    check('sessionStore', session !== undefined, 'set to use announceHost');
    const addressDeps = { addressDetector: this.#addressDetector, boundAddress: undefined };
    const detectedAddress = new DetectedAddress({ ...this.#deps, ...addressDeps });
    await new HostAnnouncer({ ...this.#deps, session, detectedAddress }, options).run();
  }

  /** Closes the remaining registration sessions. */
  async close(): Promise<void> {
    await this.#pool.close();
  }

  /**
   * Runs each check of a server in this process once. A healthy server then registers as UP, and
   * leaves no gap when it replaces the instance of its predecessor.
   */
  async #prepareServer(
    { adapter }: ResolvedTarget,
    checks: PeriodicChecks | undefined,
    { timeoutMs, signal }: api.RegisterOptions,
  ): Promise<void> {
    await adapter?.prepare();
    if (checks === undefined) return adapter?.setServing(true);
    const { time, closeSignal, checkOpen } = this.#deps;
    await withDeadline({ time, timeoutMs, signal, closeSignal }, async (deadline) => {
      checks.monitor.stopOn(deadline);
      await checks.monitor.start();
      checkOpen(signal);
      if (deadline.aborted)
        throw new RollcallError('TIMEOUT', `a health check did not finish within ${timeoutMs} ms`);
    });
  }

  #monitorRequests(registration: ServiceRegistration, { server, adapter }: ResolvedTarget): void {
    const servers = server === undefined ? adapter?.listNodeServers() : [server];
    if (servers === undefined) return;
    const monitor = new RequestMonitor(this.#deps.time, (kind) => registration.sendSignal(kind));
    const stops = servers.map((nodeServer) => observeRequests(nodeServer, monitor));
    this.#monitorStops.set(registration, () => {
      monitor.close();
      for (const stop of stops) stop();
    });
  }

  readonly #onPing: Connection['onPing'] = ({ service, id }) => {
    for (const registration of this.#registrations)
      if (registration.service === service && registration.id === id) registration.answerPing();
  };

  /**
   * Warns if an explicit loopback address is registered while a member runs on another host. That
   * may be intended, but is often a mistake.
   */
  async #warnIfLoopback({ service, id }: ServiceRegistration, address: string): Promise<void> {
    if (!isLoopback(address)) return;
    const member = await this.#addressDetector.findRemoteMember();
    if (member === undefined) return;
    const text =
      'registered a loopback address, but a member runs on another machine; ' +
      'clients there cannot reach this instance';
    this.#deps.log.warn({ service, id, address, member }, text);
  }

  /** An outage has several error codes, which count as one cause. */
  readonly #warnOfFailure = (service: string, error: RollcallError): void => {
    const cause = isRejection(error) ? error.code : 'UNAVAILABLE';
    // A refusal of the client is logged where it is tracked.
    if (this.#warnedCauses.has(cause) || isAuthError(error)) return;
    this.#warnedCauses.add(cause);
    this.#deps.emitWarning?.(`cannot register an instance of ${service}: ${error.message}`);
  };

  #createClaimOptions(
    service: string,
    { id, takeover, ifFree, unlessLive, static: isStatic }: api.RegisterOptions,
    { fields }: ResolvedTarget,
  ): ClaimOptions {
    return {
      service,
      id: id ?? generateIds(fields)[0]!,
      generateIds: id === undefined ? generateIds : undefined,
      registeredAt: this.#deps.time.wallMs(),
      takeover: takeover === true,
      ifFree,
      unlessLive,
      static: isStatic === true,
      resumableSession: isStatic === true ? undefined : this.#resumableSession,
    };
  }

  #createRegistrationDeps(
    options: api.RegisterOptions,
    { fields, defaults, server, boundAddress }: ResolvedTarget,
  ): RegistrationDeps {
    const { time, random, log, clientState, disconnectError, haveAllEndpointsFailed } = this.#deps;
    const clientConnection = this.#deps.connection;
    const { sessionTimeoutMs: timeoutMs = SESSION_TIMEOUT_MS_DEFAULT } = options;
    const { graceMs = SESSION_GRACE_MS_DEFAULT, static: isStatic } = options;
    const addressDeps = {
      addressDetector: this.#addressDetector,
      time,
      log,
      clientState,
      // An explicit address says nothing about the listener if an update drops it later.
      boundAddress: server === undefined && fields.address !== '' ? undefined : boundAddress,
    };
    return {
      time,
      random,
      log,
      defaults,
      disconnectError,
      haveAllEndpointsFailed,
      detectedAddress: new DetectedAddress(addressDeps),
      acquireConnection: () =>
        isStatic === true ? clientConnection : this.#pool.acquire(timeoutMs, graceMs),
      releaseConnection: async (connection) => {
        if (connection !== clientConnection) await this.#pool.release(connection);
      },
      registrations: this.#registrations,
      shutDown: this.#shutdowns.shutDown,
      onBackgroundFailure: this.#warnOfFailure,
      onEnding: this.#shutdowns.remove,
      onEnded: (registration) => {
        this.#registrations.delete(registration);
        this.#monitorStops.get(registration)?.();
        this.#monitorStops.delete(registration);
        this.#idReservations.release(registration);
        // Close the idle stream after the last registration, so that it does not keep a stopping
        // server's process alive.
        if (this.#registrations.size === 0) clientConnection.closeIfIdle();
      },
    };
  }
}

function checkRegistration(service: string, options: api.RegisterOptions): void {
  checkName('service', service);
  if (options.id !== undefined) checkName('option id', options.id);
  checkTimeouts(options);
  checkMaintenanceReason(options.maintenance);
  const isRetryValid = [undefined, 'transient', 'always'].includes(options.retry);
  check('retry', isRetryValid, '"transient" or "always"');
  check('checks', Array.isArray(options.checks ?? []), 'an array of health checks');
  const { signals, close } = options;
  check('signals', signals === undefined || typeof signals === 'boolean', 'true or false');
  check(
    'signals',
    !(signals && options.static),
    'false for a static instance, which outlives its process',
  );
  check('close', close === undefined || typeof close === 'function', 'a function');
  checkInteger('shutdownTimeoutMs', options.shutdownTimeoutMs);
}

function checkTimeouts(options: PruneResumedOptions): void {
  checkInteger('sessionTimeoutMs', options.sessionTimeoutMs);
  checkInteger('graceMs', options.graceMs);
  if (options.timeoutMs !== undefined) checkTimeout(options.timeoutMs);
}

/** Loads the health checker, which most programs never need, and validates the checks. */
async function loadPeriodicChecks(
  checks: readonly api.PeriodicCheck[],
  otherChecks: readonly api.CheckUpdate[],
  { random, checkTimers, log }: RegistrationsDeps,
) {
  const { preparePeriodicChecks } = await import('./periodic-checks.js');
  return preparePeriodicChecks(checks, otherChecks, { random, timers: checkTimers, log });
}

/**
 * Pool of sessions for a client's registrations. Registrations with the same timeout and grace
 * period share one connection, which is opened for the first, closed after the last, and replaced
 * if its session is lost.
 */
export class SessionPool {
  readonly #connect: (sessionConfig: SessionConfig) => Connection;
  readonly #entries = new Map<string, { readonly connection: Connection; users: number }>();
  readonly #unconfirmedSessions = new UnconfirmedSessions();

  constructor(connect: (sessionConfig: SessionConfig) => Connection) {
    this.#connect = connect;
  }

  get connections(): Connection[] {
    return [...this.#entries.values()].map(({ connection }) => connection);
  }

  acquire(timeoutMs: number, graceMs: number): Connection {
    const key = `${timeoutMs}/${graceMs}`;
    let entry = this.#entries.get(key);
    if (entry === undefined || entry.connection.endError !== undefined) {
      const sessionConfig = this.#unconfirmedSessions.takeConfig(timeoutMs, graceMs);
      entry = {
        connection: this.#connect({ ...sessionConfig, isForRegistrations: true }),
        users: 0,
      };
      this.#entries.set(key, entry);
    }
    entry.users++;
    return entry.connection;
  }

  /** Releases a connection. Its session is closed when the last user releases it. */
  async release(connection: Connection): Promise<void> {
    for (const [key, entry] of this.#entries) {
      if (entry.connection !== connection) continue;
      entry.users--;
      if (entry.users > 0) return;
      this.#entries.delete(key);
      await connection.close();
      this.#unconfirmedSessions.remember(connection.sessionManager);
      return;
    }
    await connection.close();
  }

  async close(): Promise<void> {
    const entries = [...this.#entries.values()];
    this.#entries.clear();
    await Promise.all(entries.map(({ connection }) => connection.close()));
  }
}
