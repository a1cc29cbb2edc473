/** The changes to one service within the last hour, as a member has recorded them. */
import type { BulkChangeKind } from './cluster-events.js';
import type { TreeEvent } from './event.js';
import type { Revision } from './id-types.js';
import type { Rollout } from './rollout.js';

/** The instances that joined, left or were replaced within one minute. */
export interface InstanceChanges {
  /** Time of the first change, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  readonly count: number;
}

export type RolloutStep = Pick<Rollout, 'split' | 'state' | 'steps' | 'reason'> & {
  readonly time: number;
  readonly revision: Revision;
};

/** A write at or below `/config/NAME` or `/kv/config/NAME`. */
export interface ConfigChange extends Pick<TreeEvent, 'type' | 'path' | 'revision'> {
  readonly time: number;
}

export interface ServiceMinute {
  /** Start of the minute, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  /** The change in the number of registered instances over the minute. */
  readonly netChange: number;
  /** The change in the number of UP instances over the minute. */
  readonly upChange: number;
  /** The lowest value that `upChange` had within the minute. It is 0 or negative. */
  readonly lowestUpChange: number;
  /** The last changes to the service's configuration. */
  readonly configChanges: readonly ConfigChange[];
  readonly changes: { readonly [Kind in BulkChangeKind]?: InstanceChanges };
  /** A sample of the version tags of the instances that registered. */
  readonly versions: readonly string[];
  /** A sample of the version tags of instances that left, and had registered before this minute. */
  readonly earlierVersions: readonly string[];
  /** The revision of the first change. */
  readonly revision: Revision;
  readonly rolloutSteps: readonly RolloutStep[];
}

export interface ServiceHistory {
  /** The time since which the record is complete, in Unix milliseconds. */
  readonly since: number;
  /** The current number of registered instances. */
  readonly instances: number;
  /** The current number of UP instances. */
  readonly up: number;
  /** The time since which changes of `up` are recorded. A service is counted on first request. */
  readonly upCountedSince: number;
  /** The minutes in which the service changed, oldest first. */
  readonly minutes: readonly ServiceMinute[];
}
