/**
 * The `Client` implementation. It uses one logical connection for its own calls, watches and
 * discovery views, and one for each session and each kind of registration. All of them share the
 * same channels to the cluster. Closing the client deregisters its instances, closes its sessions
 * and ends every iterator, leaving nothing running.
 */
import type { MembersResponse } from '../gen/index.js';
import type { Random, Time } from '../lib/environment.js';
import { RollcallError } from '../model/errors.js';
import { SEMAPHORE_LIMIT_MAX, SESSION_TIMEOUT_MS_DEFAULT } from '../model/limits.js';
import { pathProblem, ROOT } from '../model/path.js';
import { services } from '../rpc/definitions.js';
import { plainOf } from '../rpc/schema.js';
import { adminCalls, readCalls } from './admin/admin.js';
import { Questions } from './admin/admin-rpc.js';
import type { ChannelFactory } from './core/channel.js';
import { Connection } from './core/connection.js';
import { EndSignal } from './core/context.js';
import { type LimitTerms, onAbort, underLimit } from './core/deadline.js';
import type { Endpoints } from './core/endpoints.js';
import { aloud } from './core/log.js';
import { type Dials, Links } from './core/member-connections.js';
import { aborted, closed, notInTime, planProbe } from './core/operation.js';
import type { Entropy } from './core/random.js';
import { type SessionPlan, UnheardSessions } from './core/session.js';
import { TreeCalls, type TreeTerms } from './core/tree-calls.js';
import type { Answered } from './core/unary.js';
import {
  check,
  checkFollowed,
  checkOptions,
  checkSignal,
  checkWhole,
  invalid,
} from './core/validate.js';
import { TreeWatch, type TreeWatchOptions } from './core/watch.js';
import { CallBook } from './discovery/call-stats-reporter.js';
import { followRoll, planDeregister, readInstances, readServices } from './discovery/catalog.js';
import { OpenViews, ServiceDiscovery } from './discovery/discovery.js';
import { keepRolls, type RollKeeper } from './discovery/disk-cache.js';
import type { ClientTerms } from './options.js';
import { createElection } from './recipes/election.js';
import { createLock, createSemaphore } from './recipes/lock.js';
import { type RecipeHost, SharedSession } from './recipes/shared-session.js';
import type { Cluster } from './registration/address/detect.js';
import type { Machine } from './registration/address/interfaces.js';
import { Registrations } from './registration/registrations.js';
import type * as api from './types.js';
import { NodeValue } from './value.js';

/**
 * The client's external dependencies (network, clock, randomness), which tests replace with fakes.
 */
export interface ClientParts {
  readonly endpoints: Endpoints;
  readonly open: ChannelFactory;
  readonly time: Time;
  readonly random: Random;
  readonly entropy: Entropy;
  readonly dials: Dials;
  readonly machine: Machine;
}

/** The dependencies, configuration and shared connections that all parts of the client use. */
interface Own extends ClientParts, ClientTerms {
  readonly links: Links;
  readonly connect: (session: SessionPlan) => Connection;
  readonly connection: Connection;
}

const DEFAULT_SESSION: SessionPlan = {
  timeoutMs: SESSION_TIMEOUT_MS_DEFAULT,
  graceMs: 0,
  isLazy: true,
};

/** Number of distinct random seeds for subsetting. */
const CALLERS = 2 ** 32;

export class RollcallClient extends TreeCalls implements api.Client {
  readonly admin: api.Admin;
  readonly #own: Own;
  readonly #questions: Questions;
  readonly #registrations: Registrations;
  readonly #recipes: RecipeHost;
  readonly #saved: RollKeeper | undefined;
  readonly #sessions = new Set<Connection>();
  readonly #unheard = new UnheardSessions();
  readonly #discoveries: OpenViews;
  /**
   * This client's subsetting seed. It is random because no name is reliably unique: processes can
   * share a host, image or label. All views use the same seed, so they select the same subset of a
   * service.
   */
  #caller: number | undefined;
  readonly #calls: CallBook;
  readonly #late = (what: string, trouble?: unknown) =>
    notInTime(what, this.#own.links.cutOffBy, trouble);
  readonly #onAbort = (): void => void this.close();
  readonly #unlisten: (() => void) | undefined;
  /** Aborted when the client closes. */
  readonly #over = new AbortController();
  #closed: Promise<void> | undefined;

  constructor(parts: ClientParts, terms: ClientTerms) {
    const given = { ...parts, ...terms };
    const links = new Links(given);
    const connect = (session: SessionPlan): Connection =>
      new Connection({ ...given, links, session });
    const connection = connect(DEFAULT_SESSION);
    super(connection, given);
    this.#own = { ...given, links, connect, connection };
    this.#discoveries = new OpenViews(aloud(terms.log));
    const { time, entropy } = parts;
    this.#calls = new CallBook({ time, tell: (report) => connection.tell(report) });
    this.#questions = new Questions(this.#own);
    this.admin = adminCalls(this.#questions, terms.namespace);
    this.#registrations = new Registrations({
      ...this.#own,
      links: links.state,
      ask: (options) => this.#askCluster(options),
      over: this.#over.signal,
      checkOpen: (signal) => this.#checkOpen(signal),
      close: () => this.close(),
    });
    const session = new SharedSession(() => this.session());
    const { log, timeoutMs, label } = terms;
    const watch: RecipeHost['watch'] = (path, signal) =>
      this.#watch(path, { scope: 'children', signal, outlastsRefusal: true });
    const told = { log, timeoutMs, label, late: this.#late };
    this.#recipes = { tree: this, watch, session, time, entropy, ...told };
    this.#saved = keepRolls(terms.cacheDir, { time, log, history: () => links.cluster.history });
    this.#unlisten = terms.signal && onAbort(terms.signal, this.#onAbort);
    if (terms.signal?.aborted === true) this.#onAbort();
  }

  get state(): api.ClientState {
    return this.#own.links.state.value;
  }

  states(options: Pick<api.CallOptions, 'signal'> = {}): AsyncIterable<api.ClientState> {
    checkOptions('states', options);
    return this.#own.links.state.reader(options.signal);
  }

  async ready(options: api.CallOptions = {}): Promise<api.Client> {
    checkOptions('ready', options);
    await this.#own.connection.call(planProbe(), options);
    return this;
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  override async create(
    path: string,
    data: api.Bytes = '',
    options: api.CreateOptions = {},
  ): Promise<api.CreateResult> {
    if (options?.kind === 'ephemeral') {
      throw new RollcallError('NO_SESSION', 'ephemeral nodes require a session; create them through session()');
    }
    return super.create(path, data, options);
  }

  // ---- Sessions ----

  async session(options: api.SessionOptions = {}): Promise<api.Session> {
    checkOptions('session', options);
    this.#checkOpen(options.signal);
    const { timeoutMs = SESSION_TIMEOUT_MS_DEFAULT, graceMs = 0, signal } = options;
    checkWhole('timeoutMs', timeoutMs);
    checkWhole('graceMs', graceMs);
    const connection = this.#own.connect(this.#unheard.plan(timeoutMs, graceMs));
    this.#sessions.add(connection);
    const forget = (): void => void this.#sessions.delete(connection);
    try {
      const { time, timeoutMs } = this.#own;
      await opened(connection, { time, timeoutMs, signal });
    } catch (error) {
      forget();
      this.#unheard.keep(connection.keeper);
      throw error;
    }
    return new OwnSession(connection, this.#own, forget);
  }

  lock(path: string): api.Lock {
    checkLine(path);
    return createLock(this.#recipes, path);
  }

  semaphore(path: string, options: api.SemaphoreOptions): api.Semaphore {
    checkLine(path);
    checkOptions('semaphore', options);
    const limit = options?.limit;
    const isLimit = Number.isInteger(limit) && limit >= 1 && limit <= SEMAPHORE_LIMIT_MAX;
    check('limit', isLimit, `an integer from 1 to ${SEMAPHORE_LIMIT_MAX}`);
    return createSemaphore(this.#recipes, path, limit);
  }

  election(path: string): api.Election {
    checkLine(path);
    return createElection(this.#recipes, path);
  }

  // ---- Service catalog ----

  services(options: api.CallOptions = {}): Promise<readonly api.ServiceSummary[]> {
    return readServices(this.#own, options);
  }

  instances(service: string, options: api.InstancesOptions = {}): Promise<api.InstanceList> {
    return readInstances(this.#own, service, options);
  }

  async register(
    service: string,
    target: api.RegistrationTarget,
    options: api.RegisterOptions = {},
  ): Promise<api.Registration> {
    checkOptions('register', options);
    return this.#registrations.register(service, target, options);
  }

  async deregister(
    service: string,
    id: string,
    options: api.CallOptions & api.AuditInfo & { readonly incarnation?: number | undefined } = {},
  ): Promise<api.DeleteResult> {
    checkOptions('deregister', options);
    const { incarnation = 0, actor = '', reason = '' } = options;
    const plan = planDeregister({ service, id, incarnation, actor, reason, inSession: false });
    return this.#own.connection.call(plan, options);
  }

  discover(service: string, options: api.DiscoverOptions = {}): api.Discovery {
    checkFollowed('discover', service, options);
    const { filter } = options;
    const discovery: api.Discovery = new ServiceDiscovery(
      {
        ...this.#own,
        zone: this.#own.zone ?? '',
        caller: () => (this.#caller ??= this.#own.random.below(CALLERS)),
        saved: this.#saved,
        calls: this.#calls,
        watch: (path, signal) =>
          this.#watch(path, { scope: 'subtree', signal, filter, outlastsRefusal: true }),
        read: (name) => this.instances(name),
        closed: (ended) => void this.#discoveries.delete(ended),
        late: this.#late,
      },
      service,
      options,
    );
    if (discovery.state !== 'CLOSED') this.#discoveries.add(discovery, this.discover);
    return discovery;
  }

  calls(service = '', options: api.CallsOptions = {}): Promise<api.Calls> {
    return readCalls(this.#questions, service, options);
  }

  watchInstances(
    service: string,
    options: api.WatchInstancesOptions = {},
  ): AsyncIterable<api.InstanceEvent> {
    checkFollowed('watchInstances', service, options);
    const watch = (path: string, signal: AbortSignal): TreeWatch =>
      this.#watch(path, { scope: 'children', signal, filter: options.filter });
    return followRoll({ time: this.#own.time, watch }, service, options);
  }

  // ---- Values ----

  value(path: string): api.Value<string>;
  value<T>(path: string, options: api.ValueOptions<T>): api.Value<T>;
  value<T>(path: string, options: api.ValueOptions<T> = {}): api.Value<T> {
    const { time, log, root } = this.#own;
    const watch = (at: string, signal: AbortSignal | undefined): TreeWatch =>
      new TreeWatch(this.#own.connection.watches, at, { signal, root, outlastsRefusal: true });
    const host = { time, log, watch, read: (at: string) => this.get(at), late: this.#late };
    return new NodeValue(host, path, options);
  }

  // ---- Members ----

  async status(options: api.MemberCallOptions = {}): Promise<api.MemberStatusView> {
    checkOptions('status', options);
    const method = services.Cluster.Status;
    const question = { method, request: {}, kind: 'read', memberMsMax: STATUS_MS_MAX } as const;
    const { answer, endpoint } = await this.#questions.ask(question, options);
    return { ...plainOf(answer), leader: answer.leader || undefined, endpoint };
  }

  async members(options: api.MemberCallOptions = {}): Promise<readonly api.MemberSummary[]> {
    checkOptions('members', options);
    return plainOf((await this.#askMembers(options)).answer).members;
  }

  #askMembers(options: api.MemberCallOptions): Promise<Answered<MembersResponse>> {
    const method = services.Cluster.Members;
    const question = { method, request: {}, kind: 'read', memberMsMax: MEMBERS_MS_MAX } as const;
    return this.#questions.ask(question, options);
  }

  /**
   * Returns the responding member's endpoint and the advertised client addresses of all members.
   */
  async #askCluster(options: api.CallOptions): Promise<Cluster> {
    const { answer, endpoint } = await this.#askMembers(options);
    return { endpoint, members: answer.members.map(({ address }) => address) };
  }

  describe(): api.ClientDescription {
    const own = [this.#own.connection, ...this.#sessions];
    const connections = [...own, ...this.#registrations.connections];
    const described = connections.map((connection) => connection.describe());
    return {
      state: this.state,
      endpoints: this.#own.links.describe(),
      revision: this.#own.links.cluster.revision,
      clusterEpoch: this.#own.links.cluster.history,
      sessions: described.map(({ session }) => session).filter((each) => each !== undefined),
      registrations: [...this.#registrations.all].map((registration) => registration.describe()),
      discoveries: [...this.#discoveries].map((discovery) => discovery.describe()),
      watches: described.flatMap(({ watches }) => watches),
    };
  }

  /** Watches an absolute path. Catalog paths ignore the client's `root` prefix. */
  #watch(path: string, options: TreeWatchOptions): TreeWatch {
    return new TreeWatch(this.#own.connection.watches, path, options);
  }

  #checkOpen(signal: AbortSignal | undefined): void {
    checkSignal(signal);
    if (signal?.aborted === true) throw aborted(signal);
    if (this.#closed !== undefined) throw new RollcallError('CLOSED', 'the client was closed');
  }

  async #close(): Promise<void> {
    this.#unlisten?.();
    this.#over.abort();
    await Promise.all([...this.#discoveries].map((discovery) => discovery.close()));
    const saved = this.#saved?.close();
    await this.#registrations.letGo();
    await Promise.all([...this.#sessions].map((session) => session.close()));
    await this.#registrations.close();
    await saved;
    this.#calls.close();
    await this.#own.connection.close();
    this.#own.links.close();
  }
}

/**
 * Validates the path of a lock, semaphore or election. Waiters are created as its children, so it
 * cannot be the root.
 */
function checkLine(path: string): void {
  const wrong = typeof path === 'string' ? pathProblem(path) : 'path must be a string';
  const problem = path === ROOT ? 'it must not be the root node' : wrong;
  if (problem !== undefined)
    throw invalid(`invalid lock, semaphore or election path: ${problem}`);
}

/** Per-member timeout for the Status RPC, which the member serves from local state. */
const STATUS_MS_MAX = 1_000;
/**
 * Per-member timeout for the Members RPC, which takes longer because the member first queries its
 * peers.
 */
const MEMBERS_MS_MAX = 2_000;

/**
 * The public `Session` object. It offers the node operations, creates ephemeral nodes by default,
 * and has a signal that aborts when the session is lost or closed.
 */
export class OwnSession extends TreeCalls implements api.Session {
  readonly #connection: Connection;
  readonly #ending = new EndSignal();
  readonly #listener: Disposable;
  readonly #onEnd: () => void;

  constructor(connection: Connection, terms: TreeTerms, onEnd: () => void) {
    super(connection, terms);
    this.#connection = connection;
    this.#onEnd = onEnd;
    this.#listener = connection.keeper.state.listen(() => this.#check());
    this.#check();
  }

  get id(): number {
    return this.#connection.keeper.id ?? 0;
  }

  get timeoutMs(): number {
    return this.#connection.keeper.timeoutMs;
  }

  get state(): api.SessionState {
    this.#connection.hasEnded();
    return this.#connection.keeper.state.value;
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  states(options: { readonly signal?: AbortSignal | undefined } = {}) {
    checkOptions('states', options);
    return this.#connection.keeper.state.reader(options.signal);
  }

  override create(
    path: string,
    data: api.Bytes = '',
    options: api.CreateOptions = {},
  ): Promise<api.CreateResult> {
    return super.create(path, data, { kind: 'ephemeral', ...options });
  }

  async close(): Promise<void> {
    await this.#connection.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #check(): void {
    if (this.state !== 'LOST' && this.state !== 'CLOSED') return;
    this.#listener?.[Symbol.dispose]();
    const reason = this.#connection.end ?? new RollcallError('CLOSED', 'the session was closed');
    this.#ending.end(reason);
    this.#onEnd();
  }
}

/**
 * Waits until the session is open. On failure or timeout, closes the connection and throws the
 * cause.
 */
async function opened(
  connection: Connection,
  { time, timeoutMs, signal }: LimitTerms & { readonly timeoutMs: number },
): Promise<void> {
  const isSettled = (state: api.SessionState): boolean => state !== 'SUSPENDED';
  const state = await underLimit({ time, timeoutMs, signal }, (limit) =>
    connection.keeper.state.until(isSettled, limit),
  );
  if (state === 'CONNECTED') return;
  if (state === 'CLOSED') throw closed();
  await connection.close();
  if (signal?.aborted === true) throw aborted(signal);
  throw connection.failure(`timed out after ${timeoutMs} ms while opening the session`);
}
