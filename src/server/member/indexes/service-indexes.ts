/**
 * Owns the service indexes of a member. The applier feeds it, and queries read each index directly.
 */
import type { Clock } from '../../../common/lib/environment.js';
import type { State } from '../../state/state-machine.js';
import { RecentEvents } from '../events/recent-events.js';
import { InstanceCounts } from './instance-counts.js';
import { KeyOutages } from './key-outages.js';
import { OmittedInstances } from './omitted-instances.js';
import { RoutingIndex } from './routing-index.js';
import { ServiceHistories } from './service-history.js';
import type { ServiceIndex } from './service-index.js';
import { VersionTracker } from './version-tracker.js';

export interface ServiceIndexesOptions {
  /** The timestamp of the last entry that the tree includes. */
  readonly time: number;
  readonly routingBytesMax?: number | undefined;
}

/** Returns each index by its name, and as `indexes` one that feeds them all. */
export function createServiceIndexes(
  state: State,
  clock: Clock,
  { time, routingBytesMax }: ServiceIndexesOptions,
) {
  const histories = new ServiceHistories(state);
  histories.reset(time);
  const byName = {
    omitted: new OmittedInstances(state),
    counts: new InstanceCounts(state, (...change) => histories.recordUpChange(...change)),
    routing: new RoutingIndex(state, routingBytesMax),
    versions: new VersionTracker(state, clock),
    histories,
    keyOutages: new KeyOutages(state, time),
    recentEvents: new RecentEvents(state, clock.wallMs()),
  };
  const all: readonly ServiceIndex[] = Object.values(byName);
  const indexes: ServiceIndex = {
    onApplied(entry) {
      for (const index of all) index.onApplied(entry);
    },
    reset(checkpointTime) {
      for (const index of all) index.reset(checkpointTime);
    },
  };
  return { ...byName, indexes };
}
