/**
 * Recent cluster events for display to operators. Many simultaneous instance changes of the same
 * kind are aggregated into one event.
 */

import type { DepartureReason } from './audit-records.js';
import type { CheckStatus } from './health-check.js';
import type { Revision } from './id-types.js';
import type { LogLine } from './log-buffer.js';
import type { PrimaryStatus } from './primary.js';
import type { ImportState } from './regions.js';

/**
 * The kind of a bulk instance change:
 * - joined: registered, including a suspect that came back.
 * - lost: disconnected or expired.
 * - left: deregistered or revoked.
 * - replaced: another registration took over the id.
 * - suspect: timed out, and is served as a last resort.
 */
export type BulkChangeKind = 'joined' | 'lost' | 'left' | 'replaced' | 'suspect';

export const CHANGE_KIND_BY_REASON: Readonly<Record<DepartureReason, BulkChangeKind>> = {
  disconnected: 'lost',
  expired: 'lost',
  closed: 'left',
  deregistered: 'left',
  revoked: 'left',
  restored: 'left',
  replaced: 'replaced',
};

/**
 * Attributes that the instances of a bulk change may have in common. `member` is the member that
 * their sessions were attached to, and `version` is the version tag.
 */
export const COMMON_ATTRIBUTE_NAMES = [
  'service',
  'reason',
  'zone',
  'host',
  'member',
  'version',
] as const;
/** The name of an attribute that the instances of a bulk change may have in common. */
export type AttributeName = (typeof COMMON_ATTRIBUTE_NAMES)[number];

/** An attribute value, and the number of sampled instances in a bulk change that have it. */
export interface CommonAttribute {
  readonly name: AttributeName;
  readonly value: string;
  readonly count: number;
}

/** A group of instances that registered or deregistered at about the same time. */
export interface BulkChangeEvent {
  readonly type: BulkChangeKind;
  /** Time of the first change in the group, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  /** Time of the last change in the group, in Unix milliseconds by the leader's clock. */
  readonly until: number;
  readonly revision: Revision;
  readonly count: number;
  /** The first few affected instances, as "service/id". */
  readonly names: readonly string[];
  /** The first few instances that match a search, as "service/id on host". */
  readonly matches?: readonly string[];
  /**
   * The number of instances from which the common attributes were computed. Very large groups are
   * sampled.
   */
  readonly sample: number;
  /** The common attributes. For each attribute, the most frequent value comes first. */
  readonly commonAttributes: readonly CommonAttribute[];
  /**
   * True if the event was rebuilt from stored deregistration records. Only the latest records of
   * each service are retained, so `count` may be too low.
   */
  readonly isPartial: boolean;
}

/**
 * A change of one health check or of an instance's maintenance mode. A failure and its recovery are
 * two events. Further changes in quick succession are merged, so a flapping check adds only one.
 */
export interface HealthChangeEvent {
  readonly type: 'health';
  /** Time of the latest change, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  readonly firstTime: number;
  /** Revision of the latest change. */
  readonly revision: Revision;
  /** The number of merged changes. */
  readonly count: number;
  readonly service: string;
  /** Empty if the event sums the changes of a service that already has several such events. */
  readonly id: string;
  /** The check's ID. Empty for maintenance mode, and if `id` is empty. */
  readonly check: string;
  /** The latest status. Maintenance mode is critical while it lasts. */
  readonly status: CheckStatus;
  /** The start of the latest output that was not passing, or of the reason for the maintenance. */
  readonly output: string;
}

/** A decision about an instance's claim to the primary role. */
export interface PrimaryChangeEvent {
  readonly type: 'primary';
  /** Time of the decision, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  readonly revision: Revision;
  readonly service: string;
  readonly id: string;
  readonly status: PrimaryStatus;
}

/** The start or the end of a service's failover to a region, or a change of a link's state. */
export interface RegionChangeEvent {
  readonly type: 'region';
  /** In Unix milliseconds by the leader's clock. */
  readonly time: number;
  readonly revision: Revision;
  readonly region: string;
  /** Empty for a change of the link. */
  readonly service: string;
  readonly change: 'failover' | 'failback' | ImportState;
}

/** A warning or error from this member's log. */
export interface LogLineEvent extends LogLine {
  readonly type: 'log';
}

/** A leader change observed by this member, including its own election. */
export interface LeaderEvent {
  readonly type: 'leader';
  readonly time: number;
  readonly term: number;
  /** The name of the leader. Empty if there has been no leader since this event. */
  readonly leader: string;
  /** How long the cluster had no leader before this event, in milliseconds. */
  readonly leaderlessMs: number;
}

/** Returns a key that is equal for events of the same check of the same instance. */
export function getHealthEventKey({
  service,
  id,
  check,
}: Pick<HealthChangeEvent, 'service' | 'id' | 'check'>): string {
  return `${service}/${id}/${check}`;
}

/** A cluster event as observed by one member. */
export type ClusterEvent =
  | BulkChangeEvent
  | HealthChangeEvent
  | PrimaryChangeEvent
  | RegionChangeEvent
  | LeaderEvent
  | LogLineEvent;

/** The recent cluster events that one member knows of. */
export interface RecentEvents {
  /** The time since which this member has observed all events itself. */
  readonly since: number;
  /** The events, oldest first. */
  readonly events: readonly Exclude<ClusterEvent, LogLineEvent>[];
}

/** Returns whether an instance timed out or disconnected, rather than being stopped on purpose. */
export function isLoss({
  reason,
}: {
  readonly reason: keyof typeof CHANGE_KIND_BY_REASON;
}): boolean {
  return CHANGE_KIND_BY_REASON[reason] === 'lost';
}

/**
 * Like `isLoss`, and also true for an instance of a backup that has not returned after the restore,
 * and for one whose credential was revoked or has expired. Both may be intended, so they count only
 * in a service that is left empty.
 */
export function isPossibleLoss(departure: Parameters<typeof isLoss>[0]): boolean {
  return isLoss(departure) || departure.reason === 'restored' || departure.reason === 'revoked';
}
