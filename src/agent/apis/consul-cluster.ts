/** The cluster as Consul's routes see it on the agent: its leader, members and consistency modes. */

import { extractHost } from '../../lib/net/address.js';
import { RollcallError } from '../../model/errors.js';
import type { CatalogDeps, ClusterAccess } from '../../protocols/consul/catalog-endpoints.js';
import { parseConsistency, toLeaderHeaders } from '../../protocols/consul/consistency.js';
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
  const confirmLeader = (service: string | undefined) =>
    service === undefined ? client.services(options) : client.instances(service, options);
  return {
    withConsistency: (handle) => async (request, deps) => {
      const isConsistent = parseConsistency(request.query) === 'consistent';
      if (isConsistent) await confirmLeader(request.pathParams.name);
      const response = await handle(request, deps);
      // The leader may have been lost while a blocking query waited.
      if (isConsistent && request.query.has('index')) await confirmLeader(request.pathParams.name);
      const headers = { ...CURRENT_HEADERS, ...response.headers };
      if (isConsistent && headers['x-consul-knownleader'] !== 'true')
        throw new RollcallError(
          'UNAVAILABLE',
          "the agent's data is stale: retry, or omit ?consistent",
        );
      return { ...response, headers };
    },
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
