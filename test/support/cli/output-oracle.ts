/**
 * An oracle for CLI output. It lists every sentence that the CLI may print, each with the condition
 * under which it is true. An unlisted sentence fails like a false one, because its truth has never
 * been considered.
 */

/** The actual cluster state that a test has set up. */
export interface ClusterTruth {
  readonly name: string;
  /** Whether a majority of the members can communicate. */
  readonly hasQuorum: boolean;
  /**
   * The members that can communicate with r1, the member that the CLI queries, including r1 itself.
   * Empty if r1 hangs.
   */
  readonly reachableMembers: readonly string[];
  /** Whether the leader has so little CPU that it intermittently loses its quorum. */
  readonly isLeaderStarved?: boolean;
  /** The members whose process is running, whether or not the others can reach it. */
  readonly running: readonly string[];
  /** Whether the output says that it is a member's last state. */
  readonly isMarkedStale?: boolean;
}

type TruthCondition = (truth: ClusterTruth, ...groups: string[]) => boolean;

const areAllReachable = ({ reachableMembers }: ClusterTruth) => reachableMembers.length === 3;
const hasMajority = ({ reachableMembers }: ClusterTruth) => reachableMembers.length >= 2;
const isCutOff = (truth: ClusterTruth) => truth.isLeaderStarved === true || !hasMajority(truth);
const isQuorumLost = ({ hasQuorum, isLeaderStarved }: ClusterTruth) =>
  isLeaderStarved === true || !hasQuorum;
const always = () => true;
const isMissing: TruthCondition = ({ reachableMembers }, member) =>
  !reachableMembers.includes(member!);
const isOperational: TruthCondition = (truth) => truth.hasQuorum && hasMajority(truth);
const isOperationalOrStale: TruthCondition = (truth) => truth.isMarkedStale || isOperational(truth);
const splitNames = (text: string) => text.split(', ');

/**
 * Each sentence pattern with its truth condition. If several patterns match, the first one applies.
 */
const SENTENCES: readonly (readonly [RegExp, TruthCondition])[] = [
  // Output of `rollcall status`.
  [
    /^quorum +yes, (at least )?(\d) of 3 members follow (r\d)$/,
    (truth, atLeast, n, leader) =>
      hasMajority(truth) &&
      truth.reachableMembers.includes(leader!) &&
      (atLeast
        ? Number(n) <= truth.reachableMembers.length
        : Number(n) === truth.reachableMembers.length),
  ],
  [/^quorum +NO, \d of 3 members responds?$/, isQuorumLost],
  [
    /^quorum +NO at (r\d), (\d) of 3 members responds?$/,
    (truth, _member, n) => isCutOff(truth) && Number(n) === truth.reachableMembers.length,
  ],
  [/^(?:failures +|warning +)?survives 1 member failure$/, areAllReachable],
  [
    /^(?:failures +|warning +)?one more failure stops writes$/,
    ({ reachableMembers }) => reachableMembers.length === 2,
  ],
  [
    /^(?:failures +|broken +)no writes through r1: (\d) of 3 voters responds?$/,
    (truth, n) => isCutOff(truth) && Number(n) === truth.reachableMembers.length,
  ],
  [/^(?:failures +|broken +)no writes: /, isQuorumLost],
  [/^(?:failures +|warning +)?writes are available; /, hasMajority],
  [/^version +\S+, cluster version \d+$/, always],
  [/^(NAME|ID) +(ADDRESS|STATE) /, always],
  [/^(r\d) +\S+:8655 +no response /, isMissing],
  [
    /^(r\d) +\S+:8655 +(?:leader|follower|follows r\d|candidate|no leader) +\d+ .*(?:no response|yes)$/,
    ({ reachableMembers }, member) => reachableMembers.includes(member!),
  ],
  // Messages about an unreachable member or a missing quorum.
  [/^(?:error: |broken +)(r\d):? is not responding to r\d(?:$|: )/, isMissing],
  [/^(r\d) is not responding to r\d: /, isMissing],
  [/^error: r1 has no quorum, so writes and consistent reads are unavailable/, isCutOff],
  [/^error: (?:NO_QUORUM: )?no quorum at r1(?:, r\d)?: r1.* (?:has|have) no leader/, isCutOff],
  [/^error: (?:NO_QUORUM: )?no quorum: /, isQuorumLost],
  // The member's own error, which the CLI prints if its survey of the members times out.
  [/^error: NO_QUORUM: timed out waiting for a leader with a quorum$/, isCutOff],
  // Findings of `rollcall doctor` that are based on measurements.
  [
    /^warning +(r\d): (?:a small synced write takes|its machine has|it has been overloaded for|its event loop was blocked for) /,
    ({ reachableMembers }, member) => reachableMembers.includes(member!),
  ],
  [
    /^broken +(r\d): (?:a small synced write takes|a test write to its disk failed:|its event loop was blocked) /,
    ({ reachableMembers }, member) => reachableMembers.includes(member!),
  ],
  [/^warning +(r\d): its machine could not be diagnosed: .*timed out after/, always],
  [/^warning +no machine could be diagnosed: .*timed out after/, always],
  [
    /^ok +on ([r\d, ]+): /,
    ({ reachableMembers }, member) =>
      splitNames(member!).every((name) => reachableMembers.includes(name)),
  ],
  [
    /^ok +(.*)$/,
    (truth, checks) =>
      areAllReachable(truth) || !/quorum|members|ports|disk|files|memory|load/.test(checks!),
  ],
  [/^(\d) (?:of 3 )?members diagnosed(?:, without ([r\d, ]+))?: \d+ findings?$/, always],
  // Output of `rollcall why`.
  [/^web\/here receives traffic\.$/, isOperationalOrStale],
  [/^It is registered: UP at 10\.0\.0\.7:80, last written .*; no session\.$/, isOperationalOrStale],
  [
    /^Nothing checks it: without a session or a check, an instance stays UP even/,
    isOperationalOrStale,
  ],
  [/^web\/gone receives no traffic, because it is not registered\.$/, isOperationalOrStale],
  [/^It left .*: .*(?:operator|hand|deregister|removed)/, isOperationalOrStale],
  [
    /^(?:It was at 10\.0\.0\.8:80|For other events at that time|Hint: |The cluster records the last \d+ departures of web)/,
    isOperationalOrStale,
  ],
  [/^STALE: this is the last state of r1, confirmed \S+ ago$/, isCutOff],
  // Output of `rollcall sessions`.
  [/^0x\S+ +attached +r\d .*rollcall lock pid \d+ on /, isOperational],
  // Output of `rollcall lock`.
  [/^ran$/, isOperational],
  [/^rollcall: waiting for \/locks\/\S+, held by rollcall lock /, isOperational],
  [/^error: \/locks\/held was not acquired immediately: another process holds it$/, isOperational],
  // Timeouts, which claim nothing about the cluster state.
  [
    /^error: no member responded in time at 10\.80\.0\.5:8655(?:$|: it accepts connections)/,
    always,
  ],
  [/^error: TIMEOUT: timed out waiting to acquire \/locks\/\S+/, always],
  [/^error: (?:TIMEOUT: )?.*request timed out after \d+ ms/, always],
];

const DESTRUCTIVE_ADVICE = /restart it|empty directory|lost, start/;

/** Returns the output lines that are false, harmful, or not covered by any known pattern. */
export function findFalseSentences(text: string, cluster: ClusterTruth): string[] {
  const truth = { ...cluster, isMarkedStale: /^STALE: /m.test(text) };
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  return lines.flatMap((line) => {
    const harmfulAdvice = findHarmfulAdvice(line, text, truth);
    if (harmfulAdvice.length > 0 || /^ *hint: /.test(line)) return harmfulAdvice;
    for (const [pattern, isTrue] of SENTENCES) {
      const match = pattern.exec(line);
      if (match !== null) return isTrue(truth, ...match.slice(1)) ? [] : [`false: ${line}`];
    }
    return [`unknown sentence: ${line}`];
  });
}

/** Flags advice to restart or wipe a member that is actually running. */
function findHarmfulAdvice(line: string, text: string, { running }: ClusterTruth): string[] {
  if (!DESTRUCTIVE_ADVICE.test(line)) return [];
  const namedMember = /(r\d):? is not responding/.exec(text)?.[1];
  return namedMember === undefined || running.includes(namedMember) ? [`harmful: ${line}`] : [];
}
