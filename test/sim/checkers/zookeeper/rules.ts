/**
 * Types for the ZooKeeper protocol rules. A rule returns a message for each violation in one
 * client's log.
 */
import type { GroundTruth } from '../history.js';
import type { ZooKeeperLog } from './log.js';
import { Notices } from './notices.js';

export interface Known {
  readonly notices: Notices;
  /** All events up to this zxid must have been delivered by the end of the run. */
  readonly settled: number;
}

export type Rule = (log: ZooKeeperLog, known: Known) => readonly string[];

export function knownOf({ batches }: Pick<GroundTruth, 'batches'>, settled: number): Known {
  return { notices: new Notices(batches), settled };
}
