/** The instances of each of Consul's nodes. A node's list keeps its identity until it changes. */
import { diffLists } from '../../common/catalog/list-diff.js';
import {
  effectiveInstances,
  memoizeByService,
  route,
  type WeightFormat,
} from '../../common/catalog/routing.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Steps } from '../../common/lib/time/time-slicing.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { toHostKey } from '../../common/model/hosts.js';
import type { Instance } from '../../common/model/instance.js';
import { compareByCreation } from '../../common/model/node.js';
import {
  type Catalog,
  type CatalogChange,
  createCatalogIndex,
} from '../api/cache/catalog-index.js';
import { getConsulServiceData } from './metadata.js';
import { type ListedInstance, toNodeName } from './nodes.js';

export type InstanceList = readonly ListedInstance[];

/** By `toNodeKey`, in unspecified order. */
export type NodeIndex = ReadonlyMap<string, InstanceList>;

/**
 * Caps the instance weights computed for a traffic split at 256, because consul-template setups
 * pass them on to HAProxy, which accepts no more.
 */
const WEIGHTS = { maxWeight: 256, listsWorkers: true };

const withEffectiveWeight = memoizeWeak(
  (instance: Instance): ListedInstance => ({ ...instance, showsEffectiveWeight: true }),
);

const isFromConsul = (instance: Instance) => getConsulServiceData(instance) !== undefined;

/**
 * Applies the routing rule. Consul registrations show their weights as written, unless a traffic
 * split scales them, or the list has instances of other protocols, whose weights have another unit.
 */
const createRouter = (format: WeightFormat) =>
  memoizeByService((instances, versions): readonly ListedInstance[] => {
    const routed = effectiveInstances(instances, versions, format);
    const isScaled = versions !== undefined && route(instances, versions).sides !== undefined;
    if (!isScaled && routed.every(isFromConsul)) return routed;
    return routed.map((instance) =>
      isFromConsul(instance) ? withEffectiveWeight(instance) : instance,
    );
  });

/**
 * Omits a canary that Traefik, fabio and Spring would call too often, because they ignore weights.
 * The lists of checks omit it too, because the first two read a service again only if those change.
 */
export const routeInstances = createRouter({ ...WEIGHTS, hasUnweightedClients: true });

/** Like `routeInstances`, but with a canary of any share. */
export const routeForMonitor = createRouter(WEIGHTS);

/** Like `routeInstances`, but marks the instances that it omits, because their nodes still exist. */
const routeWithIdle = memoizeByService((instances, versions): InstanceList => {
  const routed = routeInstances(instances, versions);
  if (routed.length === instances.length) return routed;
  const byId = new Map(routed.map((instance) => [instance.id, instance]));
  return instances.map((instance) => byId.get(instance.id) ?? { ...instance, isIdle: true });
});

function listService({ services, versionPolicies }: Catalog, name: string): InstanceList {
  return routeWithIdle(services.get(name) ?? [], versionPolicies.get(name));
}

export function toNodeKey(instance: Instance): string {
  return toHostKey(toNodeName(instance));
}

/** Orders the entries of `_hosts` first, and the others by service and registration. */
export function compareOnNode(a: Instance, b: Instance): number {
  if (a.service === b.service) return compareByCreation(a, b);
  return Number(isHostEntry(b)) - Number(isHostEntry(a)) || (a.service < b.service ? -1 : 1);
}

function* updateNodes(index: NodeIndex, { before, after, names }: CatalogChange): Steps<NodeIndex> {
  /** Routing may copy an instance, so a removal is matched by service and ID. */
  const removedIds = new Map<string, ReadonlySet<string>>();
  /** The instances that each changed node gains. */
  const additions = new Map<string, ListedInstance[]>();
  const markChanged = (instance: Instance) => {
    const key = toNodeKey(instance);
    return additions.get(key) ?? additions.set(key, []).get(key)!;
  };
  for (const name of names) {
    const { removed, added } = diffLists(listService(before, name), listService(after, name));
    if (removed.length > 0) removedIds.set(name, new Set(removed.map(({ id }) => id)));
    for (const instance of removed) yield markChanged(instance);
    for (const instance of added) yield markChanged(instance).push(instance);
  }
  const nodes = new Map(index);
  // Keys that are inserted in order are cheap for readers to sort.
  for (const key of [...additions.keys()].sort()) {
    const kept = index.get(key)?.filter(({ service, id }) => !removedIds.get(service)?.has(id));
    const instances = (kept ?? []).concat(additions.get(key)!).sort(compareOnNode);
    if (instances.length > 0) nodes.set(key, instances);
    else nodes.delete(key);
    yield;
  }
  return nodes;
}

export const getNodeIndex = createCatalogIndex<NodeIndex>(new Map(), updateNodes);
