/**
 * Wires up the client-facing part of a member: connections, requests, sessions and watches. The
 * member core drives it, and feeds applied entries into the components that it exposes.
 */

import { SERVICES_ROOT } from '../../codec/instance.js';
import type { Clock } from '../../lib/environment.js';
import { qualifyPath } from '../../model/namespace.js';
import type { State } from '../../state/state-machine.js';
import type {
  AttachOptions,
  MemberAddresses,
  MemberView,
  PollerTracker,
  Sink,
} from '../member-api.js';
import type { Peers } from '../peers.js';
import type { Tuning } from '../tuning-parameters.js';
import { canWatch } from '../watches/acl-filter.js';
import { WatchHub } from '../watches/watch-dispatcher.js';
import { AuthzPrecheck, createAuthzRecheckQueue } from './authz-precheck.js';
import { CallStatsStore } from './call-stats.js';
import { CheckHeartbeatSender } from './check-heartbeats.js';
import { ClusterCallCounts } from './cluster-call-counts.js';
import {
  ClientConnection,
  type ConnectionHandler,
  type Slot,
  unknownOutcome,
} from './connection.js';
import { InstanceCounts } from './instance-counts.js';
import { PollReports } from './poll-reports.js';
import { type AccessDenial, ReadAuthorizer } from './read-authorizer.js';
import { ConnectionWorkQueue, type ReadIndexRounds, ReadScheduler } from './read-scheduler.js';
import { RequestAdmission, type RequestAdmissionDeps } from './request-admission.js';
import { RoutingIndex } from './routing-index.js';
import { createHealthReader } from './service-health.js';
import { SessionReporter, SessionTracker, type SessionTrackerDeps } from './session-tracking.js';

interface ClientsDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly rounds: ReadIndexRounds;
  readonly peers: Pick<Peers, 'statuses' | 'isReachable'>;
  readonly readers: PollerTracker;
  readonly changes: RequestAdmissionDeps['changes'] & ConnectionTickerDeps['changes'];
  readonly countdowns: SessionTrackerDeps['countdowns'];
  readonly events: {
    /** Schedules processing at the end of this event-loop iteration or in a later one. */
    wake(): void;
    sessionEnded(cause: string): void;
    accessDenied(denial: AccessDenial): void;
    isUnhealthy(): boolean;
  };
  members(): readonly MemberView[];
}

export function createClientSubsystem(
  deps: ClientsDeps,
  { boot, watchFanOutMax, bookmarkMs, ...limits }: Tuning & { readonly boot: number },
) {
  const { state, clock, events } = deps;
  const { wake, isUnhealthy } = events;
  const connections = new Set<ClientConnection>();
  const watches = new WatchHub(state.tree, watchFanOutMax);
  const reports = new SessionReporter(boot, () => state.tree.revision);
  const heartbeats = new CheckHeartbeatSender(state, boot);
  const whenRulesCurrent = (recheck: () => void): void => authzRecheck.enqueue(recheck);
  const authorizer = new ReadAuthorizer(state, { onDenial: events.accessDenied, whenRulesCurrent });
  const { calls, callCounts, ...catalogViews } = createCatalogViews(deps, authorizer);
  const reads = new ReadScheduler({ ...deps, ...catalogViews, watches, authorizer, wake });
  const sessions = new SessionTracker({ ...deps, reports, ended: events.sessionEnded });
  const ticker = new ConnectionTicker(
    { ...deps, connections, reads, reports, authorizer, isUnhealthy },
    bookmarkMs,
  );
  const flusher = new ConnectionFlusher({ ...deps, watches, wake });
  const host: ConnectionHandler = {
    handle: (connection, request) => {
      intake.handle(connection, request);
      wake();
    },
    markDirty: (connection) => flusher.add(connection),
    closed: (connection) => release(connection, { watches, reads, sessions, connections, flusher }),
  };
  const authzPrecheck = new AuthzPrecheck({ ...deps, host });
  const authzRecheck = createAuthzRecheckQueue({ ...deps, reads, host });
  const sharedComponents = { authorizer, reads, reports, heartbeats, sessions, watches, calls };
  const polls = new PollReports({ ...deps, authorizer });
  const intake = new RequestAdmission(
    { ...deps, ...sharedComponents, authzPrecheck, ticker, polls },
    limits,
  );
  return {
    ...sharedComponents,
    ...catalogViews,
    intake,
    authzRecheck,
    ticker,
    callCounts,
    connections: connections as ReadonlySet<ClientConnection>,
    /**
     * The connection handler, exposed so that the member can submit its own internal requests
     * without a real client.
     */
    host,
    attach(options: AttachOptions, sink: Sink): ClientConnection {
      const openedAtMs = clock.nowMs();
      const connection = new ClientConnection({ ...options, openedAtMs }, sink, host);
      connections.add(connection);
      ticker.onConnect(connection, openedAtMs);
      return connection;
    },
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
 * reports: instance counts, routing, call statistics and service health.
 */
function createCatalogViews(deps: ClientsDeps, authorizer: ReadAuthorizer) {
  const { state, clock } = deps;
  const counts = new InstanceCounts(state);
  const routing = new RoutingIndex(state);
  const calls = new CallStatsStore({ state, authorizer, clock });
  const callCounts = new ClusterCallCounts({ ...deps, calls });
  const healthOf = createHealthReader({ counts, callCounts, clock });
  return { counts, routing, healthOf, calls, callCounts };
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
    const { clock, wake } = this.#deps;
    const nowMs = clock.nowMs();
    if (this.#pending.run((connection) => this.#flush(connection, nowMs))) wake();
  }

  #flush(connection: ClientConnection, nowMs: number): void {
    const isLagging = connection.laggingCount > 0 && !connection.isBlocked;
    if (isLagging) this.#deps.watches.catchUp(connection);
    const hadCapacity = connection.hasCapacity;
    connection.flush(nowMs);
    if (connection.isBlocked) return;
    // A lagging watch gets one page of missed events per event-loop iteration. Queue the connection
    // again if it is still behind or has reads waiting.
    const isBehind = connection.laggingCount > 0;
    const hasPendingReads = (isLagging || !hadCapacity) && connection.workCount > 0;
    if (isBehind || hasPendingReads) this.add(connection);
  }
}

export interface ConnectionTickerDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly connections: ReadonlySet<ClientConnection>;
  readonly reads: ReadScheduler;
  readonly changes: { takeOverdue(nowMs: number): Slot[] };
  readonly reports: SessionReporter;
  readonly authorizer: Pick<ReadAuthorizer, 'recordDenial' | 'hasNoRole'>;
  /**
   * Returns true if this member's state may be wrong or stuck: its disk has stalled, or member
   * states have diverged.
   */
  isUnhealthy(): boolean;
  members(): readonly MemberView[];
}

/**
 * How long a newly started member waits to learn the other members' client addresses. Members that
 * have not reported by then are treated as down.
 */
const MEMBER_ADDRESSES_WAIT_MS = 2_000;

/**
 * Periodic work for client connections. On every Raft tick, it fails requests whose deadline has
 * passed. Every 100 ms, it sends clients keepalives, member addresses, watch progress notifications
 * (bookmarks), and whether this member's data is STALE or LIVE.
 */
export class ConnectionTicker {
  readonly #deps: ConnectionTickerDeps;
  readonly #bookmarkMs: number;
  #bookmarkAtMs = 0;
  #isStale = true;
  /** Version of the access rules against which the connections were last checked. */
  #rulesVersion: object;
  readonly #startedMs: number;
  #members: MemberAddresses = { type: 'members', addresses: [] };

  constructor(deps: ConnectionTickerDeps, bookmarkMs: number) {
    this.#deps = deps;
    this.#bookmarkMs = bookmarkMs;
    this.#rulesVersion = deps.state.tree.rbac.versionToken;
    this.#startedMs = deps.clock.nowMs();
  }

  /**
   * Sends a STALE notice to a new connection right away if this member has had no recent contact
   * with a leader.
   */
  onConnect(connection: ClientConnection, nowMs: number): void {
    this.#isStale = this.#computeIsStale(nowMs);
    if (this.#isStale) this.#sendStaleness(connection, nowMs);
  }

  /** Adds a bookmark to a heartbeat acknowledgement, if the client has requested that. */
  onTouchAcked(connection: ClientConnection): void {
    if (!connection.bookmarksOnTouch || connection.isStale) return;
    const { clock, state } = this.#deps;
    if (!this.#computeIsStale(clock.nowMs())) connection.sendBookmark(state.tree.revision);
  }

  tick(nowMs: number): void {
    this.#deps.reads.sweep(nowMs);
    for (const slot of this.#deps.changes.takeOverdue(nowMs)) {
      const failure = unknownOutcome(
        'TIMEOUT',
        'the write was not applied before the deadline; it may still be applied',
      );
      slot.connection.fail(slot, failure);
    }
  }

  sessionTick(nowMs: number): void {
    this.#disconnectRevokedClients();
    for (const connection of this.#deps.connections) {
      connection.sendKeepalive(nowMs);
      connection.updateLag(nowMs);
    }
    this.#broadcastStaleness(nowMs);
    if (!this.#isStale) this.#broadcastMemberAddresses(nowMs);
  }

  /**
   * After the access rules change, disconnects the clients that may no longer read what they watch,
   * so that they do not keep using outdated data. If the rules are not enforced yet, the denial is
   * only logged, so that operators also learn about clients that only watch.
   */
  #disconnectRevokedClients(): void {
    const { connections, state } = this.#deps;
    const { rbac } = state.tree;
    if (rbac.versionToken === this.#rulesVersion) return;
    this.#rulesVersion = rbac.versionToken;
    for (const connection of connections) {
      const { identities, root } = connection.binding;
      const namespaceError = state.tree.checkNamespaceAccess(root, identities);
      if (namespaceError !== undefined)
        connection.push({ type: 'evicted', reason: namespaceError });
      if (namespaceError !== undefined || rbac.mode === 'open') continue;
      const watchedChannels = [...connection.watches.values()].map(({ channel }) => channel);
      const deniedPath = watchedChannels.find(
        (channel) => !canWatch(rbac, identities, channel),
      )?.path;
      if (deniedPath === undefined && rbac.hasAnyRole(identities, root)) continue;
      const { reason } = rbac.authorize(
        identities,
        'read',
        deniedPath ?? qualifyPath(root, SERVICES_ROOT),
      );
      const denialReason = this.#deps.authorizer.recordDenial(identities, reason);
      if (denialReason !== undefined) connection.push({ type: 'evicted', reason: denialReason });
    }
  }

  /**
   * Tells clients when this member's data becomes STALE (no recent contact with a leader that has a
   * quorum) or LIVE again. While LIVE, it also sends watch progress notifications, called bookmarks
   * (contract 8).
   */
  #broadcastStaleness(nowMs: number): void {
    const { connections, state } = this.#deps;
    const { revision } = state.tree;
    this.#isStale = this.#computeIsStale(nowMs);
    for (const connection of connections)
      if (connection.isStale !== this.#isStale) this.#sendStaleness(connection, nowMs);
    if (this.#isStale || nowMs - this.#bookmarkAtMs < this.#bookmarkMs) return;
    this.#bookmarkAtMs = nowMs;
    for (const connection of connections)
      if (!connection.bookmarksOnTouch) connection.sendBookmark(revision);
  }

  /**
   * Sends the current member addresses to clients. A client may stay connected while all other
   * members are replaced, and needs their addresses to fail over.
   */
  #broadcastMemberAddresses(nowMs: number): void {
    const { connections, authorizer, members } = this.#deps;
    if (connections.size === 0) return;
    const allAddresses = members().map(({ status }) => status.clientAddress);
    if (allAddresses.includes('') && nowMs - this.#startedMs < MEMBER_ADDRESSES_WAIT_MS) return;
    const addresses = allAddresses.filter((address) => address !== '').sort();
    if (addresses.join() !== this.#members.addresses.join())
      this.#members = { type: 'members', addresses };
    for (const connection of connections) {
      if (!connection.followsMembers || connection.members === this.#members) continue;
      if (!connection.canRespond || authorizer.hasNoRole(connection.binding.identities)) continue;
      connection.members = this.#members;
      connection.push(this.#members);
    }
  }

  #computeIsStale(nowMs: number): boolean {
    return !this.#deps.reports.isConfirmed(nowMs) || this.#deps.isUnhealthy();
  }

  #sendStaleness(connection: ClientConnection, nowMs: number): void {
    const { reports, state } = this.#deps;
    if (!this.#isStale) return connection.sendLive(state.tree.revision);
    const ageMs = Math.min(reports.confirmationAgeMs(nowMs), Number.MAX_SAFE_INTEGER);
    connection.sendStale(ageMs);
  }
}
