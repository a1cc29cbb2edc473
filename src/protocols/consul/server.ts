/**
 * The Consul protocol adapter. Applications that discover services through Consul's HTTP API can
 * use the Rollcall catalog without changes.
 */

import { CheckAllowlist } from '../../common/health/allowlist.js';
import { parseIpRange } from '../../common/lib/net/address.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import type { CompatApi } from '../http-common/compat-api.js';
import { startCompatServer } from '../http-common/compat-server.js';
import type { AgentSettings } from './agent.js';
import { agentWriteRoutes } from './agent-endpoints.js';
import { agentReadRoutes } from './agent-queries.js';
import { createCatalogRoutes } from './catalog-endpoints.js';
import { CATALOG_WRITE_ROUTES } from './catalog-registration.js';
import { toLocalRoute } from './datacenter.js';
import { KV_ROUTES } from './kv/routes.js';
import { createMemberCluster } from './member-cluster.js';
import { CONSUL_PROTOCOL } from './protocol.js';
import { createSessionRoutes } from './sessions.js';

export const createConsulApi = (settings: AgentSettings): CompatApi => ({
  ...CONSUL_PROTOCOL,
  routes: [
    ...agentWriteRoutes(settings),
    ...agentReadRoutes(settings),
    ...createCatalogRoutes(createMemberCluster(settings)),
    ...[...CATALOG_WRITE_ROUTES, ...KV_ROUTES, ...createSessionRoutes(settings)].map(toLocalRoute),
  ],
});

export function startConsulServer(context: ProtocolContext): Promise<ProtocolServer> {
  const proxies = context.settings?.['trusted-proxies']?.split(',') ?? [];
  const api = createConsulApi({
    allowlist: new CheckAllowlist(context.checkNetworks),
    trustedProxies: proxies.map((range) => parseIpRange(range.trim())!),
  });
  return startCompatServer(context, api);
}
