/**
 * Evaluates member health: whether each member follows the leader and, if not, why and what to do.
 * A member that responds but does not follow counts toward no majority, so it is as good as down.
 * Has no side effects.
 */
import type { MemberStatusView, MemberSummary } from '../client/index.js';
import { EXPIRY_WARNING_MS } from '../model/access.js';
import { describeSurvival, quorumSize } from '../model/membership.js';
import { isOpenToStrangers } from '../model/peer-messages.js';

/**
 * The result of contacting a member from this machine. It may say more about the local network than
 * about the member.
 */
export type Reach = 'yes' | 'refused' | 'no answer' | 'another cluster';

export interface MemberView {
  /** The member as reported by another member, or by itself. */
  readonly member: MemberSummary;
  /** The name of the member that reported `member`. */
  readonly heardBy: string;
  /** The member's own status, or undefined if it did not respond in time. */
  readonly view: MemberStatusView | undefined;
  /**
   * How far the member's clock is ahead of the local one, and the margin of error. Undefined if it
   * did not respond.
   */
  readonly clock: { readonly aheadMs: number; readonly withinMs: number } | undefined;
  readonly fromHere: Reach;
  /** The ID of a different cluster that responds at the member's address, if any. */
  readonly stranger?: string;
}

export interface Picture {
  /**
   * The status that is treated as authoritative: that of a member with a quorum, if any responds.
   */
  readonly standing: MemberStatusView;
  readonly members: readonly MemberView[];
}

export type Standing = Pick<
  MemberStatusView,
  'name' | 'leader' | 'hasQuorum' | 'clusterVersion' | 'autoUpgrade'
>;

/** The roles of a member that has recently been in contact with the leader. */
const WITH_LEADER: ReadonlySet<string> = new Set(['leader', 'follower', 'learner', 'quarantined']);

/**
 * Returns whether a member follows the current leader. If it did not respond itself, the other
 * member's report is used.
 */
export function follows({ member, view }: MemberView, { leader, hasQuorum }: Standing): boolean {
  if (leader === undefined || !hasQuorum) return false;
  if (view === undefined) return WITH_LEADER.has(member.role);
  return view.hasQuorum && view.leader === leader;
}

/** Returns whether another member reports this one as unreachable. */
function isSilent({ role }: Pick<MemberSummary, 'role'>): boolean {
  return role === 'unreachable';
}

/** Returns whether a member neither responds itself nor is reachable by the reporting member. */
export function isAbsent({ member, view }: MemberView): boolean {
  return view === undefined && isSilent(member);
}

const SOUND = 'ok';

/**
 * Returns whether a member's disk is healthy. An absent member passes, because it is already
 * flagged as absent.
 */
export function isSound(row: MemberView): boolean {
  const { disk } = row.view ?? row.member;
  return isAbsent(row) || disk === SOUND || disk === '';
}

/**
 * Returns the number of committed entries that a member has not applied, or undefined if it is
 * unknown.
 */
export function behindOf(row: MemberView, all: readonly MemberView[]): number | undefined {
  if (isAbsent(row)) return undefined;
  const committed = Math.max(...all.map(({ member, view }) => (view ?? member).commitIndex));
  return Math.max(0, committed - (row.view ?? row.member).appliedIndex);
}

/**
 * Formats a member's lag. It is "all" for a member that has applied nothing, because revisions need
 * not start at 1.
 */
export function describeBehind(row: MemberView, all: readonly MemberView[]): string {
  const behind = behindOf(row, all);
  return behind && (row.view ?? row.member).appliedIndex === 0 ? 'all' : `${behind ?? ''}`;
}

const votersOf = (all: readonly MemberView[]) => all.filter(({ member }) => member.voter);

const countFollowing = (standing: Standing, all: readonly MemberView[]) =>
  all.filter((row) => follows(row, standing)).length;

/**
 * Returns whether a quorum has just confirmed the leader although fewer voters reported following
 * it, because some responded too slowly.
 */
export function isHalfTold(standing: Standing, all: readonly MemberView[]): boolean {
  const voters = votersOf(all);
  return standing.hasQuorum && countFollowing(standing, voters) < quorumSize(voters.length);
}

/** Formats how many members follow the leader, such as "3 of 3 members follow r1". */
export function describeFollowing(standing: Standing, all: readonly MemberView[]): string {
  const following = isHalfTold(standing, all)
    ? `at least ${quorumSize(votersOf(all).length)}`
    : countFollowing(standing, all);
  return `${following} of ${all.length} members follow ${standing.leader}`;
}

/**
 * Returns whether so many voters report no quorum that none can exist. Otherwise the members that
 * did not respond may have one.
 */
export function isWithoutQuorum(standing: Standing, all: readonly MemberView[]): boolean {
  const voters = votersOf(all);
  const lacking = voters.filter(({ view }) => view?.hasQuorum === false);
  return !standing.hasQuorum && lacking.length >= quorumSize(voters.length);
}

/**
 * Describes the cluster's current failure tolerance, the target number of voters if it differs, and
 * any non-voting members.
 */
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
    ...(isOther ? [`${voters.length} voters, target ${targetVoters}`] : []),
    ...(learners.length > 0 ? [`non-voting: ${learners.join(', ')}`] : []),
  ].join('; ');
}

function describeWrites(standing: Standing, all: readonly MemberView[]): string {
  const voters = votersOf(all);
  if (isHalfTold(standing, all)) return 'writes are available; too few members responded to determine the failure tolerance';
  if (standing.hasQuorum) return describeSurvival(voters.length, countFollowing(standing, voters));
  const answering = voters.filter((row) => !isAbsent(row)).length;
  const told = `${answering} of ${voters.length} voters respond${answering === 1 ? 's' : ''}`;
  if (!isWithoutQuorum(standing, all)) return `no writes through ${standing.name}: ${told}`;
  return answering < quorumSize(voters.length)
    ? `no writes: ${told}`
    : `no writes: ${told}, and they have no leader`;
}

/** Describes the running builds, the cluster version, and what prevents it from being raised. */
export function describeVersion(
  { clusterVersion, autoUpgrade }: Standing,
  views: readonly MemberView[],
): string {
  const builds = new Set(views.flatMap(({ member }) => member.version || []));
  const text = [[...builds].sort().join(' and '), `cluster version ${clusterVersion}`].join(', ');
  const isKnown = ({ member }: MemberView) => member.maxSupportedVersion > clusterVersion;
  // Worth knowing before an upgrade: an automatic raise silently removes the option to downgrade.
  const alone = autoUpgrade ? ', raised automatically' : '';
  if (!views.some(isKnown)) return `${text}${alone}`;
  const behind = views.filter((row) => !isKnown(row)).map(({ member }) => member.name);
  if (behind.length === 0)
    return autoUpgrade
      ? `${text}, about to be raised`
      : `${text}; all members support the next version: \`rollcall upgrade\` raises it, after which no member can be downgraded`;
  return `${text} until these members are upgraded too: ${behind.join(', ')}${alone}`;
}

/** Describes a member's current role in a word or two. */
export function describeRole({ member, view }: MemberView): string {
  if (view === undefined) return isSilent(member) ? 'no response' : member.role;
  if (member.role === 'learner' && view.leader !== undefined) return `learner of ${view.leader}`;
  if (member.role !== 'follower') return member.role;
  return view.leader === undefined ? 'no leader' : `follows ${view.leader}`;
}

export interface Trouble {
  /** The problem, as a phrase that follows the member's name. */
  readonly what: string;
  readonly hint: string;
}

/**
 * Describes why a member does not follow the leader and what to do, in one sentence. Returns
 * undefined if there is no problem.
 */
export function troubleOf(row: MemberView, standing: Standing): string | undefined {
  const trouble = troubleIn(row, standing);
  return trouble && `${row.member.name} ${trouble.what}: ${trouble.hint}`;
}

export function troubleIn(row: MemberView, standing: Standing): Trouble | undefined {
  const { member } = row;
  if (isAbsent(row)) return troubleOfAbsent(row, standing);
  if (row.view !== undefined && !follows(row, standing))
    return { what: 'responds, but does not follow the leader', hint: adviseAstray(member) };
  if (member.role !== 'quarantined') return undefined;
  return {
    what: 'is in quarantine',
    hint: 'wait until it has fetched the state from the leader',
  };
}

/**
 * Returns the issue for an absent member. The hints never suggest stopping a process that may be
 * working.
 */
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
  const what = `is not responding to ${heardBy}`;
  if (stranger !== undefined) {
    const hint =
      `a member of another cluster, ${stranger}, is running at ${address}; do not stop either until you know which is in use: ` + `\`rollcall status --endpoints ${address}\` shows the other cluster`;
    return { what, hint };
  }
  if (fromHere === 'refused')
    return {
      what: `${what}, although it is running`,
      hint: 'it rejected this request, so it is alive: leave it running, and check its log and the network between the members',
    };
  return { what, hint: hasQuorum ? REVIVE : LOOK_FIRST };
}

const REVIVE =
  'check its log and restart it, even if its process is still running; if its disk is lost, start it on an empty directory with --join';
/**
 * The hint for when there is no quorum. The reporting member may itself be partitioned, and the
 * unreachable ones may be working.
 */
const LOOK_FIRST =
  'check on its machine whether it is running; if not, start it, and leave its data directory untouched';

function adviseAstray({ peerAddress, configuredAddress }: MemberSummary): string {
  if (configuredAddress === '' || peerAddress === configuredAddress) return 'see its log';
  return `it is running at ${peerAddress}, but the other members expect it at ${configuredAddress}; start it at that address`;
}

export type OpenTo = Pick<MemberSummary, 'name' | 'role' | 'peerAuth'>;

export const PROOF_REMEDY =
  'give all members certificates or a join secret, one member at a time: see docs/operations/clustering.md';

/**
 * Returns an issue if a member accepts unauthenticated peers although access rules are enforced for
 * clients.
 */
export function openPortTrouble(
  member: OpenTo,
  { accessMode }: Pick<MemberStatusView, 'accessMode'>,
): Trouble | undefined {
  if (accessMode !== 'enforce' || isSilent(member) || !isOpenToStrangers(member.peerAuth))
    return undefined;
  const what = 'lets anyone who can reach its peer port join as a member, with full access';
  return { what, hint: PROOF_REMEDY };
}

/**
 * Returns an issue if a member's certificate expires soon or has expired. `now` is in Unix
 * milliseconds.
 */
export function certificateTrouble(
  { name, certificateExpiresAt }: Pick<MemberStatusView, 'name' | 'certificateExpiresAt'>,
  now: number,
): Trouble | undefined {
  if (certificateExpiresAt === 0 || certificateExpiresAt - now > EXPIRY_WARNING_MS)
    return undefined;
  const [end] = new Date(certificateExpiresAt).toISOString().split('T');
  const what = certificateExpiresAt > now ? `expires on ${end}` : `expired on ${end}`;
  const hint = `renew it, for example with \`rollcall cert member ${name} --renew\``;
  return { what: `its certificate ${what}`, hint };
}

/** The other members keep reporting a failed member as healthy for up to this long. */
const NOTICED_WITHIN_MS = 3_000;

/**
 * Returns the reason why no member should be taken down now, or undefined if it is safe.
 * `committed` is the latest revision seen a moment ago, which every member should have applied by
 * now. `getUnresponsiveMs` returns how long the named member has not responded.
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
      return `${name} did not respond just now`;
    if (isBehind) return `${name} is catching up: ${behindOf(row, members)} entries behind`;
  }
  return undefined;
}
