/** Builds the response bodies that list nodes, their services and their checks. */

import { receivesTraffic } from '../../common/catalog/routing.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { SliceTime } from '../../common/lib/time/time-slicing.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { toHostKey } from '../../common/model/hosts.js';
import type { Catalog } from '../api/cache/catalog-index.js';
import {
  compareOnNode,
  getNodeIndex,
  type InstanceList,
  type NodeIndex,
  routeInstances,
  toNodeKey,
} from '../consul-common/node-index.js';
import { type ListedInstance, selectNodeSource } from '../consul-common/nodes.js';
import { type PoolMember, toPoolInstance } from '../consul-common/pool.js';
import { createBlockSplitter } from '../http-common/list-blocks.js';
import {
  cachePart,
  joinLazily,
  type Piece,
  type ResponseBody,
} from '../http-common/response-body.js';
import type { ResponseLease } from '../http-common/response-lease.js';
import { type ConsulCheck, toConsulChecks, toSerfChecks } from './check-entries.js';
import { toConsulNode, toConsulService } from './json-entries.js';
import {
  type CheckQuery,
  getBody,
  getChecksPartKey,
  hasNodeMeta,
  isSelectedCheck,
  jsonArray,
  type LocalRegion,
  type NodeSelection,
  type PartKey,
  selectLazily,
  serializeServiceChecks,
  toPartKey,
} from './list-responses.js';
import type { Selection } from './query-options.js';

/** For a query of one node, the pool has only the members and agents of that name. */
type CatalogWithPool = Catalog & { readonly pool: readonly PoolMember[] };

/** The lists of nodes that have a member or an agent, by their lists in the index. */
const listsWithPool = new WeakMap<InstanceList, { key: string; instances: InstanceList }>();

function addPool(own: InstanceList = [], pool: readonly PoolMember[] = []): InstanceList {
  if (pool.length === 0) return own;
  const key = JSON.stringify(pool);
  if (listsWithPool.get(own)?.key !== key)
    listsWithPool.set(own, { key, instances: pool.map(toPoolInstance).concat(own) });
  return listsWithPool.get(own)!.instances;
}

const NODES_PER_STEP = 100;
const splitNodes = createBlockSplitter((node: InstanceList) => node.at(-1)!);

/** Serializes all nodes, sorted by name. Only changed blocks are encoded. */
function* serializeNodes(
  index: NodeIndex,
  pool: readonly PoolMember[],
  serializeNode: (node: InstanceList) => string | Iterable<Piece>,
  { key: partKey, cache }: PartKey,
) {
  const poolByNode = Map.groupBy(pool, ({ name }) => toHostKey(name));
  const keys = [...index.keys()].concat([...poolByNode.keys()].filter((key) => !index.has(key)));
  const nodes: InstanceList[] = [];
  for (const key of keys.sort()) {
    nodes.push(addPool(index.get(key), poolByNode.get(key)));
    if (nodes.length % NODES_PER_STEP === 0) yield '';
  }
  const serialize = (block: readonly InstanceList[]) => joinLazily(block, serializeNode, ',');
  yield* joinLazily(
    splitNodes(nodes),
    (it) => cachePart(it, partKey, () => serialize(it), cache),
    ',',
  );
}

/** Returns the instances that a query of one node lists. */
function* selectOnNode(index: NodeIndex, pool: readonly PoolMember[], query: NodeSelection) {
  const key = toHostKey(query.node!);
  const instances = [...(index.get(key) ?? [])];
  for (const [other, list] of query.machine === undefined ? [] : index) {
    for (const instance of other === key ? [] : list)
      if (instance.extension?.owner?.host === query.machine) instances.push(instance);
    yield '';
  }
  const listed = instances.filter(({ isIdle }) => !isIdle).sort(compareOnNode);
  return pool.map(toPoolInstance).concat(listed);
}

function isServed(instance: ListedInstance): boolean {
  return !instance.isIdle && !isHostEntry(instance) && receivesTraffic(instance);
}

const hasServedInstance = memoizeWeak((node: InstanceList) =>
  node.some((instance) => !instance.isPoolMember && isServed(instance)),
);

const hasMaintenance = memoizeWeak((instances: InstanceList) =>
  instances.some(({ maintenance }) => maintenance?.length),
);

/**
 * Turns node maintenance into service maintenance if the node still has a served instance. Clients
 * skip all services of a node that has `_node_maintenance`.
 */
function narrowMaintenance(instance: ListedInstance, node: InstanceList): ListedInstance {
  const last = instance.maintenance?.at(-1);
  if (last === undefined || !hasServedInstance(node)) return instance;
  return {
    ...instance,
    maintenance: isHostEntry(instance) ? [] : [{ ...last, scope: 'instance' }],
  };
}

/** Yields the checks of a node once each, although several of its instances may have them. */
function* serializeNodeChecks(node: InstanceList, query: CheckQuery) {
  const checks = new Map<string, ConsulCheck>();
  // Clients skip a node whose `serfHealth` is critical, so that of a served instance is preferred.
  for (const listed of [...node.filter(isServed), ...node.filter((it) => !isServed(it))]) {
    if (listed.isIdle || !hasNodeMeta(listed, query)) continue;
    const instance = narrowMaintenance(listed, node);
    const own =
      isHostEntry(instance) || instance.maintenance?.length ? toConsulChecks(instance) : [];
    for (const check of checks.has('serfHealth') ? own : [...toSerfChecks(instance), ...own])
      if (check.ServiceID === '' && !checks.has(check.CheckID)) checks.set(check.CheckID, check);
    yield '';
  }
  // The instances of a catalog node have no `serfHealth` that could replace a critical one.
  if (checks.get('serfHealth')?.Status === 'critical' && hasServedInstance(node))
    checks.delete('serfHealth');
  const selected = [...checks.values()].filter((check) => isSelectedCheck(check, query));
  yield selected.map((check) => JSON.stringify(check)).join();
}

/** Returns the body for /v1/health/state/STATE or, with a `node`, for /v1/health/node/NAME. */
export async function checksBody(
  catalog: CatalogWithPool,
  query: CheckQuery,
  time: SliceTime,
  lease: ResponseLease,
): Promise<ResponseBody> {
  const { services, versionPolicies, pool } = catalog;
  const index = await getNodeIndex(catalog, time);
  function* routeServices() {
    for (const [name, list] of services) yield routeInstances(list, versionPolicies.get(name));
  }
  function* serialize() {
    const selected = query.node === undefined ? undefined : yield* selectOnNode(index, pool, query);
    const byNode = selected ? Map.groupBy(selected, toNodeKey) : index;
    const narrow = (list: InstanceList) =>
      hasMaintenance(list)
        ? list.map((it) => narrowMaintenance(it, byNode.get(toNodeKey(it))!))
        : list;
    const serializeNode = (node: InstanceList) => serializeNodeChecks(node, query);
    const lists = selected ? [selected] : routeServices();
    const parts = [
      selected
        ? joinLazily(byNode.values(), serializeNode, ',')
        : serializeNodes(index, pool, serializeNode, getChecksPartKey(query)),
      joinLazily(lists, (list) => serializeServiceChecks(narrow(list), query), ','),
    ];
    yield* jsonArray(parts, (part) => part);
  }
  return getBody(
    services,
    { ...query, variant: ['checks', query.state, pool] },
    time,
    lease,
    serialize,
  );
}

/** Returns the body for /v1/catalog/nodes, sorted by name. */
export async function nodesBody(
  catalog: CatalogWithPool,
  query: Selection & LocalRegion,
  time: SliceTime,
  lease: ResponseLease,
): Promise<ResponseBody> {
  const { localRegion, nodeMeta, filter } = query;
  const serializeNode = (node: InstanceList) => {
    const instances = nodeMeta.length === 0 ? node : node.filter((it) => hasNodeMeta(it, query));
    if (instances.length === 0) return '';
    const entry = toConsulNode(selectNodeSource(instances), localRegion);
    return filter.matches(entry) ? JSON.stringify(entry) : '';
  };
  const index = await getNodeIndex(catalog, time);
  const serialize = () =>
    serializeNodes(index, catalog.pool, serializeNode, toPartKey(`nodes ${localRegion}`, query));
  const key = { ...query, variant: ['nodes', catalog.pool] };
  return getBody(catalog.services, key, time, lease, () =>
    jsonArray([serialize()], (pieces) => pieces),
  );
}

/**
 * Returns the body for /v1/catalog/node/NAME, which has the node's services as a map, or for
 * /v1/catalog/node-services/NAME, which has them as a list.
 */
export async function nodeBody(
  catalog: CatalogWithPool,
  query: NodeSelection & LocalRegion & { readonly format: 'map' | 'list' },
  time: SliceTime,
  lease: ResponseLease,
): Promise<ResponseBody> {
  const { filter, format } = query;
  const index = await getNodeIndex(catalog, time);
  function* serialize() {
    const instances = yield* selectOnNode(index, catalog.pool, query);
    if (instances[0] === undefined) {
      yield format === 'map' ? 'null\n' : '{"Node":null,"Services":null}\n';
      return;
    }
    const node = toConsulNode(selectNodeSource(instances), query.localRegion);
    const matching = yield* selectLazily(
      instances,
      (instance) =>
        !isHostEntry(instance) && filter.matches(toConsulService(instance, node.Address)),
    );
    const ids = new Set<string>();
    const serializeEntry = (instance: ListedInstance) => {
      const service = toConsulService(instance, node.Address);
      if (format === 'list') return JSON.stringify(service);
      // The id of an instance of another protocol is unique only within its service.
      const key = ids.has(service.ID) ? `${instance.service}/${instance.id}` : service.ID;
      ids.add(key);
      return `${JSON.stringify(key)}:${JSON.stringify(service)}`;
    };
    yield `{"Node":${JSON.stringify(node)},"Services":`;
    yield format === 'map' ? '{' : '[';
    yield* joinLazily(matching, serializeEntry, ',');
    yield format === 'map' ? '}}\n' : ']}\n';
  }
  return getBody(
    catalog.services,
    { ...query, variant: ['node', format, catalog.pool] },
    time,
    lease,
    serialize,
  );
}
