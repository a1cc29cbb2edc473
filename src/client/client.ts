/**
 * The `Client` implementation. It uses one logical connection for its own calls, watches and
 * service discovery, and one for each session and each kind of registration. All of them share the
 * same gRPC channels to the cluster. Closing the client deregisters its instances, closes its
 * sessions and ends every iterator, leaving nothing running.
 */

import { servicePath } from '../common/codec/instance.js';
import type { MembersResponse } from '../common/gen/index.js';
import type { Random, Time } from '../common/lib/environment.js';
import type { ServiceReport } from '../common/model/call-stats.js';
import { check, checkInteger } from '../common/model/check-options.js';
import { invalidArgument } from '../common/model/errors.js';
import { SEMAPHORE_LIMIT_MAX, SESSION_TIMEOUT_MS_DEFAULT } from '../common/model/limits.js';
import { ROOT, validatePath } from '../common/model/path.js';
import type { Lag } from '../common/model/reader-lag.js';
import { LOCAL_REGION } from '../common/model/regions.js';
import type { Delegator } from '../common/model/session.js';
import { toPlainMessage } from '../common/rpc/protobuf-schema.js';
import { internalServices, services } from '../common/rpc/service-definitions.js';
import { createAdminApi, fetchActiveRequests, fetchCallStats } from './admin/admin.js';
import { AdminRpc } from './admin/admin-rpc.js';
import type {
  AnnounceHostOptions,
  InternalClient,
  PruneResumedOptions,
  SnapshotCheck,
} from './api/internal.js';
import { ClientSession, waitUntilOpen } from './client-session.js';
import { BlockingQueries } from './core/blocking-queries.js';
import type { ChannelFactory } from './core/channel.js';
import { runCloseHooks } from './core/close-hooks.js';
import { Connection } from './core/connection.js';
import { onAbort } from './core/deadline.js';
import type { Endpoints } from './core/endpoints.js';
import type { Entropy } from './core/entropy.js';
import {
  abortedError,
  clientClosedError,
  sessionRequiredError,
  waitTimeoutError,
} from './core/errors.js';
import { createWarningEmitter } from './core/log.js';
import { LostSessions } from './core/lost-sessions.js';
import { MemberConnections } from './core/member-connections.js';
import { TreeCalls } from './core/node-operations.js';
import { planProbe } from './core/requests.js';
import { type SessionConfig, UnconfirmedSessions } from './core/session.js';
import type { UnaryResult } from './core/unary-calls.js';
import { checkOptions, checkServiceWatch, checkSignal } from './core/validate-arguments.js';
import { TreeWatch, type TreeWatchOptions } from './core/watch.js';
import { ActiveRequestReporter } from './discovery/active-request-reporter.js';
import { CallStatsReporter } from './discovery/call-stats-reporter.js';
import {
  planDeregister,
  planUpdate,
  readInstances,
  readServices,
  streamInstanceEvents,
} from './discovery/catalog-operations.js';
import { OpenViewTracker, ServiceDiscovery } from './discovery/discovery.js';
import { createDiskCache, type DiskCache } from './discovery/disk-cache.js';
import { LagReporter } from './discovery/lag-reporter.js';
import type { SignalSubscriber, Unsubscribe } from './lifecycle/signals.js';
import { TIMEOUT_MS_DEFAULT } from './limits.js';
import { NodeValue } from './node-value.js';
import type { ClientConfig } from './options.js';
import { createElection } from './recipes/election.js';
import { WatchedGroup } from './recipes/group.js';
import { Holders } from './recipes/holders.js';
import { createLock, createSemaphore } from './recipes/lock.js';
import { type RecipeDeps, SharedSession } from './recipes/shared-session.js';
import type { ClusterAddresses } from './registration/address/address-detector.js';
import type { HostNetwork } from './registration/address/host-network.js';
import { Registrations } from './registration/registration-manager.js';
import type * as api from './types.js';

/**
 * The client's external dependencies (network, clock, randomness), which tests replace with fakes.
 */
export interface ClientDeps {
  readonly endpoints: Endpoints;
  readonly open: ChannelFactory;
  readonly time: Time;
  readonly random: Random;
  readonly entropy: Entropy;
  readonly machine: HostNetwork;
  /** Returns whether a token may be sent to the endpoint. Default: to none. */
  readonly isSafeForTokens?: (endpoint: string) => boolean;
  /** The timers of periodic health checks. Default: the global ones. */
  readonly checkTimers?: Pick<Time, 'after' | 'defer'>;
  /** Subscribes to the signals of the process. Default: the client ignores signals. */
  readonly onShutdownSignal?: (subscriber: SignalSubscriber) => Unsubscribe;
  /** Emits a process warning. It is set only if the application has no logger. */
  readonly emitWarning?: ((text: string) => void) | undefined;
  /** The expired token for which an agent opens the client's sessions. */
  readonly delegator?: Delegator | undefined;
}

/** The dependencies, configuration and shared connections that all parts of the client use. */
interface ClientContext extends ClientDeps, ClientConfig {
  readonly clientState: MemberConnections;
  readonly connect: (session: SessionConfig) => Connection;
  readonly connection: Connection;
}

const DEFAULT_SESSION: SessionConfig = {
  timeoutMs: SESSION_TIMEOUT_MS_DEFAULT,
  graceMs: 0,
  isLazy: true,
};

/**
 * Number of possible values of the random seed that determines which subset of a service's
 * instances this client calls.
 */
const SUBSET_SEED_COUNT = 2 ** 32;

export class RollcallClient extends TreeCalls implements InternalClient {
  readonly admin: api.Admin;
  readonly blockingQueries: BlockingQueries;
  readonly #context: ClientContext;
  readonly #adminRpc: AdminRpc;
  readonly #registrations: Registrations;
  readonly #recipeDeps: RecipeDeps;
  readonly #diskCache: DiskCache | undefined;
  readonly #sessions = new Set<Connection>();
  /** The sessions that have been the shared one of the recipes. */
  readonly #recipeSessions = new WeakSet<Connection>();
  readonly #lostSessions: LostSessions;
  readonly #unconfirmedSessions = new UnconfirmedSessions();
  readonly #discoveries: OpenViewTracker;
  /**
   * Seed that determines which subset of a service's instances this client calls. It is random
   * because processes can share a host, image or label. All `discover` calls of a client use the
   * same seed, so they select the same subset.
   */
  #subsetSeed: number | undefined;
  readonly #callStats: CallStatsReporter;
  readonly #activeRequests: ActiveRequestReporter;
  readonly #lags: LagReporter;
  readonly #createTimeoutError = (subject: string, cause?: unknown) =>
    waitTimeoutError(subject, this.#context.clientState.disconnectError.value, cause);
  readonly #onAbort = (): void => void this.close();
  readonly #removeAbortListener: (() => void) | undefined;
  /** Aborted when the client begins to close. */
  readonly #closeController = new AbortController();
  #closePromise: Promise<void> | undefined;
  #deregistered: Promise<void> | undefined;
  #unsubscribeFromSignals: Unsubscribe | undefined;
  /** True if the close has cut off work under a lock, which must not go on or pass for complete. */
  #hasInterruptedLocks = false;

  constructor(deps: ClientDeps, config: ClientConfig) {
    const depsAndConfig = { ...deps, ...config };
    const clientState = new MemberConnections(depsAndConfig);
    const connect = (session: SessionConfig): Connection =>
      new Connection({ ...depsAndConfig, clientState, session });
    const connection = connect(DEFAULT_SESSION);
    super(connection, depsAndConfig);
    this.#context = { ...depsAndConfig, clientState, connect, connection };
    this.#discoveries = new OpenViewTracker(createWarningEmitter(config.log));
    const { time } = deps;
    this.#lostSessions = new LostSessions(connect);
    this.#callStats = new CallStatsReporter({
      time,
      sendReport: (report) => connection.sendCallReport(report),
    });
    this.#activeRequests = new ActiveRequestReporter({
      time,
      getStream: () => connection.writableStream,
      sendReport: (instances) => connection.sendActiveRequests(instances),
    });
    this.#lags = new LagReporter({ time, sendReport: (take) => connection.sendPollReport(take) });
    this.blockingQueries = new BlockingQueries(this.#context);
    this.#adminRpc = new AdminRpc(this.#context);
    this.admin = createAdminApi(this.#adminRpc, config.namespace);
    const holders = new Holders(time);
    this.#registrations = new Registrations({
      ...this.#context,
      handovers: holders.handovers,
      onBeforeExit: () => holders.markExiting(),
      clientState: clientState.state,
      disconnectError: clientState.disconnectError,
      haveAllEndpointsFailed: () => clientState.haveAllEndpointsFailed,
      fetchCluster: (options) => this.#fetchClusterAddresses(options),
      closeSignal: this.#closeController.signal,
      checkOpen: (signal) => this.#checkOpen(signal),
      close: () => this.#startClose(true),
    });
    const session = new SharedSession({
      time,
      open: () => this.#openRecipeSession(),
      // With a listener, a signal cannot end a process that is busy.
      onIdle: () => {
        // A handler may send the signal again, which must end the calls that wait for the close.
        if (holders.handovers.signal.aborted) return;
        this.#unsubscribeFromSignals?.({ afterPoll: true });
        this.#unsubscribeFromSignals = undefined;
      },
    });
    const { log, timeoutMs = TIMEOUT_MS_DEFAULT, label } = config;
    const watch: RecipeDeps['watch'] = (path, signal, scope = 'children') =>
      this.#watch(path, { scope, signal, root: config.root, retryIfDenied: true });
    const recipeOptions = { log, timeoutMs, label, createTimeoutError: this.#createTimeoutError };
    this.#recipeDeps = {
      tree: this,
      watch,
      session,
      time,
      random: deps.random,
      holders,
      ...recipeOptions,
    };
    this.#diskCache = createDiskCache(config.cacheDir, {
      time,
      log,
      getClusterEpoch: () => clientState.cluster.clusterEpoch,
    });
    this.#removeAbortListener = config.signal && onAbort(config.signal, this.#onAbort);
    if (config.signal?.aborted === true) this.#onAbort();
  }

  get state(): api.ClientState {
    return this.#context.clientState.state.value;
  }

  states(options: Pick<api.CallOptions, 'signal'> = {}): AsyncIterable<api.ClientState> {
    checkOptions('states', options);
    return this.#context.clientState.state.iterate(options.signal);
  }

  async ready(options: api.CallOptions = {}): Promise<api.Client> {
    checkOptions('ready', options);
    await this.#context.connection.call(planProbe(), options);
    return this;
  }

  close(): Promise<void> {
    const closed = this.#startClose(false);
    // The close waits for the function that has called it.
    return (this.#recipeDeps.holders.isInsideFunction && this.#deregistered) || closed;
  }

  detach(): Promise<void> {
    this.#closePromise ??= this.#registrations.detach().then(() => this.#close(false));
    return this.#closePromise;
  }

  waitThroughOutages(timeoutMs: number): void {
    this.#context.clientState.outageTimeoutMs = timeoutMs;
  }

  stopWaitingForFunctions(): void {
    this.#recipeDeps.holders.stopWaiting();
  }

  announceHost(options: AnnounceHostOptions): Promise<void> {
    return this.#registrations.announceHost(options);
  }

  async pruneResumed(options: PruneResumedOptions = {}): Promise<void> {
    checkOptions('pruneResumed', options);
    await this.#registrations.pruneResumed(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  override async create(
    path: string,
    data: api.Bytes = '',
    options: api.CreateOptions = {},
  ): Promise<api.CreateResult> {
    if (options?.kind === 'ephemeral') throw sessionRequiredError();
    return super.create(path, data, options);
  }

  async session(options: api.SessionOptions = {}): Promise<api.Session> {
    checkOptions('session', options);
    const connection = await this.#openSession(options);
    const onEnd = (): void => {
      this.#sessions.delete(connection);
      this.#lostSessions.add(connection);
    };
    return new ClientSession(connection, this.#context, { onEnd });
  }

  async #openRecipeSession(): Promise<api.Session> {
    if (this.#closePromise === undefined)
      this.#unsubscribeFromSignals ??= this.#subscribeToSignals();
    const connection = await this.#openSession({});
    this.#recipeSessions.add(connection);
    return new ClientSession(connection, this.#context, {
      onEnd: () => void this.#sessions.delete(connection),
      onClose: () => this.#lostSessions.add(connection),
    });
  }

  /** Closes the client on a signal while it has locks, after the process's servers have drained. */
  #subscribeToSignals(): Unsubscribe | undefined {
    const { session, holders } = this.#recipeDeps;
    const isIdle = (): boolean => !session.isInUse && !holders.hasWaitingCalls;
    const { shutdowns } = this.#registrations;
    let hadServers = false;
    return this.#context.onShutdownSignal?.({
      shutDown: async () => {
        hadServers = shutdowns.handlesSignals;
      },
      releaseResources: async () => {
        if (!isIdle() && !shutdowns.handlesSignals) await this.#startClose(true);
      },
      isIdle,
      // A process with servers exits by itself, as it does without locks.
      mustExit: () => !hadServers && this.#hasInterruptedLocks,
    });
  }

  async #openSession(options: api.SessionOptions): Promise<Connection> {
    this.#checkOpen(options.signal);
    const { timeoutMs = SESSION_TIMEOUT_MS_DEFAULT, graceMs = 0, signal } = options;
    checkInteger('timeoutMs', timeoutMs);
    checkInteger('graceMs', graceMs);
    const connection = this.#context.connect(
      this.#unconfirmedSessions.takeConfig(timeoutMs, graceMs),
    );
    this.#sessions.add(connection);
    try {
      const { time, timeoutMs = TIMEOUT_MS_DEFAULT } = this.#context;
      await waitUntilOpen(connection, { time, timeoutMs, signal });
    } catch (error) {
      this.#sessions.delete(connection);
      this.#unconfirmedSessions.remember(connection.sessionManager);
      throw error;
    }
    return connection;
  }

  lock(path: string): api.Lock {
    checkRecipePath(path);
    return createLock(this.#recipeDeps, path);
  }

  semaphore(path: string, options: api.SemaphoreOptions): api.Semaphore {
    checkRecipePath(path);
    checkOptions('semaphore', options);
    const limit = options?.limit;
    const isValidLimit = Number.isInteger(limit) && limit >= 1 && limit <= SEMAPHORE_LIMIT_MAX;
    check('limit', isValidLimit, `an integer from 1 to ${SEMAPHORE_LIMIT_MAX}`);
    return createSemaphore(this.#recipeDeps, path, limit);
  }

  election(path: string): api.Election {
    checkRecipePath(path);
    return createElection(this.#recipeDeps, path);
  }

  group(path: string): api.Group {
    checkRecipePath(path);
    return new WatchedGroup(this.#recipeDeps, path);
  }

  services(options: api.CallOptions = {}): Promise<readonly api.ServiceSummary[]> {
    return readServices(this.#context, options);
  }

  reportLag(lag: Lag): void {
    this.#lags.report(lag);
  }

  forwardCalls(report: ServiceReport): boolean {
    return this.#callStats.forward(report);
  }

  countActiveRequests(...[instances, options]: Parameters<InternalClient['countActiveRequests']>) {
    return fetchActiveRequests(this.#adminRpc, instances, options);
  }

  async forwardConsul(
    ...[request, { kind, ...options }]: Parameters<InternalClient['forwardConsul']>
  ) {
    const call = { method: internalServices.Agent.ForwardConsul, request, kind };
    return (await this.#adminRpc.send(call, options)).response;
  }

  get canForwardTokens(): boolean {
    const { endpoints, isSafeForTokens } = this.#context;
    return isSafeForTokens !== undefined && endpoints.all.every(isSafeForTokens);
  }

  isLoading(): boolean {
    return this.#context.connection.watches.isLoading;
  }

  getUnconfirmedMs(): number {
    return this.#context.connection.watches.unconfirmedMs;
  }

  getEpochAgeMs(): number {
    return this.#context.connection.watches.epochAgeMs;
  }

  get connectionFault(): InternalClient['connectionFault'] {
    const { isUnauthenticated, disconnectError } = this.#context.clientState;
    if (isUnauthenticated) return 'unauthenticated';
    return disconnectError.value === undefined ? undefined : 'unreachable';
  }

  get hasStaleViews(): boolean {
    return [...this.#discoveries].some(({ state }) => state === 'STALE');
  }

  get diskCache(): DiskCache | undefined {
    return this.#diskCache;
  }

  async cachedServices(): Promise<readonly string[]> {
    return (await this.#diskCache?.listServices()) ?? [];
  }

  instances(service: string, options: api.InstancesOptions = {}): Promise<api.InstanceList> {
    return readInstances(this.#context, service, options);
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
    return this.#context.connection.call(plan, options);
  }

  async updateStatic(
    ...[spec, { incarnation, revision }]: Parameters<api.Client['updateStatic']>
  ): Promise<void> {
    await this.#context.connection.call(planUpdate(spec, {}, incarnation, revision), {});
  }

  discover(service: string, options: api.DiscoverOptions = {}): api.Discovery {
    checkServiceWatch('discover', service, options);
    const { filter, withProtocolData } = options;
    const watchOptions = { filter, withProtocolData, retryIfDenied: true };
    const { connection } = this.#context;
    const discovery: api.Discovery = new ServiceDiscovery(
      {
        ...this.#context,
        zone: this.#context.zone ?? '',
        getSubsetSeed: () => (this.#subsetSeed ??= this.#context.random.below(SUBSET_SEED_COUNT)),
        diskCache: this.#diskCache,
        getUnconfirmedMs: () => this.getUnconfirmedMs(),
        isLoading: () => this.isLoading(),
        calls: this.#callStats,
        activeRequests: this.#activeRequests,
        penalties: {
          isPenalized: (id) => connection.penalties.get(service)?.has(id) === true,
          reportOverdue: (id) => connection.sendSignal({ service, id, kind: 'overdue' }),
        },
        watch: (path, signal) => this.#watch(path, { ...watchOptions, scope: 'subtree', signal }),
        read: (name) =>
          this.#inspect(name, filter?.region ? { filter: { region: filter.region } } : {}),
        onClosed: (closedView) => void this.#discoveries.delete(closedView),
        createTimeoutError: this.#createTimeoutError,
      },
      service,
      options,
    );
    if (discovery.state !== 'CLOSED') this.#discoveries.add(discovery, this.discover);
    return discovery;
  }

  traffic(service = '', options: api.TrafficOptions = {}): Promise<api.Traffic> {
    return fetchCallStats(this.#adminRpc, service, options);
  }

  watchInstances(
    service: string,
    options: api.WatchInstancesOptions = {},
  ): AsyncIterable<api.InstanceEvent> {
    checkServiceWatch('watchInstances', service, options);
    const watch = (path: string, signal: AbortSignal): TreeWatch =>
      this.#watch(path, { scope: 'children', signal, filter: options.filter });
    const read = (signal: AbortSignal) =>
      this.#inspect(service, { filter: options.filter, signal });
    return streamInstanceEvents({ time: this.#context.time, watch, read }, service, options);
  }

  /** Reads instances on behalf of a watch, which is no reason for a drain to wait. */
  #inspect(service: string, options: api.InstancesOptions): Promise<api.InstanceList> {
    return readInstances({ ...this.#context, inspectOnly: true }, service, options);
  }

  watchExports(service: string, checkSnapshot: SnapshotCheck): TreeWatch {
    const options = { filter: { region: LOCAL_REGION }, withProtocolData: true, checkSnapshot };
    return this.#watch(servicePath(service), { ...options, scope: 'subtree' });
  }

  value(path: string): api.Value<string>;
  value<T>(path: string, options: api.ValueOptions<T>): api.Value<T>;
  value<T>(path: string, options: api.ValueOptions<T> = {}): api.Value<T> {
    const { time, log, root } = this.#context;
    const watch = (nodePath: string, signal: AbortSignal | undefined): TreeWatch =>
      new TreeWatch(this.#context.connection.watches, nodePath, {
        signal,
        root,
        retryIfDenied: true,
      });
    const valueDeps = {
      time,
      log,
      watch,
      read: (nodePath: string) => this.get(nodePath),
      isLoading: () => this.isLoading(),
      createTimeoutError: this.#createTimeoutError,
    };
    return new NodeValue(valueDeps, path, options);
  }

  async status(options: api.MemberCallOptions = {}): Promise<api.MemberStatusView> {
    checkOptions('status', options);
    const method = services.Cluster.Status;
    const call = { method, request: {}, kind: 'read', memberMsMax: STATUS_TIMEOUT_MS } as const;
    const { response, endpoint } = await this.#adminRpc.send(call, options);
    return { ...toPlainMessage(response), leader: response.leader || undefined, endpoint };
  }

  async members(options: api.MemberCallOptions = {}): Promise<readonly api.MemberSummary[]> {
    checkOptions('members', options);
    return toPlainMessage((await this.#fetchMembers(options)).response).members;
  }

  #fetchMembers(options: api.MemberCallOptions): Promise<UnaryResult<MembersResponse>> {
    const method = services.Cluster.Members;
    const call = { method, request: {}, kind: 'read', memberMsMax: MEMBERS_TIMEOUT_MS } as const;
    return this.#adminRpc.send(call, options);
  }

  /**
   * Returns the responding member's endpoint and the advertised client addresses of all members.
   */
  async #fetchClusterAddresses(options: api.CallOptions): Promise<ClusterAddresses> {
    const { response, endpoint } = await this.#fetchMembers(options);
    return { endpoint, members: response.members.map(({ address }) => address) };
  }

  describe(): api.ClientDescription {
    const sessionConnections = [this.#context.connection, ...this.#sessions];
    const connections = [...sessionConnections, ...this.#registrations.connections];
    const descriptions = connections.map((connection) => connection.describe());
    return {
      state: this.state,
      endpoints: this.#context.clientState.describe(),
      revision: this.#context.clientState.cluster.revision,
      clusterEpoch: this.#context.clientState.cluster.clusterEpoch,
      sessions: descriptions
        .map(({ session }) => session)
        .filter((description) => description !== undefined),
      registrations: [...this.#registrations.all].map((registration) => registration.describe()),
      discoveries: [...this.#discoveries].map((discovery) => discovery.describe()),
      watches: descriptions.flatMap(({ watches }) => watches),
    };
  }

  /** Watches an absolute path. Catalog paths ignore the client's `root` prefix. */
  #watch(path: string, options: TreeWatchOptions): TreeWatch {
    return new TreeWatch(this.#context.connection.watches, path, options);
  }

  #checkOpen(signal: AbortSignal | undefined): void {
    checkSignal(signal);
    if (signal?.aborted === true) throw abortedError(signal);
    if (this.#closePromise !== undefined || this.#closeController.signal.aborted)
      throw clientClosedError();
  }

  #startClose(isProcessSignal: boolean): Promise<void> {
    // An abort listener may close the client again before the promise is stored.
    if (this.#closeController.signal.aborted)
      return Promise.resolve().then(() => this.#closePromise);
    this.#closePromise ??= this.#close(isProcessSignal);
    return this.#closePromise;
  }

  /** Stops the code that runs under locks, and keeps the locks of a function that does not stop. */
  async #stopHolders(isProcessSignal: boolean): Promise<void> {
    const timeoutMs = this.#registrations.shutdowns.functionTimeoutMs;
    const result = await this.#recipeDeps.holders.stop(timeoutMs, isProcessSignal);
    this.#hasInterruptedLocks = result.hasInterruptedLocks;
    if (!result.hasRunningFunctions) return;
    const text = 'a function has not returned after its signal aborted; it keeps its lock';
    this.#context.log.warn({ timeoutMs }, text);
  }

  async #close(isProcessSignal: boolean): Promise<void> {
    const { holders } = this.#recipeDeps;
    this.#removeAbortListener?.();
    this.#closeController.abort();
    const holdersStopped = this.#stopHolders(isProcessSignal);
    try {
      // A function may need the client's views and calls to finish its work.
      if (holders.hasFunctions) {
        this.#deregistered = this.#registrations.onClientClose();
        await Promise.all([this.#deregistered, holdersStopped]);
      }
      await this.#closeResources(holdersStopped);
    } finally {
      this.#unsubscribeFromSignals?.();
      holders.markClosed();
    }
  }

  async #closeResources(holdersStopped: Promise<void>): Promise<void> {
    await Promise.all([...this.#discoveries].map((discovery) => discovery.close()));
    const diskCacheClosed = this.#diskCache?.close();
    await this.#registrations.onClientClose();
    await holdersStopped;
    const { holders } = this.#recipeDeps;
    const isKept = (it: Connection) => holders.hasFunctions && this.#recipeSessions.has(it);
    const sessions = [...this.#sessions].filter((session) => !isKept(session));
    await Promise.all([...sessions, this.#lostSessions].map((session) => session.close()));
    await this.#registrations.close();
    await diskCacheClosed;
    this.#callStats.close();
    this.#activeRequests.close();
    this.#lags.close();
    await runCloseHooks(this);
    await this.#context.connection.close();
    if (holders.deferClose(() => this.#finishClose()))
      this.#context.clientState.closeInBackground();
    else await this.#finishClose();
  }

  /** Closes the sessions that were kept for functions. That of a running one is left to expire. */
  async #finishClose(): Promise<void> {
    for (const session of this.#sessions)
      session.isDetached = this.#recipeDeps.holders.hasFunctions;
    await Promise.all([...this.#sessions].map((session) => session.close()));
    this.#context.clientState.close();
  }
}

/**
 * Validates the path of a lock, semaphore, election or group. Waiters are created as its children,
 * so it cannot be the root.
 */
function checkRecipePath(path: string): void {
  const pathError = typeof path === 'string' ? validatePath(path) : 'path must be a string';
  const validationError = path === ROOT ? 'it must not be the root node' : pathError;
  if (validationError !== undefined)
    throw invalidArgument(`invalid lock, semaphore, election or group path: ${validationError}`);
}

/** Per-member timeout for the Status RPC, which the member serves from local state. */
const STATUS_TIMEOUT_MS = 1_000;
/**
 * Per-member timeout for the Members RPC, which takes longer because the member first queries its
 * peers.
 */
const MEMBERS_TIMEOUT_MS = 2_000;
