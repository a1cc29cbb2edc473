/** How Consul's API carries tokens, namespaces and errors, on a member and on an agent. */
import { isForeignCredential } from '../../common/codec/api-token.js';
import type { ErrorCode } from '../../common/model/errors.js';
import { type CompatApi, createErrorMapper } from '../http-common/compat-api.js';
import { requireSupportedTenancy, toPrincipal } from './query-options.js';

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

export const CONSUL_PROTOCOL: Omit<CompatApi, 'routes' | 'startBackgroundTasks'> = {
  name: 'consul',
  getAuthorization: ({ headers, query }) => {
    // Clients without a token send an empty one.
    const token = String(headers['x-consul-token'] ?? '') || query.get('token') || '';
    return token === '' ? headers.authorization : `Bearer ${token}`;
  },
  isForeignCredential,
  getPrincipal: (request) => {
    requireSupportedTenancy(request);
    return toPrincipal(request);
  },
  toErrorResponse: createErrorMapper(HTTP_STATUS_BY_CODE),
};
