/**
 * Turns clients' signals into shared penalties (`model/shared-penalty.ts`). A caller's signal goes
 * to the member of the instance's session, and only makes it ping the server. That member alone
 * announces the penalty. Any message may be lost: callers report again, pings and penalties are
 * repeated, and an unrenewed penalty expires.
 */
import { instancePath } from '../../../common/codec/instance.js';
import type { Clock } from '../../../common/lib/environment.js';
import { RateLimiter } from '../../../common/lib/rate-limiter.js';
import { SHARED_PENALTY_VERSION } from '../../../common/model/cluster-version.js';
import type { MemberId, SessionId } from '../../../common/model/id-types.js';
import { qualifyName, toClientName } from '../../../common/model/namespace.js';
import { validateName } from '../../../common/model/path.js';
import type { OverdueCall } from '../../../common/model/peer-messages.js';
import {
  type InstanceSignal,
  OVERDUE_MS_MIN,
  PENALTY_BURST,
  PENALTY_INTERVAL_MS,
  type PenaltyState,
} from '../../../common/model/shared-penalty.js';
import type { State } from '../../state/state-machine.js';
import type { ClientConnection } from '../clients/connection.js';
import type { SessionTracker } from '../clients/session-tracking.js';
import type { PeerOutbox, Peers } from '../peers.js';
import { canReadInstance, type PenaltyTable, type PenaltyTableDeps } from './penalty-table.js';

export interface PenaltySignalsDeps extends Pick<PenaltyTableDeps, 'authorizer'> {
  readonly self: MemberId;
  readonly state: State;
  readonly clock: Clock;
  readonly peers: Pick<Peers, 'others'>;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
  readonly overload: { readonly isSaturated: boolean };
  readonly sessions: Pick<SessionTracker, 'getConnection'>;
  readonly penalties: Pick<PenaltyTable, 'has'>;
}

const FAILURES = ['failing', 'half-open'] as const;

/** An instance, with the namespace-qualified name of its service. */
type InstanceName = Omit<OverdueCall, 'type'>;

/** A server of this member that is failing, or was pinged recently. */
interface Server extends InstanceName {
  readonly connection: ClientConnection;
  readonly session: SessionId;
  readonly incarnation: number;
  /** The server's last report of a failure, which holds until `failingUntilMs`. */
  failure: (typeof FAILURES)[number];
  failingUntilMs: number;
  pingedAtMs: number;
  /** How long this member has waited for the response to a ping. Undefined once it has come. */
  waitedMs: number | undefined;
  announced: PenaltyState;
  announcedAtMs: number;
}

export class PenaltySignals {
  readonly #deps: PenaltySignalsDeps;
  /** By the path of the instance. */
  readonly #servers = new Map<string, Server>();
  /** The paths for which a report was forwarded since the last tick. */
  readonly #forwarded = new Set<string>();
  readonly #answersPings = new WeakSet<ClientConnection>();
  readonly #limiters = new WeakMap<ClientConnection, RateLimiter>();

  constructor(deps: PenaltySignalsDeps) {
    this.#deps = deps;
  }

  get isIdle(): boolean {
    return this.#servers.size === 0 && this.#forwarded.size === 0;
  }

  enablePings(connection: ClientConnection): void {
    this.#answersPings.add(connection);
  }

  onSignal(connection: ClientConnection, { service, id, kind }: InstanceSignal): void {
    const { state, clock } = this.#deps;
    if (state.tree.version < SHARED_PENALTY_VERSION) return;
    if ((validateName(service) ?? validateName(id)) !== undefined) return;
    const name = { service: qualifyName(connection.binding.root, service), id };
    if (kind === 'overdue') return this.#forward(connection, name);
    if (this.#findConnection(name) !== connection) return;
    const known = this.#checkServer(name);
    const nowMs = clock.nowMs();
    const failure = FAILURES.find((it) => it === kind);
    // A renewal is not rate-limited, and neither is a step that returns traffic to the server.
    const isFailing = known !== undefined && nowMs < known.failingUntilMs;
    const isFree = isFailing && (failure === known.failure || failure === 'half-open');
    if (failure !== undefined && (isFree || this.#tryAdmit(connection))) {
      const server = known ?? this.#addServer(name, connection);
      server.failure = failure;
      server.failingUntilMs = nowMs + PENALTY_BURST * PENALTY_INTERVAL_MS;
      return this.#announce(server, nowMs);
    }
    if (known === undefined) return;
    if (kind === 'responsive') known.waitedMs = undefined;
    if (kind === 'recovered') known.failingUntilMs = 0;
    this.#announce(known, nowMs);
  }

  onOverdueCall(name: InstanceName): void {
    const connection = this.#findConnection(name);
    if (connection === undefined || !this.#answersPings.has(connection)) return;
    this.#ping(this.#checkServer(name) ?? this.#addServer(name, connection));
  }

  /** Counts ticks instead of time, so that a pause of this member makes no server unresponsive. */
  tick(nowMs: number, tickMs: number): void {
    this.#forwarded.clear();
    for (const server of this.#servers.values()) {
      if (this.#checkServer(server) === undefined) continue;
      if (server.waitedMs !== undefined) {
        if (!this.#deps.overload.isSaturated) server.waitedMs += tickMs;
        this.#ping(server);
      }
      this.#announce(server, nowMs);
      const isQuiet = server.announced === 'none' && server.waitedMs === undefined;
      if (isQuiet && nowMs >= server.pingedAtMs + PENALTY_INTERVAL_MS) this.#remove(server);
    }
  }

  #forward(connection: ClientConnection, name: InstanceName): void {
    const { state, outgoing, penalties } = this.#deps;
    const path = instancePath(name.service, name.id);
    if (this.#forwarded.has(path) || penalties.has(name.service, name.id)) return;
    if (!this.#tryAdmit(connection) || !canReadInstance(this.#deps, connection, name)) return;
    const owner = state.tree.stat(path)?.owner;
    const member = owner === undefined ? undefined : state.tree.session(owner)?.member;
    if (member === undefined || !this.#members.includes(member)) return;
    this.#forwarded.add(path);
    outgoing.send(member, { type: 'overdueCall', ...name });
  }

  get #members(): readonly MemberId[] {
    return [this.#deps.self, ...this.#deps.peers.others];
  }

  #tryAdmit(connection: ClientConnection): boolean {
    return this.#limiters
      .getOrInsertComputed(connection, () => new RateLimiter(PENALTY_INTERVAL_MS, PENALTY_BURST))
      .tryAcquire(this.#deps.clock.nowMs());
  }

  /** A ping would wait behind the unsent data of a connection under backpressure. */
  #ping(server: Server): void {
    const { connection, service, id } = server;
    const nowMs = this.#deps.clock.nowMs();
    if (connection.isBlocked || nowMs < server.pingedAtMs + PENALTY_INTERVAL_MS) return;
    server.pingedAtMs = nowMs;
    server.waitedMs ??= 0;
    connection.pushUrgent({ type: 'ping', service: toClientName(service), instanceId: id });
  }

  /** Sends the server's penalty to all members, if it has changed or is due for renewal. */
  #announce(server: Server, nowMs: number): void {
    const state = getPenaltyState(server, nowMs);
    const isDue = state !== 'none' && nowMs >= server.announcedAtMs + PENALTY_INTERVAL_MS;
    if (state === server.announced && !isDue) return;
    server.announced = state;
    server.announcedAtMs = nowMs;
    const { service, id } = server;
    for (const member of this.#members)
      this.#deps.outgoing.send(member, { type: 'penalty', service, id, state });
  }

  /** Returns the connection of the instance's session, if this member has it. */
  #findConnection({ service, id }: InstanceName): ClientConnection | undefined {
    const owner = this.#deps.state.tree.stat(instancePath(service, id))?.owner;
    return owner === undefined ? undefined : this.#deps.sessions.getConnection(owner);
  }

  /** Returns the instance's entry, or removes it if its server has left this member, or another has taken its ID. */
  #checkServer(name: InstanceName): Server | undefined {
    const path = instancePath(name.service, name.id);
    const server = this.#servers.get(path);
    if (server === undefined) return undefined;
    if (this.#isCurrent(server, path)) return server;
    this.#remove(server);
    return undefined;
  }

  /** This member closes the connection of a frozen server some seconds before its session expires. */
  #isCurrent(server: Server, path: string): boolean {
    const { state, sessions, self } = this.#deps;
    const stat = state.tree.stat(path);
    if (stat?.incarnation !== server.incarnation || stat.owner !== server.session) return false;
    const connection = sessions.getConnection(server.session);
    if (connection === server.connection) return true;
    const hasReconnected =
      state.tree.session(server.session)?.member !== self ||
      (connection !== undefined && this.#answersPings.has(connection));
    return server.announced === 'unresponsive' && !hasReconnected;
  }

  #addServer({ service, id }: InstanceName, connection: ClientConnection): Server {
    const path = instancePath(service, id);
    const server: Server = {
      service,
      id,
      connection,
      session: connection.binding.session,
      incarnation: this.#deps.state.tree.stat(path)!.incarnation,
      failure: 'failing',
      failingUntilMs: 0,
      pingedAtMs: Number.NEGATIVE_INFINITY,
      waitedMs: undefined,
      announced: 'none',
      announcedAtMs: 0,
    };
    this.#servers.set(path, server);
    return server;
  }

  #remove(server: Server): void {
    server.failingUntilMs = 0;
    server.waitedMs = undefined;
    this.#announce(server, this.#deps.clock.nowMs());
    this.#servers.delete(instancePath(server.service, server.id));
  }
}

function getPenaltyState(server: Server, nowMs: number): PenaltyState {
  const { failure, failingUntilMs, waitedMs = 0 } = server;
  if (waitedMs >= OVERDUE_MS_MIN) return 'unresponsive';
  return nowMs < failingUntilMs ? failure : 'none';
}
