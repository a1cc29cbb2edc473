/**
 * An oracle for CLI output. It lists every sentence that the CLI may print, each with the condition
 * under which it is true. An unlisted sentence fails like a false one, because its truth has never
 * been considered.
 */

/** The actual cluster state that a test has set up. */
export interface World {
  readonly name: string;
  /** Whether a majority of the members can communicate. */
  readonly hasQuorum: boolean;
  /**
   * The members that can communicate with r1, the member that the CLI queries, including r1 itself.
   * Empty if r1 hangs.
   */
  readonly withAsked: readonly string[];
  /** Whether the leader has so little CPU that it intermittently loses its quorum. */
  readonly isFaltering?: boolean;
  /** The members whose process is running, whether or not the others can reach it. */
  readonly running: readonly string[];
}

type Judge = (world: World, ...found: string[]) => boolean;

const isWhole = ({ withAsked }: World) => withAsked.length === 3;
const hasMajority = ({ withAsked }: World) => withAsked.length >= 2;
const isCutOff = (world: World) => world.isFaltering === true || !hasMajority(world);
const isLost = ({ hasQuorum, isFaltering }: World) => isFaltering === true || !hasQuorum;
const always = () => true;
const isMissing: Judge = ({ withAsked }, who) => !withAsked.includes(who!);
const works: Judge = (world) => world.hasQuorum && hasMajority(world);
const names = (text: string) => text.split(', ');

/**
 * Each sentence pattern with its truth condition. If several patterns match, the first one applies.
 */
const SENTENCES: readonly (readonly [RegExp, Judge])[] = [
  // Output of `rollcall status`.
  [
    /^quorum +yes, (at least )?(\d) of 3 members follow (r\d)$/,
    (world, least, n, leader) =>
      hasMajority(world) &&
      world.withAsked.includes(leader!) &&
      (least ? Number(n) <= world.withAsked.length : Number(n) === world.withAsked.length),
  ],
  [/^quorum +NO, \d of 3 members answers?$/, isLost],
  [
    /^quorum +NO at (r\d), (\d) of 3 members answers?$/,
    (world, _who, n) => isCutOff(world) && Number(n) === world.withAsked.length,
  ],
  [/^(?:failures +|warning +)?survives the loss of one$/, isWhole],
  [
    /^(?:failures +|warning +)?one more loss stops writes$/,
    ({ withAsked }) => withAsked.length === 2,
  ],
  [
    /^(?:failures +|broken +)no writes through r1: (\d) of 3 voters answers?$/,
    (world, n) => isCutOff(world) && Number(n) === world.withAsked.length,
  ],
  [/^(?:failures +|broken +)no writes: /, isLost],
  [/^(?:failures +|warning +)?writes work; /, hasMajority],
  [/^version +\S+, cluster version \d+$/, always],
  [/^(NAME|ID) +(ADDRESS|STATE) /, always],
  [/^(r\d) +\S+:8655 +no answer /, isMissing],
  [
    /^(r\d) +\S+:8655 +(?:leader|follower|follows r\d|candidate|no leader) +\d+ .*(?:no answer|yes)$/,
    ({ withAsked }, who) => withAsked.includes(who!),
  ],
  // Messages about an unreachable member or a missing quorum.
  [/^(?:error: |broken +)(r\d):? does not answer r\d(?:$|: )/, isMissing],
  [/^(r\d) does not answer r\d: /, isMissing],
  [/^error: r1 has no quorum, so there are no writes/, isCutOff],
  [/^error: (?:NO_QUORUM: )?no quorum at r1(?:, r\d)?: r1.* of no leader/, isCutOff],
  [/^error: (?:NO_QUORUM: )?no quorum: /, isLost],
  // Findings of `rollcall doctor` that are based on measurements.
  [
    /^warning +(r\d): (?:a small write takes|its machine has|it was held up for) /,
    ({ withAsked }, who) => withAsked.includes(who!),
  ],
  [
    /^broken +(r\d): (?:a small write takes|it cannot write to its disk as it should|it was held up) /,
    ({ withAsked }, who) => withAsked.includes(who!),
  ],
  [
    /^warning +(r\d): its machine was not examined: .*(?:no answer within|not answered within)/,
    always,
  ],
  [/^warning +no machine was examined: .*(?:no answer within|not answered within)/, always],
  [
    /^ok +of ([r\d, ]+): /,
    ({ withAsked }, who) => names(who!).every((one) => withAsked.includes(one)),
  ],
  [
    /^ok +(.*)$/,
    (world, checks) =>
      isWhole(world) || !/quorum|members|ports|disk|files|memory|load/.test(checks!),
  ],
  [/^(\d) (?:of 3 )?members examined(?:, without ([r\d, ]+))?: \d+ findings?$/, always],
  // Output of `rollcall why`.
  [/^web\/here is registered: UP at 10\.0\.0\.7:80, for .*; static\.$/, works],
  [/^web\/gone is not registered\.$/, works],
  [/^It left .*: .*(?:operator|hand|deregister|removed)/, works],
  [/^(?:It was at 10\.0\.0\.8:80|What else happened then|Advice: |The record of web keeps)/, works],
  // Output of `rollcall sessions`.
  [/^0x\S+ +attached +r\d .*rollcall lock pid \d+ on /, works],
  // Output of `rollcall lock`.
  [/^ran$/, works],
  [/^rollcall: waiting for \/locks\/\S+, held by rollcall lock /, works],
  [/^error: \/locks\/held was not acquired at once: another process holds it$/, works],
  // Timeouts, which claim nothing about the cluster state.
  [
    /^error: no member has answered in time at 10\.80\.0\.5:8655(?:$|: it accepts connections)/,
    always,
  ],
  [/^error: TIMEOUT: \/locks\/\S+ was not acquired in time/, always],
  [/^error: (?:TIMEOUT: )?.*not answered within \d+ ms/, always],
];

const DISTURBING = /restart it|empty directory|lost, start/;

/** Returns the output lines that are false, harmful, or not covered by any known pattern. */
export function falseIn(text: string, world: World): string[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  return lines.flatMap((line) => {
    const harm = harmIn(line, text, world);
    if (harm.length > 0 || /^ *hint: /.test(line)) return harm;
    for (const [pattern, judge] of SENTENCES) {
      const found = pattern.exec(line);
      if (found !== null) return judge(world, ...found.slice(1)) ? [] : [`false: ${line}`];
    }
    return [`unknown sentence: ${line}`];
  });
}

/** Flags advice to restart or wipe a member that is actually running. */
function harmIn(line: string, text: string, { running }: World): string[] {
  if (!DISTURBING.test(line)) return [];
  const named = /(r\d):? does not answer/.exec(text)?.[1];
  return named === undefined || running.includes(named) ? [`harmful: ${line}`] : [];
}
