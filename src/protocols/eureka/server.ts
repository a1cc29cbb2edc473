/**
 * The Eureka protocol adapter. Eureka clients can register with any member and poll the catalog
 * without changes.
 */

import { toEurekaPolling } from '../../common/catalog/eureka-lag.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { runInSlices } from '../../common/lib/time/time-slicing.js';
import { type ErrorCode, isRollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import type { Freshness, Polling } from '../../common/model/reader-lag.js';
import { toStateEnum } from '../../common/rpc/proto-conversions.js';
import { fromJson } from '../../common/rpc/proto-json.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import type { TtlCaller, TtlSpec } from '../api/ttl-registration.js';
import {
  type CompatApi,
  type CompatDeps,
  type CompatRequest,
  type CompatResponse,
  type CompatRoute,
  createErrorMapper,
} from '../http-common/compat-api.js';
import { startCompatServer } from '../http-common/compat-server.js';
import { RequestBatcher } from '../http-common/request-batcher.js';
import type { ResponseBody } from '../http-common/response-body.js';
import type { VipField } from './instance-conversion.js';
import { extendLease, getLeaseDelegation, startLeaseRenewer } from './long-leases.js';
import { getEurekaMetadata } from './metadata.js';
import { getRecentChanges } from './recent-changes.js';
import { mergeMetadata, parseRegistration } from './registration.js';
import { parseInstanceBody, readInteger } from './request-body.js';
import {
  encodeApplication,
  encodeApplications,
  encodeDelta,
  encodeInstance,
  encodeVip,
  type Format,
} from './response-encoders.js';
import { inheritOverride, parseStatus, removeOverride, setOverride } from './status.js';

/** Chooses the response format. Clients that do not ask for JSON expect XML. */
function negotiateFormat({ headers }: Pick<CompatRequest, 'headers'>): Format {
  return headers.accept?.includes('json') === true ? 'json' : 'xml';
}

function createResponse(format: Format, body: string | ResponseBody): CompatResponse {
  return { headers: { 'content-type': `application/${format}` }, body };
}

function toPolling({ headers, connection }: CompatRequest): Polling {
  return toEurekaPolling(headers['user-agent'], connection);
}

async function pollCatalog(request: CompatRequest, deps: CompatDeps) {
  const principal = { identities: request.identities, namespace: deps.namespace };
  const catalog = await deps.catalogCache.readAll(principal, toPolling(request));
  // Every instance that a client has seen must be listed as deleted when it is removed.
  await getRecentChanges(deps).refresh();
  return catalog;
}

async function getApplications(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const catalog = await pollCatalog(request, deps);
  const format = negotiateFormat(request);
  return createResponse(
    format,
    await encodeApplications(catalog, format, deps.time, request.lease),
  );
}

async function getDelta(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const catalog = await pollCatalog(request, deps).catch(async (error: unknown) => {
    // A client is denied the list once the last instance that it may read is gone. It must still
    // learn of that deletion, or it would keep calling the instance.
    if (!isRollcallError(error, 'DENIED')) throw error;
    const fullCatalog = await getRecentChanges(deps).refresh();
    if (getRecentChanges(deps).list(request.identities).removed.size === 0) throw error;
    return { ...fullCatalog, services: new Map() };
  });
  const delta = getRecentChanges(deps).list(request.identities);
  const format = negotiateFormat(request);
  return createResponse(
    format,
    await encodeDelta(catalog, delta, format, deps.time, request.lease),
  );
}

function inBatches(handle: typeof getDelta): CompatRoute['handle'] {
  const getBatchers = memoizeWeak((_: CompatDeps) => ({
    json: new RequestBatcher(),
    xml: new RequestBatcher(),
  }));
  return (request, deps) =>
    getBatchers(deps)[negotiateFormat(request)].run(() => handle(request, deps));
}

function createVipHandler(field: VipField): CompatRoute['handle'] {
  return async (request, deps) => {
    const catalog = await pollCatalog(request, deps);
    const vip = { field, address: request.pathParams.address! };
    const format = negotiateFormat(request);
    return createResponse(format, await encodeVip(catalog, vip, format, deps.time, request.lease));
  };
}

async function readService(
  { pathParams, identities }: CompatRequest,
  { catalogCache, namespace }: CompatDeps,
  freshness: Freshness,
) {
  const principal = { identities, namespace };
  return catalogCache.read(
    await catalogCache.resolveServiceName(pathParams.app!, principal),
    principal,
    freshness,
  );
}

async function getApplication(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const serviceState = await readService(request, deps, toPolling(request));
  if (serviceState.instances.length === 0) return { status: 404 };
  const format = negotiateFormat(request);
  return createResponse(
    format,
    await encodeApplication(serviceState, format, deps.time, request.lease),
  );
}

async function getInstance(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const format = negotiateFormat(request);
  const text = encodeInstance(
    await readService(request, deps, 'inspection'),
    request.pathParams.id!,
    format,
  );
  return text === undefined ? { status: 404 } : createResponse(format, text);
}

/**
 * Finds an instance by its ID alone. If several services have the ID, the oldest instance wins, so
 * that a service cannot replace another's by registering its ID.
 */
async function findInstance(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const { identities, pathParams } = request;
  const { services } = await deps.catalogCache.readAll(
    { identities, namespace: deps.namespace },
    'inspection',
  );
  function* search() {
    const found: Instance[] = [];
    for (const instances of services.values())
      yield found.push(...instances.filter(({ id }) => id === pathParams.id));
    return found.sort((a, b) => a.createRevision - b.createRevision)[0];
  }
  const oldest = await runInSlices(search(), deps.time, request.lease);
  if (oldest === undefined) return { status: 404 };
  return getInstance({ ...request, pathParams: { ...pathParams, app: oldest.service } }, deps);
}

const APP_ROUTES = [
  { verb: 'GET', path: '/apps', handle: inBatches(getApplications) },
  { verb: 'GET', path: '/apps/delta', handle: inBatches(getDelta) },
  { verb: 'GET', path: '/apps/:app', handle: getApplication },
  { verb: 'GET', path: '/apps/:app/:id', handle: getInstance },
  { verb: 'POST', path: '/apps/:app', handle: register },
  { verb: 'PUT', path: '/apps/:app/:id', handle: renew },
  { verb: 'DELETE', path: '/apps/:app/:id', handle: deregister },
  { verb: 'PUT', path: '/apps/:app/:id/status', handle: setStatus },
  { verb: 'DELETE', path: '/apps/:app/:id/status', handle: deleteStatus },
  { verb: 'PUT', path: '/apps/:app/:id/metadata', handle: updateMetadata },
  { verb: 'GET', path: '/instances/:id', handle: findInstance },
  { verb: 'GET', path: '/vips/:address', handle: createVipHandler('vipAddress') },
  { verb: 'GET', path: '/svips/:address', handle: createVipHandler('secureVipAddress') },
] as const satisfies readonly CompatRoute[];

/** Eureka clients are configured with either of these base paths. */
const ROOTS = ['/eureka', '/eureka/v2'];

const HTTP_STATUS_BY_CODE: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  TOO_LARGE: 413,
  DENIED: 403,
  QUOTA_EXCEEDED: 403,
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
  startBackgroundTasks: (deps) => {
    const stopTombstones = getRecentChanges(deps).start();
    const stopLeaseRenewer = startLeaseRenewer(deps);
    return () => {
      stopTombstones();
      stopLeaseRenewer();
    };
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

function toTtlCaller(
  { identities, address, signal }: CompatRequest,
  namespace: string | undefined,
): TtlCaller {
  return { principal: { identities, namespace }, address, timeoutMs: WRITE_TIMEOUT_MS, signal };
}

function toTarget({ pathParams }: CompatRequest) {
  return { service: pathParams.app!.toLowerCase(), id: pathParams.id! };
}

function readDirtyAt({ query }: CompatRequest): number | undefined {
  return readInteger(Object.fromEntries(query), 'lastDirtyTimestamp', Number.MAX_SAFE_INTEGER);
}

async function register(
  request: CompatRequest,
  { ttlRegistrations, namespace, time }: CompatDeps,
): Promise<CompatResponse> {
  const { protocolData, ...registration } = parseRegistration(
    request.pathParams.app!,
    parseInstanceBody(await request.text()),
  );
  const message = {
    ...registration,
    state: toStateEnum(registration.state),
    label: 'eureka',
    takeover: true,
  };
  await ttlRegistrations.register(
    fromJson('RegisterTtlRequest', message),
    { ...toTtlCaller(request, namespace), checks: getLeaseDelegation({ protocolData }) },
    {
      extension: { protocolData },
      merge: (requested, existing) =>
        extendLease(inheritOverride(requested, existing), existing, time.wallMs()),
    },
  );
  return { status: 204 };
}

/** Renews the lease, and applies `update` to the instance. Returns the instance as it was before. */
function renewLease(
  request: CompatRequest,
  { ttlRegistrations, namespace, time }: CompatDeps,
  update = (current: TtlSpec) => current,
) {
  return ttlRegistrations.renew(toTarget(request), toTtlCaller(request, namespace), (current) => {
    const updated = extendLease(update(current), current, time.wallMs());
    return updated === current ? undefined : updated;
  });
}

/**
 * Handles a Eureka heartbeat. If the instance is unknown or outdated, responds with 404 and an
 * empty body, which is the only response that makes all client libraries register again.
 * An instance whose status is UNKNOWN must register again too.
 */
function renew(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const clientDirtyAt = readDirtyAt(request) ?? 0;
  return catchNotFound(async () => {
    const { extension } = await renewLease(request, deps);
    const { dirtyAt, isStatusUnknown } = getEurekaMetadata(extension);
    const isOutdated = dirtyAt !== undefined && clientDirtyAt > dirtyAt;
    return { status: isOutdated || isStatusUnknown ? 404 : 200 };
  });
}

function deregister(
  request: CompatRequest,
  { ttlRegistrations, namespace }: CompatDeps,
): Promise<CompatResponse> {
  return catchNotFound(async () => {
    await ttlRegistrations.deregister(toTarget(request), toTtlCaller(request, namespace));
    return { status: 200 };
  });
}

/** Sets Eureka's status override. An operator's drain remains in force. */
function setStatus(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const status = parseStatus(request.query.get('value') ?? '', 'value');
  const dirtyAt = readDirtyAt(request);
  return catchNotFound(async () => {
    await renewLease(request, deps, (current) => setOverride(current, status, dirtyAt));
    return { status: 200 };
  });
}

/** Removes Eureka's status override. An operator's drain remains in force. */
function deleteStatus(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const status = parseStatus(request.query.get('value') ?? 'UNKNOWN', 'value');
  const dirtyAt = readDirtyAt(request);
  return catchNotFound(async () => {
    await renewLease(request, deps, (current) => removeOverride(current, status, dirtyAt));
    return { status: 200 };
  });
}

/** Sets the metadata keys that the query names, until the instance registers again. */
function updateMetadata(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const changes = Object.fromEntries(request.query);
  return catchNotFound(async () => {
    await renewLease(request, deps, (current) => mergeMetadata(current, changes));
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
