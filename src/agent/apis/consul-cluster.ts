/** The cluster as Consul's routes see it on the agent: its leader, members and consistency modes. */

import { extractHost } from '../../common/lib/net/address.js';
import type { CatalogDeps, ClusterAccess } from '../../protocols/consul/catalog-endpoints.js';
import { parseConsistency, toLeaderHeaders } from '../../protocols/consul/consistency.js';
import type { CompatRequest } from '../../protocols/http-common/compat-api.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { AgentContext } from '../context.js';
import { getClusterInfo } from './cluster-info.js';

const CLUSTER_TIMEOUT_MS = 3_000;
const CURRENT_HEADERS = toLeaderHeaders({ isKnown: true, ageMs: 0 });

export function createClusterAccess(
  context: AgentContext,
  catalog: AgentCatalog,
): ClusterAccess<CatalogDeps> {
  const { client } = context;
  const cluster = getClusterInfo(context, catalog);
  const options = { timeoutMs: CLUSTER_TIMEOUT_MS };
  // The SDK delivers the earlier events of all subscriptions before the response to a read.
  const confirmLeader = async ({ pathParams: { name }, query }: CompatRequest) => {
    await (name === undefined ? client.services(options) : client.instances(name, options));
    const region = query.get('dc');
    if (region && !catalog.regions.isLocal(region)) await catalog.regions.cache.read(0);
  };
  return {
    withConsistency: (handle) => async (request, deps) => {
      const isConsistent = parseConsistency(request.query) === 'consistent';
      if (isConsistent) await confirmLeader(request);
      const response = await handle(request, deps);
      // The leader may have been lost while a blocking query waited.
      if (isConsistent && request.query.has('index')) await confirmLeader(request);
      return { ...response, headers: { ...CURRENT_HEADERS, ...response.headers } };
    },
    getLocalRegion: (_, named) => catalog.regions.getLocalName(named),
    listRegions: () => catalog.regions.listNames(),
    getLeader: async () => {
      if (catalog.getStaleAgeMs() !== undefined) return undefined;
      const [{ leader }, members] = await Promise.all([
        client.status(options),
        client.members(options),
      ]);
      const address = members.find(({ name }) => name === leader)?.address;
      return address && extractHost(address);
    },
    listServers: async () => (await cluster.getServers()) ?? [],
    listAgents: async () => (await cluster.getAgents()) ?? [],
  };
}
