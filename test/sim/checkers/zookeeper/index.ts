/**
 * Checks the rules specific to the ZooKeeper protocol against each client's log of requests,
 * responses and watch events.
 */
import type { Violation } from '../history.js';
import { answersInOrder } from './answers-in-order.js';
import type { ZooKeeperLog } from './log.js';
import type { Known, Rule } from './rules.js';
import { toldFirst } from './told-first.js';
import { toldOnce } from './told-once.js';
import { watchesKnown } from './watches-known.js';
import { zxidsRise } from './zxids-rise.js';

const RULES: readonly (readonly [name: string, rule: Rule])[] = [
  ['Z1 answers in order', answersInOrder],
  ['Z2 zxids rise', zxidsRise],
  ['Z3 told once', toldOnce],
  ['Z4 told first', toldFirst],
  ['Z5 watches known', watchesKnown],
];

export function judgeZooKeeper(logs: readonly ZooKeeperLog[], known: Known): readonly Violation[] {
  return logs.flatMap((log) =>
    RULES.flatMap(([name, rule]) =>
      rule(log, known).map((problem) => ({
        rule: name,
        text: `${log.client}, session ${log.session}, ${problem}`,
      })),
    ),
  );
}
