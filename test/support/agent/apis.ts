/** Starts the agent's read APIs and its proxy in this process, without its registry. */
import { Registry } from 'prom-client';
import { startConsulApi } from '../../../src/agent/apis/consul.js';
import { startDns } from '../../../src/agent/apis/dns.js';
import { startHttpApi } from '../../../src/agent/apis/http.js';
import { startXds } from '../../../src/agent/apis/xds.js';
import { AgentCatalog } from '../../../src/agent/catalog/agent-catalog.js';
import type { AgentContext } from '../../../src/agent/context.js';
import type { LocalInstances } from '../../../src/agent/local-instances.js';
import { startProxy } from '../../../src/agent/proxy/proxy.js';
import { RecentIdentities } from '../../../src/agent/registry/identities.js';
import type { ClientOptions } from '../../../src/client/index.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { connect } from '../client/connect.js';
import { NOOP_LOGGER } from '../protocols/grpc/harness.js';

interface AgentApisOptions extends ClientOptions {
  readonly getReadiness?: () => string | undefined;
}

export async function startAgentApis(
  endpoints: readonly string[],
  { getReadiness = () => undefined, ...clientOptions }: AgentApisOptions = {},
) {
  const context: AgentContext = {
    settings: {
      host: 'host-a',
      address: undefined,
      servicesDir: undefined,
      dataDir: '/nonexistent',
      sessionTimeoutMs: 30_000,
      allowsLocalRegistration: false,
      stickyHeader: 'x-rollcall-key',
    },
    time: systemTime,
    logger: NOOP_LOGGER,
    metrics: new Registry(),
    client: connect(endpoints, clientOptions),
    connect: (options) => connect(endpoints, { token: clientOptions.token, ...options }),
  };
  const identities = new RecentIdentities();
  const catalog = new AgentCatalog(context, identities);
  const options = { listen: '127.0.0.1:0', catalog, identities, getReadiness };
  const dns = await startDns(context, options);
  const xds = await startXds(context, options);
  const http = await startHttpApi(context, options);
  const consul = await startConsulApi(context, { ...options, instances: {} as LocalInstances });
  const proxy = await startProxy(context, options);
  let closing: Promise<void> | undefined;
  const closeAll = async () => {
    catalog.close();
    await Promise.all([dns, xds, http, consul, proxy].map((listener) => listener.close(0)));
    await context.client.close();
  };
  const close = () => (closing ??= closeAll());
  return {
    at: {
      dns: dns.address,
      xds: xds.address,
      http: http.address,
      consul: consul.address,
      proxy: proxy.address,
    },
    context,
    options,
    close,
    [Symbol.asyncDispose]: close,
  };
}
