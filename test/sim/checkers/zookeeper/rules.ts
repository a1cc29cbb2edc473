/**
 * Types for the ZooKeeper protocol rules. A rule returns a message for each violation in one
 * client's log.
 */
import type { GroundTruth } from '../history.js';
import { ExpectedEvents } from './expected-events.js';
import type { ZooKeeperLog } from './log.js';

export interface RuleContext {
  readonly expectedEvents: ExpectedEvents;
  /** All events up to this zxid must have been delivered by the end of the run. */
  readonly settledZxid: number;
}

export type Rule = (log: ZooKeeperLog, context: RuleContext) => readonly string[];

export function createRuleContext(
  { batches }: Pick<GroundTruth, 'batches'>,
  settledZxid: number,
): RuleContext {
  return { expectedEvents: new ExpectedEvents(batches), settledZxid };
}
