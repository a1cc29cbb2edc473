/**
 * The leader's side of membership changes. It executes requests from operators and joining members
 * one at a time, and promotes learners that have caught up. A request gets its response when the
 * change is committed or can no longer be.
 */

import { isDecodableByPeers } from '../../../common/codec/membership.js';
import { LruCache } from '../../../common/lib/collections/lru-cache.js';
import type { Clock } from '../../../common/lib/environment.js';
import { formatActor, memberIdentity } from '../../../common/model/access.js';
import { FIRST_VERSION, listFeaturesBetween } from '../../../common/model/cluster-version.js';
import type { LeaderCommand } from '../../../common/model/command.js';
import type { ErrorCode } from '../../../common/model/errors.js';
import type { Index, MemberId, Revision, Term } from '../../../common/model/id-types.js';
import {
  type MembershipActor,
  type MembershipRequest,
  type MembershipResponse,
  quorumSize,
  rejectedResponse,
  successResponse,
  type UpgradeRequest,
} from '../../../common/model/membership.js';
import {
  firstMessageNumber,
  type MemberDescription,
  type MembershipReply,
  type MembershipRequestMessage,
} from '../../../common/model/peer-messages.js';
import type { Configuration, ConfiguredMember } from '../../../common/model/raft-log.js';
import type { ConfigurationProposalResult, Raft } from '../../raft/raft.js';
import type { State } from '../../state/state-machine.js';
import { MEMBERSHIP_REQUESTS_MAX, PENDING_JOINS_MAX } from '../limits.js';
import type { PeerOutbox, Peers } from '../peers.js';
import type { Tuning } from '../tuning-parameters.js';
import type { MemberClocks } from '../writes/member-clocks.js';
import {
  type ClusterView,
  type Plan,
  planAutomaticChange,
  planJoin,
  planMemberAction,
  planVoters,
} from './membership-planner.js';

export interface MembershipChangesDeps {
  readonly clocks: MemberClocks;
  readonly raft: Raft;
  readonly peers: Peers;
  readonly state: State;
  readonly clock: Clock;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
  describeSelf(): MemberDescription;
  upgrade(request: UpgradeRequest, respond: (response: MembershipResponse) => void): void;
}

/**
 * A joining member that sends no request for this long is considered gone. Joiners try one member
 * after another and wait 3 s for each dead one.
 */
const JOIN_WAIT_EXPIRY_MS = 15_000;
const AUTO_CHANGE_INTERVAL_MS = 100;
const SETTLED_CHANGE_INTERVAL_MS = 500;
/**
 * A gap this long between ticks means that this process was paused, and links may have closed
 * meanwhile.
 */
const PROCESS_PAUSE_MS = 1_000;

/** A membership change in progress whose requester is waiting for the response. */
interface PendingChange {
  readonly from: MemberId;
  readonly number: number;
  readonly text: string;
  /** For a configuration change: its position in the log. */
  readonly logPosition?: { readonly index: Index; readonly term: Term };
  /** For a leadership transfer: the member that should become leader. */
  readonly transferTarget?: MemberId;
}

interface BarredJoiner {
  readonly member: ConfiguredMember;
  readonly atMs: number;
}

export class MemberChanges {
  readonly #self: MemberId;
  readonly #deps: MembershipChangesDeps;
  /**
   * Time since which this member has been leader without a process pause. When deciding whether
   * another member is dead, silence before this time is ignored.
   */
  #observingSinceMs: number;
  #tickedAtMs: number;
  readonly #silentMs: number;
  #pending: PendingChange[] = [];
  /**
   * Members waiting for an operator's approval to join, because their name was previously removed
   * from the cluster. Keyed by name.
   */
  readonly #barredJoiners = new LruCache<string, BarredJoiner>(PENDING_JOINS_MAX);
  #plannedFor: Configuration | undefined;
  #steppedAtMs = 0;

  constructor(self: MemberId, deps: MembershipChangesDeps, { silentMs }: Pick<Tuning, 'silentMs'>) {
    this.#self = self;
    this.#silentMs = silentMs;
    this.#deps = deps;
    this.#observingSinceMs = deps.clock.nowMs();
    this.#tickedAtMs = this.#observingSinceMs;
  }

  handleRequest(from: MemberId, { number, request, deadline }: MembershipRequestMessage): void {
    const reply = (response: MembershipResponse): void => this.#reply({ from, number }, response);
    if (!this.#deps.raft.isReady || this.#pending.length >= MEMBERSHIP_REQUESTS_MAX)
      return reply(
        rejectedResponse('BEHIND', 'the leader is not ready for membership changes: try again'),
      );
    if ((this.#deps.clocks.elapsedSince(deadline) ?? 0) >= 0)
      return reply(
        rejectedResponse('BEHIND', 'the request reached the leader too late: try again'),
      );
    if (request.action === 'upgrade') return this.#deps.upgrade(request, reply);
    const cluster = this.#buildClusterView();
    if (request.action === 'join') {
      const plan = planJoin(cluster, request.member);
      if (plan.type === 'refused' && plan.code === 'DENIED')
        this.#recordBarredJoiner(request.member);
      return this.#executePlan({ from, number }, withAuditInfo(plan, request.by));
    }
    const plan =
      request.action === 'voters'
        ? planVoters(cluster, request.count)
        : planMemberAction(cluster, request.action, request.name);
    if (request.isDryRun && plan.type !== 'refused') return reply(successResponse(plan.text));
    this.#executePlan({ from, number }, withAuditInfo(plan, request.by));
  }

  /**
   * Responds to the membership requests whose change has been committed or has failed. Called at
   * the end of each event-loop iteration, so that the response is sent together with that
   * iteration's Raft messages.
   */
  settle(): void {
    if (this.#pending.length === 0) return;
    const pending = this.#pending;
    this.#pending = [];
    for (const pendingChange of pending) {
      const response = this.#getOutcome(pendingChange);
      if (response === undefined) this.#pending.push(pendingChange);
      else this.#reply(pendingChange, response);
    }
  }

  tick(nowMs: number): void {
    const { raft } = this.#deps;
    if (!raft.isReady || nowMs - this.#tickedAtMs >= PROCESS_PAUSE_MS)
      this.#observingSinceMs = nowMs;
    this.#tickedAtMs = nowMs;
    // Only a learner's progress is worth following closely. The other reasons come with statuses.
    const { configuration } = raft;
    const isSettled = configuration.learners.length === 0 && configuration === this.#plannedFor;
    const intervalMs = isSettled ? SETTLED_CHANGE_INTERVAL_MS : AUTO_CHANGE_INTERVAL_MS;
    if (nowMs - this.#steppedAtMs < intervalMs) return;
    this.#steppedAtMs = nowMs;
    this.#plannedFor = configuration;
    if (!raft.isReady) return;
    const autoPlan = planAutomaticChange(this.#buildClusterView());
    const plan = autoPlan && withAuditInfo(autoPlan, { actor: this.#signature, reason: '' });
    if (plan?.type === 'change') this.#propose(plan.next);
  }

  #executePlan(requester: Pick<PendingChange, 'from' | 'number'>, plan: Plan): void {
    const { raft } = this.#deps;
    switch (plan.type) {
      case 'refused':
        return this.#reply(requester, rejectedResponse(plan.code, plan.text));
      case 'nothing':
        return this.#reply(requester, { ...successResponse(plan.text), isSettled: plan.isSettled });
      case 'transferLeader':
        if (!raft.transferLeadership(plan.to)) return this.#reply(requester, BUSY_RESPONSE);
        this.#pending.push({ ...requester, text: plan.text, transferTarget: plan.to });
        return;
      case 'change':
        return this.#proposeChange(requester, plan.next, plan.text);
    }
  }

  #proposeChange(
    requester: Pick<PendingChange, 'from' | 'number'>,
    nextConfiguration: Configuration,
    text: string,
  ): void {
    const { raft } = this.#deps;
    const proposalResult = this.#propose(nextConfiguration);
    if (proposalResult === 'invalid') return this.#reply(requester, INVALID_CONFIG_RESPONSE);
    if (proposalResult !== 'accepted') return this.#reply(requester, BUSY_RESPONSE);
    const logPosition = { index: raft.configurationIndex, term: raft.term };
    this.#pending.push({ ...requester, text, logPosition });
  }

  #propose(nextConfiguration: Configuration): ConfigurationProposalResult {
    const { raft, clocks } = this.#deps;
    return raft.proposeConfiguration(nextConfiguration, clocks.wallMs());
  }

  /** Returns the response for a pending change, or undefined while it is undecided. */
  #getOutcome({
    logPosition,
    transferTarget,
    text,
  }: PendingChange): MembershipResponse | undefined {
    const { raft } = this.#deps;
    if (logPosition !== undefined) {
      const term = raft.termAt(logPosition.index);
      if (term !== undefined && term !== logPosition.term)
        return rejectedResponse(
          'BEHIND',
          'the leader changed and the membership change was dropped: try again',
        );
      if (raft.commitIndex < logPosition.index) return undefined;
      return successResponse(text, logPosition.index);
    }
    if (raft.leader === transferTarget) return successResponse(text);
    if (raft.role !== 'leader' || raft.isTransferring) return undefined;
    return rejectedResponse(
      'BEHIND',
      'the leadership transfer timed out and the leader is unchanged: try again',
    );
  }

  #reply(
    { from, number }: Pick<PendingChange, 'from' | 'number'>,
    response: MembershipResponse,
  ): void {
    this.#deps.outgoing.send(from, { type: 'membershipResponse', number, response });
  }

  #buildClusterView(): ClusterView {
    const { raft, peers, clock, describeSelf } = this.#deps;
    const nowMs = clock.nowMs();
    return {
      self: this.#self,
      configuration: raft.configuration,
      isCommitted: raft.configurationIndex <= raft.commitIndex,
      isReachable: (id) => id === this.#self || peers.isReachable(id, nowMs),
      isPresumedDead: (id) =>
        id !== this.#self &&
        nowMs - Math.max(this.#observingSinceMs, peers.lastContactMs(id) ?? 0) >= this.#silentMs,
      getAddress: (id) =>
        id === this.#self ? describeSelf().peerAddress : peers.getAdvertisedAddress(id, nowMs),
      hasCaughtUp: (id) => raft.hasCaughtUp(id),
      getLag: (id) => {
        const matchIndex = raft.followers.find((item) => item.id === id)?.matchIndex ?? 0;
        return matchIndex < raft.trimmedIndex ? undefined : raft.lastIndex - matchIndex;
      },
      findBarredJoiner: (name) => {
        const joiner = this.#barredJoiners.peek(name);
        return joiner && nowMs - joiner.atMs <= JOIN_WAIT_EXPIRY_MS ? joiner.member : undefined;
      },
    };
  }

  get #signature(): string {
    return formatActor('', [memberIdentity(this.#deps.describeSelf().name)]);
  }

  #recordBarredJoiner(member: ConfiguredMember): void {
    this.#barredJoiners.set(member.name, { member, atMs: this.#deps.clock.nowMs() });
  }
}

/** Adds the actor and reason to a plan's audit entry. */
function withAuditInfo(plan: Plan, operator: MembershipActor): Plan {
  if (plan.type !== 'change' || plan.next.change === undefined) return plan;
  return { ...plan, next: { ...plan.next, change: { ...plan.next.change, ...operator } } };
}

const BUSY_RESPONSE = rejectedResponse(
  'BEHIND',
  'another membership change is in progress: try again',
);

const INVALID_CONFIG_RESPONSE = rejectedResponse(
  'INVALID_ARGUMENT',
  'this change would result in an invalid cluster configuration',
);

export interface MembershipRequestsDeps {
  readonly clocks: Pick<MemberClocks, 'estimate'>;
  readonly raft: Pick<Raft, 'leader' | 'configuration'>;
  readonly peers: Pick<Peers, 'isReachable'>;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
}

/** Default timeout of a membership request. It is longer than an election takes. */
const RESPONSE_TIMEOUT_MS_DEFAULT = 5_000;

interface PendingRequest {
  readonly respond: (response: MembershipResponse) => void;
  readonly deadlineMs: number;
}

/**
 * Forwards membership requests from this member to the leader and returns the responses. Without a
 * leader, it rejects them locally and names the unreachable voters. A request without a response
 * times out.
 */
export class MembershipRequestForwarder {
  readonly #self: MemberId;
  readonly #deps: MembershipRequestsDeps;
  readonly #pendingRequests = new Map<number, PendingRequest>();
  #lastNumber: number;

  /** `boot` increases with each start of this member. */
  constructor({ self, boot }: { self: MemberId; boot: number }, deps: MembershipRequestsDeps) {
    this.#self = self;
    this.#lastNumber = firstMessageNumber(boot);
    this.#deps = deps;
  }

  /**
   * Sends a request to the leader and calls `respond` exactly once. A `timeoutMs` of 0 selects the
   * default.
   */
  submit(
    request: MembershipRequest,
    timeoutMs: number,
    respond: (response: MembershipResponse) => void,
  ): void {
    const { raft, clocks, clock, outgoing } = this.#deps;
    const { leader } = raft;
    if (!isDecodableByPeers(request))
      return respond(
        rejectedResponse('INVALID_ARGUMENT', 'the member name, ID or address is too long'),
      );
    if (leader === undefined) return respond(this.#rejectLeaderless());
    const sentAt = clocks.estimate(leader);
    if (sentAt === undefined)
      return respond(
        rejectedResponse(
          'BEHIND',
          'this member has only just connected to the leader: try again shortly',
        ),
      );
    if (this.#pendingRequests.size >= MEMBERSHIP_REQUESTS_MAX)
      return respond(rejectedResponse('OVERLOADED', 'too many concurrent membership requests'));
    const number = ++this.#lastNumber;
    const waitMs = Math.floor(timeoutMs || RESPONSE_TIMEOUT_MS_DEFAULT);
    this.#pendingRequests.set(number, { respond, deadlineMs: clock.nowMs() + waitMs });
    const deadline = { ...sentAt, ms: Math.min(sentAt.ms + waitMs, Number.MAX_SAFE_INTEGER) };
    outgoing.send(leader, { type: 'membership', number, request, deadline });
  }

  handleReply({ number, response }: MembershipReply): void {
    const pendingRequest = this.#pendingRequests.get(number);
    this.#pendingRequests.delete(number);
    pendingRequest?.respond(response);
  }

  get hasPendingRequests(): boolean {
    return this.#pendingRequests.size > 0;
  }

  tick(nowMs: number): void {
    for (const [number, { respond, deadlineMs }] of this.#pendingRequests) {
      if (nowMs < deadlineMs) continue;
      this.#pendingRequests.delete(number);
      respond(
        rejectedResponse(
          'TIMEOUT',
          'timed out waiting for the leader, so the outcome is unknown: check `rollcall members`',
        ),
      );
    }
  }

  #rejectLeaderless(): MembershipResponse {
    const { voters, learners } = this.#deps.raft.configuration;
    // A member that is still joining receives no status messages, so it cannot tell which voters
    // are missing.
    if ([...voters, ...learners].every(({ id }) => id !== this.#self))
      return rejectedResponse('UNAVAILABLE', 'this member is itself still waiting to join');
    return rejectedResponse('NO_QUORUM', this.#describeMissing());
  }

  #describeMissing(): string {
    const { raft, peers, clock } = this.#deps;
    const { voters } = raft.configuration;
    const nowMs = clock.nowMs();
    const unreachable = voters.filter(
      ({ id }) => id !== this.#self && !peers.isReachable(id, nowMs),
    );
    const quorum = quorumSize(voters.length);
    const reachableCount = voters.length - unreachable.length;
    if (reachableCount >= quorum) return 'no leader has been elected yet: try again shortly';
    const names = unreachable.map(({ name }) => name).join(', ');
    const verb = reachableCount === 1 ? 'is reachable' : 'are reachable';
    return (
      `${reachableCount} of ${voters.length} voters ${verb}, but any change needs a quorum of ${quorum}: ` +
      `start ${names} with their existing data directories; if those are permanently lost, see ` +
      '`rollcall recover --help`'
    );
  }
}

export interface ClusterUpgradesDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly raft: Pick<Raft, 'term' | 'configuration'>;
  readonly peers: Peers;
  readonly leaderDuties: { readonly isOpen: boolean; propose(body: LeaderCommand): void };
}

/** An upgrade request that has been proposed and is waiting to be applied. */
interface PendingUpgrade {
  readonly term: Term;
  readonly text: string;
  respond(response: MembershipResponse): void;
}

/**
 * The leader's side of upgrades. It raises the cluster version when an operator requests it and
 * every member supports the new version; until then, members can be rolled back to their previous
 * build. If automatic upgrades are enabled, it raises the version without a request.
 */
export class ClusterUpgrades {
  readonly #self: MemberId;
  readonly #deps: ClusterUpgradesDeps;
  readonly #tuning: Pick<Tuning, 'maxSupportedVersion' | 'statusMs'>;
  #lastCheckAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The last automatic cluster version upgrade that this leader proposed. It is not proposed again
   * in the same term, because a leader's proposals are not lost within its term.
   */
  #proposed: { readonly term: Term; readonly version: number } | undefined;
  #pending: PendingUpgrade[] = [];

  constructor(
    self: MemberId,
    deps: ClusterUpgradesDeps,
    tuning: Pick<Tuning, 'maxSupportedVersion' | 'statusMs'>,
  ) {
    this.#self = self;
    this.#deps = deps;
    this.#tuning = tuning;
  }

  tick(nowMs: number): void {
    const { leaderDuties, raft, state } = this.#deps;
    if (!leaderDuties.isOpen || nowMs - this.#lastCheckAtMs < this.#tuning.statusMs) return;
    this.#lastCheckAtMs = nowMs;
    const { tree } = state;
    if (!tree.isVersionAuto) return;
    // Count an unreachable member as the oldest version, because it may return with an older build.
    const version = Math.min(
      ...this.#memberVersions().map(({ maxVersion }) => maxVersion ?? FIRST_VERSION),
    );
    const { term } = raft;
    if (version <= tree.version) return;
    if (this.#proposed?.term === term && this.#proposed.version === version) return;
    this.#proposed = { term, version };
    leaderDuties.propose({ kind: 'raiseVersion', version });
  }

  handleRequest(
    { isAuto, isDryRun, by: operator }: UpgradeRequest,
    respond: PendingUpgrade['respond'],
  ): void {
    const { leaderDuties, raft, state } = this.#deps;
    const { term } = raft;
    // Discard requests from earlier terms: they were dropped, or their outcome cannot be
    // determined.
    this.#pending = this.#pending.filter((item) => item.term === term);
    if (!leaderDuties.isOpen || this.#pending.length >= MEMBERSHIP_REQUESTS_MAX)
      return respond(
        rejectedResponse('BEHIND', 'the leader is not ready for an upgrade: try again'),
      );
    const { version, isVersionAuto } = state.tree;
    const plan = planUpgrade(
      { version, isAuto: isVersionAuto, memberVersions: this.#memberVersions() },
      isAuto,
    );
    if (plan.type === 'refused') return respond(rejectedResponse(plan.code, plan.text));
    if (plan.type === 'nothing' || isDryRun) return respond(successResponse(plan.text));
    this.#pending.push({ term, text: plan.text, respond });
    leaderDuties.propose({ kind: 'upgrade', version: plan.version, isAuto, ...operator });
  }

  /**
   * Responds to the oldest pending upgrade, because entries are applied in the order in which they
   * were proposed.
   */
  applied(revision: Revision): void {
    const oldestUpgrade = this.#pending.shift();
    oldestUpgrade?.respond(successResponse(oldestUpgrade.text, revision));
  }

  #memberVersions(): readonly MemberVersion[] {
    const { peers, raft, clock } = this.#deps;
    const nowMs = clock.nowMs();
    const getMaxVersion = (id: MemberId): number | undefined => {
      if (id === this.#self) return this.#tuning.maxSupportedVersion;
      return peers.isReachable(id, nowMs) ? peers.maxSupportedVersion(id) : undefined;
    };
    const { voters, learners } = raft.configuration;
    return [...voters, ...learners].map(({ id, name }) => ({
      name,
      maxVersion: getMaxVersion(id),
    }));
  }
}

interface MemberVersion {
  readonly name: string;
  /**
   * The newest cluster version that the member's build supports. Undefined if the member is
   * unreachable.
   */
  readonly maxVersion: number | undefined;
}

interface ClusterVersionState {
  readonly version: number;
  /** True if future cluster versions are enabled automatically. */
  readonly isAuto: boolean;
  readonly memberVersions: readonly MemberVersion[];
}

type UpgradePlan =
  | { readonly type: 'refused'; readonly code: ErrorCode; readonly text: string }
  | { readonly type: 'nothing'; readonly text: string }
  /** `version` is the cluster version after the change, which may equal the current one. */
  | { readonly type: 'change'; readonly version: number; readonly text: string };

/**
 * Decides the result of an operator's upgrade request, or why it must wait. Has no side effects.
 */
function planUpgrade(versions: ClusterVersionState, isAuto: boolean): UpgradePlan {
  const { version, memberVersions } = versions;
  const newestVersion = Math.max(
    version,
    ...memberVersions.map(({ maxVersion = 0 }) => maxVersion),
  );
  const futureUpgradesText = isAuto
    ? 'future versions are enabled automatically once every member supports them'
    : 'future versions require `rollcall upgrade`';
  if (newestVersion === version) {
    const text = `the cluster version is ${version}, the newest that its members support; ${futureUpgradesText}`;
    if (isAuto === versions.isAuto) return { type: 'nothing', text };
    return { type: 'change', version, text };
  }
  const outdatedMembers = memberVersions.filter(({ maxVersion = 0 }) => maxVersion < newestVersion);
  if (outdatedMembers.length === 0) {
    const features = listFeaturesBetween(version, newestVersion).join('; ');
    const text =
      `the cluster version is raised from ${version} to ${newestVersion}, and members can no longer be rolled back to an ` +
      `older build; new: ${features}; ${futureUpgradesText}`;
    return { type: 'change', version: newestVersion, text };
  }
  const names = outdatedMembers.map(describeBehind).join(', ');
  if (isAuto)
    return {
      type: 'change',
      version,
      text: `the cluster version will be raised to ${newestVersion} automatically once all members support it: ${names}`,
    };
  return {
    type: 'refused',
    // BEHIND is retryable, because an unreachable member may just have been restarted.
    code: outdatedMembers.some(({ maxVersion }) => maxVersion !== undefined)
      ? 'NEWER_VERSION'
      : 'BEHIND',
    text: `not all members support cluster version ${newestVersion}: ${names}; upgrade, start or remove them first`,
  };
}

function describeBehind({ name, maxVersion }: MemberVersion): string {
  return maxVersion === undefined ? `${name} is unreachable` : `${name} runs an older build`;
}
