/** Describes a traffic split and the risk of changing it, for the CLI and the web UI. */

import { parseFallbackPolicy, predictInstances } from '../catalog/fallback.js';
import type { ServiceVersions } from '../catalog/old-version.js';
import { isCapacity, isRoutable, omitsCanary, route } from '../catalog/routing.js';
import { formatVersionTag, getSide, type Side } from '../catalog/traffic-split.js';
import { getVersionPolicy, hasActiveVersion, withSplit } from '../catalog/version-policy.js';
import { getNewVersionShare } from '../catalog/version-summary.js';
import { inlineCommand } from '../lib/shell-quote.js';
import type { Instance } from '../model/instance.js';
import type { Split, VersionPolicy } from '../model/split.js';
import { count } from './units.js';
import { describeShare, getPoolShares } from './version-policy.js';

export interface ServiceInstances extends ServiceVersions {
  readonly service: string;
}

/** Describes the split, and the share of the calls that the servers of each version have. */
export function describeSplit({ service, instances, settings }: ServiceInstances): string[] {
  const policy = getVersionPolicy(settings.release);
  if (policy?.split === undefined)
    return [`${service}: no split`, ...describePools(instances, policy)];
  const { split } = policy;
  const pools = describePools(instances, policy);
  const deviation = describeDeviation(instances, policy, split);
  const upInstances = instances.filter(isRoutable);
  const canEnd =
    upInstances.some(isCapacity) && upInstances.every((it) => getSide(it, split) === 'new');
  return [
    `${service}: ${deviation ?? describeWeight(split)}`,
    ...(deviation === undefined || pools.length > 1 ? pools : []),
    ...(canEnd ? [`${inlineCommand`rollcall split ${service} --end`} ends the split`] : []),
  ];
}

/**
 * Says that clients without weights omit the new version, and what lists it. With an `id`, only if
 * they omit that instance.
 */
export function describeOmittedCanary(
  instances: readonly Instance[],
  policy: VersionPolicy | undefined,
  id?: string,
): string[] {
  const [{ sides }, split] = [route(instances, policy), policy?.split];
  if (sides === undefined || split === undefined || !omitsCanary(sides, split)) return [];
  if (id !== undefined && !sides.new.some((it) => it.id === id)) return [];
  const fraction = (100 * sides.new.length) / (sides.old.length + sides.new.length);
  const share = fraction > 50 ? 'above 50 %' : `of ${Math.ceil(fraction)} %`;
  return [
    `DNS A records and Consul, Eureka and ZooKeeper clients get only the ${count(sides.old.length, 'instance')} without ${formatVersionTag(split)}, which would exceed its ${split.weight} % there. They list it at a share ${share}, or beside more old instances.`,
  ];
}

function describeWeight(split: Split): string {
  return `${formatVersionTag(split)} gets ${split.weight} % of the users`;
}

/** Says where the traffic goes if a version has no server, or the weight alone would mislead. */
function describeDeviation(
  instances: readonly Instance[],
  policy: VersionPolicy,
  split: Split,
): string | undefined {
  const [name, weightText] = [formatVersionTag(split), describeWeight(split)];
  const routed = route(instances, policy);
  const { endpoints, sides, isIdle } = routed;
  if (sides !== undefined) return undefined;
  if (split.oldValues.length === 0)
    return `the split to ${name} does not apply, because it names no old version; set its weight again once that is running`;
  if (endpoints.length === 0) return `no server is UP; ${weightText} once both versions have one`;
  const newCount = endpoints.filter((it) => getSide(it, split) === 'new').length;
  if (newCount > 0 && newCount < endpoints.length) {
    const share = getNewVersionShare(routed, split);
    return `${describeShare({ version: name, weight: split.weight, share })}, because it shares the users with a version that the split does not name`;
  }
  const unused = newCount === 0 ? 'new' : 'old';
  const isUnusedUp = instances.some((it) => isRoutable(it) && getSide(it, split) === unused);
  if (isUnusedUp && getSidePercent(split, unused) === 0) return undefined;
  if (!instances.some(isCapacity))
    return `no server is UP; until one is, ${countServers(endpoints)} ${newCount > 0 ? 'with' : 'without'} ${name} serve all users; then ${weightText}`;
  if (newCount === 0)
    return `no server with ${name} is UP; until one is, the others serve all users; then ${weightText}`;
  return !instances.some((it) => isRoutable(it) && isIdle(it))
    ? `only servers with ${name} are UP; they serve all users until one of the old version is UP; then ${weightText}`
    : `servers with ${name} serve all users until one of the old version is UP; then ${weightText}`;
}

/** Returns one line for each pool that receives traffic or is idle. */
function describePools(all: readonly Instance[], policy: VersionPolicy | undefined): string[] {
  if (policy === undefined) return [];
  const shares = getPoolShares(all.filter(isRoutable), policy);
  return shares.flatMap(({ versions, percent, isIdle, instances, endpoints }) => {
    const servers = isIdle ? instances : endpoints;
    if (servers.length === 0) return [];
    const load = `${servers.length > 1 ? 'each ' : ''}with ${Number((percent / servers.length).toFixed(2))} % of the calls`;
    return `with ${versions}: ${countServers(servers)}, ${load}${isIdle ? ' (idle)' : ''}`;
  });
}

/** Formats an endpoint count: "2 servers", "3 suspects" or "2 servers and 3 suspects". */
function countServers(endpoints: readonly Instance[]): string {
  const healthyCount = endpoints.filter(isCapacity).length;
  const suspects = endpoints.length - healthyCount;
  return [
    ...(healthyCount > 0 ? [count(healthyCount, 'server')] : []),
    ...(suspects > 0 ? [count(suspects, 'suspect')] : []),
  ].join(' and ');
}

/**
 * Returns how many suspects would receive traffic in the old or new version of a split (`side`), or
 * 0 if that version has a healthy instance.
 */
export function countSuspectsIfNoneHealthy(
  { instances, suspects, settings }: ServiceInstances,
  split: Split,
  side: Side,
): number {
  // At any weight between 0 and 100, the active instances are those that serve their side.
  const release = withSplit(settings.release, { ...split, weight: 50 });
  const { versions, failOpen } = parseFallbackPolicy({ ...settings, release });
  const widest = { versions: undefined, minimumHealthy: 100, failOpen };
  const sideInstances = predictInstances({ instances, suspects }, widest).filter(
    (it) => getSide(it, split) === side && hasActiveVersion(it, versions),
  );
  return sideInstances.some(isCapacity) ? 0 : route(sideInstances).endpoints.length;
}

/** Returns a warning if a change sends more traffic to a version that has only suspects. */
export function describeSuspectRisk(
  snapshot: ServiceInstances,
  oldSplit: Split | undefined,
  newSplit: Split | undefined,
): string | undefined {
  if (newSplit === undefined) return undefined;
  const isSame =
    oldSplit !== undefined && formatVersionTag(oldSplit) === formatVersionTag(newSplit);
  for (const side of ['old', 'new'] as const) {
    // For a new split, one version gains traffic only if instances of the other version have been
    // receiving some.
    const gainsTraffic = isSame
      ? getSidePercent(newSplit, side) > getSidePercent(oldSplit, side)
      : getSidePercent(newSplit, side) > 0 &&
        route(snapshot.instances, getVersionPolicy(snapshot.settings.release)).endpoints.some(
          (instance) => getSide(instance, newSplit) !== side,
        );
    const suspects = gainsTraffic ? countSuspectsIfNoneHealthy(snapshot, newSplit, side) : 0;
    if (suspects === 0) continue;
    const sideLabel = `${side === 'new' ? 'with' : 'without'} ${formatVersionTag(newSplit)}`;
    const suspectsText = `only ${count(suspects, 'suspect')}, which may be dead`;
    return `${snapshot.service} has no healthy instance ${sideLabel}: ${suspectsText}`;
  }
  return undefined;
}

function getSidePercent({ weight }: Split, side: Side): number {
  return side === 'new' ? weight : 100 - weight;
}
