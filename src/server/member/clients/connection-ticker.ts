/**
 * Periodic work for client connections. On a tick, it fails requests whose deadline has passed. On a
 * session tick, it sends clients keepalives, member addresses, watch progress notifications
 * (bookmarks), and whether this member's data is STALE or LIVE.
 */
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { MemberId } from '../../../common/model/id-types.js';
import { quorumSize } from '../../../common/model/membership.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import { QUIET_MS_MAX } from '../../../common/model/stream-liveness.js';
import type { State } from '../../state/state-machine.js';
import { REBALANCE_INTERVAL_MS, TOUCH_AGE_MS_MAX } from '../limits.js';
import type { MemberAddresses, MemberView } from '../member-api.js';
import type { ReadAuthorizer } from '../read-authorizer.js';
import type { Tuning } from '../tuning-parameters.js';
import { canWatch } from '../watches/acl-filter.js';
import type { WatchHub } from '../watches/watch-dispatcher.js';
import type { ClientConnection } from './connection.js';
import type { ReadScheduler } from './read-scheduler.js';
import { planRebalance } from './rebalancing.js';
import type { SessionReporter } from './session-tracking.js';

export interface ConnectionTickerDeps {
  readonly watches: WatchHub;
  readonly self: MemberId;
  readonly raft: { readonly configuration: object };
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

export class ConnectionTicker {
  readonly #deps: ConnectionTickerDeps;
  readonly #tuning: Pick<Tuning, 'bookmarkMs' | 'sessionTickMs'>;
  #rebalancedAtMs = 0;
  #movesDue = 0;
  #dueMs = 0;
  /** The configuration at the last check of the members' addresses. */
  #configuration: object | undefined;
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
    this.onActivity();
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

  /** Called for every request of a client, which may then wait for a keepalive or a bookmark. */
  onActivity(): void {
    this.#dueMs = 0;
  }

  /** The time from which `sessionTick` has something to send, unless this member becomes stale. */
  get dueMs(): number {
    return this.#deps.state.tree.rbac.versionToken === this.#rulesVersion ? this.#dueMs : 0;
  }

  sessionTick(nowMs: number): void {
    this.#disconnectRevokedClients();
    const { connections } = this.#deps;
    this.#broadcastStaleness(nowMs);
    this.sessionStreams = 0;
    this.#dueMs = this.#isStale ? 0 : Number.POSITIVE_INFINITY;
    let hasNewStreams = false;
    for (const connection of connections) {
      connection.sendKeepalive(nowMs, this.#tuning.sessionTickMs);
      connection.updateLag(nowMs);
      if (connection.followsMembers) this.sessionStreams++;
      if (this.#isStale) continue;
      hasNewStreams ||= connection.followsMembers && connection.members !== this.#members;
      const bookmarkDueMs = this.#sendBookmark(connection, nowMs);
      const isQuiet = !connection.isWaiting && connection.canRespond;
      this.#dueMs = Math.min(this.#dueMs, isQuiet ? bookmarkDueMs : 0);
    }
    if (this.#isStale || this.sessionStreams === 0) return;
    if (hasNewStreams) this.#dueMs = 0;
    const isRebalanceDue = nowMs - this.#rebalancedAtMs >= REBALANCE_INTERVAL_MS;
    if (!hasNewStreams && !isRebalanceDue && this.#configuration === this.#deps.raft.configuration)
      return;
    this.#configuration = this.#deps.raft.configuration;
    const members = this.#deps.members();
    this.#broadcastMemberAddresses(members, nowMs);
    if (isRebalanceDue) this.#rebalance(members, nowMs);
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
      this.#deps.watches.onRulesChanged(connection);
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
  #broadcastStaleness(nowMs: number): void {
    const wasClusterWide = this.#isStaleClusterWide;
    this.#isQuorumHung = this.#deps.disks.isQuorumHung;
    this.#isStale = this.#computeIsStale(nowMs);
    const members = this.#isStale && this.#deps.connections.size > 0 ? this.#deps.members() : [];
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
   * Sends a watch progress notification, called a bookmark, if it is due, and returns the time of the
   * next. Every caller in a fleet has a session stream, so these get one only as often as they need to
   * detect a hung member.
   */
  #sendBookmark(connection: ClientConnection, nowMs: number): number {
    if (connection.bookmarksOnTouch || connection.watches.size === 0)
      return Number.POSITIVE_INFINITY;
    if (nowMs >= connection.bookmarkDueMs && connection.canRespond) {
      const intervalMs = connection.followsMembers ? QUIET_MS_MAX : this.#tuning.bookmarkMs;
      connection.bookmarkDueMs = nowMs + intervalMs;
      connection.sendBookmark(this.#deps.state.tree.revision);
    }
    return connection.bookmarkDueMs;
  }

  /**
   * Asks a few clients to move if another member has far fewer. Each stream is asked once, because
   * its client may be unable to reach that member.
   */
  #rebalance(members: readonly MemberView[], nowMs: number): void {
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
