/** Consul's /v1/agent routes for this host. They respond from local state, without the cluster. */
import { VERSION } from '../../common/gen/version.js';
import { invalidArgument } from '../../common/model/errors.js';
import { DEFAULT_NAMESPACE } from '../../common/model/namespace.js';
import { Agent } from '../../protocols/consul/agent.js';
import { AGENT_WRITE_ENDPOINTS } from '../../protocols/consul/agent-endpoints.js';
import {
  AGENT_READ_ENDPOINTS,
  SELF_HANDLERS,
  type SelfStatus,
} from '../../protocols/consul/agent-queries.js';
import type { PoolMember } from '../../protocols/consul-common/pool.js';
import type { CompatRequest, CompatRoute } from '../../protocols/http-common/compat-api.js';
import type { AgentContext } from '../context.js';
import type { LocalInstances } from '../local-instances.js';
import { toLocalMachine } from '../local-machine.js';
import type { ClusterInfo } from './cluster-info.js';
import { HostAddress } from './host-address.js';

export async function createAgentRoutes(
  context: AgentContext,
  instances: LocalInstances,
  cluster: ClusterInfo,
): Promise<CompatRoute<unknown>[]> {
  const { settings, time } = context;
  const machine = toLocalMachine(settings.host);
  const hostAddress = await HostAddress.load(context);
  const getAddress = async () => (await hostAddress.resolve()) ?? settings.host;
  const routes = [...AGENT_WRITE_ENDPOINTS, ...AGENT_READ_ENDPOINTS].map((endpoint) => ({
    ...endpoint,
    handle: async (request: CompatRequest) => {
      rejectNamespace(request);
      // A write stores no address, and no read waits for its detection.
      const address = (endpoint.verb === 'GET' ? hostAddress.peek() : undefined) ?? machine.address;
      const agent = new Agent({ ...machine, address }, request, { managedInstances: instances });
      return endpoint.handle(request, agent, {
        time,
        probeContext: 'local',
        localRegion: cluster.regions.localName,
        getSelfAddress: () => address,
      });
    },
  }));
  const selfRoutes = Object.entries(SELF_HANDLERS).map(([path, handler]) => ({
    verb: 'GET' as const,
    path,
    handle: async (request: CompatRequest) => {
      const address = await getAddress();
      const self = { name: settings.host, address, port: 0, isServer: false, isReachable: true };
      return handler(request, toSelfStatus(self, cluster), time);
    },
  }));
  return [...routes, ...selfRoutes];
}

function toSelfStatus(self: PoolMember, cluster: ClusterInfo): SelfStatus {
  return {
    self,
    version: VERSION,
    isLeader: false,
    listRegions: async () => (await cluster.regions.findNames()) ?? [cluster.regions.localName],
    listMembers: async () => {
      const [servers = [], agents = []] = await Promise.all([
        cluster.getServers(),
        cluster.getAgents(),
      ]);
      return [self, ...servers, ...agents.filter(({ name }) => name !== self.name)];
    },
    getLeader: async () => {
      const [servers, leader] = await Promise.all([cluster.getServers(), cluster.getLeaderName()]);
      return servers?.find(({ name }) => name === leader)?.address;
    },
  };
}

function rejectNamespace({ query }: CompatRequest): void {
  const namespace = query.get('ns') || DEFAULT_NAMESPACE;
  if (namespace !== DEFAULT_NAMESPACE)
    throw invalidArgument(
      `ns "${namespace}" is not supported, because an agent registers only in its own namespace: omit it`,
    );
}
