/**
 * The Eureka protocol adapter. Eureka clients can register with any member and poll the catalog
 * without changes.
 */

import type { TtlCaller } from '../../api/ttl-registration.js';
import { type ErrorCode, isRollcallError } from '../../model/errors.js';
import { EUREKA_PROPAGATION_MS } from '../../model/limits.js';
import { toStateEnum } from '../../rpc/proto-conversions.js';
import { fromJson } from '../../rpc/proto-json.js';
import type { ProtocolContext, ProtocolServer } from '../../server/protocol-adapter.js';
import {
  type CompatApi,
  type CompatDeps,
  type CompatRequest,
  type CompatResponse,
  type CompatRoute,
  createErrorMapper,
} from '../http-common/compat-api.js';
import { startCompatServer } from '../http-common/compat-server.js';
import {
  EUREKA_METADATA_TAG,
  isOutdated,
  parseEurekaStatus,
  parseRegistration,
} from './instance-conversion.js';
import { parseInstanceBody } from './request-body.js';
import {
  encodeApplication,
  encodeApplications,
  encodeInstance,
  type Format,
} from './response-encoders.js';

/** Chooses the response format. Clients that do not ask for JSON expect XML. */
function negotiateFormat({ headers }: Pick<CompatRequest, 'headers'>): Format {
  return headers.accept?.includes('json') === true ? 'json' : 'xml';
}

function createResponse(format: Format, body: string | Buffer): CompatResponse {
  return { headers: { 'content-type': `application/${format}` }, body };
}

/**
 * Pseudo service name that stands for all services. It is used to record clients that poll the
 * whole catalog.
 */
const ALL_SERVICES = '';

async function getApplications(
  request: CompatRequest,
  { catalogCache, service, time }: CompatDeps,
): Promise<CompatResponse> {
  const catalog = await catalogCache.readAll({ identities: request.identities });
  // Record a fixed poll interval for Eureka clients, which determines how long draining instances
  // wait. The real interval cannot be measured when several clients share an address.
  service.readers.recordPoll(ALL_SERVICES, EUREKA_PROPAGATION_MS);
  const format = negotiateFormat(request);
  return createResponse(format, await encodeApplications(catalog, format, time));
}

async function readService(
  { pathParams, identities }: CompatRequest,
  { catalogCache }: CompatDeps,
) {
  const principal = { identities };
  return catalogCache.read(
    await catalogCache.resolveServiceName(pathParams.app!, principal),
    principal,
  );
}

async function getApplication(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const serviceState = await readService(request, deps);
  if (serviceState.instances.length === 0) return { status: 404 };
  const format = negotiateFormat(request);
  return createResponse(format, await encodeApplication(serviceState, format, deps.time));
}

async function getInstance(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const format = negotiateFormat(request);
  const text = encodeInstance(await readService(request, deps), request.pathParams.id!, format);
  return text === undefined ? { status: 404 } : createResponse(format, text);
}

const APP_ROUTES = [
  { verb: 'GET', path: '/apps', handle: getApplications },
  { verb: 'GET', path: '/apps/delta', handle: getApplications },
  { verb: 'GET', path: '/apps/:app', handle: getApplication },
  { verb: 'GET', path: '/apps/:app/:id', handle: getInstance },
  { verb: 'POST', path: '/apps/:app', handle: register },
  { verb: 'PUT', path: '/apps/:app/:id', handle: renew },
  { verb: 'DELETE', path: '/apps/:app/:id', handle: deregister },
  { verb: 'PUT', path: '/apps/:app/:id/status', handle: setStatus },
] as const satisfies readonly CompatRoute[];

/** Eureka clients are configured with either of these base paths. */
const ROOTS = ['/eureka', '/eureka/v2'];

const HTTP_STATUS_BY_CODE: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  TOO_LARGE: 413,
  DENIED: 403,
  UNAUTHENTICATED: 401,
  ID_IN_USE: 409,
  UNIMPLEMENTED: 404,
};

export const EUREKA_API: CompatApi = {
  name: 'eureka',
  routes: ROOTS.flatMap((root) =>
    APP_ROUTES.map((route) => ({ ...route, path: `${root}${route.path}` })),
  ),
  /**
   * Extracts the token from HTTP Basic credentials in the client's service URL: the password is the
   * token.
   */
  getAuthorization: ({ headers }) => {
    const [, base64Credentials] = /^basic +(\S+)$/i.exec(headers.authorization ?? '') ?? [];
    if (base64Credentials === undefined) return headers.authorization;
    const [, ...password] = Buffer.from(base64Credentials, 'base64').toString('utf8').split(':');
    return `Bearer ${password.join(':')}`;
  },
  toErrorResponse: createErrorMapper(HTTP_STATUS_BY_CODE),
};

export function startEurekaServer(context: ProtocolContext): Promise<ProtocolServer> {
  return startCompatServer(context, EUREKA_API);
}

/**
 * Timeout for Eureka writes. It is as long as possible, because some clients never retry a
 * registration that fails at startup, but below the five seconds after which most clients give up.
 */
const WRITE_TIMEOUT_MS = 4_000;

function toTtlCaller({ identities, address }: CompatRequest): TtlCaller {
  return {
    principal: { identities },
    address,
    timeoutMs: WRITE_TIMEOUT_MS,
    allowedReservedTag: EUREKA_METADATA_TAG,
  };
}

function toInstanceKey({ pathParams }: CompatRequest) {
  return { service: pathParams.app!.toLowerCase(), id: pathParams.id! };
}

export async function register(
  request: CompatRequest,
  { ttlRegistrations }: CompatDeps,
): Promise<CompatResponse> {
  const registration = parseRegistration(
    request.pathParams.app!,
    parseInstanceBody(await request.text()),
  );
  const message = {
    ...registration,
    state: toStateEnum(registration.state),
    label: 'eureka',
    takeover: true,
  };
  await ttlRegistrations.register(fromJson('RegisterTtlRequest', message), toTtlCaller(request));
  return { status: 204 };
}

/**
 * Handles a Eureka heartbeat. If the instance is unknown or outdated, responds with 404 and an
 * empty body, which is the only response that makes all client libraries register again.
 */
export function renew(
  request: CompatRequest,
  { ttlRegistrations }: CompatDeps,
): Promise<CompatResponse> {
  return catchNotFound(async () => {
    const instance = await ttlRegistrations.renew(toInstanceKey(request), toTtlCaller(request));
    const dirtyAt = Number(request.query.get('lastDirtyTimestamp') ?? 0);
    return { status: isOutdated(instance, dirtyAt) ? 404 : 200 };
  });
}

export function deregister(
  request: CompatRequest,
  { ttlRegistrations }: CompatDeps,
): Promise<CompatResponse> {
  return catchNotFound(async () => {
    await ttlRegistrations.deregister(toInstanceKey(request), toTtlCaller(request));
    return { status: 200 };
  });
}

/** Sets the state that the instance reports for itself. An operator's override remains in force. */
export function setStatus(
  request: CompatRequest,
  { ttlRegistrations }: CompatDeps,
): Promise<CompatResponse> {
  const state = parseEurekaStatus(request.query.get('value') ?? 'UP');
  return catchNotFound(async () => {
    await ttlRegistrations.renew(
      toInstanceKey(request),
      toTtlCaller(request),
      (currentInstance) => ({
        ...currentInstance,
        state,
      }),
    );
    return { status: 200 };
  });
}

async function catchNotFound(task: () => Promise<CompatResponse>): Promise<CompatResponse> {
  try {
    return await task();
  } catch (error) {
    if (isRollcallError(error, 'NO_NODE')) return { status: 404 };
    throw error;
  }
}
