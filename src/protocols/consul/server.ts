/**
 * The Consul protocol adapter. Applications that discover services through Consul's HTTP API can
 * use the Rollcall catalog without changes.
 */

import { CheckAllowlist } from '../../health/allowlist.js';
import { parseIpRange } from '../../lib/net/address.js';
import type { ErrorCode } from '../../model/errors.js';
import type { ProtocolContext, ProtocolServer } from '../../server/protocol-adapter.js';
import { type CompatApi, type CompatRoute, createErrorMapper } from '../http-common/compat-api.js';
import { startCompatServer } from '../http-common/compat-server.js';
import type { AgentSettings } from './agent.js';
import { agentWriteRoutes } from './agent-endpoints.js';
import { agentReadRoutes } from './agent-queries.js';
import { CATALOG_ROUTES } from './catalog-endpoints.js';
import { CATALOG_WRITE_ROUTES } from './catalog-registration.js';
import { KV_ROUTES } from './kv/routes.js';
import { toPrincipal } from './query-options.js';
import { createSessionsError } from './unsupported.js';

/**
 * HTTP status for each error code; all other codes map to 500. On any of these errors a Consul
 * client keeps its cached instance list.
 */
const HTTP_STATUS_BY_CODE: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  NO_CHILDREN_FOR_EPHEMERALS: 400,
  TOO_LARGE: 413,
  QUOTA_EXCEEDED: 403,
  DENIED: 403,
  UNAUTHENTICATED: 403,
  UNIMPLEMENTED: 501,
  OVERLOADED: 429,
  NO_NODE: 404,
  ID_IN_USE: 409,
};

/** Sessions are not implemented. The error points the client to an alternative. */
const SESSION_ROUTES: readonly CompatRoute[] = (['GET', 'PUT'] as const).map((verb) => ({
  verb,
  path: '/v1/session/*',
  handle: () => {
    throw createSessionsError('/v1/session');
  },
}));

export const createConsulApi = (settings: AgentSettings): CompatApi => ({
  name: 'consul',
  routes: [
    ...agentWriteRoutes(settings),
    ...agentReadRoutes(settings),
    ...CATALOG_WRITE_ROUTES,
    ...CATALOG_ROUTES,
    ...KV_ROUTES,
    ...SESSION_ROUTES,
  ],
  getAuthorization: ({ headers, query }) => {
    // Clients without a token send an empty one.
    const token = String(headers['x-consul-token'] ?? '') || query.get('token') || '';
    return token === '' ? headers.authorization : `Bearer ${token}`;
  },
  getPrincipal: toPrincipal,
  toErrorResponse: createErrorMapper(HTTP_STATUS_BY_CODE),
});

export function startConsulServer(context: ProtocolContext): Promise<ProtocolServer> {
  const proxies = context.settings?.['trusted-proxies']?.split(',') ?? [];
  const api = createConsulApi({
    allowlist: new CheckAllowlist(context.checkNetworks),
    trustedProxies: proxies.map((range) => parseIpRange(range.trim())!),
  });
  return startCompatServer(context, api);
}
