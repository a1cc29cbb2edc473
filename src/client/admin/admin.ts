/** Implements the admin API. Each operation is a separate unary RPC to any reachable member. */

import { createHash, randomBytes } from 'node:crypto';
import type { InstanceExplanation } from '../../common/catalog/routing.js';
import { formatToken, validateTokenCharacters } from '../../common/codec/api-token.js';
import type * as wire from '../../common/gen/index.js';
import { type AccessMode, type RuleKind, serviceRole } from '../../common/model/access.js';
import { type ActiveRequests, sumActiveRequests } from '../../common/model/active-requests.js';
import { check } from '../../common/model/check-options.js';
import { ignoreErrorCodes, invalidArgument } from '../../common/model/errors.js';
import type { RememberedSuspect } from '../../common/model/instance.js';
import { ACTIVE_REPORT_ROWS_MAX } from '../../common/model/limits.js';
import { findTokenNamespace, normalizeNamespace } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import { decodeClusterEvent } from '../../common/rpc/cluster-events.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import {
  fromInstanceMessage,
  fromOverrideMessage,
  fromSplitTrafficMessage,
} from '../../common/rpc/proto-conversions.js';
import { fromReleaseMessage } from '../../common/rpc/release-messages.js';
import { services } from '../../common/rpc/service-definitions.js';
import { createAbortableIterator } from '../core/observable.js';
import { readAllPages } from '../core/responses.js';
import { checkObject, checkOptions } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import type { AdminRpc } from './admin-rpc.js';
import { createHostMethods } from './host-methods.js';
import { createQueueMethods } from './queue-methods.js';
import { createRegionMethods } from './region-methods.js';
import { createReleaseMethods } from './release-methods.js';
import { createRestoreMethods } from './restore-methods.js';

/**
 * Factory for a group of admin methods. Parameter types are inferred from the public `Admin`
 * interface.
 */
type AdminMethodsFactory<Names extends keyof api.Admin> = (rpc: AdminRpc) => Pick<api.Admin, Names>;

export function createAdminApi(rpc: AdminRpc, namespace: string): api.Admin {
  return {
    access: createAccessApi(rpc, namespace),
    diagnosis: createDiagnosisApi(rpc),
    ...createNamespaceMethods(rpc),
    ...createSessionMethods(rpc),
    ...createServiceMethods(rpc),
    ...createReleaseMethods(rpc),
    ...createOverrideMethods(rpc),
    ...createHostMethods(rpc),
    ...createQueueMethods(rpc),
    ...createRestoreMethods(rpc),
    ...createRegionMethods(rpc),
    ...createTrafficMethods(rpc),
    ...createPrimaryMethods(rpc),
    ...createMemberMethods(rpc),
    ...createQuotaMethods(rpc),
    ...createHistoryMethods(rpc),
  };
}

const createNamespaceMethods: AdminMethodsFactory<
  'namespaces' | 'createNamespace' | 'removeNamespace'
> = (rpc) => ({
  async namespaces(options = {}) {
    checkOptions('admin read', options);
    return (await rpc.read(services.Cluster.Namespaces, {}, options)).namespaces;
  },
  async createNamespace(name, options = {}) {
    checkOptions('admin write', options);
    const { CreateNamespace } = services.Cluster;
    return (await rpc.write(CreateNamespace, { name }, options, 'once')).revision;
  },
  async removeNamespace(name, options = {}) {
    checkOptions('removeNamespace', options);
    const request = { name, recursive: options.recursive };
    const { RemoveNamespace } = services.Cluster;
    return (await rpc.write(RemoveNamespace, request, options, 'once')).revision;
  },
});

const createSessionMethods: AdminMethodsFactory<'sessions' | 'session' | 'revokeSession'> = (
  rpc,
) => ({
  sessions(options = {}) {
    checkOptions('admin read', options);
    return createAbortableIterator(
      (abortSignal) => readSessions(rpc, { ...options, signal: abortSignal }),
      options.signal,
    );
  },
  async session(id, options = {}) {
    checkOptions('admin read', options);
    const request = { session: id, ...rpc.readOptions(options), limit: 0 };
    const pages = await readAllPages((after) =>
      rpc.read(services.Sessions.Get, { ...request, after }, options),
    ).catch(ignoreErrorCodes('SESSION_EXPIRED'));
    const session = pages?.at(-1)?.session;
    return session && { ...toSessionSummary(session), paths: pages.flatMap(({ paths }) => paths) };
  },
  async revokeSession(id, options = {}) {
    checkOptions('admin write', options);
    return rpc.write(services.Sessions.Revoke, { session: id }, options, 'once');
  },
});

const createServiceMethods: AdminMethodsFactory<'service' | 'setService'> = (rpc) => ({
  async service(service, options = {}) {
    checkOptions('admin read', options);
    return fetchServiceDetails(rpc, service, options);
  },
  async setService(service, settings, options = {}) {
    checkOptions('setService', options);
    checkObject('settings', settings);
    checkOptions('settings', settings);
    const { version } = options;
    const { policy, minimumHealthy, fields } = settings;
    const request = { service, settings: { policy, minimumHealthy, fields }, version };
    const kind = version === undefined ? 'repeatable' : 'once';
    const response = await rpc.write(services.Catalog.SetService, request, options, kind);
    return response.settings ?? EMPTY_SETTINGS;
  },
});

const createTrafficMethods: AdminMethodsFactory<'explain' | 'suspects' | 'dropSuspects'> = (
  rpc,
) => ({
  async explain(service, { id = '', ...options } = {}) {
    checkOptions('admin read', options);
    const pages = await readAllPages((after) => {
      const request = { service, id, after, ...rpc.readOptions(options) };
      return rpc.read(services.Catalog.Explain, request, options);
    });
    return pages
      .flatMap((page) => page.instances)
      .map(
        ({ penalty, ...rest }) => ({ ...rest, ...(penalty && { penalty }) }) as InstanceExplanation,
      );
  },
  async suspects(service, options = {}) {
    checkOptions('admin read', options);
    const pages = await readAllPages((after) =>
      rpc.read(services.Catalog.Suspects, { service, ...rpc.readOptions(options), after }, options),
    );
    return pages.flatMap((page) => page.suspects.map(toSuspect));
  },
  async dropSuspects(service, options = {}) {
    checkOptions('admin write', options);
    return rpc.write(services.Catalog.DropSuspects, { service }, options);
  },
});

/** Neither write is resent after an unknown outcome, because it could undo a later failover. */
const createPrimaryMethods: AdminMethodsFactory<'promote' | 'resetPrimary'> = (rpc) => ({
  async promote(service, id, options = {}) {
    checkOptions('admin write', options);
    return (await rpc.write(services.Catalog.Promote, { service, id }, options, 'once')).revision;
  },
  async resetPrimary(service, options = {}) {
    checkOptions('admin write', options);
    return (await rpc.write(services.Catalog.ResetPrimary, { service }, options, 'once')).revision;
  },
});

type OverrideMethodName = 'drain' | 'block' | 'undrain' | 'overrides';

const createOverrideMethods: AdminMethodsFactory<OverrideMethodName> = (rpc) => {
  const createOverrideMethod =
    (action: 'drain' | 'block'): api.Admin['drain'] =>
    async (service, id, options = {}) => {
      checkOptions(action === 'drain' ? 'admin drain' : 'override', options);
      const request = { service, id, action, until: options.until, force: options.force };
      return (await rpc.write(services.Catalog.SetOverride, request, options)).revision;
    };
  return {
    drain: createOverrideMethod('drain'),
    block: createOverrideMethod('block'),
    async undrain(service, id, options = {}) {
      checkOptions('admin write', options);
      const request = { service, id };
      return (await rpc.write(services.Catalog.RemoveOverride, request, options)).revision;
    },
    async overrides(options = {}) {
      checkOptions('overrides', options);
      const pages = await readAllPages((after) => {
        const request = { service: options.service, ...rpc.readOptions(options), after };
        return rpc.read(services.Catalog.Overrides, request, options);
      });
      return pages.flatMap((page) => page.overrides.map(toOverrideView));
    },
  };
};

const createHistoryMethods: AdminMethodsFactory<'departures' | 'audit' | 'purgeHistory'> = (
  rpc,
) => ({
  async departures(service, options = {}) {
    checkOptions('departures', options);
    const request = { service, id: options.id, ...rpc.readOptions(options) };
    const response = await rpc.read(services.Catalog.Departures, request, options);
    // Pass through unknown departure reasons that a newer server may add.
    return response.departures as readonly api.DepartureView[];
  },
  audit(options = {}) {
    checkOptions('audit', options);
    return createAbortableIterator(
      (abortSignal) => readAudit(rpc, { ...options, signal: abortSignal }),
      options.signal,
    );
  },
  async purgeHistory(path, options = {}) {
    checkOptions('purgeHistory', options);
    return rpc.write(services.Tree.PurgeHistory, { path, value: options.value }, options, 'once');
  },
});

const createMemberMethods: AdminMethodsFactory<'changeMember' | 'setVoters' | 'upgrade'> = (
  rpc,
) => {
  const requestMemberChange = async (
    fields: Partial<wire.ChangeMemberRequest>,
    options: api.ChangeMemberOptions,
  ): Promise<string> => {
    checkOptions('changeMember', options);
    const request = { ...fields, dryRun: options.dryRun };
    return (await rpc.write(services.Cluster.ChangeMember, request, options, 'once')).text;
  };
  return {
    changeMember: (action, name, options = {}) => requestMemberChange({ action, name }, options),
    setVoters: (voters, options = {}) => requestMemberChange({ action: 'voters', voters }, options),
    async upgrade(options = {}) {
      checkOptions('upgrade', options);
      const { auto = false, ...otherFields } = options;
      return requestMemberChange({ action: 'upgrade', auto }, otherFields);
    },
  };
};

const createQuotaMethods: AdminMethodsFactory<'quotas' | 'setQuota' | 'setStorageQuota'> = (
  rpc,
) => ({
  async quotas(options = {}) {
    checkOptions('admin read', options);
    const request = rpc.readOptions(options);
    return (await rpc.read(services.Tree.Quotas, request, options)).quotas;
  },
  async setStorageQuota(limitBytes, options = {}) {
    checkOptions('admin write', options);
    if (!Number.isSafeInteger(limitBytes) || limitBytes < 0)
      throw invalidArgument(
        `limitBytes must be a whole number of bytes, or 0 for the default, got ${limitBytes}`,
      );
    return (await rpc.write(services.Tree.SetStorageQuota, { limitBytes }, options)).revision;
  },
  async setQuota(path, limits, options = {}) {
    checkObject('limits', limits);
    checkOptions('limits of setQuota', limits);
    checkOptions('admin write', options);
    const { maxNodes, maxBytes } = limits;
    const request = { path, maxNodes, maxBytes };
    return (await rpc.write(services.Tree.SetQuota, request, options)).revision;
  },
});

async function* readSessions(rpc: AdminRpc, options: api.CallOptions) {
  const { clusterEpoch } = rpc;
  for (let pageCursor = 0; ;) {
    const request = { ...rpc.readOptions(options), after: pageCursor };
    const page = await rpc.read(services.Sessions.List, request, options);
    rpc.checkEpoch(clusterEpoch);
    for (const session of page.sessions) yield toSessionSummary(session);
    if (page.nextAfter === 0) return;
    pageCursor = page.nextAfter;
  }
}

async function* readAudit(rpc: AdminRpc, options: api.AuditOptions) {
  const { clusterEpoch } = rpc;
  for (let pageCursor = 0; ;) {
    const request = { ...rpc.readOptions(options), before: pageCursor, values: options.values };
    const page = await rpc.read(services.Cluster.Audit, request, options);
    rpc.checkEpoch(clusterEpoch);
    yield* page.entries as readonly api.AuditView[];
    if (page.nextBefore === 0) return;
    pageCursor = page.nextBefore;
  }
}

/** Timeout for the per-member subscriber count query. A slower member is treated as unreachable. */
const MEMBER_TIMEOUT_MS = 1_000;

/**
 * Fetches a service's details. The settings come from any member. The subscriber count is summed
 * over all reachable members, because each member knows only its own subscribers.
 */
async function fetchServiceDetails(
  rpc: AdminRpc,
  service: string,
  options: api.CallOptions,
): Promise<api.ServiceDetails> {
  const request = { service, ...rpc.readOptions(options) };
  const [response, subscriberCounts] = await Promise.all([
    rpc.read(services.Catalog.GetService, request, options),
    fetchSubscriberCounts(rpc, service, options),
  ]);
  const reportedCounts = subscriberCounts.filter((count) => count !== undefined);
  const subscribers = reportedCounts.reduce((sum, count) => sum + count, 0);
  return {
    ...response,
    settings: response.settings ?? EMPTY_SETTINGS,
    release: fromReleaseMessage(response.release!),
    subscribers: reportedCounts.length === 0 ? response.subscribers : subscribers,
  };
}

async function fetchSubscriberCounts(
  rpc: AdminRpc,
  service: string,
  options: api.CallOptions,
): Promise<(number | undefined)[]> {
  const { timeoutMs = MEMBER_TIMEOUT_MS, signal } = options;
  const { members } = await rpc.read(services.Cluster.Members, {}, options);
  const endpoints = members.map(({ address }) => address).filter((address) => address !== '');
  const request = { service, ...rpc.readOptions({ consistency: 'session' }) };
  const fetchCount = (endpoint: string): Promise<number | undefined> => {
    const callOptions = { endpoint, signal, timeoutMs: Math.min(timeoutMs, MEMBER_TIMEOUT_MS) };
    return rpc.read(services.Catalog.GetService, request, callOptions).then(
      ({ subscribers }) => subscribers,
      () => undefined,
    );
  };
  return Promise.all(endpoints.map(fetchCount));
}

const EMPTY_SETTINGS = { policy: '', minimumHealthy: 0, fields: {}, version: 0, revision: 0 };

function toSessionSummary({ session, ...otherFields }: wire.SessionInfo): api.SessionSummary {
  return { id: session, ...otherFields };
}

/** Passes through unknown `source` values that a newer server may add. */
function toSuspect({ instance, ...fields }: wire.SuspectsResponse['suspects'][number]) {
  return { instance: fromInstanceMessage(instance!), ...fields } as RememberedSuspect;
}

function toOverrideView({ service, id, override }: wire.OverrideOf): api.OverrideView {
  return { service, id, ...fromOverrideMessage(override ?? EMPTY_OVERRIDE) };
}

const EMPTY_OVERRIDE: wire.Override = {
  action: '',
  actor: '',
  reason: '',
  until: 0,
  revision: 0,
  host: '',
};

/**
 * Per-member timeout for the Calls RPC, which takes longer because the member first queries its
 * peers.
 */
const CALL_STATS_TIMEOUT_MS = 2_000;

/** Fetches the call statistics that the members have collected from all clients. */
export async function fetchCallStats(
  rpc: AdminRpc,
  service: string,
  options: api.TrafficOptions,
): Promise<api.Traffic> {
  checkOptions('traffic', options);
  const { minutes, ...callOptions } = options;
  const readOptions = { ...callOptions, memberMsMax: CALL_STATS_TIMEOUT_MS };
  const response = await rpc.read(services.Cluster.Traffic, { service, minutes }, readOptions);
  return {
    services: response.services.map((row) => {
      return { service: row.name, ...toCallStats(row), callers: row.callers };
    }),
    instances: response.instances.map((row) => ({ id: row.name, ...toCallStats(row) })),
    minutes: response.minutes.map((row) => {
      return { time: row.time, ...toCallStats(row), callers: row.callers };
    }),
    unreachableMembers: response.unreachableMembers,
    split: response.split,
    reports: response.reports.map(fromSplitTrafficMessage),
    deniedReports: response.deniedReports,
  };
}

/** Fetches the number of requests that all clients have reported as active on some instances. */
export async function fetchActiveRequests(
  rpc: AdminRpc,
  names: readonly wire.InstanceName[],
  options: api.CallOptions,
): Promise<ActiveRequests> {
  const readOptions = { ...options, memberMsMax: CALL_STATS_TIMEOUT_MS };
  const pages: ActiveRequests[] = [];
  for (let start = 0; start < names.length; start += ACTIVE_REPORT_ROWS_MAX) {
    const instances = names
      .slice(start, start + ACTIVE_REPORT_ROWS_MAX)
      .map(({ service, id }) => ({ service, id }));
    pages.push(await rpc.read(services.Cluster.ActiveRequests, { instances }, readOptions));
  }
  return { ...sumActiveRequests(pages), isPartial: pages.some(({ isPartial }) => isPartial) };
}

function toCallStats({ requests, failures, medianMs, p99Ms, maxMs, times }: wire.TrafficRow) {
  const {
    clientErrors = 0,
    untimedCalls: untimed = 0,
    connects = 0,
    failedConnects = 0,
  } = times ?? {};
  return {
    requests,
    failures,
    untimed,
    clientErrors,
    connects,
    failedConnects,
    medianMs,
    p99Ms,
    maxMs,
  } satisfies api.CallStats;
}

/** Per-member timeout for a full tree scan, long enough for millions of nodes. */
const TREE_SCAN_TIMEOUT_MS = 30_000;

/**
 * Creates the diagnostics API. Each query is served by a single member and describes only that
 * member.
 */
function createDiagnosisApi(rpc: AdminRpc): api.Diagnosis {
  return {
    async events(options = {}) {
      checkOptions('events', options);
      const { since, instance, find } = options;
      const response = await rpc.read(services.Cluster.Events, { since, instance, find }, options);
      return { ...response, events: response.events.flatMap(decodeClusterEvent) };
    },
    async subscribers(options = {}) {
      checkOptions('subscribers', options);
      const { service, limit } = options;
      const response = await rpc.read(services.Cluster.Subscribers, { service, limit }, options);
      const { member, current, behind, stale } = response;
      const subscribers = response.subscribers as readonly api.Subscriber[];
      return { member, subscribers, counts: { current, behind, stale } };
    },
    async slowRequests(options = {}) {
      checkOptions('slowRequests', options);
      return rpc.read(services.Cluster.SlowRequests, { since: options.since }, options);
    },
    async largestNodes(options = {}) {
      checkOptions('largestNodes', options);
      const callOptions = { ...options, memberMsMax: TREE_SCAN_TIMEOUT_MS };
      return rpc.read(services.Cluster.LargestNodes, { count: options.count }, callOptions);
    },
    async diagnose(options = {}) {
      checkOptions('diagnose', options);
      return toMemberDiagnostics(await rpc.read(services.Cluster.Diagnose, {}, options));
    },
  };
}

function toMemberDiagnostics(response: wire.DiagnoseResponse): api.MemberDiagnostics {
  return {
    runtime: response.runtime,
    system: response.system,
    files: {
      open: response.openFiles,
      max: response.openFilesMax,
      connectionsMax: response.connectionsMax,
    },
    memory: {
      residentBytes: response.residentBytes,
      limitBytes: response.memoryBytes,
      heapBytes: response.heapBytes,
      heapMaxBytes: response.heapBytesMax,
      swappedBytes: response.swappedBytes,
    },
    load: {
      average: response.loadAverage,
      processors: response.processors,
      eventLoopLagMs: response.eventLoopLagMs,
      overloadedMs: response.overloadedMs,
    },
    disk: {
      freeBytes: response.diskFreeBytes,
      totalBytes: response.diskBytes,
      writesMs: response.writesMs,
      error: response.writeError,
    },
    peerProbes: response.peerProbes as readonly api.PeerProbe[],
    certificateError: response.certificateError,
    storageConsumers: response.storageConsumers,
    largestClient: response.largestClient ?? undefined,
    pinnedIssuers: response.pinnedIssuers,
  };
}

const SECRET_BYTES = 32;

/**
 * Creates the access control API. `namespace` is the client's configured namespace, or empty if
 * none was configured.
 */
export function createAccessApi(rpc: AdminRpc, namespace: string): api.AccessAdmin {
  const setRule = async (
    rule: Outgoing<wire.AccessRule>,
    options: api.AccessModeOptions & api.SetRolesOptions = {},
  ): Promise<number> => {
    const schema = rule.kind === 'holder' ? 'setRoles' : 'access write';
    checkOptions(rule.kind === 'mode' ? 'setMode' : schema, options);
    const { allowDeregistrations, allowUnauthenticatedPeers, expectedRoles: roles } = options;
    check('expectedRoles', roles === undefined || Array.isArray(roles), 'an array');
    const expectedRoles = roles && { roles };
    const request = { rule, allowDeregistrations, allowUnauthenticatedPeers, expectedRoles };
    return (await rpc.write(services.Access.SetRule, request, options)).revision;
  };
  return {
    ...createAccessQueries(rpc),
    setMode: (mode, options) => setRule({ kind: 'mode', mode }, options),
    setRole: (name, grants, options) => setRule({ kind: 'role', name, grants }, options),
    setRoles: (name, roles, options) => setRule({ kind: 'holder', name, roles }, options),
    async setIssuer(name, issuerOptions, options) {
      checkOptions('issuer', issuerOptions);
      return setRule({ kind: 'issuer', name, ...issuerOptions }, options);
    },
    async createToken(name, tokenOptions, options = {}) {
      checkObject('tokenOptions', tokenOptions);
      checkOptions('token', tokenOptions);
      const { ttlMs, overlapMs } = tokenOptions;
      const roles = resolveTokenRoles(tokenOptions);
      const validationError = validateTokenCharacters(String(name));
      if (validationError !== undefined) throw invalidArgument(`name: ${validationError}`);
      // Resolve the namespace before writing the token. If this failed afterwards, the old token
      // would be replaced and the new one could not be returned.
      const tokenNamespace = normalizeNamespace(
        namespace || (await fetchTokenNamespace(rpc, options)),
      );
      const secret = randomBytes(SECRET_BYTES).toString('base64url');
      const hash = createHash('sha256').update(secret).digest('hex');
      const expiresAt = ttlMs === undefined ? 0 : Date.now() + ttlMs;
      const previousExpiresAt = overlapMs === undefined ? 0 : Date.now() + overlapMs;
      await setRule(
        { kind: 'token', name, roles, hash, expiresAt, ttlMs, previousExpiresAt },
        options,
      );
      return formatToken(tokenNamespace === '' ? name : `${tokenNamespace}/${name}`, secret);
    },
    async remove(kind, name, options = {}) {
      checkOptions('access write', options);
      const request = { kind, name, allowDeregistrations: options.allowDeregistrations };
      return (await rpc.write(services.Access.RemoveRule, request, options, 'once')).revision;
    },
  };
}

function resolveTokenRoles({ service, roles = [] }: api.TokenOptions): readonly string[] {
  if (service === undefined) return roles;
  check('service', typeof service === 'string', 'a string');
  check('roles', Array.isArray(roles), 'an array');
  return [serviceRole(service), ...roles];
}

function createAccessQueries(
  rpc: AdminRpc,
): Pick<api.AccessAdmin, 'rules' | 'preview' | 'previewAll' | 'explain' | 'signInInfo'> {
  const previewAll: api.AccessAdmin['previewAll'] = async (change, options = {}) => {
    checkObject('change', change);
    checkOptions('rule change', change);
    checkOptions('admin read', options);
    const { removed, ...rule } = change;
    return rpc.read(services.Access.Preview, { rule, removed }, options);
  };
  return {
    async signInInfo(options = {}) {
      checkOptions('admin read', options);
      return rpc.read(services.Access.SignInInfo, {}, options);
    },
    async rules(options = {}) {
      checkOptions('admin read', options);
      return (await rpc.read(services.Access.Rules, {}, options)).rules.map(toRuleView);
    },
    previewAll,
    preview: async (change, options) => (await previewAll(change, options)).losses,
    async explain(request, options = {}) {
      checkOptions('explain', request);
      checkOptions('admin read', options);
      const response = await rpc.read(services.Access.Explain, request, options);
      const { allowed, mode, ...otherFields } = response;
      return { isAllowed: allowed, mode: mode as AccessMode, ...otherFields };
    },
  };
}

/**
 * Returns the namespace that the client's token is bound to. The cluster reports the client's
 * identities, and a namespaced token has its namespace in its name.
 */
async function fetchTokenNamespace(
  rpc: AdminRpc,
  { timeoutMs, signal }: api.CallOptions,
): Promise<string> {
  const request = { verb: 'admin', path: ROOT };
  const response = await rpc.read(services.Access.Explain, request, { timeoutMs, signal });
  return findTokenNamespace(response.identities) ?? '';
}

function toRuleView({
  hash,
  previousExpiresAt,
  ...publicFields
}: wire.AccessRule): api.AccessRuleView {
  return {
    ...publicFields,
    kind: publicFields.kind as RuleKind,
    mode: publicFields.mode as AccessMode | '',
  };
}
