/** The cluster as Consul's routes see it on a member. It comes from local state, without a leader. */

import { listRegionNames } from '../../common/catalog/region-lookup.js';
import { type Host, toHostKey } from '../../common/model/hosts.js';
import { resolveNamespaceRoot } from '../../common/model/namespace.js';
import type { LocalClient } from '../api/local-client.js';
import { expectQueryResult } from '../api/operation.js';
import type { CompatDeps } from '../http-common/compat-api.js';
import { type AgentSettings, getLocalAgent } from './agent.js';
import type { ClusterAccess } from './catalog-endpoints.js';
import { withConsistency } from './consistency.js';
import { toPoolAgents, toPoolServer } from './pool.js';
import { toPrincipal } from './query-options.js';

const HOSTS_QUERY = { type: 'hosts', recordsOnly: true, limit: 1_000 } as const;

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
    listAgents: async (request, deps, node = '') =>
      toPoolAgents(
        await deps.withClient(toPrincipal(request), (client) => readHosts(client, node)),
      ),
    findMachine: (node, request, deps) =>
      toHostKey(node) === toHostKey(deps.service.status().self.name)
        ? getLocalAgent(request, deps, settings).machine.host
        : undefined,
  };
}

async function readHosts(client: LocalClient, name: string): Promise<Host[]> {
  const hosts: Host[] = [];
  let after: readonly [string, string] | undefined;
  do {
    const page = expectQueryResult(
      await client.read({ ...HOSTS_QUERY, name, after }, 'session'),
      'hosts',
    );
    hosts.push(...page.hosts);
    after = page.next;
  } while (after !== undefined);
  return hosts;
}
