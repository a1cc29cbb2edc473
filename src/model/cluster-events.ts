/** What has happened to a cluster of late, as people want to read it: much of one kind at once is one event. */

import type { DepartureReason } from './audit-records.js';
import type { Revision } from './ids.js';
import type { LogLine } from './log-buffer.js';

/**
 * joined: registered, also as a suspect that came back. lost: disconnected or expired. left:
 * deregistered or revoked. replaced: another registration took the id. suspect: timed out, and
 * served as a last resort.
 */
export type BulkChangeKind = 'joined' | 'lost' | 'left' | 'replaced' | 'suspect';

export const MOVEMENT_OF: Readonly<Record<DepartureReason, BulkChangeKind>> = {
  disconnected: 'lost',
  expired: 'lost',
  closed: 'left',
  deregistered: 'left',
  revoked: 'left',
  restored: 'left',
  replaced: 'replaced',
};

/** What instances may have in common. `member`: through which their sessions were attached. `version`: the tag. */
export const TRAITS = ['service', 'reason', 'zone', 'host', 'member', 'version'] as const;
/** One of those. */
export type AttributeName = (typeof TRAITS)[number];

/** So many of those that were looked at have this in common. */
export interface CommonAttribute {
  readonly name: AttributeName;
  readonly value: string;
  readonly count: number;
}

/** Instances that came or went together. */
export interface BulkChangeEvent {
  readonly type: BulkChangeKind;
  /** Of the first and of the last, milliseconds since 1970: stamps of the leader. */
  readonly time: number;
  readonly until: number;
  readonly revision: Revision;
  readonly count: number;
  /** The first few, as "service/id". */
  readonly names: readonly string[];
  /** Of very many, shares are those of a sample of this size. */
  readonly sample: number;
  /** The largest of each trait first. */
  readonly commonAttributes: readonly CommonAttribute[];
  /** From the record of departures, which holds the last of each service only: there may have been more. */
  readonly isPartial: boolean;
}

/** What the log of this member warned of, or reported as an error. */
export interface LogLineEvent extends LogLine {
  readonly type: 'log';
}

/** This member began to follow another leader, or to lead. */
export interface LeaderEvent {
  readonly type: 'leader';
  readonly time: number;
  readonly term: number;
  /** Name of the leader; empty: there has been none since. */
  readonly leader: string;
  /** How long there was none before. */
  readonly leaderlessMs: number;
}

/** Something that has happened to the cluster, as one member saw it. */
export type ClusterEvent = BulkChangeEvent | LeaderEvent | LogLineEvent;

/** What one member knows of the past. */
export interface Timeline {
  /** Since then it has seen everything itself. */
  readonly since: number;
  /** Oldest first. */
  readonly events: readonly (BulkChangeEvent | LeaderEvent)[];
}
