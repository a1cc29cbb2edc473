/** Starts the agent's catalog and its Consul API against a cluster, without the other parts. */
import { Registry } from 'prom-client';
import { startConsulApi } from '../../../src/agent/apis/consul.js';
import { AgentCatalog } from '../../../src/agent/catalog/agent-catalog.js';
import type { AgentContext } from '../../../src/agent/context.js';
import type { LocalInstances } from '../../../src/agent/local-instances.js';
import { RecentIdentities } from '../../../src/agent/registry/identities.js';
import type { ClientOptions } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import { NOOP_LOGGER } from '../protocols/grpc/harness.js';
import { FastForwardClock } from '../time/fast-forward-clock.js';

export async function startAgentCatalog(
  endpoints: string | readonly string[],
  options: ClientOptions = {},
) {
  const time = new FastForwardClock();
  const context: AgentContext = {
    settings: {
      host: 'host1',
      address: '10.0.0.1',
      servicesDir: undefined,
      dataDir: '/nonexistent',
      sessionTimeoutMs: 30_000,
      allowsLocalRegistration: false,
      stickyHeader: 'x-user',
    },
    time,
    logger: NOOP_LOGGER,
    metrics: new Registry(),
    client: connect(endpoints, options),
    connect: (overrides) => connect(endpoints, overrides),
  };
  const identities = new RecentIdentities();
  const catalog = new AgentCatalog(context, identities);
  const listener = await startConsulApi(context, {
    listen: '127.0.0.1:0',
    catalog,
    identities,
    // The routes that read the catalog do not use the agent's own instances.
    instances: {} as LocalInstances,
  });
  let closed: Promise<void> | undefined;
  const close = async () => {
    await listener.close(0);
    catalog.close();
    await context.client.close();
  };
  return { context, time, catalog, address: listener.address, close: () => (closed ??= close()) };
}
