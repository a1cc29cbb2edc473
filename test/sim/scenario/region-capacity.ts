/**
 * Derives from the ground truth which regions may receive a service's traffic. A region's capacity
 * is a range, because the cluster may or may not have noticed a recent change.
 */
import { hasNamesake, mayLookHealthy, outranksStaleCopies } from './exceptions.js';
import { isCandidate, isListed, isServing } from './invariants.js';
import type { Region } from './scenario.js';
import type { Server, Service } from './truth/servers.js';
import { PROPAGATION_MS } from './truth/timing.js';
import type { Truth } from './truth/truth.js';

/** The least and the greatest number of healthy endpoints that the cluster can count. */
export interface Capacity {
  readonly region: Region;
  readonly min: number;
  readonly max: number;
}

/** Returns false only if a settled cluster must know that the server is unhealthy or drained. */
export function mayBeUp(truth: Truth, server: Server): boolean {
  if (hasNamesake(truth, server) || server.reuse !== undefined) return true;
  if (server.hasLeft || truth.drains.getServerState(server) === 'drained') return false;
  return !truth.hasBeen(server, 'gone', 'failing', 'silent') || mayLookHealthy(truth, server);
}

function listActive(truth: Truth, service: Service): Server[] {
  const versions = truth.getVersions(service);
  return service.servers.filter((it) => isServing(truth, it) && versions.isActive(it));
}

function countPossiblyActive(truth: Truth, service: Service): number {
  const versions = truth.getVersions(service);
  const applies = listActive(truth, service).some(({ version }) => versions.idlesOthers(version));
  const isIdle = (server: Server) =>
    versions.isInactive(server) &&
    isListed(truth, server) &&
    (applies || (versions.approved ?? server.version) !== server.version);
  return service.servers.filter((server) => mayBeUp(truth, server) && !isIdle(server)).length;
}

/** Returns whether the server is on the side of a split that other regions do not call. */
export function hasSmallerShare(truth: Truth, { service, version }: Server): boolean {
  const { split } = truth.getVersions(service).progress;
  if (split === undefined || split.weight === 0 || split.weight === 100) return false;
  return version === split.version ? split.weight <= 50 : split.weight > 50;
}

/** Returns the servers of which a current link is certain to have healthy copies. */
export function listExported(remote: Truth, name: string): Server[] {
  return listActive(remote, remote.getService(name)).filter((it) => !hasSmallerShare(remote, it));
}

/** Returns the capacity of each of the service's regions, in order of preference. */
export function listCapacities(truth: Truth, service: Service): Capacity[] {
  return (service.settings.failover?.regions ?? [truth.region]).map((region) => {
    if (region === truth.region)
      return {
        region,
        min: listActive(truth, service).length,
        max: countPossiblyActive(truth, service),
      };
    const { state, remote } = truth.links.get(region)!;
    if (state !== 'current') return { region, min: 0, max: state === 'stale' ? 0 : Infinity };
    const max = countPossiblyActive(remote, remote.getService(service.name));
    return { region, min: listExported(remote, service.name).length, max };
  });
}

export function isPolicyChanging(truth: Truth, service: Service): boolean {
  const isRecent = truth.nowMs() < service.failoverSetAtMs + PROPAGATION_MS;
  return isRecent || service.changingSettings.has('failover');
}

/** Returns the regions that a settled cluster with a quorum may have selected. */
export function listPossibleRegions(truth: Truth, service: Service): Region[] {
  if (isPolicyChanging(truth, service)) return [truth.region, ...truth.links.keys()];
  const { failover } = service.settings;
  if (failover === undefined) return [truth.region];
  const capacities = listCapacities(truth, service);
  const possible = new Set<Region>();
  for (const needed of [failover.minimum, 1])
    for (const { region, min, max } of capacities) {
      if (max >= needed) possible.add(region);
      if (min >= needed) return [...possible];
    }
  const isLastResort = (server: Server) =>
    isCandidate(truth, server) &&
    (isListed(truth, server) || (truth.isSettled(service) && outranksStaleCopies(truth, server)));
  return [...(service.servers.some(isLastResort) ? possible.add(truth.region) : failover.regions)];
}
