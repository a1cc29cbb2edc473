/**
 * The Consul protocol adapter. Applications that discover services through Consul's HTTP API can
 * use the Rollcall catalog without changes.
 */

import { type ErrorCode, RollcallError } from '../../model/errors.js';
import type { ProtocolContext, ProtocolServer } from '../../server/protocol-adapter.js';
import { type CompatApi, type CompatRoute, createErrorMapper } from '../http-common/compat-api.js';
import { startCompatServer } from '../http-common/compat-server.js';
import { agentRoutes } from './agent-endpoints.js';
import { CATALOG_ROUTES } from './catalog-endpoints.js';
import { CheckAllowlist } from './check-allowlist.js';
import { ConsulHealthChecker } from './health-checker.js';
import { toPrincipal } from './query-options.js';

/**
 * HTTP status for each error code; all other codes map to 500. On any of these errors a Consul
 * client keeps its cached instance list.
 */
const HTTP_STATUS_BY_CODE: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  TOO_LARGE: 413,
  DENIED: 403,
  UNAUTHENTICATED: 403,
  UNIMPLEMENTED: 501,
  OVERLOADED: 429,
  NO_NODE: 404,
  ID_IN_USE: 409,
};

/**
 * Consul endpoints that Rollcall does not implement. The error points the client to an alternative.
 */
const UNSUPPORTED_ROUTES: readonly CompatRoute[] = ['/v1/kv/*', '/v1/session/*', '/v1/txn'].flatMap(
  (path) =>
    (['GET', 'PUT', 'DELETE'] as const).map((verb) => ({
      verb,
      path,
      handle: () => {
        throw new RollcallError(
          'UNIMPLEMENTED',
          "the Consul API of Rollcall supports services, but not the KV store or sessions: for values and locks use ZooKeeper's protocol " +
            '(--zookeeper), the SDK, or /api/v1/nodes on the HTTP port (docs/reference/http.md)',
        );
      },
    })),
);

const consulApi = (allowlist: CheckAllowlist): CompatApi => ({
  name: 'consul',
  routes: [...agentRoutes(allowlist), ...CATALOG_ROUTES, ...UNSUPPORTED_ROUTES],
  getAuthorization: ({ headers, query }) => {
    // Clients without a token send an empty one.
    const token = String(headers['x-consul-token'] ?? '') || query.get('token') || '';
    return token === '' ? headers.authorization : `Bearer ${token}`;
  },
  getPrincipal: toPrincipal,
  toErrorResponse: createErrorMapper(HTTP_STATUS_BY_CODE),
  ...(!allowlist.isEmpty && {
    startBackgroundTasks: (deps) => new ConsulHealthChecker(deps, allowlist).start(),
  }),
});

export function startConsulServer(context: ProtocolContext): Promise<ProtocolServer> {
  return startCompatServer(context, consulApi(new CheckAllowlist(context.settings?.checks)));
}
