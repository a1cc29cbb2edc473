/** Consul's /v1/agent routes for this host. They respond from local state, without the cluster. */
import { AddressDetector } from '../../client/registration/address/address-detector.js';
import { systemHostNetwork } from '../../client/registration/address/host-network.js';
import { VERSION } from '../../gen/version.js';
import { invalidArgument } from '../../model/errors.js';
import { DEFAULT_NAMESPACE } from '../../model/namespace.js';
import { Agent } from '../../protocols/consul/agent.js';
import { AGENT_WRITE_ENDPOINTS } from '../../protocols/consul/agent-endpoints.js';
import { AGENT_READ_ENDPOINTS, SELF_HANDLERS } from '../../protocols/consul/agent-queries.js';
import type { CompatRequest, CompatRoute } from '../../protocols/http-common/compat-api.js';
import type { AgentContext } from '../context.js';
import type { LocalInstances } from '../local-instances.js';
import { toLocalMachine } from '../local-machine.js';

/** Maximum time that a request waits for the detection of this host's address. */
const DETECTION_TIMEOUT_MS = 1_000;

export function createAgentRoutes(
  context: AgentContext,
  instances: LocalInstances,
): CompatRoute<unknown>[] {
  const { settings, time } = context;
  const machine = toLocalMachine(settings.host);
  const getAddress = createAddressResolver(context);
  const routes = [...AGENT_WRITE_ENDPOINTS, ...AGENT_READ_ENDPOINTS].map((endpoint) => ({
    ...endpoint,
    handle: async (request: CompatRequest) => {
      rejectNamespace(request);
      // Only the list of checks names the node, so no other route waits for the address.
      const address = endpoint.path === '/v1/agent/checks' ? await getAddress() : machine.address;
      const agent = new Agent({ ...machine, address }, request, { managedInstances: instances });
      return endpoint.handle(request, agent, { time, probeContext: 'local' });
    },
  }));
  const selfRoutes = Object.entries(SELF_HANDLERS).map(([path, handler]) => ({
    verb: 'GET' as const,
    path,
    handle: async (request: CompatRequest) => {
      const address = await getAddress();
      // Clients compare the node name with that of the catalog, which names a node by its address.
      const name = path === '/v1/agent/host' ? settings.host : address;
      const self = { name, address, port: 0, isServer: false, isReachable: true };
      return handler(request, { self, members: [self], version: VERSION, isLeader: false }, time);
    },
  }));
  return [...routes, ...selfRoutes];
}

function rejectNamespace({ query }: CompatRequest): void {
  const namespace = query.get('ns') || DEFAULT_NAMESPACE;
  if (namespace !== DEFAULT_NAMESPACE)
    throw invalidArgument(
      `ns "${namespace}" is not supported, because an agent registers only in its own namespace: omit it`,
    );
}

/** Returns a function that returns this host's address, or its name while that is unknown. */
function createAddressResolver({ settings, client }: AgentContext): () => Promise<string> {
  const detector = new AddressDetector(async (options) => {
    const [status, members] = await Promise.all([client.status(options), client.members(options)]);
    return { endpoint: status.endpoint, members: members.map(({ address }) => address) };
  }, systemHostNetwork);
  let detected: string | undefined;
  return async () => {
    if (settings.address !== undefined) return settings.address;
    if (detected === undefined || !detector.isLocalAddress(detected))
      detected = await detector.detect(undefined, { timeoutMs: DETECTION_TIMEOUT_MS }).then(
        ({ address }) => address,
        () => undefined,
      );
    return detected ?? settings.host;
  };
}
