/**
 * What the command may say, sentence by sentence, each with what must be true for it. A sentence that stands here nowhere is
 * as bad as a false one: nobody has thought of whether it can be.
 */

/** What a test has made so. */
export interface World {
  readonly name: string;
  /** A majority of the members works together. */
  readonly hasQuorum: boolean;
  /** Members that work together with r1, which is asked; none: it hangs. */
  readonly withAsked: readonly string[];
  /** The leader has so little of a processor that no majority follows it for moments. */
  readonly isFaltering?: boolean;
  /** Members that run, whatever the others hear of them. */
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

/** Of several that fit the first counts. */
const SENTENCES: readonly (readonly [RegExp, Judge])[] = [
  // status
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
  // What stands in the way of a member
  [/^(?:error: |broken +)(r\d):? does not answer r\d(?:$|: )/, isMissing],
  [/^(r\d) does not answer r\d: /, isMissing],
  [/^error: r1 has no quorum, so there are no writes/, isCutOff],
  [/^error: (?:NO_QUORUM: )?no quorum at r1(?:, r\d)?: r1.* of no leader/, isCutOff],
  [/^error: (?:NO_QUORUM: )?no quorum: /, isLost],
  // doctor, of what is measured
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
  // why
  [/^web\/here is registered: UP at 10\.0\.0\.7:80, for .*; static\.$/, works],
  [/^web\/gone is not registered\.$/, works],
  [/^It left .*: .*(?:operator|hand|deregister|removed)/, works],
  [/^(?:It was at 10\.0\.0\.8:80|What else happened then|Advice: |The record of web keeps)/, works],
  // sessions
  [/^0x\S+ +attached +r\d .*rollcall lock pid \d+ on /, works],
  // lock
  [/^ran$/, works],
  [/^rollcall: waiting for \/locks\/\S+, held by rollcall lock /, works],
  [/^error: \/locks\/held was not acquired at once: another process holds it$/, works],
  // Nothing is said of the world
  [
    /^error: no member has answered in time at 10\.80\.0\.5:8655(?:$|: it accepts connections)/,
    always,
  ],
  [/^error: TIMEOUT: \/locks\/\S+ was not acquired in time/, always],
  [/^error: (?:TIMEOUT: )?.*not answered within \d+ ms/, always],
];

const DISTURBING = /restart it|empty directory|lost, start/;

/** False sentences, and those that nobody has thought of. */
export function falseIn(text: string, world: World): string[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  return lines.flatMap((line) => {
    const harm = harmIn(line, text, world);
    if (harm.length > 0 || /^ *hint: /.test(line)) return harm;
    for (const [pattern, judge] of SENTENCES) {
      const found = pattern.exec(line);
      if (found !== null) return judge(world, ...found.slice(1)) ? [] : [`false: ${line}`];
    }
    return [`never thought of: ${line}`];
  });
}

/** Who works must not be ended on our word. */
function harmIn(line: string, text: string, { running }: World): string[] {
  if (!DISTURBING.test(line)) return [];
  const named = /(r\d):? does not answer/.exec(text)?.[1];
  return named === undefined || running.includes(named) ? [`harmful: ${line}`] : [];
}
