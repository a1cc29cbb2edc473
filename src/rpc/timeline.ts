/** What has happened to the cluster, as members tell it. */
import type * as wire from '../gen/index.js';
import type { ClusterEvent, LogLineEvent, Movement, Share } from '../model/cluster-events.js';
import { asRevision } from '../model/ids.js';

/** One of a kind that only newer members know is left out. */
export function eventFrom({ time, crowd, leader, log }: wire.ClusterEvent): ClusterEvent[] {
  if (log !== undefined) {
    const { event, text } = log;
    return [{ type: 'log', time, level: log.level as LogLineEvent['level'], event, text }];
  }
  if (leader !== undefined) {
    const { term, leaderlessMs } = leader;
    return [{ type: 'leader', time, term, leader: leader.leader, leaderlessMs }];
  }
  return crowd === undefined ? [] : [crowdFrom(time, crowd)];
}

function crowdFrom(time: number, crowd: wire.BulkChangeEvent): ClusterEvent {
  const { movement, revision, shares, partial, ...same } = crowd;
  return {
    type: movement as Movement,
    time,
    ...same,
    revision: asRevision(revision),
    shares: shares as readonly Share[],
    isPartial: partial,
  };
}
