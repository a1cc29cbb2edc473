/**
 * Argument validation for the SDK. An invalid argument fails its own call immediately with an error
 * that names it, and is never sent on a connection that other calls share.
 */
import { SETTING_RANGES } from '../../common/codec/balancing-fields.js';
import { parseEndpoint } from '../../common/lib/net/address.js';
import { TIMER_MS_MAX } from '../../common/lib/time/system-clock.js';
import {
  check,
  type OptionSchema,
  type OptionSchemaFor,
  validateOptionNames,
} from '../../common/model/check-options.js';
import { invalidArgument } from '../../common/model/errors.js';
import { INSTANCE_STATES, REGISTRATION_FIELD_SCHEMA } from '../../common/model/instance.js';
import { validateName } from '../../common/model/path.js';
import type { QueueFilter } from '../../common/model/queues.js';
import { validateString } from '../../common/rpc/protobuf-schema.js';
import { codec } from '../../common/rpc/service-definitions.js';
import type { PruneResumedOptions } from '../api/internal.js';
import type * as api from '../types.js';

/** Throws INVALID_ARGUMENT unless a required argument is an object. */
export function checkObject(option: string, value: unknown): void {
  check(option, typeof value === 'object' && value !== null, 'an object');
}

export function checkFunction(option: string, value: unknown): void {
  check(option, typeof value === 'function', 'a function');
}

/**
 * Throws INVALID_ARGUMENT if a message validator returned an error, which has the form
 * `.field: expected value`.
 */
export function checkRequest(validationError: string | undefined): void {
  if (validationError !== undefined) throw invalidArgument(validationError.replace(/^\./, ''));
}

/**
 * Throws INVALID_ARGUMENT unless the value is a string that can be encoded as UTF-8 without loss.
 */
export function checkText(option: string, value: unknown): asserts value is string {
  check(option, typeof value === 'string', 'a string');
  const validationError = validateString(value);
  if (validationError !== undefined) throw invalidArgument(option + validationError);
}

export function checkName(label: string, name: unknown): void {
  const validationError = typeof name === 'string' ? validateName(name) : 'must be a string';
  if (validationError !== undefined) throw invalidArgument(`${label}: ${validationError}`);
}

/** Returns an error message if the timeout is invalid, otherwise undefined. */
export function validateTimeout(timeoutMs: number): string | undefined {
  if (typeof timeoutMs === 'number' && timeoutMs >= 0 && timeoutMs <= TIMER_MS_MAX)
    return undefined;
  return `timeoutMs must be from 0 to ${TIMER_MS_MAX}, got ${timeoutMs}`;
}

export function checkTimeout(timeoutMs: number): void {
  const validationError = validateTimeout(timeoutMs);
  if (validationError !== undefined) throw invalidArgument(validationError);
}

export function checkSignal(signal: AbortSignal | undefined): void {
  check('signal', isSignal(signal), 'an AbortSignal');
}

/**
 * Returns true for undefined or any AbortSignal, including one from another realm or a polyfill.
 */
export function isSignal(signal: AbortSignal | undefined): boolean {
  return signal === undefined || typeof signal?.addEventListener === 'function';
}

export function checkState(state: unknown): void {
  const states: readonly unknown[] = INSTANCE_STATES;
  check('state', state === undefined || states.includes(state), INSTANCE_STATES.join(', '));
}

/** Validates the arguments of a call that watches a service. */
export function checkServiceWatch(
  call: 'discover' | 'watchInstances',
  service: unknown,
  options: api.WatchInstancesOptions,
): void {
  checkOptions(call, options);
  checkName('service', service);
  checkFilter(options.filter);
  checkSignal(options.signal);
}

export function checkFilter(filter: api.InstanceFilter | undefined): void {
  if (filter === undefined) return;
  check('filter', typeof filter === 'object' && filter !== null, '{ tags, zone, states, region }');
  const { tags, zone = '', states = [], region = '' } = filter;
  check('filter.states', Array.isArray(states), 'an array of states');
  for (const state of states) checkState(state);
  const validationError = codec('InstanceFilter').validate({ tags, zone, region });
  checkRequest(validationError && `filter${validationError}`);
}

const SCOPES: readonly unknown[] = ['node', 'children', 'subtree'];

export function checkWatch(path: string, options: api.WatchOptions): void {
  checkOptions('watch', options);
  const { scope = 'node', from = 'snapshot', buffer = 1, onOverflow = 'resync', signal } = options;
  checkText('path', path);
  check('scope', SCOPES.includes(scope), SCOPES.join(', '));
  const isRevision = Number.isSafeInteger(from) && (from as number) >= 0;
  check('from', isRevision || from === 'snapshot' || from === 'now', 'snapshot, now or a revision');
  check('buffer', Number.isInteger(buffer) && buffer >= 1, 'a positive integer');
  check('onOverflow', onOverflow === 'resync' || onOverflow === 'fail', 'resync or fail');
  checkSignal(signal);
}

/**
 * Validates an endpoint and returns it in canonical HOST:PORT form, with IPv6 addresses in
 * brackets.
 */
export function normalizeEndpoint(text: string): string {
  const endpoint = parseEndpoint(text);
  if (endpoint === undefined) throw invalidArgument(`an endpoint must be HOST:PORT, got "${text}"`);
  return endpoint;
}

const CALL_OPTIONS: OptionSchemaFor<api.CallOptions> = {
  signal: true,
  timeoutMs: true,
  consistency: true,
};
const AUDIT_OPTIONS: OptionSchemaFor<api.AuditInfo> = { actor: true, reason: true };
const RULE_OPTIONS: OptionSchemaFor<api.RuleOptions> = {
  ...CALL_OPTIONS,
  ...AUDIT_OPTIONS,
  allowDeregistrations: true,
};

const MEMBER_CALL_OPTIONS: OptionSchemaFor<api.MemberCallOptions> = {
  ...CALL_OPTIONS,
  endpoint: true,
  member: true,
};
const VERSION_OPTIONS: OptionSchemaFor<api.VersionOptions> = { ...CALL_OPTIONS, version: true };
const SIGNAL_OPTIONS = { signal: true } as const;
const FILTER_OPTIONS: OptionSchemaFor<api.InstanceFilter> = {
  tags: true,
  zone: true,
  states: true,
  region: true,
};
const PICK_OPTIONS: OptionSchemaFor<api.PickOptions> = {
  exclude: true,
  key: true,
  role: true,
  tags: true,
};
const BACKOFF_OPTIONS: OptionSchemaFor<api.BackoffOptions> = { initialMs: true, maxMs: true };
const TLS_OPTIONS: OptionSchemaFor<api.TlsOptions> = {
  ca: true,
  certificate: true,
  key: true,
  serverName: true,
};

const toNameTable = (ranges: object): OptionSchema =>
  Object.fromEntries(Object.keys(ranges).map((name) => [name, true]));
const BALANCING_OPTIONS: OptionSchemaFor<api.BalancingOptions> = {
  zone: true,
  overprovisioning: true,
  failover: true,
  slowStartMs: true,
  subset: true,
  boundedLoad: true,
  ejection: toNameTable(SETTING_RANGES.ejection),
  breaker: toNameTable(SETTING_RANGES.breaker),
  serviceBreaker: toNameTable(SETTING_RANGES.serviceBreaker),
  limits: toNameTable(SETTING_RANGES.limits),
  retry: toNameTable(SETTING_RANGES.retry),
};

const OPTIONS_BY_CALL = {
  connect: {
    timeoutMs: true,
    shutdownTimeoutMs: true,
    learnMembers: true,
    failFast: true,
    inspectOnly: true,
    label: true,
    root: true,
    namespace: true,
    locality: { zone: true },
    backoff: BACKOFF_OPTIONS,
    tls: TLS_OPTIONS,
    token: true,
    insecure: true,
    cacheDir: true,
    logger: true,
    signal: true,
    sessionStore: true,
  } satisfies OptionSchemaFor<api.ClientOptions>,
  ready: CALL_OPTIONS,
  states: SIGNAL_OPTIONS,
  get: CALL_OPTIONS,
  list: {
    ...CALL_OPTIONS,
    after: true,
    limit: true,
    withData: true,
    recursive: true,
  } satisfies OptionSchemaFor<api.ListOptions>,
  create: {
    ...CALL_OPTIONS,
    kind: true,
    sequential: true,
    ttlMs: true,
    acl: true,
    parents: true,
  } satisfies OptionSchemaFor<api.CreateOptions>,
  put: CALL_OPTIONS,
  set: VERSION_OPTIONS,
  delete: {
    ...VERSION_OPTIONS,
    ...AUDIT_OPTIONS,
    recursive: true,
  } satisfies OptionSchemaFor<api.DeleteOptions>,
  acl: CALL_OPTIONS,
  setAcl: VERSION_OPTIONS,
  history: CALL_OPTIONS,
  transact: { ...CALL_OPTIONS, ...AUDIT_OPTIONS } satisfies OptionSchemaFor<api.TransactOptions>,
  watch: {
    scope: true,
    from: true,
    signal: true,
    buffer: true,
    onOverflow: true,
    withProtocolData: true,
  } satisfies OptionSchemaFor<api.WatchOptions>,
  session: {
    timeoutMs: true,
    graceMs: true,
    signal: true,
  } satisfies OptionSchemaFor<api.SessionOptions>,
  services: CALL_OPTIONS,
  instances: {
    ...CALL_OPTIONS,
    filter: FILTER_OPTIONS,
  } satisfies OptionSchemaFor<api.InstancesOptions>,
  register: {
    ...CALL_OPTIONS,
    ...REGISTRATION_FIELD_SCHEMA,
    id: true,
    advertise: true,
    takeover: true,
    ifFree: true,
    unlessLive: true,
    static: true,
    sessionTimeoutMs: true,
    graceMs: true,
    signals: true,
    close: true,
    shutdownTimeoutMs: true,
    protocolData: true,
    curatorFields: true,
    registeredAt: true,
    maintenance: true,
    isHostMaintenance: true,
    checks: true,
    retry: true,
  } satisfies OptionSchemaFor<api.RegisterOptions>,
  'desired instance': {
    ...REGISTRATION_FIELD_SCHEMA,
    port: true,
    checks: true,
    maintenance: true,
    isHostMaintenance: true,
    protocolData: true,
    curatorFields: true,
    registeredAt: true,
  } satisfies OptionSchemaFor<api.DesiredInstance>,
  pruneResumed: {
    ...CALL_OPTIONS,
    sessionTimeoutMs: true,
    graceMs: true,
  } satisfies OptionSchemaFor<PruneResumedOptions>,
  'health check': {
    id: true,
    kind: true,
    status: true,
    output: true,
    timedOut: true,
    connectFailed: true,
    recheckRevision: true,
  } satisfies OptionSchemaFor<api.CheckUpdate>,
  'target of register': {
    ...REGISTRATION_FIELD_SCHEMA,
    port: true,
    curatorFields: true,
  } satisfies OptionSchemaFor<api.InstanceTarget>,
  deregister: { ...CALL_OPTIONS, ...AUDIT_OPTIONS, incarnation: true },
  discover: {
    filter: FILTER_OPTIONS,
    policy: true,
    balancing: BALANCING_OPTIONS,
    signal: true,
    withProtocolData: true,
    withChanges: true,
  } satisfies OptionSchemaFor<api.DiscoverOptions>,
  watchInstances: {
    filter: FILTER_OPTIONS,
    signal: true,
  } satisfies OptionSchemaFor<api.WatchInstancesOptions>,
  status: MEMBER_CALL_OPTIONS,
  members: MEMBER_CALL_OPTIONS,
  'discovery.ready': { ...CALL_OPTIONS, min: true },
  pick: PICK_OPTIONS,
  acquire: {
    ...PICK_OPTIONS,
    attempt: true,
    repeated: true,
    connectOnly: true,
    prefer: true,
  } satisfies OptionSchemaFor<api.AcquireOptions>,
  run: {
    ...PICK_OPTIONS,
    signal: true,
    timeoutMs: true,
    attemptTimeoutMs: true,
    idempotent: true,
    isFailure: true,
    isFailureResponse: true,
  } satisfies OptionSchemaFor<api.RunOptions>,
  value: { parse: true, signal: true } satisfies OptionSchemaFor<api.ValueOptions<unknown>>,
  campaign: { timeoutMs: true, signal: true } satisfies OptionSchemaFor<api.LockOptions>,
  'election.run': { value: true, signal: true } satisfies OptionSchemaFor<api.ElectionRunOptions>,
  observe: SIGNAL_OPTIONS,
  'group.share': { signal: true, value: true } satisfies OptionSchemaFor<api.ShareOptions>,
  join: { value: true, timeoutMs: true, signal: true } satisfies OptionSchemaFor<api.JoinOptions>,
  share: SIGNAL_OPTIONS,
  leader: CALL_OPTIONS,
  lock: { timeoutMs: true, signal: true } satisfies OptionSchemaFor<api.LockOptions>,
  runOncePer: {
    timeoutMs: true,
    signal: true,
    retryFailed: true,
  } satisfies OptionSchemaFor<api.RunOncePerOptions>,
  ids: { bits: true } satisfies OptionSchemaFor<api.IdsOptions>,
  semaphore: { limit: true } satisfies OptionSchemaFor<api.SemaphoreOptions>,
  'admin read': CALL_OPTIONS,
  hosts: {
    ...CALL_OPTIONS,
    recordsOnly: true,
    refusedService: true,
  } satisfies OptionSchemaFor<api.HostsOptions>,
  queues: {
    ...CALL_OPTIONS,
    path: true,
    isExact: true,
    key: true,
    find: true,
    hasUnservedKeys: true,
    contenderLimit: true,
    keyLimit: true,
  } satisfies OptionSchemaFor<api.CallOptions & QueueFilter>,
  'admin write': { ...CALL_OPTIONS, ...AUDIT_OPTIONS },
  'access write': RULE_OPTIONS,
  setRoles: { ...RULE_OPTIONS, expectedRoles: true } satisfies OptionSchemaFor<api.SetRolesOptions>,
  setMode: {
    ...RULE_OPTIONS,
    allowUnauthenticatedPeers: true,
  } satisfies OptionSchemaFor<api.AccessModeOptions>,
  events: {
    ...MEMBER_CALL_OPTIONS,
    since: true,
    instance: true,
    find: true,
  } satisfies OptionSchemaFor<api.EventsOptions>,
  slowRequests: {
    ...MEMBER_CALL_OPTIONS,
    since: true,
  } satisfies OptionSchemaFor<api.SlowRequestsOptions>,
  traffic: { ...CALL_OPTIONS, minutes: true } satisfies OptionSchemaFor<api.TrafficOptions>,
  subscribers: {
    ...MEMBER_CALL_OPTIONS,
    service: true,
    limit: true,
  } satisfies OptionSchemaFor<api.SubscribersOptions>,
  largestNodes: {
    ...MEMBER_CALL_OPTIONS,
    count: true,
  } satisfies OptionSchemaFor<api.LargestNodesOptions>,
  diagnose: MEMBER_CALL_OPTIONS,
  removeNamespace: { ...CALL_OPTIONS, ...AUDIT_OPTIONS, recursive: true },
  overrides: { ...CALL_OPTIONS, service: true },
  departures: { ...CALL_OPTIONS, id: true },
  changeMember: {
    ...CALL_OPTIONS,
    ...AUDIT_OPTIONS,
    dryRun: true,
  } satisfies OptionSchemaFor<api.ChangeMemberOptions>,
  upgrade: {
    ...CALL_OPTIONS,
    ...AUDIT_OPTIONS,
    dryRun: true,
    auto: true,
  } satisfies OptionSchemaFor<api.UpgradeOptions>,
  settings: {
    policy: true,
    minimumHealthy: true,
    fields: true,
  } satisfies OptionSchemaFor<api.ServiceSettingsInput>,
  audit: { ...CALL_OPTIONS, values: true } satisfies OptionSchemaFor<api.AuditOptions>,
  deletedNodes: {
    ...CALL_OPTIONS,
    deleteRevision: true,
  } satisfies OptionSchemaFor<api.DeletedNodesOptions>,
  restoreValue: {
    ...CALL_OPTIONS,
    ...AUDIT_OPTIONS,
    ifRevision: true,
  } satisfies OptionSchemaFor<api.RestoreValueOptions>,
  purgeHistory: {
    ...CALL_OPTIONS,
    ...AUDIT_OPTIONS,
    value: true,
  } satisfies OptionSchemaFor<api.PurgeHistoryOptions>,
  'limits of setQuota': { maxNodes: true, maxBytes: true },
  override: {
    ...CALL_OPTIONS,
    ...AUDIT_OPTIONS,
    until: true,
  } satisfies OptionSchemaFor<api.OverrideOptions>,
  'admin addRegion': { ...CALL_OPTIONS, ...AUDIT_OPTIONS, endpoints: true, services: true },
  'admin drain': {
    ...CALL_OPTIONS,
    ...AUDIT_OPTIONS,
    until: true,
    force: true,
  } satisfies OptionSchemaFor<api.DrainOptions>,
  'drain target': { host: true, service: true, ids: true },
  setService: { ...VERSION_OPTIONS, ...AUDIT_OPTIONS },
  'release change': {
    ...CALL_OPTIONS,
    ...AUDIT_OPTIONS,
    force: true,
    dryRun: true,
    releaseVersion: true,
  } satisfies OptionSchemaFor<api.ReleaseOptions>,
  token: {
    service: true,
    roles: true,
    ttlMs: true,
    overlapMs: true,
  } satisfies OptionSchemaFor<api.TokenOptions>,
  'rule change': {
    kind: true,
    name: true,
    mode: true,
    grants: true,
    roles: true,
    removed: true,
  } satisfies OptionSchemaFor<api.RuleChange>,
  issuer: {
    issuer: true,
    audience: true,
    keys: true,
    usernameClaim: true,
    groupsClaim: true,
    signInScopes: true,
    signInPrompt: true,
  } satisfies OptionSchemaFor<api.IssuerOptions>,
  explain: { verb: true, path: true, identities: true },
} as const;

export type CallName = keyof typeof OPTIONS_BY_CALL;

/**
 * Throws INVALID_ARGUMENT if `options` has a property that the call does not support. The compiler
 * keeps the table of names in sync with the option types.
 */
export function checkOptions(call: CallName, options: unknown): void {
  validateOptionNames(call, options, OPTIONS_BY_CALL[call]);
}
