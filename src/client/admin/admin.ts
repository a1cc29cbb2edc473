/** Implements the admin API. Each operation is a separate unary RPC to any reachable member. */
import { createHash, randomBytes } from 'node:crypto';
import { tokenProblem, tokenText } from '../../codec/token.js';
import type * as wire from '../../gen/index.js';
import { type AccessMode, type RuleKind, serviceRole } from '../../model/access.js';
import { RollcallError } from '../../model/errors.js';
import type { RememberedSuspect } from '../../model/instance.js';
import { asNamespace, boundNamespace } from '../../model/namespace.js';
import { ROOT } from '../../model/path.js';
import { instanceFrom, overrideFrom, splitReportFrom } from '../../rpc/convert.js';
import { services } from '../../rpc/definitions.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { eventFrom } from '../../rpc/timeline.js';
import { reader } from '../core/observable.js';
import { unless } from '../core/operation.js';
import { check, checkObject, checkOptions } from '../core/validate.js';
import { registerMessage } from '../discovery/catalog.js';
import type * as api from '../types.js';
import type { Questions } from './admin-rpc.js';

/**
 * Factory for a group of admin methods. Parameter types are inferred from the public `Admin`
 * interface.
 */
type CallsOf<Names extends keyof api.Admin> = (questions: Questions) => Pick<api.Admin, Names>;

export function adminCalls(questions: Questions, namespace: string): api.Admin {
  return {
    access: accessCalls(questions, namespace),
    diagnosis: diagnosisCalls(questions),
    ...ofNamespaces(questions),
    ...ofSessions(questions),
    ...ofServices(questions),
    ...ofOverrides(questions),
    ...ofSuspects(questions),
    ...ofMembers(questions),
    ...ofQuotas(questions),
    ...ofThePast(questions),
  };
}

const ofNamespaces: CallsOf<'namespaces' | 'createNamespace' | 'removeNamespace'> = (
  questions,
) => ({
  async namespaces(options = {}) {
    checkOptions('admin read', options);
    return (await questions.read(services.Cluster.Namespaces, {}, options)).namespaces;
  },
  async createNamespace(name, options = {}) {
    checkOptions('admin act', options);
    const { CreateNamespace } = services.Cluster;
    return (await questions.act(CreateNamespace, { name }, options, 'once')).revision;
  },
  async removeNamespace(name, options = {}) {
    checkOptions('removeNamespace', options);
    const request = { name, recursive: options.recursive };
    const { RemoveNamespace } = services.Cluster;
    return (await questions.act(RemoveNamespace, request, options, 'once')).revision;
  },
});

const ofSessions: CallsOf<'sessions' | 'session' | 'revokeSession'> = (questions) => ({
  sessions(options = {}) {
    checkOptions('admin read', options);
    return reader((over) => readSessions(questions, { ...options, signal: over }), options.signal);
  },
  async session(id, options = {}) {
    checkOptions('admin read', options);
    const terms = questions.terms(options);
    const paths: string[] = [];
    for (let after = ''; ; ) {
      const request = { session: id, ...terms, limit: 0, after };
      const asked = questions.read(services.Sessions.Get, request, options);
      const page = await asked.catch(unless('SESSION_EXPIRED'));
      if (page?.session === undefined) return undefined;
      paths.push(...page.paths);
      if (page.nextAfter === '') return { ...sessionView(page.session), paths };
      after = page.nextAfter;
    }
  },
  async revokeSession(id, options = {}) {
    checkOptions('admin act', options);
    return questions.act(services.Sessions.Revoke, { session: id }, options, 'once');
  },
});

const ofServices: CallsOf<'service' | 'setService'> = (questions) => ({
  async service(service, options = {}) {
    checkOptions('admin read', options);
    return askService(questions, service, options);
  },
  async setService(service, settings, options = {}) {
    checkOptions('setService', options);
    checkObject('settings', settings);
    checkOptions('settings', settings);
    const { version } = options;
    const { policy, minimumHealthy, fields } = settings;
    const request = { service, settings: { policy, minimumHealthy, fields }, version };
    const kind = version === undefined ? 'repeatable' : 'once';
    const answer = await questions.act(services.Catalog.SetService, request, options, kind);
    return answer.settings ?? NO_SETTINGS;
  },
});

const ofSuspects: CallsOf<'suspects' | 'dropSuspects'> = (questions) => ({
  async suspects(service, options = {}) {
    checkOptions('admin read', options);
    const found: RememberedSuspect[] = [];
    for (let after = ''; ; ) {
      const request = { service, ...questions.terms(options), after };
      const page = await questions.read(services.Catalog.Suspects, request, options);
      for (const { instance, source, ...times } of page.suspects) {
        // Pass through unknown `source` values that a newer server may add.
        const known = source as RememberedSuspect['source'];
        found.push({ instance: instanceFrom(instance!), source: known, ...times });
      }
      if (page.nextAfter === '') return found;
      after = page.nextAfter;
    }
  },
  async dropSuspects(service, options = {}) {
    checkOptions('admin act', options);
    return questions.act(services.Catalog.DropSuspects, { service }, options);
  },
});

type OfOverrides = 'drain' | 'block' | 'undrain' | 'overrides' | 'previewRegister';

const ofOverrides: CallsOf<OfOverrides> = (questions) => {
  const override =
    (action: 'drain' | 'deregister'): api.Admin['drain'] =>
    async (service, id, options = {}) => {
      checkOptions('override', options);
      const request = { service, id, action, until: options.until };
      return (await questions.act(services.Catalog.SetOverride, request, options)).revision;
    };
  return {
    drain: override('drain'),
    block: override('deregister'),
    async undrain(service, id, options = {}) {
      checkOptions('admin act', options);
      const request = { service, id };
      return (await questions.act(services.Catalog.DeleteOverride, request, options)).revision;
    },
    async overrides(options = {}) {
      checkOptions('overrides', options);
      const found: api.OverrideView[] = [];
      for (let after = ''; ; ) {
        const request = { service: options.service, ...questions.terms(options), after };
        const page = await questions.read(services.Catalog.Overrides, request, options);
        found.push(...page.overrides.map(overrideView));
        if (page.nextAfter === '') return found;
        after = page.nextAfter;
      }
    },
    async previewRegister(instance, options = {}) {
      checkObject('instance', instance);
      checkOptions('previewRegister', options);
      const { takeover, static: isStatic, ...terms } = options;
      const request = { ...registerMessage(instance), takeover, static: isStatic };
      const answer = await questions.read(services.Catalog.PreviewRegister, request, terms);
      return { ...answer, override: answer.override && overrideFrom(answer.override) };
    },
  };
};

const ofThePast: CallsOf<'departures' | 'audit' | 'purgeHistory'> = (questions) => ({
  async departures(service, options = {}) {
    checkOptions('departures', options);
    const request = { service, id: options.id, ...questions.terms(options) };
    const answer = await questions.read(services.Catalog.Departures, request, options);
    // Pass through unknown departure reasons that a newer server may add.
    return answer.departures as readonly api.DepartureView[];
  },
  audit(options = {}) {
    checkOptions('audit', options);
    return reader((over) => readAudit(questions, { ...options, signal: over }), options.signal);
  },
  async purgeHistory(path, options = {}) {
    checkOptions('purgeHistory', options);
    return questions.act(
      services.Tree.PurgeHistory,
      { path, value: options.value },
      options,
      'once',
    );
  },
});

const ofMembers: CallsOf<'changeMember' | 'setVoters' | 'upgrade'> = (questions) => {
  const change = async (
    wanted: Partial<wire.ChangeMemberRequest>,
    options: api.ChangeMemberOptions,
  ): Promise<string> => {
    checkOptions('changeMember', options);
    const request = { ...wanted, dryRun: options.dryRun };
    return (await questions.act(services.Cluster.ChangeMember, request, options, 'once')).text;
  };
  return {
    changeMember: (action, name, options = {}) => change({ action, name }, options),
    setVoters: (voters, options = {}) => change({ action: 'voters', voters }, options),
    async upgrade(options = {}) {
      checkOptions('upgrade', options);
      const { auto = false, ...rest } = options;
      return change({ action: 'upgrade', auto }, rest);
    },
  };
};

const ofQuotas: CallsOf<'quotas' | 'setQuota'> = (questions) => ({
  async quotas(options = {}) {
    checkOptions('admin read', options);
    const request = questions.terms(options);
    return (await questions.read(services.Tree.Quotas, request, options)).quotas;
  },
  async setQuota(path, limits, options = {}) {
    checkObject('limits', limits);
    checkOptions('limits of setQuota', limits);
    checkOptions('admin act', options);
    const { maxNodes, maxBytes } = limits;
    const request = { path, maxNodes, maxBytes };
    return (await questions.act(services.Tree.SetQuota, request, options)).revision;
  },
});

async function* readSessions(questions: Questions, options: api.CallOptions) {
  const { history } = questions;
  for (let after = 0; ; ) {
    const request = { ...questions.terms(options), after };
    const page = await questions.read(services.Sessions.List, request, options);
    questions.checkHistory(history);
    for (const session of page.sessions) yield sessionView(session);
    if (page.nextAfter === 0) return;
    after = page.nextAfter;
  }
}

async function* readAudit(questions: Questions, options: api.AuditOptions) {
  const { history } = questions;
  for (let before = 0; ; ) {
    const request = { ...questions.terms(options), before, values: options.values };
    const page = await questions.read(services.Cluster.Audit, request, options);
    questions.checkHistory(history);
    yield* page.entries as readonly api.AuditView[];
    if (page.nextBefore === 0) return;
    before = page.nextBefore;
  }
}

/** Timeout for the per-member subscriber count query. A slower member is treated as unreachable. */
const MEMBER_MS_MAX = 1_000;

/**
 * Fetches a service's details. The settings come from any member. The subscriber count is summed
 * over all reachable members, because each member knows only its own subscribers.
 */
async function askService(
  questions: Questions,
  service: string,
  options: api.CallOptions,
): Promise<api.ServiceDetails> {
  const request = { service, ...questions.terms(options) };
  const [answer, counts] = await Promise.all([
    questions.read(services.Catalog.GetService, request, options),
    countAtEach(questions, service, options),
  ]);
  const reached = counts.filter((count) => count !== undefined);
  const subscribers = reached.reduce((sum, count) => sum + count, 0);
  return {
    ...answer,
    settings: answer.settings ?? NO_SETTINGS,
    subscribers: reached.length === 0 ? answer.subscribers : subscribers,
  };
}

async function countAtEach(
  questions: Questions,
  service: string,
  options: api.CallOptions,
): Promise<(number | undefined)[]> {
  const { timeoutMs = MEMBER_MS_MAX, signal } = options;
  const { members } = await questions.read(services.Cluster.Members, {}, options);
  const endpoints = members.map(({ address }) => address).filter((address) => address !== '');
  const request = { service, ...questions.terms({ consistency: 'session' }) };
  const ask = (endpoint: string): Promise<number | undefined> => {
    const terms = { endpoint, signal, timeoutMs: Math.min(timeoutMs, MEMBER_MS_MAX) };
    return questions.read(services.Catalog.GetService, request, terms).then(
      ({ subscribers }) => subscribers,
      () => undefined,
    );
  };
  return Promise.all(endpoints.map(ask));
}

const NO_SETTINGS = { policy: '', minimumHealthy: 0, fields: {}, version: 0, revision: 0 };

function sessionView({ session, ...rest }: wire.SessionInfo): api.SessionSummary {
  return { id: session, ...rest };
}

function overrideView({ service, id, override }: wire.OverrideOf): api.OverrideView {
  return { service, id, ...overrideFrom(override ?? NO_OVERRIDE) };
}

const NO_OVERRIDE: wire.Override = { action: '', actor: '', reason: '', until: 0, revision: 0 };

/**
 * Per-member timeout for the Calls RPC, which takes longer because the member first queries its
 * peers.
 */
const CALLS_MS_MAX = 2_000;

/** Fetches the call statistics that the members have collected from all clients. */
export async function readCalls(
  questions: Questions,
  service: string,
  options: api.CallsOptions,
): Promise<api.Calls> {
  checkOptions('calls', options);
  const { minutes, ...terms } = options;
  const asked = { ...terms, memberMsMax: CALLS_MS_MAX };
  const found = await questions.read(services.Cluster.Calls, { service, minutes }, asked);
  return {
    services: found.services.map((row) => {
      return { service: row.name, ...figuresFrom(row), callers: row.callers };
    }),
    instances: found.instances.map((row) => ({ id: row.name, ...figuresFrom(row) })),
    minutes: found.minutes.map((row) => {
      return { time: row.time, ...figuresFrom(row), callers: row.callers };
    }),
    unreachableMembers: found.unreachableMembers,
    split: found.split,
    reports: found.reports.map(splitReportFrom),
    deniedReports: found.deniedReports,
  };
}

function figuresFrom({ requests, failures, medianMs, p99Ms, maxMs, times }: wire.CallsRow) {
  const clientErrors = times?.clientErrors ?? 0;
  return { requests, failures, clientErrors, medianMs, p99Ms, maxMs } satisfies api.CallStats;
}

/** Per-member timeout for a full tree scan, long enough for millions of nodes. */
const WALK_MS_MAX = 30_000;

/**
 * Creates the diagnostics API. Each query is served by a single member and describes only that
 * member.
 */
function diagnosisCalls(questions: Questions): api.Diagnosis {
  return {
    async events(options = {}) {
      checkOptions('events', options);
      const { since, instance } = options;
      const answer = await questions.read(services.Cluster.Events, { since, instance }, options);
      return { ...answer, events: answer.events.flatMap(eventFrom) };
    },
    async callers(options = {}) {
      checkOptions('callers', options);
      const { service, limit } = options;
      const answer = await questions.read(services.Cluster.Callers, { service, limit }, options);
      const { member, callers, ...counts } = answer;
      return { member, callers: callers as readonly api.Caller[], counts };
    },
    async slowRequests(options = {}) {
      checkOptions('slowRequests', options);
      return questions.read(services.Cluster.SlowRequests, { since: options.since }, options);
    },
    async largestNodes(options = {}) {
      checkOptions('largestNodes', options);
      const terms = { ...options, memberMsMax: WALK_MS_MAX };
      return questions.read(services.Cluster.LargestNodes, { count: options.count }, terms);
    },
    async diagnose(options = {}) {
      checkOptions('diagnose', options);
      return examinationFrom(await questions.read(services.Cluster.Diagnose, {}, options));
    },
  };
}

function examinationFrom(found: wire.DiagnoseResponse): api.MemberDiagnostics {
  return {
    runtime: found.runtime,
    system: found.system,
    files: { open: found.openFiles, max: found.openFilesMax, connectionsMax: found.connectionsMax },
    memory: {
      residentBytes: found.residentBytes,
      limitBytes: found.memoryBytes,
      heapBytes: found.heapBytes,
      heapMaxBytes: found.heapBytesMax,
      swappedBytes: found.swappedBytes,
    },
    load: {
      average: found.loadAverage,
      processors: found.processors,
      eventLoopLagMs: found.eventLoopLagMs,
    },
    disk: {
      freeBytes: found.diskFreeBytes,
      totalBytes: found.diskBytes,
      writesMs: found.writesMs,
      error: found.writeError,
    },
    peerProbes: found.peerProbes as readonly api.PeerProbe[],
    certificateError: found.certificateError,
  };
}

const SECRET_BYTES = 32;

/**
 * Creates the access control API. `namespace` is the client's configured namespace, or empty if
 * none was configured.
 */
export function accessCalls(questions: Questions, namespace: string): api.AccessAdmin {
  const set = async (
    rule: Outgoing<wire.AccessRule>,
    options: api.AccessModeOptions = {},
  ): Promise<number> => {
    checkOptions(rule.kind === 'mode' ? 'setMode' : 'rule act', options);
    const { allowDeregistrations, allowUnauthenticatedPeers } = options;
    const request = { rule, allowDeregistrations, allowUnauthenticatedPeers };
    return (await questions.act(services.Access.SetRule, request, options)).revision;
  };
  return {
    ...questionsOfAccess(questions),
    setMode: (mode, options) => set({ kind: 'mode', mode }, options),
    setRole: (name, grants, options) => set({ kind: 'role', name, grants }, options),
    setRoles: (name, roles, options) => set({ kind: 'holder', name, roles }, options),
    async setIssuer(name, terms, options) {
      checkOptions('issuer', terms);
      return set({ kind: 'issuer', name, ...terms }, options);
    },
    async createToken(name, terms, options = {}) {
      checkObject('token options', terms);
      checkOptions('token', terms);
      const { ttlMs, overlapMs } = terms;
      const roles = tokenRoles(terms);
      const problem = tokenProblem(String(name));
      if (problem !== undefined) throw new RollcallError('INVALID_ARGUMENT', `name: ${problem}`);
      // Resolve the namespace before writing the token. If this failed afterwards, the old token
      // would be replaced and the new one could not be returned.
      const home = asNamespace(namespace || (await namespaceOfToken(questions, options)));
      const secret = randomBytes(SECRET_BYTES).toString('base64url');
      const hash = createHash('sha256').update(secret).digest('hex');
      const expiresAt = ttlMs === undefined ? 0 : Date.now() + ttlMs;
      const previousExpiresAt = overlapMs === undefined ? 0 : Date.now() + overlapMs;
      await set({ kind: 'token', name, roles, hash, expiresAt, ttlMs, previousExpiresAt }, options);
      return tokenText(home === '' ? name : `${home}/${name}`, secret);
    },
    async remove(kind, name, options = {}) {
      checkOptions('rule act', options);
      const request = { kind, name, allowDeregistrations: options.allowDeregistrations };
      return (await questions.act(services.Access.RemoveRule, request, options, 'once')).revision;
    },
  };
}

function tokenRoles({ service, roles = [] }: api.TokenOptions): readonly string[] {
  if (service === undefined) return roles;
  check('service', typeof service === 'string', 'a string');
  check('roles', Array.isArray(roles), 'an array');
  return [serviceRole(service), ...roles];
}

function questionsOfAccess(
  questions: Questions,
): Pick<api.AccessAdmin, 'rules' | 'preview' | 'explain'> {
  return {
    async rules(options = {}) {
      checkOptions('admin read', options);
      return (await questions.read(services.Access.Rules, {}, options)).rules.map(ruleView);
    },
    async preview(change, options = {}) {
      checkObject('change', change);
      checkOptions('rule change', change);
      checkOptions('admin read', options);
      const { removed, ...rule } = change;
      return (await questions.read(services.Access.Preview, { rule, removed }, options)).losses;
    },
    async explain(question, options = {}) {
      checkOptions('explain', question);
      checkOptions('admin read', options);
      const found = await questions.read(services.Access.Explain, question, options);
      const { allowed, mode, ...rest } = found;
      return { isAllowed: allowed, mode: mode as AccessMode, ...rest };
    },
  };
}

/**
 * Returns the namespace that the client's token is bound to. The cluster reports the client's
 * identities, and a namespaced token has its namespace in its name.
 */
async function namespaceOfToken(
  questions: Questions,
  { timeoutMs, signal }: api.CallOptions,
): Promise<string> {
  const asked = { verb: 'admin', path: ROOT };
  const found = await questions.read(services.Access.Explain, asked, { timeoutMs, signal });
  return boundNamespace(found.identities) ?? '';
}

function ruleView({ hash, previousExpiresAt, ...shown }: wire.AccessRule): api.AccessRuleView {
  return { ...shown, kind: shown.kind as RuleKind, mode: shown.mode as AccessMode | '' };
}
