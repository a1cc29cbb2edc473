/** The features that affect routing, and the generated rows that combine each pair of them. Pure. */

/** A fact about one instance. Without any, it is healthy and local, and runs the old version. */
export type Trait =
  | 'reported_starting'
  | 'reported_draining'
  | 'reported_down'
  | 'zero_weight'
  | 'no_port'
  | 'invalid_address'
  | 'drained'
  | 'host_drained'
  | 'maintenance'
  | 'check_failed'
  | 'no_response'
  | 'no_result'
  | 'check_timeout'
  | 'host_check_failed'
  | 'session_timeout'
  | 'restored'
  | 'new_version'
  | 'remote';

export type Traits = readonly Trait[];

export interface Settings {
  readonly minimumHealthy?: number;
  readonly failOpen?: true;
  /** Percentage of traffic for the new version. */
  readonly split?: number;
  /** Whether the old version is the approved one. */
  readonly requiresRollout?: true;
  /** The cluster itself is east, and `remote` instances are in west. */
  readonly regions?: string;
}

/** One service in a settled state. */
export interface Row {
  readonly name: string;
  /** By one-letter ID, in the order of registration. */
  readonly instances: Readonly<Record<string, Traits>>;
  /** Successive changes of the settings. */
  readonly settings: readonly Settings[];
  /** Whether the cluster has lost contact with west. */
  readonly isCut: boolean;
}

interface Feature {
  readonly name: string;
  /** The traits of the instances that the feature is about, and their number; default 1. */
  readonly traits?: Traits;
  readonly count?: number;
  readonly settings?: Settings;
  readonly isCut?: true;
  /** Set if the feature takes effect only with, or only without, another healthy instance. */
  readonly hasHealthyPeer?: boolean;
}

// biome-ignore format: one row for each feature
export const FEATURES: readonly Feature[] = [
  { name: 'STARTING', traits: ['reported_starting'] },
  { name: 'DRAINING', traits: ['reported_draining'] },
  { name: 'DOWN', traits: ['reported_down'] },
  { name: 'weight 0', traits: ['zero_weight'] },
  { name: 'no port', traits: ['no_port'] },
  { name: 'invalid address', traits: ['invalid_address'] },
  { name: 'drain', traits: ['drained'] },
  { name: 'host drain', traits: ['host_drained'] },
  { name: 'maintenance', traits: ['maintenance'] },
  { name: 'failed check', traits: ['check_failed'] },
  { name: 'check without response', traits: ['no_response'] },
  { name: 'check without result', traits: ['no_result'] },
  { name: 'check timeout', traits: ['check_timeout'] },
  { name: 'failed host check', traits: ['host_check_failed'] },
  { name: 'session timeout', traits: ['session_timeout'] },
  { name: 'burst of session timeouts', traits: ['session_timeout'], count: 3, hasHealthyPeer: false },
  { name: 'minimum healthy', settings: { minimumHealthy: 75 }, hasHealthyPeer: true },
  { name: 'fail-open', settings: { failOpen: true } },
  { name: 'failing open', traits: ['check_failed'], settings: { failOpen: true, minimumHealthy: 75 } },
  { name: 'split at 0', traits: ['new_version'], settings: { split: 0 } },
  { name: 'split at 40', traits: ['new_version'], settings: { split: 40 } },
  { name: 'split at 100', traits: ['new_version'], settings: { split: 100 } },
  { name: 'required rollout', traits: ['new_version'], settings: { requiresRollout: true } },
  { name: 'restore', traits: ['restored'] },
  { name: 'region failover', traits: ['remote'], settings: { regions: 'east,west' }, hasHealthyPeer: false },
  { name: 'evacuation', traits: ['remote'], settings: { regions: 'west,east' } },
  { name: 'stale copy', traits: ['remote'], settings: { regions: 'east,west' }, isCut: true, hasHealthyPeer: false },
];

/** An instance with one of these never affects the others, so it needs no row of its own. */
const EXCLUDING_TRAITS: Traits = [
  'reported_starting',
  'reported_draining',
  'reported_down',
  'no_port',
  'invalid_address',
  'drained',
  'host_drained',
  'maintenance',
];

/** Returns whether the instance must register through Consul's API, and so has no session. */
export function isManaged(traits: Traits): boolean {
  return traits.some((trait) => ['maintenance', 'no_result', 'check_timeout'].includes(trait));
}

/** Returns whether one instance can be given all these traits. */
export function areCompatible(traits: Traits): boolean {
  const hasAny = (...others: Traits) => others.some((other) => traits.includes(other));
  return (
    new Set(traits).size === traits.length &&
    traits.filter((trait) => trait.startsWith('reported_')).length <= 1 &&
    !(hasAny('session_timeout') && isManaged(traits)) &&
    !(hasAny('restored') && hasAny('session_timeout', 'check_timeout', 'remote'))
  );
}

function listInstances({ traits, count = 1 }: Pick<Feature, 'traits' | 'count'>): Traits[] {
  return traits === undefined ? [] : Array.from({ length: count }, () => traits);
}

/**
 * On different instances, the features compete for the traffic. On the same instance, they compete
 * with a healthy peer. Of two values for one setting, the second replaces the first.
 */
function combine(first: Feature, second: Feature): Row[] {
  const pair = [first, second];
  const toRow = (suffix: string, instances: Traits[], hasPeer: boolean): Row => ({
    name: `${first.name} + ${second.name}${suffix}`,
    instances: Object.fromEntries(
      (hasPeer ? [...instances, []] : instances).map((traits, i) => ['abcdef'[i], traits]),
    ),
    settings: pair.flatMap(({ settings }) => settings ?? []),
    isCut: pair.some(({ isCut }) => isCut),
  });
  const peers = pair.map(({ hasHealthyPeer }) => hasHealthyPeer);
  const apart = toRow('', pair.flatMap(listInstances), peers.includes(true));
  const traits = first.traits && second.traits && [...first.traits, ...second.traits];
  if (traits === undefined || !areCompatible(traits)) return [apart];
  if (traits.some((trait) => EXCLUDING_TRAITS.includes(trait)))
    return [toRow('', [...pair.flatMap(listInstances), traits], false)];
  const instances = listInstances({ traits, count: first.count ?? second.count ?? 1 });
  return [apart, toRow(', on the same instance', instances, !peers.includes(false))];
}

export const PAIR_ROWS: readonly Row[] = FEATURES.flatMap((first, i) =>
  FEATURES.slice(i + 1).flatMap((second) => combine(first, second)),
);
