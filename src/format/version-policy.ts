/** Describes which versions of a service receive traffic and why, for the CLI and the web UI. */
import { route } from '../catalog/routing.js';
import { formatVersionTag, getNamedSide, getTagValue } from '../catalog/traffic-split.js';
import { findRetirement, getPool, getTier, type Pool } from '../catalog/version-policy.js';
import { groupBy } from '../lib/collections/group-by.js';
import type { Instance } from '../model/instance.js';
import {
  type Retirement,
  VERSION_TIERS,
  type Version,
  type VersionPolicy,
} from '../model/split.js';
import { count } from './units.js';

const LISTED_VERSIONS_MAX = 5;

export function describeVersionName(version: Version): string {
  return version.value === '' ? `no ${version.tag} tag` : formatVersionTag(version);
}

/** Formats the distinct versions of a list, such as "version=7, version=9". */
export function describeVersionNames(versions: readonly Version[]): string {
  const names = [...new Set(versions.map(describeVersionName))].sort();
  const ellipsis = names.length > LISTED_VERSIONS_MAX ? ', …' : '';
  return `${names.slice(0, LISTED_VERSIONS_MAX).join(', ')}${ellipsis}`;
}

/** Formats a retirement, such as "version=7 (3 instances replaced)". */
export function describeRetirement(retirement: Retirement): string {
  const { cause, idHashes } = retirement;
  const scope = idHashes === undefined ? '' : `${count(idHashes.length, 'instance')} `;
  return `${describeVersionName(retirement)} (${scope}${cause === 'replaced' ? 'replaced' : 'rolled back'})`;
}

/** Returns an instance's version under the tag that the policy uses. */
function getVersion(instance: Instance, policy: VersionPolicy): Version {
  const { split, approved, retired } = policy;
  const { tag = 'version' } =
    findRetirement(instance, policy) ?? split ?? approved ?? retired?.[0] ?? {};
  return { tag, value: getTagValue(instance, tag) };
}

interface InactiveStatus {
  readonly label: 'retired' | 'replaced' | 'pending';
  readonly cause: string;
}

/** Returns why the policy holds an instance back, or undefined if it is active. */
export function getInactiveStatus(
  instance: Instance,
  policy: VersionPolicy | undefined,
): InactiveStatus | undefined {
  const tier = getTier(instance, policy);
  if (policy === undefined || tier === 'active') return undefined;
  const { split, approved } = policy;
  const name = describeVersionName(getVersion(instance, policy));
  if (tier === 'rolled_back') return { label: 'retired', cause: `${name} was rolled back` };
  if (findRetirement(instance, policy))
    return { label: 'retired', cause: 'another version was promoted' };
  if (split !== undefined && getNamedSide(instance, split) !== undefined)
    return { label: tier, cause: `the split gives ${formatVersionTag(split)} ${split.weight} %` };
  const cause = `the service requires a rollout (approved: ${describeVersionName(approved!)})`;
  return { label: 'pending', cause };
}

/** Returns sentences that say why an instance is held back, and whether it has traffic anyway. */
export function describeInactive(
  instance: Instance,
  policy: VersionPolicy | undefined,
  hasTraffic: boolean,
): string | undefined {
  const status = getInactiveStatus(instance, policy);
  const effect = hasTraffic ? 'traffic only because no active instance is UP' : 'no traffic';
  return status && `It is ${status.label}: ${status.cause}. It receives ${effect}.`;
}

/** The instances of one pool, which share a percentage of the users. */
export interface PoolShare {
  readonly versions: string;
  readonly percent: number;
  readonly instances: readonly Instance[];
  /** Those of the instances that receive traffic. */
  readonly endpoints: readonly Instance[];
}

const POOLS: readonly Pool[] = ['canary', ...VERSION_TIERS];

/** Returns the share that each pool has now, which differs from a split if one has no endpoints. */
export function getPoolShares(
  all: readonly Instance[],
  policy: VersionPolicy,
): ReadonlyMap<Pool, PoolShare> {
  const toPool = (instance: Instance) => getPool(instance, policy);
  const [registered, routed] = [
    groupBy(all, toPool),
    groupBy(route(all, policy).endpoints, toPool),
  ];
  const getPercent = (pool: Pool): number => {
    if (!routed.has(pool)) return 0;
    if (routed.size === 1) return 100;
    const { weight } = policy.split!;
    return pool === 'canary' ? weight : Number((100 - weight).toFixed(2));
  };
  return new Map(
    POOLS.filter((pool) => registered.has(pool)).map((pool) => {
      const [instances, endpoints] = [registered.get(pool)!, routed.get(pool) ?? []];
      const versions = describeVersionNames(instances.map((it) => getVersion(it, policy)));
      return [pool, { versions, percent: getPercent(pool), instances, endpoints }];
    }),
  );
}
