/**
 * Wires up the client-facing part of a member: connections, requests, sessions and watches. The
 * member core drives it, and feeds applied entries into the components that it exposes.
 */

import type { ClientMemory } from '../../../common/admission/client-memory.js';
import { DrainWaits } from '../../../common/catalog/drain-wait.js';
import { servicePath } from '../../../common/codec/instance.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { MemberId } from '../../../common/model/id-types.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import type { State } from '../../state/state-machine.js';
import { ActiveRequestStore } from '../call-stats/active-requests.js';
import { CallStatsStore } from '../call-stats/call-stats.js';
import { ClusterCallCounts } from '../call-stats/cluster-call-counts.js';
import type { InstanceCounts } from '../indexes/instance-counts.js';
import type { KeyOutages } from '../indexes/key-outages.js';
import type { OmittedInstances } from '../indexes/omitted-instances.js';
import type { RoutingIndex } from '../indexes/routing-index.js';
import type { AttachOptions, MemberView, Request, Sink } from '../member-api.js';
import type { PeerOutbox, Peers } from '../peers.js';
import { PenaltySignals } from '../penalties/penalty-signals.js';
import { PenaltyTable } from '../penalties/penalty-table.js';
import { createHealthReader, type VersionReader } from '../queries/service-health.js';
import { type AccessDenial, ReadAuthorizer } from '../read-authorizer.js';
import type { Tuning } from '../tuning-parameters.js';
import { WatchHub } from '../watches/watch-dispatcher.js';
import { AuthzPrecheck, createAuthzRecheckQueue } from './authz-precheck.js';
import { CheckHeartbeatSender } from './check-heartbeats.js';
import { ClientConnection, type ConnectionHandler } from './connection.js';
import { ConnectionTicker, type ConnectionTickerDeps } from './connection-ticker.js';
import { HandshakeQueue } from './handshake-queue.js';
import { PollReports } from './poll-reports.js';
import { ConnectionWorkQueue, type ReadIndexRounds, ReadScheduler } from './read-scheduler.js';
import { RequestAdmission, type RequestAdmissionDeps } from './request-admission.js';
import { SessionReporter, SessionTracker, type SessionTrackerDeps } from './session-tracking.js';

interface ClientsDeps {
  readonly self: MemberId;
  readonly raft: ConnectionTickerDeps['raft'];
  readonly disks: ConnectionTickerDeps['disks'];
  readonly overload: { readonly isSaturated: boolean };
  readonly memory: ClientMemory;
  readonly state: State;
  readonly clock: Clock;
  readonly readIndexRounds: ReadIndexRounds;
  readonly peers: Pick<Peers, 'statuses' | 'isReachable' | 'others'>;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
  readonly versions: VersionReader;
  readonly counts: InstanceCounts;
  readonly routing: RoutingIndex;
  readonly omitted: OmittedInstances;
  readonly keyOutages: KeyOutages;
  readonly writeAdmission: RequestAdmissionDeps['writeAdmission'] &
    ConnectionTickerDeps['writeAdmission'];
  readonly leaderDuties: SessionTrackerDeps['leaderDuties'];
  readonly events: {
    /** Schedules processing at the end of this event-loop iteration or in a later one. */
    wake(): void;
    sessionEnded(cause: string): void;
    accessDenied(denial: AccessDenial): void;
    isUnhealthy(): boolean;
  };
  members(): readonly MemberView[];
}

/** Requests that have no effect before the next session tick, so the core need not run for them. */
const TICK_REQUESTS: ReadonlySet<Request['type']> = new Set(['touch', 'bookmarkOnTouch', 'optIn']);

export function createClientSubsystem(
  deps: ClientsDeps,
  { boot, watchFanOutMax, ...tuning }: Tuning & { readonly boot: number },
) {
  const { state, clock, events, memory } = deps;
  const { wake, isUnhealthy } = events;
  const connections = new Set<ClientConnection>();
  const watches = new WatchHub(state.tree, () => clock.wallMs(), watchFanOutMax, memory);
  const reports = new SessionReporter(boot, () => state.tree.revision);
  const heartbeats = new CheckHeartbeatSender(state, boot);
  const whenRulesCurrent = (recheck: () => void): void => authzRecheck.enqueue(recheck);
  const authorizer = new ReadAuthorizer(state, { onDenial: events.accessDenied, whenRulesCurrent });
  const catalogViews = createCatalogViews(deps, { authorizer, watches }, tuning);
  const reads = new ReadScheduler({ ...deps, ...catalogViews, watches, authorizer, wake });
  const sessions = new SessionTracker({ ...deps, reports, ended: events.sessionEnded });
  const tickerDeps = { ...deps, connections, reads, reports, authorizer, watches, isUnhealthy };
  const ticker = new ConnectionTicker(tickerDeps, tuning);
  const flusher = new ConnectionFlusher({ ...deps, watches, wake });
  const host: ConnectionHandler = {
    handle: (connection, request) => {
      ticker.onActivity();
      requestAdmission.handle(connection, request);
      if (!TICK_REQUESTS.has(request.type)) wake();
    },
    markDirty: (connection) => flusher.add(connection),
    closed: (connection) => release(connection, { watches, reads, sessions, connections, flusher }),
    hasNoRole: (identities) => authorizer.hasNoRole(identities),
  };
  const authzPrecheck = new AuthzPrecheck({ ...deps, host });
  const authzRecheck = createAuthzRecheckQueue({ ...deps, reads, host });
  const sharedComponents = { authorizer, reads, reports, heartbeats, sessions, watches };
  const handshakes = new HandshakeQueue(deps.overload);
  const signals = new PenaltySignals({ ...deps, ...catalogViews, authorizer, sessions });
  const intakeDeps = { ...deps, ...sharedComponents, authzPrecheck, ticker, signals, handshakes };
  const requestAdmission = new RequestAdmission({ ...intakeDeps, ...catalogViews }, tuning);
  return {
    ...sharedComponents,
    ...catalogViews,
    requestAdmission,
    signals,
    handshakes,
    authzRecheck,
    ticker,
    connections: connections as ReadonlySet<ClientConnection>,
    /**
     * The connection handler, exposed so that the member can submit its own internal requests
     * without a real client.
     */
    host,
    attach(options: AttachOptions, sink: Sink): ClientConnection {
      const openedAtMs = clock.nowMs();
      const connection = new ClientConnection({ openedAtMs, memory, ...options }, sink, host);
      connections.add(connection);
      ticker.onConnect(connection, openedAtMs);
      return connection;
    },
    /** Returns whether a session tick would do anything for clients. */
    hasSessionTickWork: (nowMs: number): boolean =>
      nowMs >= ticker.dueMs ||
      reports.isDue(nowMs) ||
      handshakes.length > 0 ||
      !(signals.isIdle && catalogViews.penalties.isEmpty) ||
      !authzRecheck.isEmpty,
    /**
     * Runs at the end of an event-loop iteration: serves all reads that are ready and flushes
     * pending deliveries.
     */
    respondAndFlush(): void {
      reads.run(flusher.due);
      flusher.run();
    },
    /**
     * Called after the state machine was replaced. Watches resync to the new state as their
     * connections have capacity.
     */
    stateReplaced(): void {
      watches.replaceTree(state.tree);
      for (const connection of connections)
        if (connection.laggingCount > 0) flusher.add(connection);
    },
  };
}

/**
 * Creates the read models that a member derives from the service catalog and from clients' call
 * reports: call statistics, shared penalties, service health and drain waits.
 */
function createCatalogViews(
  deps: ClientsDeps,
  { authorizer, watches }: { readonly authorizer: ReadAuthorizer; readonly watches: WatchHub },
  tuning: Pick<Tuning, 'callStatsBytesMax'>,
) {
  const { state, clock, counts } = deps;
  const calls = new CallStatsStore({ state, authorizer, clock }, tuning.callStatsBytesMax);
  const activeRequests = new ActiveRequestStore({ state, authorizer, clock });
  const callCounts = new ClusterCallCounts({ ...deps, calls });
  const penalties = new PenaltyTable({ state, clock, counts, watches, authorizer });
  const healthOf = createHealthReader({ counts, callCounts, penalties, clock });
  const drainWaits = new DrainWaits(clock, (root, service) => {
    const node = state.tree.get(qualifyPath(root, servicePath(service)));
    return decodeServiceNode(node?.data).fields;
  });
  const polls = new PollReports({ state, clock, authorizer, drainWaits });
  return { healthOf, calls, activeRequests, callCounts, penalties, drainWaits, polls };
}

/** The components that keep state for each connection. */
interface ConnectionHolders {
  readonly watches: WatchHub;
  readonly reads: ReadScheduler;
  readonly sessions: SessionTracker;
  readonly connections: Set<ClientConnection>;
  readonly flusher: ConnectionFlusher;
}

/** Releases everything that the member keeps for a closed connection. */
function release(connection: ClientConnection, components: ConnectionHolders): void {
  components.watches.stopAll(connection);
  components.reads.onConnectionClosed();
  components.sessions.closed(connection);
  components.connections.delete(connection);
  components.flusher.delete(connection);
}

interface FlusherDeps {
  readonly clock: Clock;
  readonly watches: WatchHub;
  /** Schedules another event-loop iteration for the remaining work. */
  wake(): void;
}

/**
 * Flushes connections at the end of an event-loop iteration, and sends lagging watches their next
 * page of history or snapshot. The work is time-sliced, so ticks and heartbeats continue however
 * many clients must be notified.
 */
export class ConnectionFlusher {
  readonly #deps: FlusherDeps;
  readonly #pending: ConnectionWorkQueue;

  constructor(deps: FlusherDeps) {
    this.#deps = deps;
    this.#pending = new ConnectionWorkQueue(deps.clock);
  }

  add(connection: ClientConnection): void {
    this.#pending.add(connection);
    this.#deps.wake();
  }

  delete(connection: ClientConnection): void {
    this.#pending.delete(connection);
  }

  /**
   * The client connections that are queued to be flushed, because they have messages to send or can
   * accept more.
   */
  get due(): Iterable<ClientConnection> {
    return this.#pending;
  }

  run(): void {
    if (this.#pending.isEmpty) return;
    const { clock, wake } = this.#deps;
    const nowMs = clock.nowMs();
    if (this.#pending.run((connection) => this.#flush(connection, nowMs))) wake();
  }

  #flush(connection: ClientConnection, nowMs: number): void {
    const isLagging = connection.laggingCount > 0 && !connection.isBlocked;
    if (isLagging) this.#deps.watches.catchUp(connection);
    const hadCapacity = connection.hasCapacity;
    connection.flush(nowMs);
    if (connection.writes?.proposeReady()) this.#deps.wake();
    if (connection.isBlocked) return;
    // A lagging watch gets one page of missed events per event-loop iteration. Queue the connection
    // again if it is still behind or has reads waiting.
    const isBehind = connection.laggingCount > 0;
    const hasPendingReads = (isLagging || !hadCapacity) && connection.workCount > 0;
    if (isBehind || hasPendingReads) this.add(connection);
  }
}
