/** Describes a traffic split and the risk of changing it, for the CLI and the web UI. */
import { route } from '../catalog/routing.js';
import { formatVersionTag, getSide, type Side } from '../catalog/traffic-split.js';
import { type Instance, isHealthy } from '../model/instance.js';
import type { Split } from '../model/split.js';
import { count } from './units.js';

interface ServiceInstances {
  readonly service: string;
  readonly instances: readonly Instance[];
  /** The instances that timed out, whether or not they are also listed in `instances`. */
  readonly suspects: readonly { readonly instance: Instance }[];
}

/**
 * Describes the split: each version's share of users, and the resulting share of calls per server.
 */
export function describeSplit(
  { service, instances }: ServiceInstances,
  split: Split | undefined,
): string[] {
  if (split === undefined) return [`${service}: no split`];
  const name = formatVersionTag(split);
  const { weight } = split;
  const { old: oldEndpoints, new: newEndpoints } = endpointsBySide(instances, split);
  const weightText = `${name} gets ${weight} % of the users`;
  if (newEndpoints.length + oldEndpoints.length === 0)
    return [`${service}: no server is UP; ${weightText} once both versions have one`];
  if (!instances.some(isHealthy) && (newEndpoints.length === 0 || oldEndpoints.length === 0))
    return [
      `${service}: no server is UP; until one is, ${countServers([...newEndpoints, ...oldEndpoints])} ${newEndpoints.length > 0 ? 'with' : 'without'} ${name} serve all users; then ${weightText}`,
    ];
  if (newEndpoints.length === 0)
    return [
      `${service}: no server with ${name} is UP; until one is, the others serve all users; then ${weightText}`,
    ];
  if (oldEndpoints.length === 0)
    return [
      `${service}: only servers with ${name} are UP; they serve all users until another server is UP; then ${weightText}`,
      `\`rollcall split ${service} --end\` ends the split`,
    ];
  const describeLoad = (share: number, servers: readonly Instance[]): string =>
    `${countServers(servers)}, ${servers.length > 1 ? 'each ' : ''}with ${Number((share / servers.length).toFixed(2))} % of the calls`;
  return [
    `${service}: ${weightText}`,
    `with ${name}: ${describeLoad(weight, newEndpoints)}`,
    `others: ${describeLoad(100 - weight, oldEndpoints)}`,
  ];
}

/**
 * Returns the endpoints of each version. For a version with no traffic, returns those that it would
 * have if it had some.
 */
function endpointsBySide(instances: readonly Instance[], split: Split) {
  const { endpoints } = route(instances, { split });
  const endpointsFor = (side: Side): readonly Instance[] => {
    const isOnSide = (instance: Instance) => getSide(instance, split) === side;
    return getSidePercent(split, side) === 0
      ? route(instances.filter(isOnSide)).endpoints
      : endpoints.filter(isOnSide);
  };
  return { old: endpointsFor('old'), new: endpointsFor('new') };
}

/** Formats an endpoint count: "2 servers", "3 suspects" or "2 servers and 3 suspects". */
function countServers(endpoints: readonly Instance[]): string {
  const healthyCount = endpoints.filter(isHealthy).length;
  const suspects = endpoints.length - healthyCount;
  return [
    ...(healthyCount > 0 ? [count(healthyCount, 'server')] : []),
    ...(suspects > 0 ? [count(suspects, 'suspect')] : []),
  ].join(' and ');
}

/**
 * Returns how many suspects (timed-out instances) would receive traffic in the old or new version
 * of a split (`side`), or 0 if that version has a healthy instance.
 */
export function countSuspectsIfNoneHealthy(
  { instances, suspects }: ServiceInstances,
  split: Split,
  side: Side,
): number {
  const allInstances = [...instances, ...suspects.map(({ instance }) => instance)];
  const sideInstances = allInstances.filter((instance) => getSide(instance, split) === side);
  if (sideInstances.some(isHealthy)) return 0;
  return new Set(route(sideInstances).endpoints.map(({ id }) => id)).size;
}

/**
 * Returns a warning if changing the traffic split sends more traffic to a version whose instances
 * have all timed out.
 */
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
        route(snapshot.instances, { split: oldSplit }).endpoints.some(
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
