/**
 * Response messages with their fields narrowed to domain types. The SDK returns them, and the CLI
 * and a member's web UI format them.
 */

import type {
  AuditEntry,
  Departure,
  EventsResponse,
  MemberInfo,
  ServiceSummary as ServiceSummaryMessage,
  StatusResponse,
} from '../gen/index.js';
import type { AuditAction, DepartureReason, ValueAction } from '../model/audit-records.js';
import type { ClusterEvent } from '../model/cluster-events.js';
import type { CutOffReader } from '../model/reader-lag.js';
import type { RolloutSummary } from '../model/rollout.js';
import type { ServiceHealth } from '../model/service-health.js';
import type { VersionSummary } from '../model/split.js';

/** The status of a member and its view of the cluster. */
export interface MemberStatusView extends Omit<StatusResponse, 'leader'> {
  /** Name of the current leader, or undefined if the member knows of none. */
  readonly leader: string | undefined;
  /** Address of the responding member, as HOST:PORT. */
  readonly endpoint: string;
}

/** A cluster member, as seen by the responding member. */
export type MemberSummary = MemberInfo;

/** The recent cluster events that one member has retained. */
export interface MemberEvents extends Omit<EventsResponse, 'events'> {
  /** The events, oldest first. */
  readonly events: readonly ClusterEvent[];
}

/** A service with its instance counts and health. */
export type ServiceSummary = Omit<
  ServiceSummaryMessage,
  keyof ServiceHealth | 'rollout' | 'versions' | 'cutOffReader'
> &
  ServiceHealth & {
    /** The rollout that is in progress. */
    readonly rollout: RolloutSummary | undefined;
    /** Set if there is a split, a healthy instance is idle, or an unapproved version serves. */
    readonly versions: VersionSummary | undefined;
    /** Set if the drain wait ends before one of the service's readers has seen the drain. */
    readonly cutOffReader?: CutOffReader | undefined;
  };

/** Record of an ended registration, with the reason why the instance was deregistered. */
export interface DepartureView extends Departure {
  readonly reason: DepartureReason;
}

/** An audit log entry: an operator action that was applied. */
export interface AuditView extends Omit<AuditEntry, 'changes'> {
  /** The old and new values of a change to settings, if the client may read them. */
  readonly changes?: string | undefined;
  readonly action: AuditAction | ValueAction;
}
