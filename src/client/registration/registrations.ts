/**
 * Manages a client's registrations: creates them from the caller's arguments, shares sessions among
 * them, and closes them with the client.
 */

import type { Random, Time } from '../../lib/environment.js';
import { isLoopback } from '../../lib/net/address.js';
import { endingOf } from '../../lifecycle/server-exit.js';
import { ASKS_TO_END, onSignals } from '../../lifecycle/signals.js';
import { RollcallError } from '../../model/errors.js';
import {
  DRAIN_WAIT_MS_MIN,
  SESSION_GRACE_MS_DEFAULT,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../../model/limits.js';
import type { Connection } from '../core/connection.js';
import { sharedLimit } from '../core/deadline.js';
import type { StateCell } from '../core/observable.js';
import { type SessionPlan, UnheardSessions } from '../core/session.js';
import { checkName, checkTimeout, checkWhole } from '../core/validate.js';
import type * as api from '../types.js';
import { type AskCluster, ChosenAddress, Whereabouts } from './address/detect.js';
import type { Machine } from './address/interfaces.js';
import { type RegistrationHost, ServiceRegistration } from './registration.js';
import { resolveTarget, type Target } from './target.js';

export interface RegistrationsHost {
  readonly time: Time;
  readonly random: Random;
  readonly machine: Machine;
  readonly log: api.ClientLogger;
  readonly zone: string | undefined;
  readonly links: StateCell<api.ClientState>;
  readonly ask: AskCluster;
  /** The client's own connection, used for static instances, which belong to no session. */
  readonly connection: Connection;
  readonly connect: (plan: SessionPlan) => Connection;
  /** Aborts when the client closes. */
  readonly over: AbortSignal;
  /** Throws if the client is closed or the caller's signal has aborted. */
  checkOpen(signal: AbortSignal | undefined): void;
  /**
   * Closes the client. Called after a termination signal that the application does not handle has
   * shut down all servers.
   */
  close(): Promise<void>;
}

export class Registrations {
  readonly #host: RegistrationsHost;
  readonly #pool: SessionPool;
  readonly #whereabouts: Whereabouts;
  readonly #all = new Set<ServiceRegistration>();

  constructor(host: RegistrationsHost) {
    this.#host = host;
    this.#pool = new SessionPool(host.connect);
    this.#whereabouts = new Whereabouts(host.ask, host.machine);
  }

  get all(): Iterable<ServiceRegistration> {
    return this.#all;
  }

  get connections(): Connection[] {
    return this.#pool.connections;
  }

  async register(
    service: string,
    given: api.RegistrationTarget,
    options: api.RegisterOptions,
  ): Promise<api.Registration> {
    const { time, zone, over, checkOpen } = this.#host;
    checkOpen(options.signal);
    checkRegistration(service, options);
    const { timeoutMs } = options;
    const limit = timeoutMs === undefined ? undefined : sharedLimit(timeoutMs, () => time.nowMs());
    const terms = { service, options, registeredAt: time.wallMs(), zone, over };
    const target = await resolveTarget(given, { ...terms, whereabouts: this.#whereabouts });
    checkOpen(options.signal);
    const claim = { takeover: options.takeover === true, static: options.static === true };
    const host = this.#hostOf(options, target);
    const registration = new ServiceRegistration(host, target.spec, claim);
    this.#all.add(registration);
    await registration.start({ ...options, timeoutMs: limit?.takeMs() });
    if (target.chosen === undefined) void this.#doubt(registration, target.spec.address);
    if (target.server !== undefined) await this.#bind(registration, target.server, options);
    return registration;
  }

  /**
   * Ties the registration to the server's graceful shutdown, so that draining, closing and
   * deregistering happen in order however the server is stopped.
   */
  async #bind(
    registration: ServiceRegistration,
    server: api.ServerLike,
    { drainOnSigterm }: api.RegisterOptions,
  ): Promise<void> {
    if (!server.listening) {
      await registration.close();
      throw new RollcallError('CLOSED', 'the server was closed while it was being registered');
    }
    const ending = endingOf(server);
    const forget = ending.add({
      tell: () => registration.announceDrain(),
      remove: () => registration.close(),
      quietMs: DRAIN_WAIT_MS_MIN,
    });
    const leaver = {
      leave: () => ending.end(REQUESTS_MS_MAX),
      letGo: async () => {
        if (this.#all.size === 0) await this.#host.close();
      },
    };
    const unlisten = drainOnSigterm === false ? undefined : onSignals(ASKS_TO_END, leaver);
    const end = (): void => {
      forget();
      unlisten?.();
    };
    registration.signal.addEventListener('abort', end, { once: true });
  }

  /** Ends all registrations because the client is closing. */
  async letGo(): Promise<void> {
    await Promise.all([...this.#all].map((registration) => registration.letGo()));
  }

  /** Closes the remaining registration sessions. */
  async close(): Promise<void> {
    await this.#pool.close();
  }

  /**
   * Warns if an explicit loopback address is registered while a member runs on another host. That
   * may be intended, but is often a mistake.
   */
  async #doubt({ service, id }: ServiceRegistration, address: string): Promise<void> {
    if (!isLoopback(address)) return;
    const member = await this.#whereabouts.memberElsewhere({}).catch(() => undefined);
    if (member === undefined) return;
    const text =
      'registered a loopback address, but a member runs on another machine; ' + 'clients there cannot reach this instance';
    this.#host.log.warn({ service, id, address, member }, text);
  }

  #hostOf(options: api.RegisterOptions, { chosen, bound, ids }: Target): RegistrationHost {
    const { time, random, log, links, connection: own } = this.#host;
    const { sessionTimeoutMs: timeoutMs = SESSION_TIMEOUT_MS_DEFAULT } = options;
    const { graceMs = SESSION_GRACE_MS_DEFAULT, static: isStatic } = options;
    const terms = { whereabouts: this.#whereabouts, time, log, links, bound };
    return {
      time,
      random,
      log,
      ids,
      chosen: chosen && new ChosenAddress(terms, chosen),
      take: () => (isStatic === true ? own : this.#pool.take(timeoutMs, graceMs)),
      leave: async (connection) => {
        if (connection !== own) await this.#pool.leave(connection);
      },
      isCutOff: () => links.value !== 'READY',
      ended: (registration) => {
        this.#all.delete(registration);
        // Close the idle stream after the last registration, so that it does not keep a stopping
        // server's process alive.
        if (this.#all.size === 0) own.rest();
      },
    };
  }
}

function checkRegistration(service: string, options: api.RegisterOptions): void {
  checkName('service', service);
  if (options.id !== undefined) checkName('option id', options.id);
  checkWhole('sessionTimeoutMs', options.sessionTimeoutMs);
  checkWhole('graceMs', options.graceMs);
  if (options.timeoutMs !== undefined) checkTimeout(options.timeoutMs);
}

/**
 * Time that in-flight requests get to finish after a termination signal, before their connections
 * are closed.
 */
const REQUESTS_MS_MAX = 10_000;

/**
 * Pool of sessions for a client's registrations. Registrations with the same timeout and grace
 * period share one connection, which is opened for the first, closed after the last, and replaced
 * if its session is lost.
 */
export class SessionPool {
  readonly #connect: (plan: SessionPlan) => Connection;
  readonly #shared = new Map<string, { readonly connection: Connection; users: number }>();
  readonly #unheard = new UnheardSessions();

  constructor(connect: (plan: SessionPlan) => Connection) {
    this.#connect = connect;
  }

  get connections(): Connection[] {
    return [...this.#shared.values()].map(({ connection }) => connection);
  }

  take(timeoutMs: number, graceMs: number): Connection {
    const key = `${timeoutMs}/${graceMs}`;
    let shared = this.#shared.get(key);
    if (shared === undefined || shared.connection.end !== undefined) {
      const plan = this.#unheard.plan(timeoutMs, graceMs);
      shared = { connection: this.#connect(plan), users: 0 };
      this.#shared.set(key, shared);
    }
    shared.users++;
    return shared.connection;
  }

  /** Releases a connection. Its session is closed when the last user releases it. */
  async leave(connection: Connection): Promise<void> {
    for (const [key, shared] of this.#shared) {
      if (shared.connection !== connection) continue;
      shared.users--;
      if (shared.users > 0) return;
      this.#shared.delete(key);
      await connection.close();
      this.#unheard.keep(connection.keeper);
      return;
    }
    await connection.close();
  }

  async close(): Promise<void> {
    const all = [...this.#shared.values()];
    this.#shared.clear();
    await Promise.all(all.map(({ connection }) => connection.close()));
  }
}
