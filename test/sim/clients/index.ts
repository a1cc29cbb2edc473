/** Factories for every kind of client program that can run against a simulated cluster. */
import type { FleetFactory } from '../interfaces.js';
import { createManagedFleet } from './managed/fleet.js';
import { createRawFleet } from './raw/fleet.js';
import { SdkFleet } from './sdk/index.js';
import { createTtlFleet } from './ttl/fleet.js';
import { createOutageFleet } from './ttl/outages.js';
import { createZooKeeperFleet } from './zookeeper/fleet.js';

export const FLEETS: readonly FleetFactory[] = [
  createRawFleet,
  (cluster) => new SdkFleet(cluster),
  createZooKeeperFleet,
  createTtlFleet,
  (cluster) => createOutageFleet(cluster, false),
];

/** The fleets of the `checks` scenario. */
export const CHECK_FLEETS: readonly FleetFactory[] = [
  createManagedFleet,
  (cluster) => createOutageFleet(cluster, true),
];

/** The fleets of the `rollouts` scenario. */
export const ROLLOUT_FLEETS: readonly FleetFactory[] = [
  (cluster) => new SdkFleet(cluster, ['viewer']),
];
