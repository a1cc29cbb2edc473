/**
 * Consul's agent endpoints: service registration, TTL check updates, maintenance mode and
 * deregistration. Any member acts as the local agent, and all requests from one source address
 * count as coming from the same machine.
 */

import { findAuthenticatedIdentity } from '../../admission/fair-share.js';
import { CATALOG_OPERATIONS } from '../../api/catalog-operations.js';
import { resolveClientAddress, toInstanceSpec } from '../../api/registration.js';
import { TREE_OPERATIONS } from '../../api/tree-operations.js';
import { matchesStoredSpec, type TtlCaller } from '../../api/ttl-registration.js';
import type { CatalogState } from '../../catalog/catalog-reader.js';
import { decodeSpec, instancePath, servicePath } from '../../codec/instance.js';
import type { Messages } from '../../gen/index.js';
import type { CheckAllowlist } from '../../health/allowlist.js';
import { groupBy, memoizeWeak } from '../../lib/collections/group-by.js';
import { LruCache } from '../../lib/collections/lru-cache.js';
import { LOCAL_MEMBER_IDENTITY } from '../../model/access.js';
import { invalidArgument, isRollcallError, RollcallError } from '../../model/errors.js';
import { type Instance, type InstanceSpec, pickRegistrationFields } from '../../model/instance.js';
import { qualifyPath, resolveNamespaceRoot, toNamespaceName } from '../../model/namespace.js';
import { ROOT } from '../../model/path.js';
import { toStateEnum } from '../../rpc/proto-conversions.js';
import { fromJson } from '../../rpc/proto-json.js';
import type {
  CompatDeps,
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../http-common/compat-api.js';
import { jsonResponse } from './catalog-endpoints.js';
import { toAgentChecks } from './check-entries.js';
import { toConsulService } from './json-entries.js';
import { CONSUL_REGISTERED_MAX } from './limits.js';
import {
  CONSUL_METADATA_TAG,
  delegatedChecks,
  getConsulMetadata,
  toCatalogId,
  withConsulMetadata,
} from './metadata.js';
import { toPrincipal } from './query-options.js';
import {
  isPassing,
  parseJsonBody,
  parseRegistration,
  type Registration,
  readString,
} from './registration-parser.js';

const EMPTY_RESPONSE: CompatResponse = {};

/**
 * The Register operation for static instances, extended to allow the reserved tag in which the
 * Consul adapter stores its metadata.
 */
const REGISTER: typeof CATALOG_OPERATIONS.Register = {
  ...CATALOG_OPERATIONS.Register,
  toRequest: (message, header, caller) =>
    CATALOG_OPERATIONS.Register.toRequest(message, header, {
      ...caller,
      allowedReservedTag: CONSUL_METADATA_TAG,
    }),
};

/**
 * Cache of the TTL registrations made through this member, keyed by namespace, identity and
 * instance ID. A service that missed its TTL is deregistered, and sends only a check update when it
 * returns, so the registration is restored from this cache. The oldest entries are evicted first.
 */
const registrationCache = memoizeWeak(
  (_: CompatDeps) => new LruCache<string, Messages['RegisterTtlRequest']>(CONSUL_REGISTERED_MAX),
);

function registrationKey(request: CompatRequest, id: string): string {
  const { identities, namespace } = toPrincipal(request);
  return JSON.stringify([namespace, findAuthenticatedIdentity(identities), id]);
}

function cacheRegistration(
  request: CompatRequest,
  deps: CompatDeps,
  message: Messages['RegisterTtlRequest'],
): void {
  registrationCache(deps).set(registrationKey(request, message.id), message);
}

function toTtlCaller(request: CompatRequest): TtlCaller {
  return {
    principal: toPrincipal(request),
    address: request.address,
    timeoutMs: 0,
    allowedReservedTag: CONSUL_METADATA_TAG,
  };
}

async function registerWithTtl(
  request: CompatRequest,
  { ttlRegistrations }: CompatDeps,
  message: Messages['RegisterTtlRequest'],
): Promise<void> {
  await ttlRegistrations.register(message, {
    ...toTtlCaller(request),
    checks: delegatedChecks(getConsulMetadata(message)!),
  });
}

async function register(
  request: CompatRequest,
  deps: CompatDeps,
  allowlist: CheckAllowlist,
): Promise<CompatResponse> {
  const principal = toPrincipal(request);
  const { ttlMs, ...submittedRegistration } = parseRegistration(
    parseJsonBody(await request.text()),
    request.address,
    allowlist,
  );
  // Check the effective namespace, because a token can be bound to a namespace too.
  if (
    getConsulMetadata(submittedRegistration)!.probes !== undefined &&
    resolveNamespaceRoot(principal) !== ROOT
  )
    throw invalidArgument(
      'HTTP and TCP checks are supported only in the default namespace: use a TTL check',
    );
  const registration = mergeWithPrevious(
    submittedRegistration,
    await findAgentInstance(request, deps, submittedRegistration.id),
  );
  const address = registration.address || resolveClientAddress(request.address, deps.service);
  const fields = {
    ...registration,
    address,
    state: toStateEnum(registration.state),
    takeover: true,
  };
  if (ttlMs === undefined) await registerStatic(fields, request, deps);
  else {
    const message = fromJson('RegisterTtlRequest', { ...fields, ttlMs, label: 'consul' });
    await registerWithTtl(request, deps, message);
    cacheRegistration(request, deps, message);
  }
  return EMPTY_RESPONSE;
}

/**
 * Merges a repeated registration with the previous one. As in Consul, the service keeps its health
 * status and maintenance mode, regardless of what the new registration specifies.
 */
function mergeWithPrevious(
  registration: Omit<Registration, 'ttlMs'>,
  previousInstance: Instance | undefined,
): Omit<Registration, 'ttlMs'> {
  const metadata = previousInstance && getConsulMetadata(previousInstance);
  if (metadata === undefined || previousInstance!.service !== registration.service)
    return registration;
  const { maintenance } = metadata;
  const hasTtlCheck =
    metadata.ttlMs !== undefined && getConsulMetadata(registration)!.ttlMs !== undefined;
  const isDown = maintenance !== undefined || (hasTtlCheck && previousInstance!.state === 'DOWN');
  const state = isDown ? 'DOWN' : hasTtlCheck ? 'UP' : registration.state;
  const checkResults = getConsulMetadata(registration)!.passing?.map(
    (_, i) => metadata.passing?.[i] ?? state === 'UP',
  );
  return { ...withConsulMetadata(registration, { maintenance, passing: checkResults }), state };
}

/**
 * Registers a static instance (no TTL). Third-party registrators repeat identical registrations, so
 * an unchanged one is skipped to avoid waking watchers.
 */
async function registerStatic(
  fields: object,
  request: CompatRequest,
  { run, time }: CompatDeps,
): Promise<void> {
  const registeredAt = time.wallMs();
  const message = fromJson('RegisterRequest', { ...fields, registeredAt, static: true });
  const spec = toInstanceSpec(message, {
    address: request.address,
    registeredAt,
    allowedReservedTag: CONSUL_METADATA_TAG,
  });
  if (spec instanceof RollcallError) throw spec;
  const path = instancePath(spec.service, spec.id);
  const principal = toPrincipal(request);
  const { node } = await run(
    TREE_OPERATIONS.Get,
    fromJson('GetRequest', { path }),
    principal,
  ).catch((error) => {
    // The client may have permission to register but not to read.
    if (isRollcallError(error, 'DENIED')) return { node: undefined };
    throw error;
  });
  const storedSpec = node && decodeSpec(spec.service, spec.id, node.data!);
  const isStatic = Number(node?.stat?.owner ?? 0) === 0;
  if (
    storedSpec !== undefined &&
    isStatic &&
    matchesStoredSpec(spec, { instance: storedSpec, data: node!.data! })
  )
    return;
  await run(REGISTER, message, principal);
}

/**
 * Groups instances by the address they registered from. A Consul check update does not name its
 * service, so the instance is looked up by the client's address.
 */
const groupBySourceAddress = memoizeWeak((services: CatalogState['services']) =>
  groupBy([...services.values()].flat(), (instance) => getConsulMetadata(instance)?.from),
);

/**
 * Permissions that each allow a client to look up those instances of a service that registered from
 * its own address.
 */
const AGENT_VERBS = ['register', 'read', 'operate'] as const;

/**
 * Returns the instances that registered from the client's address, omitting services on which the
 * client has no permission. The catalog is read with the member's own identity, because the client
 * may have only the `register` permission.
 */
async function findAgentInstances(
  request: CompatRequest,
  deps: CompatDeps,
): Promise<readonly Instance[]> {
  const principal = toPrincipal(request);
  const root = resolveNamespaceRoot(principal);
  const { services } = await deps.catalogCache.readAll({
    identities: [LOCAL_MEMBER_IDENTITY],
    // A token can belong to a namespace that the request does not name.
    namespace: toNamespaceName(root),
  });
  return (groupBySourceAddress(services).get(request.address) ?? []).filter(({ service }) => {
    const path = qualifyPath(root, servicePath(service));
    return AGENT_VERBS.some((verb) => deps.service.access.allows(principal.identities, verb, path));
  });
}

/** Like `findAgentInstances`, but omits instances that a node's ACL hides from the client. */
async function findVisibleInstances(
  request: CompatRequest,
  deps: CompatDeps,
): Promise<readonly Instance[]> {
  const root = resolveNamespaceRoot(toPrincipal(request));
  return (await findAgentInstances(request, deps)).filter(({ service, id }) =>
    deps.service.access.isVisibleByAcl(
      request.identities,
      qualifyPath(root, instancePath(service, id)),
    ),
  );
}

/**
 * Finds an instance that registered from the client's address. `id` is the catalog ID, not the
 * Consul service ID.
 */
async function findAgentInstance(
  request: CompatRequest,
  deps: CompatDeps,
  id: string,
): Promise<Instance | undefined> {
  return (await findAgentInstances(request, deps)).find((instance) => instance.id === id);
}

async function deregister(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const id = toCatalogId(request.pathParams.id!, request.address);
  registrationCache(deps).delete(registrationKey(request, id));
  const instance = await findAgentInstance(request, deps, id);
  if (instance === undefined) return EMPTY_RESPONSE;
  const { service } = instance;
  const principal = toPrincipal(request);
  if (getConsulMetadata(instance)!.ttlMs !== undefined)
    await deps.ttlRegistrations.deregister(instance, toTtlCaller(request));
  else
    await deps.run(
      CATALOG_OPERATIONS.Deregister,
      fromJson('DeregisterRequest', { service, id }),
      principal,
    );
  return EMPTY_RESPONSE;
}

/**
 * Matches a Consul check ID: "service:web-1", or "service:web-1:2" if the service has several
 * checks.
 */
const CHECK_ID = /^service:(.+?)(?::(\d+))?$/;

/**
 * Returns the instance IDs that a check ID may refer to, most likely first. It is ambiguous because
 * a service ID can also end in a number.
 */
function candidateInstanceIds(checkId: string, address: string): string[] {
  const [, idWithoutCheckNumber = checkId] = CHECK_ID.exec(checkId) ?? [];
  return [checkId.replace(/^service:/, ''), idWithoutCheckNumber].map((id) =>
    toCatalogId(id, address),
  );
}

async function reportCheck(
  request: CompatRequest,
  deps: CompatDeps,
  isAlive: boolean,
): Promise<CompatResponse> {
  const checkId = request.pathParams.id!;
  const ids = candidateInstanceIds(checkId, request.address);
  const reportFor = ({ id }: { readonly id: string }): CheckReport => {
    const check = id === ids[0] ? undefined : Number(CHECK_ID.exec(checkId)?.[2]);
    return { check, isAlive };
  };
  const instances = await findAgentInstances(request, deps);
  const instance = instances.find(({ id }) => ids.includes(id));
  if (instance && (await tryRenew(request, deps, { instance, report: reportFor(instance) })))
    return EMPTY_RESPONSE;
  const cachedRegistration = ids
    .map((id) => registrationCache(deps).peek(registrationKey(request, id)))
    .find(Boolean);
  // A check update restores an expired registration, but never displaces a newer one with the same
  // ID.
  const hasSuccessor = instance !== undefined && instance.suspect !== true;
  // Consul clients register again when they receive this error.
  if (cachedRegistration === undefined || hasSuccessor)
    throw new RollcallError(
      'NO_INSTANCE',
      `Unknown check "${checkId}": register its service again`,
    );
  // The registration expired, so restore it with all checks failing, and then apply this check
  // report.
  const expiredRegistration = withConsulMetadata(cachedRegistration, {
    passing: getConsulMetadata(cachedRegistration)!.passing?.map(() => false),
  });
  const { updated, isHealthy } = applyCheckReport(
    expiredRegistration,
    reportFor(cachedRegistration),
  );
  const state = toStateEnum(isHealthy ? 'UP' : 'DOWN');
  await registerWithTtl(request, deps, { ...updated, state, takeover: false });
  return EMPTY_RESPONSE;
}

interface CheckReport {
  /**
   * The 1-based number of the TTL check, or undefined if the report applies to all checks of the
   * service.
   */
  readonly check: number | undefined;
  readonly isAlive: boolean;
}

/** Records the result of a TTL check. A service passes only while all of its checks do. */
function applyCheckReport<Service extends Pick<Instance, 'tags'>>(
  service: Service,
  { check, isAlive }: CheckReport,
): { readonly updated: Service; readonly isHealthy: boolean } {
  const previousResults = getConsulMetadata(service)?.passing;
  if (previousResults === undefined) return { updated: service, isHealthy: isAlive };
  const checkResults = previousResults.map((wasPassing, i) =>
    check === undefined || check === i + 1 ? isAlive : wasPassing,
  );
  return {
    updated: withConsulMetadata(service, { passing: checkResults }),
    isHealthy: checkResults.every(Boolean),
  };
}

/**
 * Renews the registration and applies the check result. Returns false if its session has expired.
 */
async function tryRenew(
  request: CompatRequest,
  { ttlRegistrations }: CompatDeps,
  { instance, report }: { readonly instance: Instance; readonly report: CheckReport },
): Promise<boolean> {
  const isInService = getConsulMetadata(instance)!.maintenance === undefined;
  try {
    await ttlRegistrations.renew(instance, toTtlCaller(request), (currentInstance) => {
      const { updated, isHealthy } = applyCheckReport(currentInstance, report);
      return { ...updated, state: isHealthy && isInService ? 'UP' : 'DOWN' };
    });
    return true;
  } catch (error) {
    if (isRollcallError(error, 'NO_NODE')) return false;
    throw error;
  }
}

async function updateCheck(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const body = parseJsonBody(await request.text());
  return reportCheck(request, deps, isPassing(readString(body, 'Status') || 'passing'));
}

async function setMaintenance(
  request: CompatRequest,
  deps: CompatDeps,
  instance: Instance,
): Promise<void> {
  const isEnabled = request.query.get('enable') === 'true';
  const maintenance = isEnabled ? (request.query.get('reason') ?? '') : undefined;
  const state = isEnabled || getConsulMetadata(instance)!.passing?.includes(false) ? 'DOWN' : 'UP';
  const applyMaintenance = (currentInstance: InstanceSpec) =>
    ({ ...withConsulMetadata(currentInstance, { maintenance }), state }) as const;
  if (getConsulMetadata(instance)!.ttlMs !== undefined)
    return void (await deps.ttlRegistrations.renew(
      instance,
      toTtlCaller(request),
      applyMaintenance,
    ));
  const { service, id, port } = instance;
  const fields = { ...pickRegistrationFields(applyMaintenance(instance)), service, id, port };
  await registerStatic({ ...fields, state: toStateEnum(state) }, request, deps);
}

async function setServiceMaintenance(
  request: CompatRequest,
  deps: CompatDeps,
): Promise<CompatResponse> {
  const instance = await findAgentInstance(
    request,
    deps,
    toCatalogId(request.pathParams.id!, request.address),
  );
  if (instance === undefined)
    throw new RollcallError('NO_NODE', `Unknown service "${request.pathParams.id}"`);
  await setMaintenance(request, deps, instance);
  return EMPTY_RESPONSE;
}

async function setNodeMaintenance(
  request: CompatRequest,
  deps: CompatDeps,
): Promise<CompatResponse> {
  for (const instance of await findAgentInstances(request, deps))
    await setMaintenance(request, deps, instance);
  return EMPTY_RESPONSE;
}

async function listServices(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const instances = await findVisibleInstances(request, deps);
  const entries = instances.map(toConsulService);
  return jsonResponse(Object.fromEntries(entries.map((service) => [service.ID, service])));
}

async function listChecks(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const entries = (await findVisibleInstances(request, deps)).flatMap(toAgentChecks);
  return jsonResponse(Object.fromEntries(entries.map((check) => [check.CheckID, check])));
}

/**
 * Returns the agent routes. `allowlist` holds the addresses that members may probe for health
 * checks.
 */
export const agentRoutes = (allowlist: CheckAllowlist): readonly CompatRoute[] => [
  { verb: 'GET', path: '/v1/agent/services', handle: listServices },
  { verb: 'GET', path: '/v1/agent/checks', handle: listChecks },
  {
    verb: 'PUT',
    path: '/v1/agent/service/register',
    handle: (...args) => register(...args, allowlist),
  },
  { verb: 'PUT', path: '/v1/agent/service/deregister/:id', handle: deregister },
  { verb: 'PUT', path: '/v1/agent/service/maintenance/:id', handle: setServiceMaintenance },
  { verb: 'PUT', path: '/v1/agent/maintenance', handle: setNodeMaintenance },
  {
    verb: 'PUT',
    path: '/v1/agent/check/pass/:id',
    handle: (...args) => reportCheck(...args, true),
  },
  {
    verb: 'PUT',
    path: '/v1/agent/check/warn/:id',
    handle: (...args) => reportCheck(...args, true),
  },
  {
    verb: 'PUT',
    path: '/v1/agent/check/fail/:id',
    handle: (...args) => reportCheck(...args, false),
  },
  { verb: 'PUT', path: '/v1/agent/check/update/:id', handle: updateCheck },
];
