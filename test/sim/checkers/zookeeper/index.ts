/**
 * Checks the rules specific to the ZooKeeper protocol against each client's log of requests,
 * responses and watch events.
 */
import type { Violation } from '../history.js';
import type { ZooKeeperLog } from './log.js';
import { zxidsAreMonotonic } from './monotonic-zxids.js';
import { notifiedAtMostOnce } from './notification-at-most-once.js';
import { notifiedBeforeResponse } from './notification-before-response.js';
import { responsesInOrder } from './responses-in-order.js';
import type { Rule, RuleContext } from './rules.js';
import { watchTablesAgree } from './watches-known.js';

const RULES: readonly (readonly [name: string, rule: Rule])[] = [
  ['Z1 responses in order', responsesInOrder],
  ['Z2 monotonic zxids', zxidsAreMonotonic],
  ['Z3 notified once', notifiedAtMostOnce],
  ['Z4 notified first', notifiedBeforeResponse],
  ['Z5 watches known', watchTablesAgree],
];

export function checkZooKeeperRules(
  logs: readonly ZooKeeperLog[],
  context: RuleContext,
): readonly Violation[] {
  return logs.flatMap((log) =>
    RULES.flatMap(([name, rule]) =>
      rule(log, context).map((message) => ({
        rule: name,
        text: `${log.client}, session ${log.session}, ${message}`,
      })),
    ),
  );
}
