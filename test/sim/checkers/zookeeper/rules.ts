/** What a rule of ZooKeeper's protocol is: what is wrong with one client's log, in words. */
import type { GroundTruth } from '../history.js';
import type { ZooKeeperLog } from './log.js';
import { Notices } from './notices.js';

export interface Known {
  readonly notices: Notices;
  /** All that has happened up to there must have been told in the end. */
  readonly settled: number;
}

export type Rule = (log: ZooKeeperLog, known: Known) => readonly string[];

export function knownOf({ batches }: Pick<GroundTruth, 'batches'>, settled: number): Known {
  return { notices: new Notices(batches), settled };
}
