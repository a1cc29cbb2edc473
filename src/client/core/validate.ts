/**
 * Argument validation for the SDK. An invalid argument fails its own call immediately with an error
 * that names it, and is never sent on a connection that other calls share.
 */
import { SPANS } from '../../codec/balancing-fields.js';
import { parseEndpoint } from '../../lib/net/address.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { checkNames, type NamesOf, type NameTable } from '../../model/check-options.js';
import { RollcallError } from '../../model/errors.js';
import { INSTANCE_STATES, STATED_FIELDS } from '../../model/instance.js';
import { nameProblem } from '../../model/path.js';
import { codec } from '../../rpc/definitions.js';
import { textProblem } from '../../rpc/schema.js';
import type * as api from '../types.js';

export function check(option: string, isFit: boolean, wanted: string): asserts isFit {
  if (!isFit) throw invalid(`option ${option} must be ${wanted}`);
}

/** Throws INVALID_ARGUMENT unless a required argument is an object. */
export function checkObject(option: string, value: unknown): void {
  check(option, typeof value === 'object' && value !== null, 'an object');
}

export function checkWork(option: string, work: unknown): void {
  check(option, typeof work === 'function', 'a function');
}

/**
 * Throws INVALID_ARGUMENT if a message validator returned an error, which has the form
 * `.field: expected value`.
 */
export function checkRequest(problem: string | undefined): void {
  if (problem !== undefined) throw invalid(problem.replace(/^\./, ''));
}

/**
 * Throws INVALID_ARGUMENT unless the value is a string that can be encoded as UTF-8 without loss.
 */
export function checkText(option: string, value: unknown): asserts value is string {
  check(option, typeof value === 'string', 'a string');
  const problem = textProblem(value);
  if (problem !== undefined) throw invalid(option + problem);
}

export function checkName(what: string, name: unknown): void {
  const problem = typeof name === 'string' ? nameProblem(name) : 'must be a string';
  if (problem !== undefined) throw invalid(`${what}: ${problem}`);
}

/** Returns an error message if the timeout is invalid, otherwise undefined. */
export function timeoutProblem(timeoutMs: number): string | undefined {
  if (typeof timeoutMs === 'number' && timeoutMs >= 0 && timeoutMs <= TIMER_MS_MAX)
    return undefined;
  return `timeoutMs must be from 0 to ${TIMER_MS_MAX}, got ${timeoutMs}`;
}

export function checkTimeout(timeoutMs: number): void {
  const problem = timeoutProblem(timeoutMs);
  if (problem !== undefined) throw invalid(problem);
}

/** Throws INVALID_ARGUMENT unless the value is undefined or an integer from 0 to TIMER_MS_MAX. */
export function checkWhole(option: string, value: number | undefined): void {
  const isFit = value === undefined || (Number.isInteger(value) && value >= 0);
  check(option, isFit && (value ?? 0) <= TIMER_MS_MAX, `an integer from 0 to ${TIMER_MS_MAX}`);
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
export function checkFollowed(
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
  check('filter', typeof filter === 'object' && filter !== null, '{ tags, zone, states }');
  const { tags, zone = '', states = [] } = filter;
  check('filter.states', Array.isArray(states), 'an array of states');
  for (const state of states) checkState(state);
  const problem = codec('InstanceFilter').problem({ tags, zone });
  checkRequest(problem && `filter${problem}`);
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
export function checkedEndpoint(text: string): string {
  const endpoint = parseEndpoint(text);
  if (endpoint === undefined) throw invalid(`an endpoint must be HOST:PORT, got "${text}"`);
  return endpoint;
}

export function invalid(message: string): RollcallError {
  return new RollcallError('INVALID_ARGUMENT', message);
}

const CALL: NamesOf<api.CallOptions> = { signal: true, timeoutMs: true, consistency: true };
const BY: NamesOf<api.AuditInfo> = { actor: true, reason: true };
const RULE: NamesOf<api.RuleOptions> = { ...CALL, ...BY, allowDeregistrations: true };

const MEMBER: NamesOf<api.MemberCallOptions> = { ...CALL, endpoint: true, member: true };
const VERSION: NamesOf<api.VersionOptions> = { ...CALL, version: true };
const SIGNAL = { signal: true } as const;
const FILTER: NamesOf<api.InstanceFilter> = { tags: true, zone: true, states: true };
const PICK: NamesOf<api.PickOptions> = { exclude: true, key: true, role: true, tags: true };
const RETRY: NamesOf<api.RetryPolicy> = { initialMs: true, maxMs: true };
const TLS: NamesOf<api.TlsOptions> = { ca: true, certificate: true, key: true, serverName: true };

const named = (spans: object): NameTable =>
  Object.fromEntries(Object.keys(spans).map((name) => [name, true]));
const BALANCING: NamesOf<api.BalancingOptions> = {
  zone: true,
  overprovisioning: true,
  failover: true,
  slowStartMs: true,
  panicPercent: true,
  subset: true,
  boundedLoad: true,
  ejection: named(SPANS.ejection),
  breaker: named(SPANS.breaker),
  serviceBreaker: named(SPANS.serviceBreaker),
  limits: named(SPANS.limits),
  retry: named(SPANS.retry),
};

const NAMES = {
  connect: {
    timeoutMs: true,
    learnMembers: true,
    failFast: true,
    label: true,
    root: true,
    namespace: true,
    locality: { zone: true },
    retry: RETRY,
    tls: TLS,
    token: true,
    insecure: true,
    cacheDir: true,
    logger: true,
    signal: true,
  } satisfies NamesOf<api.ClientOptions>,
  ready: CALL,
  states: SIGNAL,
  get: CALL,
  list: {
    ...CALL,
    after: true,
    limit: true,
    withData: true,
    recursive: true,
  } satisfies NamesOf<api.ListOptions>,
  create: {
    ...CALL,
    kind: true,
    sequential: true,
    ttlMs: true,
    acl: true,
    parents: true,
  } satisfies NamesOf<api.CreateOptions>,
  put: CALL,
  set: VERSION,
  delete: { ...VERSION, ...BY, recursive: true } satisfies NamesOf<api.DeleteOptions>,
  acl: CALL,
  setAcl: VERSION,
  history: CALL,
  transact: { ...CALL, ...BY } satisfies NamesOf<api.TransactOptions>,
  watch: {
    scope: true,
    from: true,
    signal: true,
    buffer: true,
    onOverflow: true,
  } satisfies NamesOf<api.WatchOptions>,
  session: { timeoutMs: true, graceMs: true, signal: true } satisfies NamesOf<api.SessionOptions>,
  services: CALL,
  instances: { ...CALL, filter: FILTER } satisfies NamesOf<api.InstancesOptions>,
  register: {
    ...CALL,
    ...STATED_FIELDS,
    id: true,
    advertise: true,
    takeover: true,
    static: true,
    sessionTimeoutMs: true,
    graceMs: true,
    drainOnSigterm: true,
  } satisfies NamesOf<api.RegisterOptions>,
  'target of register': { ...STATED_FIELDS, port: true } satisfies NamesOf<api.InstanceTarget>,
  deregister: { ...CALL, ...BY, incarnation: true },
  discover: {
    filter: FILTER,
    balancer: true,
    balancing: BALANCING,
    signal: true,
  } satisfies NamesOf<api.DiscoverOptions>,
  watchInstances: { filter: FILTER, signal: true } satisfies NamesOf<api.WatchInstancesOptions>,
  status: MEMBER,
  members: MEMBER,
  'discovery.ready': { ...CALL, min: true },
  pick: PICK,
  acquire: { ...PICK, attempt: true, repeated: true } satisfies NamesOf<api.AcquireOptions>,
  run: {
    ...PICK,
    signal: true,
    timeoutMs: true,
    attemptTimeoutMs: true,
    idempotent: true,
    isFailure: true,
    isFailureResponse: true,
  } satisfies NamesOf<api.RunOptions>,
  value: { parse: true, signal: true } satisfies NamesOf<api.ValueOptions<unknown>>,
  drain: { waitMs: true },
  campaign: { timeoutMs: true, signal: true } satisfies NamesOf<api.LockOptions>,
  'election.run': { value: true, signal: true } satisfies NamesOf<api.ElectionRunOptions>,
  observe: SIGNAL,
  leader: CALL,
  lock: { timeoutMs: true, signal: true } satisfies NamesOf<api.LockOptions>,
  ids: { bits: true } satisfies NamesOf<api.IdsOptions>,
  semaphore: { limit: true } satisfies NamesOf<api.SemaphoreOptions>,
  'admin read': CALL,
  'admin act': { ...CALL, ...BY },
  'rule act': RULE,
  setMode: { ...RULE, allowUnauthenticatedPeers: true } satisfies NamesOf<api.AccessModeOptions>,
  events: { ...MEMBER, since: true, instance: true } satisfies NamesOf<api.EventsOptions>,
  slowRequests: { ...MEMBER, since: true } satisfies NamesOf<api.SlowRequestsOptions>,
  calls: { ...CALL, minutes: true } satisfies NamesOf<api.CallsOptions>,
  callers: { ...MEMBER, service: true, limit: true } satisfies NamesOf<api.CallersOptions>,
  largestNodes: { ...MEMBER, count: true } satisfies NamesOf<api.LargestNodesOptions>,
  diagnose: MEMBER,
  removeNamespace: { ...CALL, ...BY, recursive: true },
  previewRegister: { ...CALL, takeover: true, static: true },
  overrides: { ...CALL, service: true },
  departures: { ...CALL, id: true },
  changeMember: { ...CALL, ...BY, dryRun: true } satisfies NamesOf<api.ChangeMemberOptions>,
  upgrade: { ...CALL, ...BY, dryRun: true, auto: true } satisfies NamesOf<api.UpgradeOptions>,
  settings: {
    policy: true,
    minimumHealthy: true,
    fields: true,
  } satisfies NamesOf<api.ServiceSettingsInput>,
  audit: { ...CALL, values: true } satisfies NamesOf<api.AuditOptions>,
  purgeHistory: { ...CALL, ...BY, value: true } satisfies NamesOf<api.PurgeHistoryOptions>,
  'limits of setQuota': { maxNodes: true, maxBytes: true },
  override: { ...CALL, ...BY, until: true } satisfies NamesOf<api.OverrideOptions>,
  setService: { ...VERSION, ...BY },
  token: {
    service: true,
    roles: true,
    ttlMs: true,
    overlapMs: true,
  } satisfies NamesOf<api.TokenOptions>,
  'rule change': {
    kind: true,
    name: true,
    mode: true,
    grants: true,
    roles: true,
    removed: true,
  } satisfies NamesOf<api.RuleChange>,
  issuer: { issuer: true, audience: true, keys: true } satisfies NamesOf<api.IssuerOptions>,
  explain: { verb: true, path: true, identities: true },
} as const;

export type CallName = keyof typeof NAMES;

/**
 * Throws INVALID_ARGUMENT if `options` has a property that the call does not support. The compiler
 * keeps the table of names in sync with the option types.
 */
export function checkOptions(call: CallName, options: unknown): void {
  checkNames(call, options, NAMES[call]);
}
