/** The cluster as Consul's routes see it on a member. It comes from local state, without a leader. */

import { listRegionNames } from '../../common/catalog/region-lookup.js';
import { toHostKey } from '../../common/model/hosts.js';
import { resolveNamespaceRoot } from '../../common/model/namespace.js';
import { readPoolAgents } from '../consul-common/member-pool.js';
import { toPoolServer } from '../consul-common/pool.js';
import type { CompatDeps } from '../http-common/compat-api.js';
import { type AgentSettings, getLocalAgent } from './agent.js';
import type { ClusterAccess } from './catalog-endpoints.js';
import { withConsistency } from './consistency.js';
import { toPrincipal } from './query-options.js';

export function createMemberCluster(settings: AgentSettings): ClusterAccess<CompatDeps> {
  const listServers = async ({ service }: CompatDeps) =>
    service.members().map(({ status, reachable }) => toPoolServer(status, reachable));
  return {
    withConsistency,
    listServers,
    getLocalRegion: async ({ service }) => service.regions.localName,
    listRegions: async (request, { service: { regions } }) =>
      listRegionNames(
        regions.localName,
        regions.listLinks(resolveNamespaceRoot(toPrincipal(request))),
      ),
    getLeader: async (deps) => {
      const { leader } = deps.service.status();
      return (await listServers(deps)).find(({ name }) => name === leader)?.address;
    },
    listAgents: (request, deps, node = '') =>
      deps.withClient(toPrincipal(request), (client) => readPoolAgents(client, node)),
    findMachine: (node, request, deps) =>
      toHostKey(node) === toHostKey(deps.service.status().self.name)
        ? getLocalAgent(request, deps, settings).machine.host
        : undefined,
  };
}
