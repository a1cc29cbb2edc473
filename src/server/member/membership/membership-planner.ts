/**
 * Plans membership changes. For an operator or join request, or an automatic change such as a
 * learner promotion, computes the next cluster configuration or a rejection with a hint. These
 * functions have no side effects.
 *
 * Invariants: each change affects one member; no change leaves fewer reachable voters than the new
 * quorum; and a replacement never raises the quorum, because the dead voter is removed before its
 * successor is promoted.
 */

import { inlineCommand, shellQuote } from '../../../common/lib/shell-quote.js';
import type { ClusterEpoch } from '../../../common/model/cluster-epoch.js';
import { type ErrorCode, RollcallError } from '../../../common/model/errors.js';
import type { MemberId } from '../../../common/model/id-types.js';
import {
  describeFailureTolerance,
  type MemberAction,
  quorumSize,
  VOTER_TARGETS,
} from '../../../common/model/membership.js';
import type {
  Configuration,
  ConfiguredMember,
  MembershipChange,
} from '../../../common/model/raft-log.js';
import { LEARNERS_MAX, REMOVED_MEMBERS_MAX } from '../limits.js';

/** The leader's view of the members, used as input for planning. */
export interface ClusterView {
  readonly self: MemberId;
  readonly configuration: Configuration;
  /** True if `configuration` is committed and can no longer be rolled back. */
  readonly isCommitted: boolean;
  isReachable(id: MemberId): boolean;
  /** Returns true if the member has been unreachable for long enough to be considered dead. */
  isPresumedDead(id: MemberId): boolean;
  hasCaughtUp(id: MemberId): boolean;
  /**
   * Returns the peer address that the member advertises, or undefined if it has not reported one.
   */
  getAddress(id: MemberId): string | undefined;
  /**
   * Returns the number of log entries that the member lacks, or undefined if they are compacted and
   * it needs a checkpoint.
   */
  getLag(id: MemberId): number | undefined;
  /**
   * Returns the member that is waiting for approval to join under this name, if any. Approval is
   * needed after an operator has removed the name from the cluster.
   */
  findBarredJoiner(name: string): ConfiguredMember | undefined;
}

export type Plan =
  | { readonly type: 'change'; readonly next: Configuration; readonly text: string }
  | { readonly type: 'transferLeader'; readonly to: MemberId; readonly text: string }
  | { readonly type: 'nothing'; readonly text: string; readonly isSettled: boolean }
  | { readonly type: 'refused'; readonly code: ErrorCode; readonly text: string };

const rejectedPlan = (code: ErrorCode, text: string): Plan => ({ type: 'refused', code, text });

// ---- Operator requests ----

export function planMemberAction(cluster: ClusterView, action: MemberAction, name: string): Plan {
  const { voters, learners } = cluster.configuration;
  const matches = [...voters, ...learners].filter((member) => member.name === name);
  if (action === 'add') return planAdd(cluster, name, matches);
  const [member] = matches;
  if (member === undefined) {
    const names = [...voters, ...learners].map((entry) => entry.name).join(', ');
    return rejectedPlan('INVALID_ARGUMENT', `unknown member ${name}: the members are ${names}`);
  }
  if (matches.length > 1) return planDuringReplacement(cluster, action, matches.at(-1)!);
  if (action === 'remove') return planRemoval(cluster, member);
  return action === 'transfer-leader'
    ? planLeaderTransfer(cluster, member)
    : planPromotion(cluster, member);
}

/**
 * Plans an operator's action when a voter and its joining replacement have the same name. The only
 * allowed action is removing the replacement if it is dead, because it would otherwise never finish
 * joining.
 */
function planDuringReplacement(
  cluster: ClusterView,
  action: MemberAction,
  joiner: ConfiguredMember,
): Plan {
  const { id, name } = joiner;
  if (action !== 'remove' || !cluster.isPresumedDead(id))
    return rejectedPlan('BEHIND', `${name} is being replaced: try again when that is done`);
  const summary = `the unreachable joining member ${name} is removed`;
  return planRemoveMember(
    cluster,
    joiner,
    `${summary}; the voter ${name} remains: repeat the command to remove it too`,
  );
}

function planAdd(cluster: ClusterView, name: string, matches: readonly ConfiguredMember[]): Plan {
  if (matches.length > 0) {
    const startHint = `start it on an empty directory with --join ${shellQuote(formatVoterAddresses(cluster))}`;
    return rejectedPlan(
      'ID_IN_USE',
      `${name} is already a member: if its disk is lost, ${startHint}`,
    );
  }
  const member = cluster.findBarredJoiner(name);
  if (member !== undefined) return planLearner(cluster, member);
  const startHint = inlineCommand`rollcall serve --name ${name} --data-dir DIR --join ${formatVoterAddresses(cluster)}`;
  return rejectedPlan(
    'INVALID_ARGUMENT',
    `no process is waiting to join as ${name}: first start it on an empty directory with ${startHint}`,
  );
}

function planRemoval(cluster: ClusterView, { id, name }: ConfiguredMember): Plan {
  const { configuration } = cluster;
  const isVoter = configuration.voters.some((voter) => voter.id === id);
  if (isVoter && configuration.voters.length === 1)
    return rejectedPlan('QUORUM_AT_RISK', `${name} is the only voter and cannot be removed`);
  const barred = [...(configuration.barred ?? []).filter((entry) => entry !== name), name];
  const nextConfiguration = withRemoved(configuration, id, barred);
  const text = `${name} is removed, and its name is barred until it is added again`;
  const plan = planChange(cluster, nextConfiguration, text, ['memberRemove', name]);
  if (plan.type !== 'change') return plan;
  const next = planCaughtUpLearners({ ...cluster, configuration: nextConfiguration });
  const isPromotion = next?.type === 'change' && next.next.change?.action === 'memberPromote';
  if (!isVoter || !isPromotion) return plan;
  return { ...plan, text: `${plan.text}, until ${next.next.change!.subject} becomes a voter` };
}

function planLeaderTransfer(cluster: ClusterView, { id, name }: ConfiguredMember): Plan {
  const isVoter = cluster.configuration.voters.some((voter) => voter.id === id);
  if (!isVoter)
    return rejectedPlan(
      'INVALID_ARGUMENT',
      `${name} is a learner, and only a voter can be the leader: promote it first`,
    );
  if (id === cluster.self)
    return { type: 'nothing', text: `${name} is already the leader`, isSettled: true };
  if (!cluster.isReachable(id))
    return rejectedPlan(
      'QUORUM_AT_RISK',
      `${name} is unreachable: start it, or choose another member`,
    );
  return {
    type: 'transferLeader',
    to: id,
    text: `${name} becomes the leader; the quorum is unchanged`,
  };
}

function planPromotion(cluster: ClusterView, member: ConfiguredMember): Plan {
  const { id, name } = member;
  if (cluster.configuration.voters.some((voter) => voter.id === id))
    return rejectedPlan('INVALID_ARGUMENT', `${name} is already a voter`);
  if (!cluster.isReachable(id))
    return rejectedPlan('QUORUM_AT_RISK', `${name} is unreachable: start it first`);
  if (!cluster.hasCaughtUp(id))
    return rejectedPlan('BEHIND', `${name} has not caught up with the log yet: try again shortly`);
  if (cluster.configuration.voters.length >= VOTER_TARGETS.at(-1)!)
    return rejectedPlan('INVALID_ARGUMENT', `${TOO_MANY_VOTERS}: ${name} remains a learner`);
  const { target, ...promotedConfiguration } = withPromoted(cluster.configuration, member);
  const exceedsTarget = target !== undefined && target < promotedConfiguration.voters.length;
  const nextConfiguration = {
    ...promotedConfiguration,
    ...(target && {
      target: exceedsTarget ? roundUpToOdd(promotedConfiguration.voters.length) : target,
    }),
  };
  const text = exceedsTarget
    ? `${name} becomes a voter, and the target number of voters is now ${nextConfiguration.target}`
    : `${name} becomes a voter`;
  return planChange(cluster, nextConfiguration, text, ['memberPromote', name]);
}

const TOO_MANY_VOTERS = 'more than seven voters would slow down every write';

/**
 * Plans a change of the target number of voters. The leader then promotes or demotes members
 * automatically.
 */
export function planVoters(cluster: ClusterView, count: number): Plan {
  const { configuration } = cluster;
  if (!VOTER_TARGETS.includes(count))
    return rejectedPlan(
      'INVALID_ARGUMENT',
      `invalid number of voters ${count}, use ${VOTER_TARGETS.join(', ')}: an even number tolerates no more failures than ` +
        `the odd number below it, and ${TOO_MANY_VOTERS}`,
    );
  const nextConfiguration = { ...configuration, target: count };
  return planChange(cluster, nextConfiguration, describeTarget(configuration, count), [
    'memberVoters',
    `${count}`,
  ]);
}

function describeTarget({ voters, learners }: Configuration, count: number): string {
  const missingVoterCount = count - voters.length;
  if (missingVoterCount === 0) return `the cluster already has ${count} voters`;
  if (missingVoterCount < 0)
    return `the target is ${count} voters: ${-missingVoterCount} of the current ${voters.length} become learners`;
  const learnersText =
    learners.length === 0
      ? 'there are no learners yet'
      : `current learners: ${joinNames(learners)}`;
  return `the target is ${count} voters: ${missingVoterCount} more will be promoted, two at a time once they have caught up; ${learnersText}`;
}

const joinNames = (members: readonly ConfiguredMember[]): string =>
  members.map(({ name }) => name).join(', ');

const roundUpToOdd = (count: number): number => count + ((count + 1) % 2);

// ---- Joining members ----

/** Plans the response to a member's own join request. */
export function planJoin(cluster: ClusterView, member: ConfiguredMember): Plan {
  const { voters, learners, removed = [], barred = [] } = cluster.configuration;
  const { id, name } = member;
  if (removed.includes(id))
    return cluster.isCommitted
      ? rejectedPlan('REMOVED', formatRemovedMessage(name))
      : rejectedPlan('BEHIND', `the removal of ${name} is not committed yet: try again`);
  if (voters.some((voter) => voter.id === id))
    return { type: 'nothing', text: `${name} is a voter`, isSettled: cluster.isCommitted };
  if (learners.some((learner) => learner.id === id)) return describeCatchUp(cluster, member);
  if (barred.includes(name))
    return rejectedPlan(
      'DENIED',
      `${name} was removed by an operator: run ${inlineCommand`rollcall members add ${name}`} to let it rejoin`,
    );
  return planLearner(cluster, member);
}

/** Builds the error for a member whose cluster epoch has been superseded. */
export function epochSupersededError(
  { generation }: ClusterEpoch,
  laterEpoch: ClusterEpoch,
): RollcallError {
  return new RollcallError(
    'REMOVED',
    `this member belongs to generation ${generation} of its cluster, which lost its majority and was recovered ` +
      `without this member as generation ${laterEpoch.generation}`,
  );
}

export function formatRemovedMessage(name: string): string {
  return `${name} was removed from the cluster, or replaced by another member`;
}

function planLearner(cluster: ClusterView, member: ConfiguredMember): Plan {
  const { configuration } = cluster;
  const { voters, learners } = configuration;
  const { name, peerAddress } = member;
  for (const existingMember of [...voters, ...learners]) {
    const hasSameName = existingMember.name === name;
    if (!hasSameName && existingMember.peerAddress !== peerAddress) continue;
    if (!hasSameName)
      return rejectedPlan(
        'ID_IN_USE',
        cluster.isPresumedDead(existingMember.id)
          ? `${peerAddress} is the address of ${existingMember.name}, which is unreachable: use another address, or remove ${existingMember.name} ` +
              'if it is permanently gone'
          : `${peerAddress} is already in use by the running member ${existingMember.name}: use another address`,
      );
    if (!cluster.isPresumedDead(existingMember.id))
      return rejectedPlan(
        'ID_IN_USE',
        `${name} is already a member at ${existingMember.peerAddress}, and was recently reachable: if this process replaces it, ` +
          'wait and it will take over; otherwise give this member a different name',
      );
  }
  // A learner with the same name is this member's predecessor, whose disk was wiped before it
  // caught up.
  const staleLearner = learners.find((learner) => learner.name === name);
  if (staleLearner !== undefined)
    return planRemoveMember(cluster, staleLearner, `the former learner ${name} is removed`);
  if (learners.length >= LEARNERS_MAX) return planLearnerEviction(cluster);
  return planChange(
    cluster,
    withLearnerAdded(configuration, member),
    `${name} joins as a learner`,
    ['memberAdd', name],
  );
}

/** Frees a slot for a new learner by removing a dead one, or rejects the join. */
function planLearnerEviction(cluster: ClusterView): Plan {
  const deadLearner = cluster.configuration.learners.find(({ id }) => cluster.isPresumedDead(id));
  if (deadLearner !== undefined)
    return planRemoveMember(
      cluster,
      deadLearner,
      `the unreachable learner ${deadLearner.name} is removed`,
    );
  return rejectedPlan(
    'OVERLOADED',
    `the limit of ${LEARNERS_MAX} learners is reached: remove some of them first`,
  );
}

function describeCatchUp(cluster: ClusterView, member: ConfiguredMember): Plan {
  const { id, name } = member;
  const lag = cluster.getLag(id);
  const progress = lag === undefined ? 'it is fetching the state' : `${lag} entries remaining`;
  const predecessor = findPredecessor(cluster, member);
  const promotionNote = predecessor
    ? `, and becomes a voter once the former ${name} has been unreachable for long enough`
    : '';
  const text = cluster.hasCaughtUp(id)
    ? `${name} has caught up${promotionNote}`
    : `${name} is catching up: ${progress}`;
  const isSettled = cluster.hasCaughtUp(id) && predecessor === undefined;
  return {
    type: 'nothing',
    text,
    isSettled: isSettled && planAutomaticChange(cluster) === undefined,
  };
}

// ---- Automatic changes by the leader ----

/**
 * Plans the leader's next automatic change: update the address of a member that moved, demote
 * voters above the target, remove a dead voter whose replacement has caught up, or promote a
 * learner toward the target. With an odd number of voters, promotion needs two ready learners,
 * because one more voter adds no fault tolerance.
 */
export function planAutomaticChange(cluster: ClusterView): Plan | undefined {
  for (const step of [planMove, planDemotion, planCaughtUpLearners]) {
    const plan = step(cluster);
    if (plan?.type === 'change') return plan;
  }
  return undefined;
}

/**
 * Plans an address update for a member that moved. Members may have swapped addresses, so an
 * address is free once its previous owner advertises another.
 */
function planMove(cluster: ClusterView): Plan | undefined {
  const { configuration } = cluster;
  const members = [...configuration.voters, ...configuration.learners];
  const currentAddress = ({ id, peerAddress }: ConfiguredMember): string =>
    cluster.getAddress(id) ?? peerAddress;
  for (const member of members) {
    const address = currentAddress(member);
    if (address === member.peerAddress) continue;
    const isTaken = members.some(
      (otherMember) => otherMember !== member && currentAddress(otherMember) === address,
    );
    if (isTaken) continue;
    const text = `${member.name} has moved to ${address}`;
    return planChange(cluster, withAddress(configuration, member, address), text, [
      'memberMove',
      member.name,
    ]);
  }
  return undefined;
}

/**
 * Plans to demote a voter to a learner if the cluster has more voters than its target. Prefers an
 * unreachable voter, otherwise the most recently added one.
 */
function planDemotion(cluster: ClusterView): Plan | undefined {
  const { configuration, self } = cluster;
  const { voters, target = voters.length } = configuration;
  if (voters.length <= target) return undefined;
  const otherVoters = voters.filter(({ id }) => id !== self);
  const surplusVoter =
    otherVoters.findLast(({ id }) => !cluster.isReachable(id)) ?? otherVoters.at(-1)!;
  const text = `${surplusVoter.name} becomes a learner`;
  return planChange(cluster, withDemoted(configuration, surplusVoter), text, [
    'memberDemote',
    surplusVoter.name,
  ]);
}

function planCaughtUpLearners(cluster: ClusterView): Plan | undefined {
  const { configuration } = cluster;
  const ready = configuration.learners.filter(
    ({ id }) => cluster.isReachable(id) && cluster.hasCaughtUp(id),
  );
  const hasNoPredecessor = (member: ConfiguredMember) =>
    findPredecessor(cluster, member) === undefined;
  for (const member of ready) {
    const dead = findPredecessor(cluster, member);
    if (dead === undefined || !cluster.isPresumedDead(dead.id)) continue;
    return planRemoveMember(cluster, dead, `the unreachable voter ${dead.name} is removed`);
  }
  const promotable = ready.filter(hasNoPredecessor);
  const count = configuration.voters.length;
  const { target = Math.max(VOTER_TARGETS[0]!, roundUpToOdd(count)) } = configuration;
  const [learnerToPromote] = promotable;
  const needsVoter = count < target && (count % 2 === 0 || promotable.length > 1);
  if (!needsVoter || learnerToPromote === undefined) return undefined;
  const { name } = learnerToPromote;
  return planChange(
    cluster,
    withPromoted(configuration, learnerToPromote),
    `${name} becomes a voter`,
    ['memberPromote', name],
  );
}

function planRemoveMember(
  cluster: ClusterView,
  { id, name }: ConfiguredMember,
  text: string,
): Plan {
  const nextConfiguration = withRemoved(cluster.configuration, id);
  return planChange(cluster, nextConfiguration, text, ['memberRemove', name]);
}

function findPredecessor(
  { configuration }: ClusterView,
  { id, name }: ConfiguredMember,
): ConfiguredMember | undefined {
  return configuration.voters.find((voter) => voter.name === name && voter.id !== id);
}

// ---- Configuration changes ----

type AuditAction = readonly [action: MembershipChange['action'], subject: string];

/**
 * Plans a configuration change, or rejects it if too few voters would be reachable for a quorum.
 * The caller fills in the actor and reason.
 */
function planChange(
  cluster: ClusterView,
  proposedConfiguration: Configuration,
  summary: string,
  [action, subject]: AuditAction,
): Plan {
  const { self } = cluster;
  const nextConfiguration = {
    ...proposedConfiguration,
    change: { action, subject, actor: '', reason: '' },
  };
  const isReachable = ({ id }: ConfiguredMember) => id === self || cluster.isReachable(id);
  const reachableCount = nextConfiguration.voters.filter(isReachable).length;
  const quorum = quorumSize(nextConfiguration.voters.length);
  const effect = `${nextConfiguration.voters.length} voters with a quorum of ${quorum}`;
  if (reachableCount >= quorum) {
    const text = `${summary}: ${effect}; ${describeFailureTolerance(nextConfiguration.voters.length, reachableCount)}`;
    return { type: 'change', next: nextConfiguration, text };
  }
  const unreachable = nextConfiguration.voters
    .filter((voter) => !isReachable(voter))
    .map(({ name }) => name);
  return rejectedPlan(
    'QUORUM_AT_RISK',
    `this would leave ${effect}, but only ${reachableCount} would be reachable: start ${unreachable.join(', ')} first`,
  );
}

function formatVoterAddresses({ configuration }: ClusterView): string {
  return configuration.voters.map(({ peerAddress }) => peerAddress).join(',');
}

/**
 * Returns the configuration with the member added as a learner, and with its name taken off the
 * list of names that may not join.
 */
function withLearnerAdded(configuration: Configuration, member: ConfiguredMember): Configuration {
  const { learners, barred = [] } = configuration;
  const nextConfiguration = { ...configuration, learners: [...learners, member] };
  return withBarredNames(
    nextConfiguration,
    barred.filter((name) => name !== member.name),
  );
}

function withPromoted(configuration: Configuration, { id }: ConfiguredMember): Configuration {
  const learners = configuration.learners.filter((entry) => entry.id !== id);
  const learner = configuration.learners.find((entry) => entry.id === id)!;
  return { ...configuration, learners, voters: [...configuration.voters, learner] };
}

/** Returns the configuration with the voter turned into a learner. */
function withDemoted(configuration: Configuration, voter: ConfiguredMember): Configuration {
  const voters = configuration.voters.filter(({ id }) => id !== voter.id);
  return { ...configuration, voters, learners: [...configuration.learners, voter] };
}

/** Returns the configuration with the member's new peer address. */
function withAddress(
  configuration: Configuration,
  { id }: ConfiguredMember,
  peerAddress: string,
): Configuration {
  const updateAddress = (entry: ConfiguredMember) =>
    entry.id === id ? { ...entry, peerAddress } : entry;
  const { voters, learners } = configuration;
  return {
    ...configuration,
    voters: voters.map(updateAddress),
    learners: learners.map(updateAddress),
  };
}

/**
 * Returns the configuration without the member. Its ID is recorded, so that it can never rejoin.
 */
function withRemoved(
  configuration: Configuration,
  id: MemberId,
  barred = configuration.barred,
): Configuration {
  const isRemaining = (member: ConfiguredMember) => member.id !== id;
  const { voters, learners, removed = [] } = configuration;
  const members = { voters: voters.filter(isRemaining), learners: learners.filter(isRemaining) };
  const removedIds = [...removed, id].slice(-REMOVED_MEMBERS_MAX);
  return withBarredNames({ ...configuration, ...members, removed: removedIds }, barred);
}

function withBarredNames(
  configuration: Configuration,
  names: readonly string[] = [],
): Configuration {
  const { barred: _, ...rest } = configuration;
  return names.length === 0 ? rest : { ...rest, barred: names.slice(-REMOVED_MEMBERS_MAX) };
}
