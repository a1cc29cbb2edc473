/**
 * How each member stands: whether it follows the leader, and if not, what is in its way and what helps. Pure. A
 * member that answers and does not follow is as good as dead to the cluster: it counts for no majority.
 */
import type { MemberStatusView, MemberSummary } from '../client/index.js';
import { EXPIRY_WARNING_MS } from '../model/access.js';
import { describeSurvival, quorumSize } from '../model/membership.js';
import { isOpenToStrangers } from '../model/peer-messages.js';

/** What came of asking a member from here. That may say more of our own way than of the member. */
export type Reach = 'yes' | 'refused' | 'no answer' | 'another cluster';

export interface MemberView {
  /** As another member hears it, or as it says itself. */
  readonly member: MemberSummary;
  /** Name of that other member. */
  readonly heardBy: string;
  /** What it says of itself; undefined: it did not answer in time. */
  readonly view: MemberStatusView | undefined;
  /** How far its clock is ahead of the one here, and how exactly that is known; undefined: as above. */
  readonly clock: { readonly aheadMs: number; readonly withinMs: number } | undefined;
  readonly fromHere: Reach;
  /** Id of the other cluster that answers at its address. */
  readonly stranger?: string;
}

export interface Picture {
  /** What the member says whose word counts: one with a quorum, where one answers. */
  readonly standing: MemberStatusView;
  readonly members: readonly MemberView[];
}

export type Standing = Pick<
  MemberStatusView,
  'name' | 'leader' | 'hasQuorum' | 'clusterVersion' | 'autoUpgrade'
>;

/** Roles of one that the leader has heard of lately. */
const WITH_LEADER: ReadonlySet<string> = new Set(['leader', 'follower', 'learner', 'quarantined']);

/** Where it says nothing itself, the word of the member that hears it counts. */
export function follows({ member, view }: MemberView, { leader, hasQuorum }: Standing): boolean {
  if (leader === undefined || !hasQuorum) return false;
  if (view === undefined) return WITH_LEADER.has(member.role);
  return view.hasQuorum && view.leader === leader;
}

/** By the word of another member: it was not heard of lately. */
function isSilent({ role }: Pick<MemberSummary, 'role'>): boolean {
  return role === 'unreachable';
}

/** Neither says anything itself, nor does the other member hear it. */
export function isAbsent({ member, view }: MemberView): boolean {
  return view === undefined && isSilent(member);
}

const SOUND = 'ok';

/** One that is absent has its own red word already. */
export function isSound(row: MemberView): boolean {
  const { disk } = row.view ?? row.member;
  return isAbsent(row) || disk === SOUND || disk === '';
}

/** Entries that are committed and that it has not applied; undefined: nobody knows. */
export function behindOf(row: MemberView, all: readonly MemberView[]): number | undefined {
  if (isAbsent(row)) return undefined;
  const committed = Math.max(...all.map(({ member, view }) => (view ?? member).commitIndex));
  return Math.max(0, committed - (row.view ?? row.member).appliedIndex);
}

/** `all`: it has nothing yet, and revisions need not count from 1. */
export function describeBehind(row: MemberView, all: readonly MemberView[]): string {
  const behind = behindOf(row, all);
  return behind && (row.view ?? row.member).appliedIndex === 0 ? 'all' : `${behind ?? ''}`;
}

const votersOf = (all: readonly MemberView[]) => all.filter(({ member }) => member.voter);

const countFollowing = (standing: Standing, all: readonly MemberView[]) =>
  all.filter((row) => follows(row, standing)).length;

/** A quorum has just confirmed the leader, though some of it were too slow to say so themselves. */
export function isHalfTold(standing: Standing, all: readonly MemberView[]): boolean {
  const voters = votersOf(all);
  return standing.hasQuorum && countFollowing(standing, voters) < quorumSize(voters.length);
}

/** "3 of 3 members follow r1". */
export function describeFollowing(standing: Standing, all: readonly MemberView[]): string {
  const following = isHalfTold(standing, all)
    ? `at least ${quorumSize(votersOf(all).length)}`
    : countFollowing(standing, all);
  return `${following} of ${all.length} members follow ${standing.leader}`;
}

/** So many voters say that they have no quorum that there is none. Otherwise those that are not heard may have one. */
export function isWithoutQuorum(standing: Standing, all: readonly MemberView[]): boolean {
  const voters = votersOf(all);
  const lacking = voters.filter(({ view }) => view?.hasQuorum === false);
  return !standing.hasQuorum && lacking.length >= quorumSize(voters.length);
}

/** What the cluster survives now, how many are to vote where that is not so yet, and who has no vote. */
export function describeFailures(
  standing: Standing & Pick<MemberStatusView, 'targetVoters'>,
  all: readonly MemberView[],
): string {
  const voters = votersOf(all);
  const learners = all.filter(({ member }) => !member.voter).map(({ member }) => member.name);
  const { targetVoters } = standing;
  const isOther = targetVoters > 0 && targetVoters !== voters.length;
  return [
    describeWrites(standing, all),
    ...(isOther ? [`${voters.length} voters of ${targetVoters} wanted`] : []),
    ...(learners.length > 0 ? [`${learners.join(', ')} without a vote`] : []),
  ].join('; ');
}

function describeWrites(standing: Standing, all: readonly MemberView[]): string {
  const voters = votersOf(all);
  if (isHalfTold(standing, all)) return 'writes work; not enough members have said what may fail';
  if (standing.hasQuorum) return describeSurvival(voters.length, countFollowing(standing, voters));
  const answering = voters.filter((row) => !isAbsent(row)).length;
  const told = `${answering} of ${voters.length} voters answer${answering === 1 ? 's' : ''}`;
  if (!isWithoutQuorum(standing, all)) return `no writes through ${standing.name}: ${told}`;
  return answering < quorumSize(voters.length)
    ? `no writes: ${told}`
    : `no writes: ${told}, and they have no leader`;
}

/** The builds that run, the cluster version that they write, and what keeps that from rising. */
export function describeVersion(
  { clusterVersion, autoUpgrade }: Standing,
  views: readonly MemberView[],
): string {
  const builds = new Set(views.flatMap(({ member }) => member.version || []));
  const text = [[...builds].sort().join(' and '), `cluster version ${clusterVersion}`].join(', ');
  const isKnown = ({ member }: MemberView) => member.maxSupportedVersion > clusterVersion;
  // Worth knowing before an upgrade: the way back ends without a word.
  const alone = autoUpgrade ? ', and rises by itself' : '';
  if (!views.some(isKnown)) return `${text}${alone}`;
  const behind = views.filter((row) => !isKnown(row)).map(({ member }) => member.name);
  if (behind.length === 0)
    return autoUpgrade
      ? `${text}, about to be raised`
      : `${text}; all know the next: \`rollcall upgrade\` raises it; no member can go back to an older build then`;
  return `${text} until these are upgraded too: ${behind.join(', ')}${alone}`;
}

/** What it does, in a word or two. */
export function describeRole({ member, view }: MemberView): string {
  if (view === undefined) return isSilent(member) ? 'no answer' : member.role;
  if (member.role === 'learner' && view.leader !== undefined) return `learns from ${view.leader}`;
  if (member.role !== 'follower') return member.role;
  return view.leader === undefined ? 'no leader' : `follows ${view.leader}`;
}

export interface Trouble {
  /** Said of the member. */
  readonly what: string;
  readonly hint: string;
}

/** Why it does not follow, and what helps, in one sentence; undefined when it does. */
export function troubleOf(row: MemberView, standing: Standing): string | undefined {
  const trouble = troubleIn(row, standing);
  return trouble && `${row.member.name} ${trouble.what}: ${trouble.hint}`;
}

export function troubleIn(row: MemberView, standing: Standing): Trouble | undefined {
  const { member } = row;
  if (isAbsent(row)) return troubleOfAbsent(row, standing);
  if (row.view !== undefined && !follows(row, standing))
    return { what: 'answers, but does not follow the leader', hint: adviseAstray(member) };
  if (member.role !== 'quarantined') return undefined;
  return {
    what: 'is in quarantine',
    hint: 'wait until it has fetched the state from the leader',
  };
}

/** Nobody is told to end a process that may work. */
function troubleOfAbsent(
  { member, heardBy, fromHere, stranger }: MemberView,
  { clusterVersion, hasQuorum }: Standing,
): Trouble {
  const { address, maxSupportedVersion } = member;
  if (maxSupportedVersion > 0 && maxSupportedVersion < clusterVersion) {
    const hint =
      `its build supports cluster version ${maxSupportedVersion}, and the cluster is at ${clusterVersion}; ` +
      'start it with a newer build';
    return { what: 'has stopped', hint };
  }
  const what = `does not answer ${heardBy}`;
  if (stranger !== undefined) {
    const hint =
      `a member of another cluster, ${stranger}, runs at ${address}; stop neither before you know which one is in use: ` +
      `\`rollcall status --endpoints ${address}\` shows the other`;
    return { what, hint };
  }
  if (fromHere === 'refused')
    return {
      what: `${what}, though it runs`,
      hint: 'it refuses this command, so leave it running; check the network between the members, and its log',
    };
  return { what, hint: hasQuorum ? REVIVE : LOOK_FIRST };
}

const REVIVE =
  'restart it, also when its process still runs, or see its log; if its disk is lost, start it on an empty directory with --join';
/** Whoever has no quorum may be cut off himself, and those that he does not hear may work. */
const LOOK_FIRST =
  'see on its machine whether it runs; start it if it does not, and leave its disk as it is';

function adviseAstray({ peerAddress, configuredAddress }: MemberSummary): string {
  if (configuredAddress === '' || peerAddress === configuredAddress) return 'see its log';
  return `it runs at ${peerAddress}, and the other members expect it at ${configuredAddress}; start it there`;
}

export type OpenTo = Pick<MemberSummary, 'name' | 'role' | 'peerAuth'>;

export const PROOF_REMEDY =
  'give all members certificates or a join secret, one after the other: see "Authenticate members" in docs/operations/clustering.md';

/** Of one that lets in strangers, while rules keep out clients without a role. */
export function openPortTrouble(
  member: OpenTo,
  { accessMode }: Pick<MemberStatusView, 'accessMode'>,
): Trouble | undefined {
  if (accessMode !== 'enforce' || isSilent(member) || !isOpenToStrangers(member.peerAuth))
    return undefined;
  const what = 'lets anybody join who reaches its peer port, and a member may do everything';
  return { what, hint: PROOF_REMEDY };
}

/** Of one that ends soon, or has ended. `now`: milliseconds since 1970. */
export function certificateTrouble(
  { name, certificateExpiresAt }: Pick<MemberStatusView, 'name' | 'certificateExpiresAt'>,
  now: number,
): Trouble | undefined {
  if (certificateExpiresAt === 0 || certificateExpiresAt - now > EXPIRY_WARNING_MS)
    return undefined;
  const [end] = new Date(certificateExpiresAt).toISOString().split('T');
  const what = certificateExpiresAt > now ? `ends on ${end}` : `has ended on ${end}`;
  const hint = `renew it, as with \`rollcall cert member ${name} --renew\``;
  return { what: `its certificate ${what}`, hint };
}

/** The others show a member that has died as it was until they notice: within this time. */
const NOTICED_WITHIN_MS = 3_000;

/**
 * Why no member should be taken down now; undefined: one may. `committed`: the newest revision when they were looked at
 * a moment ago, which each is to have by now. `silentMs`: for how long a member has answered nothing, by its name.
 */
export function whyNotNow(
  { standing, members }: Picture,
  committed: number,
  silentMs: (name: string) => number,
): string | undefined {
  if (!standing.hasQuorum)
    return isWithoutQuorum(standing, members) ? 'no quorum' : `${standing.name} has no quorum`;
  for (const row of members) {
    const { name } = row.member;
    const { disk, appliedIndex } = row.view ?? row.member;
    const trouble = troubleOf(row, standing);
    if (trouble !== undefined) return trouble;
    if (!isSound(row)) return `${name}: its disk is ${disk}`;
    const isBehind = appliedIndex < committed;
    if (row.view === undefined && (isBehind || silentMs(name) < NOTICED_WITHIN_MS))
      return `${name} has not answered just now`;
    if (isBehind) return `${name} is catching up: ${behindOf(row, members)} entries to go`;
  }
  return undefined;
}
