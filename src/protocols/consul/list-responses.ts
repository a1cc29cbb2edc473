/**
 * Builds the response bodies of Consul's list endpoints. Each body is encoded once per revision and
 * selection, and then cached. The serializers yield a piece, if only an empty one, for each instance
 * that they examine, so that the encoder lets the event loop run during a long list.
 */

import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import { withoutFailover } from '../../common/catalog/region-view.js';
import { receivesTraffic } from '../../common/catalog/routing.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { SliceTime } from '../../common/lib/time/time-slicing.js';
import { HOSTS_SERVICE, isHostEntry } from '../../common/model/host-checks.js';
import type { Instance } from '../../common/model/instance.js';
import { PRIMARY_ROLE } from '../../common/model/primary.js';
import type { Catalog } from '../api/cache/catalog-index.js';
import {
  cacheTextOnReuse,
  measureData,
  measureText,
  partCache,
  responseCache,
} from '../api/cache/response-cache.js';
import { getConsulServiceData } from '../consul-common/metadata.js';
import { routeForMonitor, routeInstances } from '../consul-common/node-index.js';
import type { ListedInstance } from '../consul-common/nodes.js';
import { createBlockSplitter } from '../http-common/list-blocks.js';
import {
  cachePart,
  encodeInSlices,
  joinLazily,
  type Piece,
  type ResponseBody,
} from '../http-common/response-body.js';
import { getSharedBody } from '../http-common/response-body-cache.js';
import type { ResponseLease } from '../http-common/response-lease.js';
import { type ConsulCheck, isPassing, toConsulChecks, toNodeChecks } from './check-entries.js';
import {
  toCatalogEntry,
  toConsulNode,
  toConsulService,
  toConsulTags,
  toNodeMeta,
} from './json-entries.js';
import type { InstanceSelection, Selection } from './query-options.js';

/** The fields of an entry that depend on routing. */
const ROUTED_FIELDS = ['Checks', 'Service.Weights', 'ServiceWeights'];

function toHealthEntry(instance: ListedInstance, localRegion: string) {
  const node = toConsulNode(instance, localRegion);
  return {
    Node: node,
    Service: toConsulService(instance, node.Address),
    Checks: [...toNodeChecks(instance), ...toConsulChecks(instance)],
  };
}

/**
 * An entry is retained as an object only once a filter has needed it, and as text only once a second
 * body has. The cached body serves a service that does not change.
 */
function cacheEntries(format: string, toEntry: (instance: ListedInstance) => object) {
  const key = `consul entry ${format}`;
  const getEntry = (instance: ListedInstance) => {
    const cached = responseCache.get<object>(instance, key);
    if (cached !== undefined) return cached;
    const entry = toEntry(instance);
    responseCache.set(instance, key, entry, measureData(entry));
    return entry;
  };
  const serialize = (instance: ListedInstance) => JSON.stringify(toEntry(instance));
  return { getEntry, getText: cacheTextOnReuse(`consul text ${format}`, serialize) };
}

type Entries = Readonly<Record<Endpoint, ReturnType<typeof cacheEntries>>>;

/** By the name of the local region, which changes only if an operator renames it. */
const entriesByRegion = new Map<string, Entries>();

function getEntries({ localRegion }: LocalRegion): Entries {
  return entriesByRegion.getOrInsertComputed(localRegion, () => ({
    health: cacheEntries(`health ${localRegion}`, (instance) =>
      toHealthEntry(instance, localRegion),
    ),
    catalog: cacheEntries(`catalog ${localRegion}`, (instance) =>
      toCatalogEntry(instance, localRegion),
    ),
  }));
}

export type Endpoint = 'health' | 'catalog';

export interface LocalRegion {
  /** The datacenter of the instances that are not copies. */
  readonly localRegion: string;
}

type Service = Pick<ServiceState, 'instances' | 'settings'>;

export interface NodeSelection extends Selection {
  readonly node?: string | undefined;
  /** Set if the node is the responding member, which is the agent of this machine of the client. */
  readonly machine?: string | undefined;
}

interface BodyKey extends NodeSelection, Partial<LocalRegion> {
  /** Identifies the endpoint and its other parameters. */
  readonly variant: readonly unknown[];
}

export function getBody(
  list: object,
  { variant, filter, nodeMeta, node, machine, localRegion }: BodyKey,
  time: SliceTime,
  lease: ResponseLease,
  serialize: () => Iterable<Piece>,
): Promise<ResponseBody> {
  const key = `consul ${JSON.stringify([variant, node, machine, nodeMeta, localRegion])}${filter.key}`;
  return getSharedBody(list, key, lease, (shared) => encodeInSlices(serialize(), time, shared));
}

function isUnfiltered({ filter, nodeMeta }: Selection): boolean {
  return filter.key === '' && nodeMeta.length === 0;
}

/** Identifies the cached parts of a list, so that a filter is applied only to changed blocks. */
export interface PartKey {
  readonly key: string;
  readonly cache: typeof partCache;
}

export function toPartKey(format: string, query: Selection, isKnownFormat = true): PartKey {
  const key = `consul part ${JSON.stringify([format, query.nodeMeta])}${query.filter.key}`;
  return { key, cache: isKnownFormat && isUnfiltered(query) ? partCache : responseCache };
}

export function hasNodeMeta(instance: Instance, { nodeMeta }: Selection): boolean {
  return nodeMeta.every(([key, value]) => toNodeMeta(instance)[key] === value);
}

const lowerCaseTags = memoizeWeak((instance: Instance) =>
  toConsulTags(instance).map((tag) => tag.toLowerCase()),
);

/** Yields an empty piece for each item, and returns those that pass the test. */
export function* selectLazily<Item>(items: Iterable<Item>, test: (item: Item) => boolean) {
  const selected: Item[] = [];
  for (const item of items) {
    if (test(item)) selected.push(item);
    yield '';
  }
  return selected;
}

type ServiceQuery = InstanceSelection & LocalRegion & { readonly endpoint: Endpoint };

/** Returns the body for /v1/health/service/NAME or /v1/catalog/service/NAME. */
export function serviceBody(
  service: Service,
  query: ServiceQuery,
  time: SliceTime,
  lease: ResponseLease,
): Promise<ResponseBody> {
  const variant = [query.endpoint, query.passingOnly, query.isMonitor, query.tags];
  return getBody(service.instances, { variant, ...query }, time, lease, () =>
    serializeService(service, query),
  );
}

/** A lookup with one of these tags stays in its region, or the service would have two writers. */
const PRIMARY_TAGS = [PRIMARY_ROLE, `role=${PRIMARY_ROLE}`];

/**
 * The client's selection comes before routing, so that a client that selects one version gets it
 * regardless of a traffic split. Only conditions on the result of routing come after it.
 */
function* serializeService({ instances: listed, settings }: Service, query: ServiceQuery) {
  const { endpoint, tags, passingOnly, isMonitor, filter, nodeMeta } = query;
  const selectsPrimary = tags.some((tag) => PRIMARY_TAGS.includes(tag));
  const instances = selectsPrimary ? withoutFailover(listed) : listed;
  const { getEntry, getText } = getEntries(query)[endpoint];
  const hasFilter = filter.key !== '';
  const isSelected = (instance: Instance) =>
    tags.every((tag) => lowerCaseTags(instance).includes(tag)) &&
    hasNodeMeta(instance, query) &&
    (!hasFilter || filter.matchesIgnoring(getEntry(instance), ROUTED_FIELDS));
  const selectsAll = !hasFilter && tags.length + nodeMeta.length === 0;
  const selected = selectsAll ? instances : yield* selectLazily(instances, isSelected);
  const route = isMonitor ? routeForMonitor : routeInstances;
  const routed = route(selected, getVersionPolicy(settings.release));
  const matching = hasFilter
    ? yield* selectLazily(routed, (instance) => filter.matches(getEntry(instance)))
    : routed;
  const listsAll = !passingOnly && (isMonitor || filter.selects('Checks'));
  const isListed = passingOnly ? isPassing : isListedForCallers;
  yield* jsonArray(listsAll ? matching : matching.filter(isListed), getText);
}

/**
 * Some callers, such as Spring by default, call every listed instance. One without traffic is
 * therefore listed only as Consul would list it: if it is Consul's own, and is not drained.
 */
function isListedForCallers(instance: ListedInstance): boolean {
  if (receivesTraffic(instance) || instance.isPoolMember) return true;
  return getConsulServiceData(instance) !== undefined && instance.state !== 'DRAINING';
}

/** Returns the body for /v1/health/checks/NAME: the checks of a service, but not of its nodes. */
export function serviceChecksBody(
  { instances, settings }: Service,
  query: Selection,
  time: SliceTime,
  lease: ResponseLease,
) {
  function* serialize() {
    const routed = routeInstances(instances, getVersionPolicy(settings.release));
    yield* jsonArray([routed], (list) => serializeServiceChecks(list, { ...query, state: 'any' }));
  }
  return getBody(instances, { ...query, variant: ['checks'] }, time, lease, serialize);
}

export type CheckQuery = NodeSelection & { readonly state: string };

/** The states that Consul defines. A client can name any other. */
const CHECK_STATES = ['any', 'passing', 'warning', 'critical'];

export function isSelectedCheck(check: ConsulCheck, { state, filter }: CheckQuery): boolean {
  return (state === 'any' || check.Status === state) && filter.matches(check);
}

export const getChecksPartKey = memoizeWeak((query: CheckQuery) =>
  toPartKey(`checks ${query.state}`, query, CHECK_STATES.includes(query.state)),
);

const splitInstances = createBlockSplitter((instance: Instance) => instance);

export function serializeServiceChecks(instances: readonly ListedInstance[], query: CheckQuery) {
  const serializeInstance = (instance: ListedInstance) =>
    (hasNodeMeta(instance, query) ? toConsulChecks(instance) : [])
      .filter((check) => check.ServiceID !== '' && isSelectedCheck(check, query))
      .map((check) => JSON.stringify(check))
      .join();
  const serialize = (list: readonly Instance[]) => joinLazily(list, serializeInstance, ',');
  if (query.node !== undefined) return serialize(instances);
  const { key, cache } = getChecksPartKey(query);
  const serializeBlock = (block: readonly Instance[]) =>
    cachePart(block, key, () => serialize(block), cache);
  return joinLazily(splitInstances(instances), serializeBlock, ',');
}

const listTags = memoizeWeak((list: readonly Instance[]) => [
  ...new Set(list.flatMap(toConsulTags)),
]);

/** Returns the body for /v1/catalog/services: the names and tags of the selected instances. */
export function servicesBody(
  { services }: Catalog,
  query: Selection & LocalRegion,
  time: SliceTime,
  lease: ResponseLease,
) {
  const { filter } = query;
  const isSelected = (instance: Instance) =>
    !isHostEntry(instance) &&
    hasNodeMeta(instance, query) &&
    (filter.key === '' || filter.matches(toCatalogEntry(instance, query.localRegion)));
  const { key, cache } = toPartKey(`services ${query.localRegion}`, query);
  function* serializeEntry(name: string, instances: readonly Instance[]) {
    const tagLists: (readonly string[])[] = [];
    for (const block of splitInstances(instances)) {
      const selected =
        isUnfiltered(query) && name !== HOSTS_SERVICE
          ? block
          : yield* selectLazily(block, isSelected);
      if (selected.length > 0) tagLists.push(listTags(selected));
      yield '';
    }
    const tags = JSON.stringify([...new Set(tagLists.flat())]);
    const text = tagLists.length === 0 ? '' : `${JSON.stringify(name)}:${tags}`;
    cache.set(instances, key, text, measureText(text));
    yield text;
  }
  function* serialize() {
    yield '{';
    yield* joinLazily(
      services,
      ([name, list]) => cache.get<string>(list, key) ?? serializeEntry(name, list),
      ',',
    );
    yield '}\n';
  }
  return getBody(services, { ...query, variant: ['services'] }, time, lease, serialize);
}

export function* jsonArray<Item>(
  items: Iterable<Item>,
  serialize: (item: Item) => string | Iterable<Piece>,
) {
  yield '[';
  yield* joinLazily(items, serialize, ',');
  yield ']\n';
}
