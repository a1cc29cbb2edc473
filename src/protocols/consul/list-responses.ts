/**
 * Builds the response bodies of Consul's list endpoints. Each body is encoded once per revision and
 * selection, and then cached. The serializers yield a piece, if only an empty one, for each instance
 * that they examine, so that the encoder lets the event loop run during a long list.
 */

import type { CatalogState, ServiceState } from '../../common/catalog/catalog-reader.js';
import { effectiveInstances, memoizeByService, route } from '../../common/catalog/routing.js';
import { parseVersionPolicy } from '../../common/catalog/version-policy.js';
import { memoizeWeak, memoizeWeakOnReuse } from '../../common/lib/collections/group-by.js';
import { MultiMap } from '../../common/lib/collections/multi-map.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { getHostName, toHostKey } from '../../common/model/hosts.js';
import type { Instance } from '../../common/model/instance.js';
import type { SliceTime } from '../api/time-slicing.js';
import { getConsulServiceData } from '../consul-common/metadata.js';
import {
  cachePart,
  encodeInSlices,
  joinLazily,
  type Piece,
  type ResponseBody,
} from '../http-common/response-body.js';
import { BodyCache } from '../http-common/response-body-cache.js';
import { type ConsulCheck, isPassing, toConsulChecks, toNodeChecks } from './check-entries.js';
import {
  type ListedInstance,
  toCatalogEntry,
  toConsulNode,
  toConsulService,
  toConsulTags,
  toNodeMeta,
} from './json-entries.js';
import {
  type NodeCheck,
  narrowMaintenance,
  resolveNodeCheck,
  summarizeNodes,
} from './node-summaries.js';
import type { InstanceSelection, Selection } from './query-options.js';

/**
 * Caps the instance weights computed for a traffic split at 256, because consul-template setups
 * pass them on to HAProxy, which accepts no more.
 */
const WEIGHTS = { maxWeight: 256, listsWorkers: true };
/** The fields of an entry that depend on routing. */
const ROUTED_FIELDS = ['Checks', 'Service.Weights', 'ServiceWeights'];

function toHealthEntry(instance: ListedInstance, localRegion: string) {
  return {
    Node: toConsulNode(instance, localRegion),
    Service: toConsulService(instance),
    Checks: [...toNodeChecks(instance), ...toConsulChecks(instance)],
  };
}

/**
 * An entry is retained as an object only once a filter has needed it, and as text only once a second
 * body has. The cached body serves a service that does not change.
 */
function memoizeEntries(toEntry: (instance: ListedInstance) => object) {
  return {
    getEntry: memoizeWeak(toEntry),
    getText: memoizeWeakOnReuse((instance: ListedInstance) => JSON.stringify(toEntry(instance))),
  };
}

type Entries = Readonly<Record<Endpoint, ReturnType<typeof memoizeEntries>>>;

/** By the name of the local region, which changes only if an operator renames it. */
const entriesByRegion = new Map<string, Entries>();

function getEntries({ localRegion }: LocalRegion): Entries {
  const entries = entriesByRegion.get(localRegion) ?? {
    health: memoizeEntries((instance) => toHealthEntry(instance, localRegion)),
    catalog: memoizeEntries((instance) => toCatalogEntry(instance, localRegion)),
  };
  entriesByRegion.set(localRegion, entries);
  return entries;
}

export type Endpoint = 'health' | 'catalog';

export interface LocalRegion {
  /** The datacenter of the instances that are not copies. */
  readonly localRegion: string;
}

type Catalog = Pick<CatalogState, 'services' | 'versionPolicies'>;
type Service = Pick<ServiceState, 'instances' | 'settings'>;

const commonBodies = new BodyCache();
/** Bodies for a filter or a node are cached apart, so that they cannot evict the common ones. */
const narrowedBodies = new BodyCache();

interface NodeSelection extends Selection {
  readonly node?: string | undefined;
  /** Set if the node is the responding member, which is the agent of this machine of the client. */
  readonly machine?: string | undefined;
}

interface BodyKey extends NodeSelection, Partial<LocalRegion> {
  /** Identifies the endpoint and its other parameters. */
  readonly variant: readonly unknown[];
}

function getBody(
  list: object,
  { variant, filter, nodeMeta, node, machine, localRegion }: BodyKey,
  time: SliceTime,
  pieces: Iterable<Piece>,
): Promise<ResponseBody> {
  const isCommon = filter.key === '' && nodeMeta.length === 0 && node === undefined;
  const key = JSON.stringify([variant, node, machine, nodeMeta, localRegion]) + filter.key;
  return (isCommon ? commonBodies : narrowedBodies).get(list, key, () =>
    encodeInSlices(pieces, time),
  );
}

const withEffectiveWeight = memoizeWeak(
  (instance: Instance): ListedInstance => ({ ...instance, showsEffectiveWeight: true }),
);

const isFromConsul = (instance: Instance) => getConsulServiceData(instance) !== undefined;

/**
 * Applies the routing rule. Consul registrations show their weights as written, unless a traffic
 * split scales them, or the list has instances of other protocols, whose weights have another unit.
 */
const routeInstances = memoizeByService((instances, versions): readonly ListedInstance[] => {
  const routed = effectiveInstances(instances, versions, WEIGHTS);
  const isScaled = versions !== undefined && route(instances, versions).sides !== undefined;
  if (!isScaled && routed.every(isFromConsul)) return routed;
  return routed.map((instance) =>
    isFromConsul(instance) ? withEffectiveWeight(instance) : instance,
  );
});

function* routeCatalog({ services, versionPolicies }: Catalog): Generator<ListedInstance> {
  for (const [name, instances] of services)
    yield* routeInstances(instances, versionPolicies.get(name));
}

function isUnfiltered({ filter, nodeMeta }: Selection): boolean {
  return filter.key === '' && nodeMeta.length === 0;
}

function hasNodeMeta(instance: Instance, { nodeMeta }: Selection): boolean {
  return nodeMeta.every(([key, value]) => toNodeMeta(instance)[key] === value);
}

function isOnNode(instance: Instance, { node, machine }: NodeSelection): boolean {
  if (machine !== undefined && instance.extension?.owner?.host === machine) return true;
  return node === undefined || toHostKey(getHostName(instance)) === toHostKey(node);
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
): Promise<ResponseBody> {
  const variant = [query.endpoint, query.passingOnly, query.tags];
  return getBody(service.instances, { variant, ...query }, time, serializeService(service, query));
}

/**
 * The client's selection comes before routing, so that a client that selects one version gets it
 * regardless of a traffic split. Only conditions on the result of routing come after it.
 */
function* serializeService({ instances, settings }: Service, query: ServiceQuery) {
  const { endpoint, tags, passingOnly, filter, nodeMeta } = query;
  const { getEntry, getText } = getEntries(query)[endpoint];
  const hasFilter = filter.key !== '';
  const isSelected = (instance: Instance) =>
    tags.every((tag) => lowerCaseTags(instance).includes(tag)) &&
    hasNodeMeta(instance, query) &&
    (!hasFilter || filter.matchesIgnoring(getEntry(instance), ROUTED_FIELDS));
  const selectsAll = !hasFilter && tags.length + nodeMeta.length === 0;
  const selected = selectsAll ? instances : yield* selectLazily(instances, isSelected);
  const routed = routeInstances(selected, parseVersionPolicy(settings));
  const matching = hasFilter
    ? yield* selectLazily(routed, (instance) => filter.matches(getEntry(instance)))
    : routed;
  yield* jsonArray(passingOnly ? matching.filter(isPassing) : matching, getText);
}

/** Returns the body for /v1/health/checks/NAME: the checks of a service, but not of its nodes. */
export function serviceChecksBody(
  { instances, settings }: Service,
  query: Selection,
  time: SliceTime,
) {
  function* serialize() {
    const routed = routeInstances(instances, parseVersionPolicy(settings));
    yield* jsonArray([routed], (list) => serializeServiceChecks(list, { ...query, state: 'any' }));
  }
  return getBody(instances, { ...query, variant: ['checks'] }, time, serialize());
}

type CheckQuery = NodeSelection & { readonly state: string };

/** The states whose lists are cached by service. A client can name any other. */
const CHECK_STATES = ['any', 'passing', 'warning', 'critical'];

/** Returns the body for /v1/health/state/STATE or, with a `node`, for /v1/health/node/NAME. */
export function checksBody(
  catalog: Catalog,
  query: CheckQuery,
  time: SliceTime,
): Promise<ResponseBody> {
  const variant = ['checks', query.state];
  return getBody(catalog.services, { ...query, variant }, time, serializeAllChecks(catalog, query));
}

function* serializeAllChecks({ services, versionPolicies }: Catalog, query: CheckQuery) {
  const lists: (readonly ListedInstance[])[] = [];
  const servedNodes = new Set<string>();
  for (const [name, instances] of services) {
    const routed = routeInstances(instances, versionPolicies.get(name));
    const list = query.node === undefined ? routed : routed.filter((it) => isOnNode(it, query));
    if (list.length > 0) lists.push(list);
    for (const node of (yield* summarizeNodes(list)).servedNodes) servedNodes.add(node);
    yield '';
  }
  // The checks of a node are listed once, although several of its instances may have them.
  const nodeChecks = new Map<string, NodeCheck>();
  for (const [i, list] of lists.entries()) {
    if ((yield* summarizeNodes(list)).hasMaintenance)
      lists[i] = narrowMaintenance(list, servedNodes);
    // Clients skip a node whose `serfHealth` is critical, so it passes if an instance there is served.
    for (const entry of (yield* summarizeNodes(lists[i]!)).checks)
      if ((entry.isServed || !nodeChecks.has(entry.key)) && hasNodeMeta(entry.instance, query))
        nodeChecks.set(entry.key, entry);
    yield '';
  }
  const serializeNodeCheck = (entry: NodeCheck) => {
    const { check, text } = resolveNodeCheck(entry);
    // The instances of a catalog node have no `serfHealth` that could replace a critical one.
    const failsServedNode =
      check.CheckID === 'serfHealth' &&
      check.Status === 'critical' &&
      servedNodes.has(toHostKey(check.Node));
    return isSelectedCheck(check, query) && !failsServedNode ? text : '';
  };
  const parts = [
    joinLazily(nodeChecks.values(), serializeNodeCheck, ','),
    joinLazily(lists, (list) => serializeServiceChecks(list, query), ','),
  ];
  yield* jsonArray(parts, (part) => part);
}

function isSelectedCheck(check: ConsulCheck, { state, filter }: CheckQuery): boolean {
  return (state === 'any' || check.Status === state) && filter.matches(check);
}

function serializeServiceChecks(instances: readonly ListedInstance[], query: CheckQuery) {
  const serializeInstance = (instance: ListedInstance) =>
    (hasNodeMeta(instance, query) ? toConsulChecks(instance) : [])
      .filter((check) => check.ServiceID !== '' && isSelectedCheck(check, query))
      .map((check) => JSON.stringify(check))
      .join();
  const serialize = () => joinLazily(instances, serializeInstance, ',');
  const isCached = isUnfiltered(query) && CHECK_STATES.includes(query.state);
  return isCached ? cachePart(instances, `checks ${query.state}`, serialize) : serialize();
}

/** Each service's entry in the unfiltered list of services. */
const serviceEntries = new WeakMap<readonly Instance[], string>();

/** Returns the body for /v1/catalog/services: the names and tags of the selected instances. */
export function servicesBody(
  { services }: Catalog,
  query: Selection & LocalRegion,
  time: SliceTime,
) {
  const { filter } = query;
  const isSelected = (instance: Instance) =>
    !isHostEntry(instance) &&
    hasNodeMeta(instance, query) &&
    (filter.key === '' || filter.matches(getEntries(query).catalog.getEntry(instance)));
  const cache = isUnfiltered(query) ? serviceEntries : undefined;
  function* serializeEntry(name: string, instances: readonly Instance[]) {
    const selected = yield* selectLazily(instances, isSelected);
    const tags = new Set<string>();
    for (const instance of selected) {
      for (const tag of toConsulTags(instance)) tags.add(tag);
      yield '';
    }
    const text =
      selected.length === 0 ? '' : `${JSON.stringify(name)}:${JSON.stringify([...tags])}`;
    cache?.set(instances, text);
    yield text;
  }
  function* serialize() {
    yield '{';
    yield* joinLazily(
      services,
      ([name, list]) => cache?.get(list) ?? serializeEntry(name, list),
      ',',
    );
    yield '}\n';
  }
  return getBody(services, { ...query, variant: ['services'] }, time, serialize());
}

/**
 * Returns the instance that defines a node: a member, else an entry of `_hosts`, else the oldest, so
 * that a service cannot change a node by naming it. Any token can run an agent, so an agent replaces
 * that instance only if the state machine has annotated it as one of that agent's host.
 */
function selectNodeSource(instances: readonly ListedInstance[]): ListedInstance {
  const getRank = (item: ListedInstance) => {
    if (item.isPoolMember) return isHostEntry(item) ? Number.POSITIVE_INFINITY : -1;
    return isHostEntry(item) ? 0 : item.createRevision;
  };
  const first = instances.reduce((a, b) => (getRank(b) < getRank(a) ? b : a));
  if ((first.annotations?.host ?? first.annotations?.hostAddress) === undefined) return first;
  return instances.find(({ isPoolMember }) => isPoolMember) ?? first;
}

/** Returns the body for /v1/catalog/nodes, sorted by name. */
export function nodesBody(
  { services }: Catalog,
  query: Selection & LocalRegion,
  time: SliceTime,
): Promise<ResponseBody> {
  function* serialize() {
    const instancesByNode = new MultiMap<string, Instance>();
    for (const instance of [...services.values()].flat()) {
      const name = toHostKey(getHostName(instance));
      if (hasNodeMeta(instance, query)) instancesByNode.add(name, instance);
      yield '';
    }
    const nodes: object[] = [];
    for (const name of [...instancesByNode.keys()].sort()) {
      const node = toConsulNode(
        selectNodeSource([...instancesByNode.get(name)]),
        query.localRegion,
      );
      if (query.filter.matches(node)) nodes.push(node);
      yield '';
    }
    yield* jsonArray(nodes, (node) => JSON.stringify(node));
  }
  return getBody(services, { ...query, variant: ['nodes'] }, time, serialize());
}

/**
 * Returns the body for /v1/catalog/node/NAME, which has the node's services as a map, or for
 * /v1/catalog/node-services/NAME, which has them as a list.
 */
export function nodeBody(
  catalog: Catalog,
  query: NodeSelection & LocalRegion & { readonly format: 'map' | 'list' },
  time: SliceTime,
): Promise<ResponseBody> {
  const { filter, format } = query;
  function* serialize() {
    const instances = yield* selectLazily(routeCatalog(catalog), (item) => isOnNode(item, query));
    if (instances[0] === undefined) {
      yield format === 'map' ? 'null\n' : '{"Node":null,"Services":null}\n';
      return;
    }
    const matching = yield* selectLazily(
      instances,
      (instance) => !isHostEntry(instance) && filter.matches(toConsulService(instance)),
    );
    const ids = new Set<string>();
    const serializeEntry = (instance: ListedInstance) => {
      const service = toConsulService(instance);
      if (format === 'list') return JSON.stringify(service);
      // The id of an instance of another protocol is unique only within its service.
      const key = ids.has(service.ID) ? `${instance.service}/${instance.id}` : service.ID;
      ids.add(key);
      return `${JSON.stringify(key)}:${JSON.stringify(service)}`;
    };
    const node = toConsulNode(selectNodeSource(instances), query.localRegion);
    yield `{"Node":${JSON.stringify(node)},"Services":`;
    yield format === 'map' ? '{' : '[';
    yield* joinLazily(matching, serializeEntry, ',');
    yield format === 'map' ? '}}\n' : ']}\n';
  }
  return getBody(catalog.services, { ...query, variant: ['node', format] }, time, serialize());
}

export function* jsonArray<Item>(
  items: readonly Item[],
  serialize: (item: Item) => string | Iterable<Piece>,
) {
  yield '[';
  yield* joinLazily(items, serialize, ',');
  yield ']\n';
}
