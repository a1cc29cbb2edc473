/**
 * Membership planning. Given a request, or on the leader's own initiative for learners, computes
 * the next cluster configuration, or a rejection with a hint. These functions have no side effects.
 *
 * Invariants: each change affects one member; no change leaves fewer reachable voters than the new
 * quorum; and a replacement never raises the quorum, because the dead voter is removed before its
 * successor is promoted.
 */

import type { History } from '../../model/cluster-epoch.js';
import { type ErrorCode, RollcallError } from '../../model/errors.js';
import type { MemberId } from '../../model/ids.js';
import { LEARNERS_MAX, REMOVED_MEMBERS_MAX } from '../../model/limits.js';
import {
  describeSurvival,
  type MemberAction,
  quorumSize,
  VOTER_TARGETS,
} from '../../model/membership.js';
import type { Configuration, ConfiguredMember, MembershipAct } from '../../model/raft-log.js';

/** The leader's view of the members, used as input for planning. */
export interface Cluster {
  readonly self: MemberId;
  readonly configuration: Configuration;
  /** True if `configuration` is committed and can no longer be rolled back. */
  readonly isCommitted: boolean;
  isAwake(id: MemberId): boolean;
  /** Returns true if the member has been unreachable for long enough to be considered dead. */
  isSilent(id: MemberId): boolean;
  hasCaughtUp(id: MemberId): boolean;
  /**
   * Returns the peer address that the member advertises, or undefined if it has not reported one.
   */
  addressOf(id: MemberId): string | undefined;
  /**
   * Returns the number of log entries that the member lacks, or undefined if they are compacted and
   * it needs a checkpoint.
   */
  lagOf(id: MemberId): number | undefined;
  /** Returns the member that is waiting to join under a barred name, if any. */
  newcomer(name: string): ConfiguredMember | undefined;
}

export type Plan =
  | { readonly type: 'change'; readonly next: Configuration; readonly text: string }
  | { readonly type: 'lead'; readonly to: MemberId; readonly text: string }
  | { readonly type: 'nothing'; readonly text: string; readonly isSettled: boolean }
  | { readonly type: 'refused'; readonly code: ErrorCode; readonly text: string };

const refused = (code: ErrorCode, text: string): Plan => ({ type: 'refused', code, text });

// ---- Operator requests ----

export function planAct(cluster: Cluster, action: MemberAction, name: string): Plan {
  const { voters, learners } = cluster.configuration;
  const found = [...voters, ...learners].filter((member) => member.name === name);
  if (action === 'add') return planAdd(cluster, name, found);
  const [member] = found;
  if (member === undefined) {
    const names = [...voters, ...learners].map((one) => one.name).join(', ');
    return refused('INVALID_ARGUMENT', `unknown member ${name}: the members are ${names}`);
  }
  if (found.length > 1) return planBesides(cluster, action, found.at(-1)!);
  if (action === 'remove') return planRemoval(cluster, member);
  return action === 'transfer-leader' ? planLead(cluster, member) : planPromotion(cluster, member);
}

/**
 * Plans an action on a name that a joining member is taking over from a voter. Only removing a dead
 * joiner is allowed, because the replacement would never finish.
 */
function planBesides(cluster: Cluster, action: MemberAction, newcomer: ConfiguredMember): Plan {
  const { id, name } = newcomer;
  if (action !== 'remove' || !cluster.isSilent(id))
    return refused('BEHIND', `${name} is being replaced: try again when that is done`);
  const what = `the unreachable joining member ${name} is removed`;
  return leaving(
    cluster,
    newcomer,
    `${what}; the voter ${name} remains: repeat the command to remove it too`,
  );
}

function planAdd(cluster: Cluster, name: string, found: readonly ConfiguredMember[]): Plan {
  if (found.length > 0) {
    const start = `start it on an empty directory with --join ${addressesOf(cluster)}`;
    return refused('ID_IN_USE', `${name} is already a member: if its disk is lost, ${start}`);
  }
  const member = cluster.newcomer(name);
  if (member !== undefined) return planLearner(cluster, member);
  const start = `rollcall serve --name ${name} --data-dir DIR --join ${addressesOf(cluster)}`;
  return refused(
    'INVALID_ARGUMENT',
    `no process is waiting to join as ${name}: first start it on an empty directory with \`${start}\``,
  );
}

function planRemoval(cluster: Cluster, { id, name }: ConfiguredMember): Plan {
  const { configuration } = cluster;
  const isVoter = configuration.voters.some((voter) => voter.id === id);
  if (isVoter && configuration.voters.length === 1)
    return refused('QUORUM_AT_RISK', `${name} is the only voter and cannot be removed`);
  const barred = [...(configuration.barred ?? []).filter((one) => one !== name), name];
  const next = without(configuration, id, barred);
  const text = `${name} is removed, and its name is barred until it is added again`;
  return change(cluster, next, text, ['memberRemove', name]);
}

function planLead(cluster: Cluster, { id, name }: ConfiguredMember): Plan {
  const isVoter = cluster.configuration.voters.some((voter) => voter.id === id);
  if (!isVoter)
    return refused(
      'INVALID_ARGUMENT',
      `${name} is a learner, and only a voter can be the leader: promote it first`,
    );
  if (id === cluster.self) return { type: 'nothing', text: `${name} is already the leader`, isSettled: true };
  if (!cluster.isAwake(id))
    return refused('QUORUM_AT_RISK', `${name} is unreachable: start it, or choose another member`);
  return { type: 'lead', to: id, text: `${name} becomes the leader; the quorum is unchanged` };
}

function planPromotion(cluster: Cluster, member: ConfiguredMember): Plan {
  const { id, name } = member;
  if (cluster.configuration.voters.some((voter) => voter.id === id))
    return refused('INVALID_ARGUMENT', `${name} is already a voter`);
  if (!cluster.isAwake(id))
    return refused('QUORUM_AT_RISK', `${name} is unreachable: start it first`);
  if (!cluster.hasCaughtUp(id))
    return refused('BEHIND', `${name} has not caught up with the log yet: try again shortly`);
  if (cluster.configuration.voters.length >= VOTER_TARGETS.at(-1)!)
    return refused('INVALID_ARGUMENT', `${TOO_MANY}: ${name} remains a learner`);
  const { target, ...rest } = promoted(cluster.configuration, member);
  const isBeyond = target !== undefined && target < rest.voters.length;
  const next = {
    ...rest,
    ...(target && { target: isBeyond ? oddFrom(rest.voters.length) : target }),
  };
  const text = isBeyond
    ? `${name} becomes a voter, and the target number of voters is now ${next.target}`
    : `${name} becomes a voter`;
  return change(cluster, next, text, ['memberPromote', name]);
}

const TOO_MANY = 'more than seven voters would slow down every write';

/**
 * Plans a change of the target number of voters. The leader then promotes or demotes members
 * automatically.
 */
export function planVoters(cluster: Cluster, count: number): Plan {
  const { configuration } = cluster;
  if (!VOTER_TARGETS.includes(count))
    return refused(
      'INVALID_ARGUMENT',
      `invalid number of voters ${count}, use ${VOTER_TARGETS.join(', ')}: an even number tolerates no more failures than ` + `the odd number below it, and ${TOO_MANY}`,
    );
  const next = { ...configuration, target: count };
  return change(cluster, next, describeTarget(configuration, count), ['memberVoters', `${count}`]);
}

function describeTarget({ voters, learners }: Configuration, count: number): string {
  const missing = count - voters.length;
  if (missing === 0) return `the cluster already has ${count} voters`;
  if (missing < 0)
    return `the target is ${count} voters: ${-missing} of the current ${voters.length} become learners`;
  const waiting =
    learners.length === 0 ? 'there are no learners yet' : `current learners: ${nameAll(learners)}`;
  return `the target is ${count} voters: ${missing} more will be promoted, two at a time once they have caught up; ${waiting}`;
}

const nameAll = (members: readonly ConfiguredMember[]): string =>
  members.map(({ name }) => name).join(', ');

const oddFrom = (count: number): number => count + ((count + 1) % 2);

// ---- Joining members ----

/** Plans the response to a member's own join request. */
export function planJoin(cluster: Cluster, member: ConfiguredMember): Plan {
  const { voters, learners, removed = [], barred = [] } = cluster.configuration;
  const { id, name } = member;
  if (removed.includes(id))
    return cluster.isCommitted
      ? refused('REMOVED', removedText(name))
      : refused('BEHIND', `the removal of ${name} is not committed yet: try again`);
  if (voters.some((voter) => voter.id === id))
    return { type: 'nothing', text: `${name} is a voter`, isSettled: cluster.isCommitted };
  if (learners.some((learner) => learner.id === id)) return describeLearning(cluster, member);
  if (barred.includes(name))
    return refused(
      'DENIED',
      `${name} was removed by an operator: run \`rollcall members add ${name}\` to let it rejoin`,
    );
  return planLearner(cluster, member);
}

/** Builds the error for a member whose cluster epoch has been superseded. */
export function endedError({ generation }: History, by: History): RollcallError {
  return new RollcallError(
    'REMOVED',
    `this member belongs to generation ${generation} of its cluster, which lost its majority and was recovered ` + `without this member as generation ${by.generation}`,
  );
}

export function removedText(name: string): string {
  return `${name} was removed from the cluster, or replaced by another member`;
}

function planLearner(cluster: Cluster, member: ConfiguredMember): Plan {
  const { configuration } = cluster;
  const { voters, learners } = configuration;
  const { name, peerAddress } = member;
  for (const other of [...voters, ...learners]) {
    const isNamesake = other.name === name;
    if (!isNamesake && other.peerAddress !== peerAddress) continue;
    if (!isNamesake)
      return refused(
        'ID_IN_USE',
        cluster.isSilent(other.id)
          ? `${peerAddress} is the address of ${other.name}, which is unreachable: use another address, or remove ${other.name} ` + 'if it is permanently gone'
          : `${peerAddress} is already in use by the running member ${other.name}: use another address`,
      );
    if (!cluster.isSilent(other.id))
      return refused(
        'ID_IN_USE',
        `${name} is already a member at ${other.peerAddress}, and was recently reachable: if this process replaces it, ` + 'wait and it will take over; otherwise give this member a different name',
      );
  }
  // A learner with the same name is this member's predecessor, whose disk was wiped before it
  // caught up.
  const stale = learners.find((other) => other.name === name);
  if (stale !== undefined) return leaving(cluster, stale, `the former learner ${name} is removed`);
  if (learners.length >= LEARNERS_MAX) return planRoom(cluster);
  return change(cluster, joined(configuration, member), `${name} joins as a learner`, ['memberAdd', name]);
}

/** Frees a slot for a new learner by removing a dead one, or rejects the join. */
function planRoom(cluster: Cluster): Plan {
  const gone = cluster.configuration.learners.find(({ id }) => cluster.isSilent(id));
  if (gone !== undefined)
    return leaving(cluster, gone, `the unreachable learner ${gone.name} is removed`);
  return refused(
    'OVERLOADED',
    `the limit of ${LEARNERS_MAX} learners is reached: remove some of them first`,
  );
}

function describeLearning(cluster: Cluster, member: ConfiguredMember): Plan {
  const { id, name } = member;
  const lag = cluster.lagOf(id);
  const rest = lag === undefined ? 'it is fetching the state' : `${lag} entries remaining`;
  const former = namesakeOf(cluster, member);
  const next = former ? `, and becomes a voter once the former ${name} has been unreachable for long enough` : '';
  const text = cluster.hasCaughtUp(id)
    ? `${name} has caught up${next}`
    : `${name} is catching up: ${rest}`;
  const isSettled = cluster.hasCaughtUp(id) && former === undefined;
  return { type: 'nothing', text, isSettled: isSettled && planOwn(cluster) === undefined };
}

// ---- Automatic changes by the leader ----

/**
 * Plans the leader's next automatic change: update the address of a member that moved, demote
 * voters above the target, remove a dead voter whose replacement has caught up, or promote a
 * learner toward the target. With an odd number of voters, promotion needs two ready learners,
 * because one more voter adds no fault tolerance.
 */
export function planOwn(cluster: Cluster): Plan | undefined {
  for (const step of [planMove, planSurplus, planReady]) {
    const plan = step(cluster);
    if (plan?.type === 'change') return plan;
  }
  return undefined;
}

/**
 * Plans an address update for a member that moved. Members may have swapped addresses, so an
 * address is free once its previous owner advertises another.
 */
function planMove(cluster: Cluster): Plan | undefined {
  const { configuration } = cluster;
  const members = [...configuration.voters, ...configuration.learners];
  const placeOf = ({ id, peerAddress }: ConfiguredMember): string =>
    cluster.addressOf(id) ?? peerAddress;
  for (const member of members) {
    const address = placeOf(member);
    const isTaken = members.some((other) => other !== member && placeOf(other) === address);
    if (address === member.peerAddress || isTaken) continue;
    const text = `${member.name} has moved to ${address}`;
    return change(cluster, moved(configuration, member, address), text, [
      'memberMove',
      member.name,
    ]);
  }
  return undefined;
}

/**
 * Plans to demote a voter above the target: an unreachable one if possible, otherwise the most
 * recently added.
 */
function planSurplus(cluster: Cluster): Plan | undefined {
  const { configuration, self } = cluster;
  const { voters, target = voters.length } = configuration;
  if (voters.length <= target) return undefined;
  const others = voters.filter(({ id }) => id !== self);
  const surplus = others.findLast(({ id }) => !cluster.isAwake(id)) ?? others.at(-1)!;
  const text = `${surplus.name} becomes a learner`;
  return change(cluster, demoted(configuration, surplus), text, ['memberDemote', surplus.name]);
}

function planReady(cluster: Cluster): Plan | undefined {
  const { configuration } = cluster;
  const ready = configuration.learners.filter(
    ({ id }) => cluster.isAwake(id) && cluster.hasCaughtUp(id),
  );
  const isFree = (member: ConfiguredMember) => namesakeOf(cluster, member) === undefined;
  for (const member of ready) {
    const dead = namesakeOf(cluster, member);
    if (dead === undefined || !cluster.isSilent(dead.id)) continue;
    return leaving(cluster, dead, `the unreachable voter ${dead.name} is removed`);
  }
  const free = ready.filter(isFree);
  const count = configuration.voters.length;
  const { target = Math.max(VOTER_TARGETS[0]!, oddFrom(count)) } = configuration;
  const [next] = free;
  const isShort = count < target && (count % 2 === 0 || free.length > 1);
  if (!isShort || next === undefined) return undefined;
  const { name } = next;
  return change(cluster, promoted(configuration, next), `${name} becomes a voter`, ['memberPromote', name]);
}

function leaving(cluster: Cluster, { id, name }: ConfiguredMember, text: string): Plan {
  const next = without(cluster.configuration, id);
  return change(cluster, next, text, ['memberRemove', name]);
}

function namesakeOf(
  { configuration }: Cluster,
  { id, name }: ConfiguredMember,
): ConfiguredMember | undefined {
  return configuration.voters.find((voter) => voter.name === name && voter.id !== id);
}

// ---- Configuration changes ----

type Act = readonly [action: MembershipAct['action'], subject: string];

/**
 * Plans a configuration change, or rejects it if too few voters would be reachable for a quorum.
 * The caller fills in the actor and reason.
 */
function change(
  cluster: Cluster,
  wanted: Configuration,
  what: string,
  [action, subject]: Act,
): Plan {
  const { self } = cluster;
  const next = { ...wanted, act: { action, subject, actor: '', reason: '' } };
  const isAwake = ({ id }: ConfiguredMember) => id === self || cluster.isAwake(id);
  const awake = next.voters.filter(isAwake).length;
  const needed = quorumSize(next.voters.length);
  const effect = `${next.voters.length} voters with a quorum of ${needed}`;
  if (awake >= needed) {
    const text = `${what}: ${effect}; ${describeSurvival(next.voters.length, awake)}`;
    return { type: 'change', next, text };
  }
  const asleep = next.voters.filter((voter) => !isAwake(voter)).map(({ name }) => name);
  return refused(
    'QUORUM_AT_RISK',
    `this would leave ${effect}, but only ${awake} would be reachable: start ${asleep.join(', ')} first`,
  );
}

function addressesOf({ configuration }: Cluster): string {
  return configuration.voters.map(({ peerAddress }) => peerAddress).join(',');
}

/** Returns the configuration with the member added as a learner and its name no longer barred. */
function joined(configuration: Configuration, member: ConfiguredMember): Configuration {
  const { learners, barred = [] } = configuration;
  const next = { ...configuration, learners: [...learners, member] };
  return barring(
    next,
    barred.filter((name) => name !== member.name),
  );
}

function promoted(configuration: Configuration, { id }: ConfiguredMember): Configuration {
  const learners = configuration.learners.filter((one) => one.id !== id);
  const learner = configuration.learners.find((one) => one.id === id)!;
  return { ...configuration, learners, voters: [...configuration.voters, learner] };
}

/** Returns the configuration with the voter turned into a learner. */
function demoted(configuration: Configuration, voter: ConfiguredMember): Configuration {
  const voters = configuration.voters.filter(({ id }) => id !== voter.id);
  return { ...configuration, voters, learners: [...configuration.learners, voter] };
}

/** Returns the configuration with the member's new peer address. */
function moved(
  configuration: Configuration,
  { id }: ConfiguredMember,
  peerAddress: string,
): Configuration {
  const move = (one: ConfiguredMember) => (one.id === id ? { ...one, peerAddress } : one);
  const { voters, learners } = configuration;
  return { ...configuration, voters: voters.map(move), learners: learners.map(move) };
}

/**
 * Returns the configuration without the member. Its ID is recorded, so that it can never rejoin.
 */
function without(
  configuration: Configuration,
  id: MemberId,
  barred = configuration.barred,
): Configuration {
  const stays = (member: ConfiguredMember) => member.id !== id;
  const { voters, learners, removed = [] } = configuration;
  const members = { voters: voters.filter(stays), learners: learners.filter(stays) };
  const gone = [...removed, id].slice(-REMOVED_MEMBERS_MAX);
  return barring({ ...configuration, ...members, removed: gone }, barred);
}

function barring(configuration: Configuration, names: readonly string[] = []): Configuration {
  const { barred: _, ...rest } = configuration;
  return names.length === 0 ? rest : { ...rest, barred: names.slice(-REMOVED_MEMBERS_MAX) };
}
