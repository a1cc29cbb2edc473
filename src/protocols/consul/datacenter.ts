/** Consul's `dc` parameter. A datacenter is a region, and no request is forwarded to another. */
import { RollcallError } from '../../common/model/errors.js';
import { validateRegionName } from '../../common/model/regions.js';
import type { CompatRoute } from '../http-common/compat-api.js';

/** Returns Consul's error for a datacenter that it cannot reach. Its status is 500. */
export function createNoPathError(reason: string): RollcallError {
  return new RollcallError('NO_INSTANCE', `No path to datacenter: ${reason}`);
}

/** Returns the region that the request names, if any. */
export function parseDatacenter(query: URLSearchParams): string | undefined {
  const name = query.get('dc') || undefined;
  const validationError = name && validateRegionName(name);
  if (validationError) throw createNoPathError(validationError);
  return name;
}

export function requireLocalDatacenter(query: URLSearchParams, local: string): void {
  const name = parseDatacenter(query) ?? local;
  if (name === local) return;
  throw createNoPathError(
    `only catalog and health reads can name a datacenter other than ${local}: send the request to a member in ${name}`,
  );
}

/** Returns a route that rejects requests for other datacenters. */
export function toLocalRoute(route: CompatRoute): CompatRoute {
  const handle: CompatRoute['handle'] = (request, deps) => {
    requireLocalDatacenter(request.query, deps.service.regions.localName);
    return route.handle(request, deps);
  };
  return { ...route, handle };
}
