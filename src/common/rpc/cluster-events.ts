/** Converts cluster events from the protobuf form that members send to the domain model. */
import type * as wire from '../gen/index.js';
import type {
  BulkChangeKind,
  ClusterEvent,
  CommonAttribute,
  LogLineEvent,
  RegionChangeEvent,
} from '../model/cluster-events.js';
import type { CheckStatus } from '../model/health-check.js';
import { asRevision } from '../model/id-types.js';
import type { PrimaryStatus } from '../model/primary.js';

/**
 * Converts one cluster event. Returns an empty array for an event type that only newer members
 * know.
 */
export function decodeClusterEvent({
  time,
  bulkChange,
  leader,
  log,
  health,
  primary,
  region,
}: wire.ClusterEvent): ClusterEvent[] {
  if (log !== undefined) {
    const { event, text } = log;
    return [{ type: 'log', time, level: log.level as LogLineEvent['level'], event, text }];
  }
  if (leader !== undefined) {
    const { term, leaderlessMs } = leader;
    return [{ type: 'leader', time, term, leader: leader.leader, leaderlessMs }];
  }
  if (health !== undefined) return [decodeHealthChangeEvent(time, health)];
  if (primary !== undefined) {
    const { service, id } = primary;
    const status = primary.status as PrimaryStatus;
    return [{ type: 'primary', time, revision: asRevision(primary.revision), service, id, status }];
  }
  if (region !== undefined) {
    const subject = { region: region.region, service: region.service };
    const change = region.change as RegionChangeEvent['change'];
    return [{ type: 'region', time, revision: asRevision(region.revision), ...subject, change }];
  }
  return bulkChange === undefined ? [] : [decodeBulkChangeEvent(time, bulkChange)];
}

function decodeHealthChangeEvent(time: number, message: wire.HealthChangeEvent): ClusterEvent {
  const { firstTime, count, service, id, check, output } = message;
  const revision = asRevision(message.revision);
  const status = message.status as CheckStatus;
  return { type: 'health', time, firstTime, revision, count, service, id, check, status, output };
}

function decodeBulkChangeEvent(time: number, bulkChange: wire.BulkChangeEvent): ClusterEvent {
  const { kind, revision, commonAttributes, partial, matches, ...unchangedFields } = bulkChange;
  return {
    type: kind as BulkChangeKind,
    time,
    ...unchangedFields,
    revision: asRevision(revision),
    commonAttributes: commonAttributes as readonly CommonAttribute[],
    isPartial: partial,
    ...(matches.length > 0 && { matches }),
  };
}
