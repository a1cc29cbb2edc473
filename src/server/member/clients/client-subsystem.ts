/**
 * Wires up the client-facing part of a member: connections, requests, sessions and watches. The
 * member core drives it, and feeds applied entries into the components that it exposes.
 */

import type { ClientMemory } from '../../../common/admission/client-memory.js';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { MemberId } from '../../../common/model/id-types.js';
import { quorumSize } from '../../../common/model/membership.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import { QUIET_MS_MAX } from '../../../common/model/stream-liveness.js';
import type { State } from '../../state/state-machine.js';
import { REBALANCE_INTERVAL_MS, TOUCH_AGE_MS_MAX } from '../limits.js';
import type {
  AttachOptions,
  MemberAddresses,
  MemberView,
  PollerTracker,
  Request,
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
import { ClientConnection, type ConnectionHandler } from './connection.js';
import { HandshakeQueue } from './handshake-queue.js';
import { InstanceCounts } from './instance-counts.js';
import { OmittedInstances } from './omitted-instances.js';
import { PollReports } from './poll-reports.js';
import { type AccessDenial, ReadAuthorizer } from './read-authorizer.js';
import { ConnectionWorkQueue, type ReadIndexRounds, ReadScheduler } from './read-scheduler.js';
import { planRebalance } from './rebalancing.js';
import { RequestAdmission, type RequestAdmissionDeps } from './request-admission.js';
import { RoutingIndex } from './routing-index.js';
import { createHealthReader, type VersionReader } from './service-health.js';
import { SessionReporter, SessionTracker, type SessionTrackerDeps } from './session-tracking.js';

interface ClientsDeps {
  readonly self: MemberId;
  readonly disks: ConnectionTickerDeps['disks'];
  readonly overload: { readonly isSaturated: boolean };
  readonly memory: ClientMemory;
  readonly state: State;
  readonly clock: Clock;
  readonly readIndexRounds: ReadIndexRounds;
  readonly peers: Pick<Peers, 'statuses' | 'isReachable'>;
  readonly readers: PollerTracker;
  readonly versions: VersionReader;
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
const TICK_REQUESTS: ReadonlySet<Request['type']> = new Set(['touch', 'bookmarkOnTouch']);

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
  const { calls, callCounts, ...catalogViews } = createCatalogViews(deps, authorizer, tuning);
  const reads = new ReadScheduler({ ...deps, ...catalogViews, watches, authorizer, wake });
  const sessions = new SessionTracker({ ...deps, reports, ended: events.sessionEnded });
  const tickerDeps = { ...deps, connections, reads, reports, authorizer, isUnhealthy };
  const ticker = new ConnectionTicker(tickerDeps, tuning);
  const flusher = new ConnectionFlusher({ ...deps, watches, wake });
  const host: ConnectionHandler = {
    handle: (connection, request) => {
      requestAdmission.handle(connection, request);
      if (!TICK_REQUESTS.has(request.type)) wake();
    },
    markDirty: (connection) => flusher.add(connection),
    closed: (connection) => release(connection, { watches, reads, sessions, connections, flusher }),
    hasNoRole: (identities) => authorizer.hasNoRole(identities),
  };
  const authzPrecheck = new AuthzPrecheck({ ...deps, host });
  const authzRecheck = createAuthzRecheckQueue({ ...deps, reads, host });
  const sharedComponents = { authorizer, reads, reports, heartbeats, sessions, watches, calls };
  const polls = new PollReports({ ...deps, authorizer });
  const handshakes = new HandshakeQueue(deps.overload);
  const intakeDeps = { ...deps, ...sharedComponents, authzPrecheck, ticker, polls, handshakes };
  const requestAdmission = new RequestAdmission(intakeDeps, tuning);
  return {
    ...sharedComponents,
    ...catalogViews,
    requestAdmission,
    handshakes,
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
      const connection = new ClientConnection({ openedAtMs, memory, ...options }, sink, host);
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
function createCatalogViews(
  deps: ClientsDeps,
  authorizer: ReadAuthorizer,
  tuning: Pick<Tuning, 'routingBytesMax' | 'callStatsBytesMax'>,
) {
  const { state, clock } = deps;
  const counts = new InstanceCounts(state);
  const routing = new RoutingIndex(state, tuning.routingBytesMax);
  const omitted = new OmittedInstances(state);
  const calls = new CallStatsStore({ state, authorizer, clock }, tuning.callStatsBytesMax);
  const callCounts = new ClusterCallCounts({ ...deps, calls });
  const healthOf = createHealthReader({ counts, callCounts, clock });
  return { counts, routing, omitted, healthOf, calls, callCounts };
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
    if (connection.writes?.proposeReady()) this.#deps.wake();
    if (connection.isBlocked) return;
    // A lagging watch gets one page of missed events per event-loop iteration. Queue the connection
    // again if it is still behind or has reads waiting.
    const isBehind = connection.laggingCount > 0;
    const hasPendingReads = (isLagging || !hadCapacity) && connection.workCount > 0;
    if (isBehind || hasPendingReads) this.add(connection);
  }
}

export interface ConnectionTickerDeps {
  readonly self: MemberId;
  readonly state: State;
  readonly clock: Clock;
  readonly connections: ReadonlySet<ClientConnection>;
  readonly reads: ReadScheduler;
  readonly disks: { readonly isQuorumHung: boolean };
  readonly writeAdmission: { failOverdue(nowMs: number): void };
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
  readonly #tuning: Pick<Tuning, 'bookmarkMs' | 'sessionTickMs'>;
  #bookmarkAtMs = 0;
  #rebalancedAtMs = 0;
  #movesDue = 0;
  #isStale = true;
  /** True if this member is stale, and no other member would serve its clients better. */
  #isStaleClusterWide = false;
  /** True if too many disks hung at the last session tick, so that no expiry could commit. */
  #isQuorumHung = false;
  /** Number of session streams at the last session tick. */
  sessionStreams = 0;
  /** Version of the access rules against which the connections were last checked. */
  #rulesVersion: object;
  readonly #startedMs: number;
  #members: MemberAddresses = { type: 'members', addresses: [] };

  constructor(deps: ConnectionTickerDeps, tuning: Pick<Tuning, 'bookmarkMs' | 'sessionTickMs'>) {
    this.#deps = deps;
    this.#tuning = tuning;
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
    this.#deps.writeAdmission.failOverdue(nowMs);
  }

  sessionTick(nowMs: number): void {
    this.#disconnectRevokedClients();
    const { connections } = this.#deps;
    const members = connections.size > 0 ? this.#deps.members() : [];
    this.#broadcastStaleness(members, nowMs);
    this.sessionStreams = 0;
    for (const connection of connections) {
      connection.sendKeepalive(nowMs, this.#tuning.sessionTickMs);
      connection.updateLag(nowMs);
      if (connection.followsMembers) this.sessionStreams++;
    }
    if (this.#isStale || connections.size === 0) return;
    this.#sendBookmarks(nowMs);
    this.#broadcastMemberAddresses(members, nowMs);
    this.#rebalance(members, nowMs);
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
      connection.awaitsRole &&= this.#deps.authorizer.hasNoRole(identities);
      const namespaceError = state.tree.checkNamespaceAccess(root, identities);
      if (namespaceError !== undefined)
        connection.push({ type: 'evicted', reason: namespaceError });
      if (namespaceError !== undefined || rbac.mode === 'open') continue;
      const watchedChannels = [...connection.watches.values()].map(({ channel }) => channel);
      const deniedPath = watchedChannels.find(
        (channel) => !canWatch(rbac, identities, channel),
      )?.path;
      const mayStay = connection.awaitsRole || rbac.hasAnyRole(identities, root);
      if (deniedPath === undefined && mayStay) continue;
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
   * quorum) or LIVE again (guarantees, section 8). Session streams are also notified when it
   * becomes useful or useless to try another member.
   */
  #broadcastStaleness(members: readonly MemberView[], nowMs: number): void {
    const wasClusterWide = this.#isStaleClusterWide;
    this.#isQuorumHung = this.#deps.disks.isQuorumHung;
    this.#isStale = this.#computeIsStale(nowMs);
    this.#isStaleClusterWide =
      this.#isQuorumHung ||
      (this.#isStale && (isClusterLeaderless(members) || this.#isLeaderBusy(members, nowMs)));
    const hasScopeChanged = this.#isStale && this.#isStaleClusterWide !== wasClusterWide;
    for (const connection of this.#deps.connections) {
      if (connection.isStale !== this.#isStale || (hasScopeChanged && connection.followsMembers))
        this.#sendStaleness(connection, nowMs);
    }
  }

  /**
   * Returns whether confirmations still arrive, but late because the leader is busy. They are
   * then late on every member, and clients that look for a better one would overload the others too.
   */
  #isLeaderBusy(members: readonly MemberView[], nowMs: number): boolean {
    const { reports, isUnhealthy } = this.#deps;
    if (isUnhealthy() || reports.confirmationAgeMs(nowMs) > TOUCH_AGE_MS_MAX) return false;
    return members.some(
      ({ reachable, status }) =>
        reachable && status.role === 'leader' && (status.isSaturated || status.isOverloaded),
    );
  }

  /**
   * Sends watch progress notifications, called bookmarks. Every caller in a fleet has a session
   * stream, so these get one only as often as they need to detect a hung member.
   */
  #sendBookmarks(nowMs: number): void {
    const { connections, state } = this.#deps;
    const { revision } = state.tree;
    const isIntervalOver = nowMs - this.#bookmarkAtMs >= this.#tuning.bookmarkMs;
    if (isIntervalOver) this.#bookmarkAtMs = nowMs;
    for (const connection of connections) {
      const isDue = connection.followsMembers ? nowMs >= connection.bookmarkDueMs : isIntervalOver;
      if (!isDue || connection.bookmarksOnTouch || !connection.canRespond) continue;
      connection.bookmarkDueMs = nowMs + QUIET_MS_MAX;
      connection.sendBookmark(revision);
    }
  }

  /**
   * Asks a few clients to move if another member has far fewer. Each stream is asked once, because
   * its client may be unable to reach that member.
   */
  #rebalance(members: readonly MemberView[], nowMs: number): void {
    if (nowMs - this.#rebalancedAtMs < REBALANCE_INTERVAL_MS) return;
    this.#rebalancedAtMs = nowMs;
    const plan = planRebalance(this.#deps.self, members);
    if (plan === undefined) return;
    this.#movesDue = (this.#movesDue % 1) + plan.streams;
    for (const connection of this.#deps.connections) {
      if (this.#movesDue < 1) return;
      // Skip clients that have not been sent the member addresses, such as those without a role.
      if (connection.members === undefined || connection.wasAskedToMove) continue;
      connection.wasAskedToMove = true;
      connection.push({ type: 'moveTo', address: plan.address });
      this.#movesDue--;
    }
  }

  /**
   * Sends the current member addresses to clients. A client may stay connected while all other
   * members are replaced, and needs their addresses to fail over.
   */
  #broadcastMemberAddresses(members: readonly MemberView[], nowMs: number): void {
    const { connections, authorizer } = this.#deps;
    const allAddresses = members.map(({ status }) => status.clientAddress);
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
    return !this.#deps.reports.isConfirmed(nowMs) || this.#isQuorumHung || this.#deps.isUnhealthy();
  }

  #sendStaleness(connection: ClientConnection, nowMs: number): void {
    const { reports, state } = this.#deps;
    if (!this.#isStale) return connection.sendLive(state.tree.revision);
    const ageMs = Math.min(reports.confirmationAgeMs(nowMs), Number.MAX_SAFE_INTEGER);
    connection.sendStale(ageMs, this.#isStaleClusterWide && connection.followsMembers);
  }
}

/**
 * Returns whether no member can have a leader: none that is reachable has one, and the unreachable
 * voters are too few to elect one.
 */
function isClusterLeaderless(members: readonly MemberView[]): boolean {
  if (members.some(({ reachable, status }) => reachable && status.hasQuorum)) return false;
  const voters = members.filter(({ isVoter }) => isVoter);
  return voters.filter(({ reachable }) => reachable).length >= quorumSize(voters.length);
}
