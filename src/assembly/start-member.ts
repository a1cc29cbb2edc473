/**
 * Starts and supervises a member. A member that stops serving (fences itself) because its state
 * differs from the majority's is restarted in the same process, at the same addresses, and fetches
 * the state again. It is not restarted after repeated fencing or any other failure.
 */

import { VERSION } from '../common/gen/version.js';
import type { Cancel, Logger, Time } from '../common/lib/environment.js';
import { getMemoryBudgets } from '../common/lib/memory/process-memory.js';
import { systemTime } from '../common/lib/time/system-clock.js';
import { withTimeout } from '../common/lib/time/timeout.js';
import { INITIAL_ENFORCEMENT_VERSION } from '../common/model/access-versions.js';
import { DEFAULT_CLUSTER_NAME } from '../common/model/cluster-epoch.js';
import { FIRST_VERSION } from '../common/model/cluster-version.js';
import { isRollcallError, RollcallError } from '../common/model/errors.js';
import type { MemberId } from '../common/model/id-types.js';
import type { BufferingLogger } from '../common/model/log-buffer.js';
import { rejectedResponse } from '../common/model/membership.js';
import type { MemoryBudgets } from '../common/model/memory-budgets.js';
import { normalizeNamespace } from '../common/model/namespace.js';
import { ROOT } from '../common/model/path.js';
import type { PeerAuthMode } from '../common/model/peer-messages.js';
import type { JoinSecret } from '../common/security/auth/join-secret.js';
import { RejectionLogThrottle } from '../common/security/rejection-log-throttle.js';
import type { TlsMode } from '../common/security/tls/acceptor.js';
import type { CredentialReloader } from '../common/security/tls/certificate-reloader.js';
import { type ApiContext, createApiContext } from '../protocols/api/api-context.js';
import {
  type MemberTask,
  type ProtocolContext,
  type ProtocolServer,
  type ProtocolServerConfig,
  scopeToNamespace,
} from '../protocols/api/protocol-adapter.js';
import { SavedLags } from '../server/member/clients/saved-lags.js';
import { createDenialLogger, createRejectionLogger } from '../server/member/condition-logger.js';
import { ConnectionLimiter } from '../server/member/connection-limiter.js';
import {
  describeIgnoredInitialMembers,
  type InitialMember,
  restrictDataDirPermissions,
  validateDataDirOwner,
  writeOwnerToken,
} from '../server/member/data-dir.js';
import { createSelfCheck } from '../server/member/diagnostics/self-check.js';
import { type DiskSpace, watchDiskSpace } from '../server/member/disk/disk-space.js';
import { Fenced, FencingLimit } from '../server/member/integrity/divergence-detection.js';
import { createIssuerKeyStore } from '../server/member/issuer-key-store.js';
import { type AssembledMember, assembleMember } from '../server/member/member.js';
import type { MemberApi } from '../server/member/member-api.js';
import { epochSupersededError } from '../server/member/membership/membership-planner.js';
import { createMetrics, type Metrics } from '../server/member/metrics/metrics.js';
import { createSnapshotReader } from '../server/member/metrics/scrape-snapshot.js';
import { placeholderStatus } from '../server/member/peers.js';
import { DEFAULT_TUNING, type Tuning, toMemoryTuning } from '../server/member/tuning-parameters.js';
import { createFileDisk } from '../server/storage/file-disk.js';
import {
  generateMemberId,
  inferExposure,
  listPeerAddresses,
  NO_MEMBERS,
  toExposure,
} from '../server/storage/member-identity.js';
import {
  createCryptoRandom,
  type MemberStorage,
  openStorage,
} from '../server/storage/open-storage.js';
import { isMemberRunning } from '../server/transport/bootstrap.js';
import { joinCluster } from '../server/transport/joining.js';
import { PeerAuthenticator } from '../server/transport/peer-auth.js';
import {
  createSocketTransport,
  type SocketTransport,
} from '../server/transport/socket-transport.js';
import { initializeAccess } from './initial-access.js';

/**
 * Handle of a running member. `service` and `protocolServers` belong to the current boot and change
 * after an in-process restart.
 */
export interface RunningMember {
  readonly service: MemberApi;
  readonly protocolServers: readonly ProtocolServer[];
  /** Whether an access rule grants the cluster admin role. */
  readonly hasAdmin: boolean;
  readonly metrics: Metrics;
  /**
   * Shuts down gracefully: transfers leadership, closes the listeners and flushes pending writes.
   */
  close(): Promise<void>;
  /** Resolves with the error if the member stops on its own. */
  readonly failed: Promise<Error>;
}

/**
 * Starts a member and resolves once it is serving. On first start, this waits for cluster
 * bootstrap.
 */
export async function startMember(config: MemberConfig): Promise<RunningMember> {
  const closeController = new AbortController();
  const { signal } = closeController;
  const signals = config.signal === undefined ? [signal] : [config.signal, signal];
  const time = config.time ?? systemTime;
  const processResources: ProcessResources = {
    time,
    metrics: createMetrics(VERSION),
    connections: new ConnectionLimiter(
      config.maxConnections,
      { ...getMemoryBudgets(), ...config.clientBudgets },
      createRejectionLogger(config.logger, time),
    ),
    peerListen: config.peerListen,
    listenerAddresses: [],
    signal: AbortSignal.any(signals),
  };
  if (config.tls !== undefined) processResources.metrics.certificate(config.tls.source);
  const fencingLimit = new FencingLimit();
  let runtime = await bootMember(config, processResources);
  let isRestarting = false;
  /** Resolves when the restart in progress has completed or failed. */
  let restartPromise: Promise<void> | undefined;
  let closePromise: Promise<void> | undefined;
  let fail!: (error: Error) => void;
  const failed = new Promise<Error>((resolve) => {
    fail = resolve;
  });
  const restart = async (): Promise<void> => {
    const peerListen = runtime.transport.address;
    const listenerAddresses = runtime.protocolServers.map(({ address }) => address);
    isRestarting = true;
    await shutDownImmediately(runtime);
    if (closePromise !== undefined) return;
    config.logger.warn({ event: 'member.restarted' }, 'restarting the member in the same process');
    runtime = await bootMember(config, { ...processResources, peerListen, listenerAddresses });
    isRestarting = false;
    restartPromise = undefined;
    watchForFailure();
  };
  const watchForFailure = (): void => {
    runtime.assembled.member.failed.then((error) => {
      if (closePromise !== undefined) return;
      const isFinal =
        !(error instanceof Fenced) || !fencingLimit.allows(processResources.time.nowMs());
      if (isFinal) return fail(error);
      restartPromise = restart().catch(fail);
    });
  };
  const close = async (): Promise<void> => {
    closeController.abort();
    await restartPromise;
    if (!isRestarting) await shutDownGracefully(runtime);
  };
  watchForFailure();
  return {
    get service() {
      return runtime.assembled.member;
    },
    get protocolServers() {
      return runtime.protocolServers;
    },
    get hasAdmin() {
      return runtime.assembled.member.core.tree.rbac.hasAdmin;
    },
    metrics: processResources.metrics,
    close: () => (closePromise ??= close()),
    failed,
  };
}

/**
 * Configuration of a member (one Rollcall server process): its name, data directory, addresses,
 * peer authentication and protocol servers. `bootMember` uses it to start storage, cluster
 * bootstrap, consensus and the protocol servers, in that order.
 */
export interface MemberConfig {
  readonly name: string;
  /** The cluster name that the operator configured. Defaults to DEFAULT_CLUSTER. */
  readonly cluster?: string;
  /** Shared secret for peer authentication. In `require` mode, peers without it are rejected. */
  readonly joinSecret?: JoinSecret | undefined;
  /** TLS settings. If set, members authenticate with certificates and peer traffic is encrypted. */
  readonly tls?: MemberTls | undefined;
  /** SHA-256 of the secret of the token `admin`, with which a new cluster enforces access control. */
  readonly initialAdminHash?: string | undefined;
  /** If true, the member enforces access control on a cluster that is new to the network. */
  readonly isInitiallyEnforced?: boolean;
  readonly dataDir: string;
  readonly initialMembers: readonly InitialMember[];
  /**
   * Peer addresses of a running cluster to join if the data directory is empty or an earlier join
   * did not finish. If no cluster exists there, the initial members bootstrap one.
   */
  readonly joinVia?: readonly string[] | undefined;
  /** Listen address of the peer port, as HOST:PORT. */
  readonly peerListen: string;
  /**
   * HOST:PORT advertised to peers, unless `initialMembers` has an address for this member. Defaults
   * to `peerListen`.
   */
  readonly peerAddress?: string;
  /** HOST:PORT advertised to clients and operators. */
  readonly clientAddress: string;
  readonly httpAddress: string;
  readonly logger: Logger;
  /**
   * Buffer of recent log warnings, returned to operators in diagnostics. If omitted, none are
   * returned.
   */
  readonly recentLog?: Pick<BufferingLogger, 'since'>;
  /** If true, any client may read the metrics, regardless of the access rules. */
  readonly isMetricsOpen?: boolean | undefined;
  /** Host names that HTTP clients may use without a token, besides those of the members. */
  readonly allowedHosts?: readonly string[] | undefined;
  /** Comma-separated IP ranges that the member may probe for health checks. Default: none. */
  readonly checkNetworks?: string | undefined;
  /** Maximum number of concurrent client connections. Defaults to CONNECTIONS_MAX. */
  readonly maxConnections?: number;
  /** Replaces the budgets that follow from the process's memory, for tests. */
  readonly clientBudgets?: Partial<Pick<MemoryBudgets, 'clients' | 'sendBuffers'>> | undefined;
  readonly tuning?: Partial<Tuning>;
  /** The clock of the member and its protocol adapters. Defaults to the system clock. */
  readonly time?: Time | undefined;
  /**
   * Returns the idle time of the event loop, from which overload is detected. Set it only if the
   * member has the process to itself and runs on the system clock.
   */
  readonly idleMs?: () => number;
  /** The largest storage quota that fits the member's memory. Without it, there is no default quota. */
  readonly storageCapacityBytes?: number;
  /**
   * The protocol servers to start, in order. `listen` is HOST:PORT; after an in-process restart,
   * the same addresses are reused.
   */
  readonly protocols: readonly ProtocolServerConfig[];
  /** Background tasks, which start after the protocol servers. */
  readonly tasks?: readonly MemberTask[];
  /** Aborts the wait for cluster bootstrap. */
  readonly signal?: AbortSignal;
}

interface MemberTls {
  readonly source: CredentialReloader;
  readonly mode: TlsMode;
}

/** Resources that survive an in-process restart of the member. */
interface ProcessResources {
  readonly time: Time;
  readonly metrics: Metrics;
  readonly connections: ConnectionLimiter;
  /**
   * Listen address of the peer port. After a restart, this is the address that was bound before.
   */
  readonly peerListen: string;
  /**
   * The addresses that the protocol servers were bound to before a restart. Empty on first start.
   */
  readonly listenerAddresses: readonly string[];
  /** Aborts the wait for other members during startup. */
  readonly signal: AbortSignal;
}

interface MemberRuntime {
  readonly assembled: AssembledMember;
  readonly api: ApiContext;
  readonly protocolServers: readonly ProtocolServer[];
  readonly stopTasks: Cancel;
  readonly savedLags: SavedLags;
  readonly transport: SocketTransport;
  readonly storage: MemberStorage;
  readonly diskSpace: DiskSpace;
}

const LEADER_TRANSFER_TIMEOUT_MS = 1_000;
const LISTENER_CLOSE_TIMEOUT_MS = 2_000;

/**
 * Starts the member's storage, consensus and protocol servers, and resolves when it is serving. On
 * first start, this waits for cluster bootstrap.
 */
async function bootMember(
  config: MemberConfig,
  processResources: ProcessResources,
): Promise<MemberRuntime> {
  const storage = await openStorage(config.dataDir, {
    clock: processResources.time,
    onSync: (ms) => processResources.metrics.fsync(ms / 1000),
  });
  await restrictDataDirPermissions(config.dataDir, config.logger);
  const cleanups: (() => Promise<void>)[] = [() => storage.close()];
  try {
    return await runStartup({ config, shared: processResources, storage, cleanups });
  } catch (error) {
    for (const close of cleanups.reverse()) await close().catch(() => {});
    if (!(error instanceof JoinTargetGoneError)) throw error;
  }
  config.logger.info(
    {},
    'the cluster that this member was joining is gone; looking for its successor',
  );
  return bootMember(config, processResources);
}

/** Thrown when the cluster, or cluster epoch, that a new member was joining no longer exists. */
class JoinTargetGoneError extends Error {}

interface StartupContext {
  readonly config: MemberConfig;
  readonly shared: ProcessResources;
  readonly storage: MemberStorage;
  /** Cleanup functions for a failed startup, in the order in which the resources were opened. */
  readonly cleanups: (() => Promise<void>)[];
}

async function runStartup(startup: StartupContext): Promise<MemberRuntime> {
  const { config, shared, storage, cleanups } = startup;
  const { name, logger } = config;
  const memberId = await loadOrCreateIdentity(startup);
  const self = { id: memberId, name };
  const { cluster = DEFAULT_CLUSTER_NAME } = config;
  const authenticator = createPeerAuthenticator(config, memberId);
  await ensureNoDuplicateProcess(startup, authenticator);
  const transport = await createSocketTransport({
    listen: shared.peerListen,
    self,
    logger,
    cluster,
    authenticator,
  });
  cleanups.push(() => transport.close());
  await findCluster(startup, transport);
  const diskSpace = watchDiskSpace(config.dataDir);
  cleanups.push(async () => diskSpace.stop());
  const assembled = await assemble(startup, { transport, diskSpace }).catch(async (error) => {
    if (isRollcallError(error, 'NEWER_VERSION')) await announceOutdatedBuild(startup, transport);
    throw error;
  });
  cleanups.push(async () => assembled.member.stop());
  const { member } = assembled;
  shared.metrics.setSource(createSnapshotReader(member, shared.time, () => transport.traffic()));
  await joinIfNeeded(startup, assembled, authenticator);
  const { metrics, connections } = shared;
  const selfCheckDeps = { config, member, diskSpace, metrics, connectionsMax: connections.limit };
  const selfCheck = createSelfCheck({ ...selfCheckDeps, time: shared.time });
  const ownerHash = await writeOwnerToken(config.dataDir, logger);
  const api = createApiContext({ service: member, logger, metrics, ownerHash, time: shared.time });
  cleanups.push(async () => api.close());
  await api.issuerKeys.start(createIssuerKeyStore(createFileDisk(config.dataDir), logger));
  cleanups.push(() => api.issuerKeys.stop());
  const savedLags = await restoreLags(startup, assembled);
  cleanups.push(() => savedLags.stop());
  await initializeAccessIfNeeded(startup, assembled, api);
  const protocolServers = await startProtocolServers(startup, {
    service: member,
    api,
    diagnostics: selfCheck,
  });
  const stopTasks = startTasks(startup, assembled);
  return { assembled, api, protocolServers, stopTasks, savedLags, transport, storage, diskSpace };
}

async function restoreLags(
  { config, shared }: StartupContext,
  { member: { core } }: AssembledMember,
): Promise<SavedLags> {
  const savedLags = new SavedLags({
    disk: createFileDisk(config.dataDir),
    time: shared.time,
    logger: config.logger,
    drainWaits: core.parts.clients.drainWaits,
    hasQuorum: () => core.hasQuorum,
  });
  await savedLags.start();
  return savedLags;
}

async function initializeAccessIfNeeded(
  { config, shared, storage }: StartupContext,
  { member }: AssembledMember,
  { onFault }: ApiContext,
): Promise<void> {
  const { initialAdminHash: hash, logger } = config;
  const { isEnforcementPending, memberId, exposure: storedExposure } = storage.identity!;
  const previousExposure =
    storedExposure === 'joining'
      ? toExposure(listPeerAddresses(member.core.raft.configuration, memberId))
      : storedExposure;
  const isLeavingLoopback = previousExposure !== 'network' && config.isInitiallyEnforced === true;
  // Only a peer address that has changed from loopback to another one proves a move.
  const mayHaveServedNetwork =
    previousExposure === 'unknown' &&
    !isEnforcementPending &&
    toExposure([describeSelf(config, memberId).peerAddress]) === 'loopback';
  if (hash !== undefined || isEnforcementPending || isLeavingLoopback) {
    const controller = new AbortController();
    const signal = AbortSignal.any([shared.signal, controller.signal]);
    const hasMode = () => member.core.tree.rbac.has(ROOT, 'mode', '');
    const context = { service: member, onFault, deps: shared.time };
    const options = { hash, isLeavingLoopback, mayHaveServedNetwork, hasMode, logger, signal };
    const failure = await Promise.race([initializeAccess(context, options), member.failed]);
    controller.abort();
    if (failure !== undefined) throw failure;
  }
  const exposure = previousExposure === 'network' ? 'network' : toExposure([config.peerListen]);
  if (isEnforcementPending || exposure !== storedExposure)
    await storage.writeIdentity({
      ...storage.identity!,
      isEnforcementPending: undefined,
      exposure,
    });
}

function startTasks({ config, shared }: StartupContext, { member }: AssembledMember): Cancel {
  const { logger, checkNetworks, tasks = [] } = config;
  const { managedInstances } = member.core.parts.clients.watches;
  const stops = tasks.map((start) =>
    start({
      service: member,
      logger,
      time: shared.time,
      checkNetworks,
      observeManagedInstances: (observer) => managedInstances.observe(observer),
      whileLeading: (task) => member.core.parts.leadership.whileLeading(task),
    }),
  );
  return () => {
    for (const stop of stops) stop();
  };
}

/**
 * Validates the data directory's identity, or creates one if it is empty. A new member ID is made
 * durable before any peer learns it.
 */
async function loadOrCreateIdentity({ config, storage }: StartupContext): Promise<MemberId> {
  const { identity } = storage;
  const { name, logger } = config;
  if (identity === undefined) {
    const memberId = generateMemberId(createCryptoRandom());
    const noCluster = { clusterEpoch: undefined, initialConfiguration: NO_MEMBERS };
    await storage.writeIdentity({ memberId, ...noCluster, boot: 1, name });
    return memberId;
  }
  const ownerError = validateDataDirOwner(identity, name);
  if (ownerError !== undefined) throw ownerError;
  const { clusterEpoch, endedBy } = identity;
  if (clusterEpoch !== undefined && endedBy !== undefined)
    throw epochSupersededError(clusterEpoch, endedBy);
  const warning = describeIgnoredInitialMembers(identity, config);
  if (warning !== undefined) logger.warn({ event: 'config.ignored' }, warning);
  return identity.memberId;
}

/**
 * Throws if this member is already running at its previous address, as when a copied data directory
 * is started next to the original. Runs before any peer is contacted.
 */
async function ensureNoDuplicateProcess(
  { storage, config }: StartupContext,
  authenticator: PeerAuthenticator,
): Promise<void> {
  const { name } = config;
  const identity = storage.identity!;
  const { memberId: id, initialConfiguration } = identity;
  const initialMember = initialConfiguration.voters.find((member) => member.id === id);
  const previousAddress = identity.peerAddress ?? initialMember?.peerAddress;
  if (
    previousAddress !== undefined &&
    (await isMemberRunning({ id, name, peerAddress: previousAddress }, authenticator))
  )
    throw new RollcallError(
      'WRONG_MEMBER',
      `another process is already running as ${name} at ${previousAddress}`,
    );
  const { peerAddress } = describeSelf(config, id);
  // The new address replaces the only evidence of where the member has served so far.
  const isInferable = identity.clusterEpoch !== undefined && previousAddress !== undefined;
  const exposure =
    identity.exposure ?? (isInferable ? inferExposure([previousAddress]) : undefined);
  if (peerAddress !== previousAddress || exposure !== identity.exposure)
    await storage.writeIdentity({ ...identity, peerAddress, exposure });
}

/**
 * Runs cluster bootstrap, or discovers the cluster to join. The cluster ID is made durable before
 * the first election.
 */
async function findCluster(
  { config, shared, storage }: StartupContext,
  transport: SocketTransport,
): Promise<void> {
  const identity = storage.identity!;
  const { initialMembers, joinVia } = config;
  const { clusterEpoch, initialConfiguration, version = FIRST_VERSION } = identity;
  const { maxSupportedVersion } = { ...DEFAULT_TUNING, ...config.tuning };
  const existingOption =
    clusterEpoch === undefined
      ? {}
      : { existingCluster: { clusterEpoch, initialMembers: initialConfiguration.voters, version } };
  const joinOption = joinVia === undefined ? {} : { joinVia };
  const bootstrapOptions = {
    initialMembers,
    maxSupportedVersion,
    ...existingOption,
    ...joinOption,
    signal: shared.signal,
  };
  const cluster = await transport.bootstrap(bootstrapOptions);
  if (clusterEpoch !== undefined) return;
  // A member that joins has a new ID, so it is never an initial member, whatever its name.
  const isInitial = cluster.initialMembers.some(({ id }) => id === identity.memberId);
  const isEnforcementPending =
    isInitial &&
    config.isInitiallyEnforced === true &&
    cluster.version >= INITIAL_ENFORCEMENT_VERSION;
  const addresses = [config.peerListen, ...cluster.initialMembers.map((it) => it.peerAddress)];
  await storage.writeIdentity({
    ...identity,
    ...(isEnforcementPending && { isEnforcementPending }),
    exposure: isInitial ? toExposure(addresses) : 'joining',
    clusterEpoch: cluster.clusterEpoch,
    initialConfiguration: { voters: cluster.initialMembers, learners: [] },
    version: cluster.version,
  });
}

/**
 * If this member is not a voter yet, sends join requests until it becomes one or remains a learner
 * because the cluster has enough voters.
 */
async function joinIfNeeded(
  { config, shared, storage }: StartupContext,
  { member, installer }: AssembledMember,
  authenticator: PeerAuthenticator,
): Promise<void> {
  const { joinVia: via, logger } = config;
  const { memberId, clusterEpoch } = storage.identity!;
  const { name, peerAddress } = describeSelf(config, memberId);
  const isVoter = (): boolean =>
    member.core.raft.configuration.voters.some(({ id }) => id === memberId);
  if (via === undefined || isVoter()) return;
  const joinController = new AbortController();
  const joinResult = joinCluster({
    self: { id: memberId, name, peerAddress },
    clusterEpoch: clusterEpoch!,
    via,
    logger,
    authenticator,
    progress: () => ({
      receivedBytes: installer.receivedBytes,
      applied: member.core.tree.revision,
    }),
    hasNoData: member.hasNoData,
    signal: AbortSignal.any([shared.signal, joinController.signal]),
  }).catch((error: Error) => error);
  const failure = await Promise.race([joinResult, member.failed]);
  joinController.abort();
  if (failure === undefined) return;
  const { endedBy, ...identity } = storage.identity!;
  const isFinal = endedBy !== undefined || isRollcallError(failure, 'WRONG_CLUSTER');
  if (!isFinal || !member.hasNoData()) throw failure;
  // Clear the cluster ID, so that the member can join the cluster that replaced the one it was
  // joining. This is safe only because the member has no data.
  await storage.writeIdentity({
    ...identity,
    clusterEpoch: undefined,
    initialConfiguration: NO_MEMBERS,
  });
  throw new JoinTargetGoneError();
}

async function assemble(
  startup: StartupContext,
  deps: { readonly transport: SocketTransport; readonly diskSpace: DiskSpace },
): Promise<AssembledMember> {
  const { config, shared, storage } = startup;
  const { metrics } = shared;
  const { memberId, clusterEpoch, boot } = storage.identity!;
  return assembleMember({
    self: memberId,
    boot,
    clusterEpoch: clusterEpoch!,
    cluster: config.cluster,
    storage,
    ...deps,
    connections: shared.connections,
    clock: shared.time,
    random: createCryptoRandom(),
    logger: config.logger,
    tuning: { ...DEFAULT_TUNING, ...toMemoryTuning(getMemoryBudgets()), ...config.tuning },
    describeSelf: () => describeSelf(config, memberId),
    sessionEnded: (cause) => countSessionEnd(metrics, cause),
    accessDenied: createDenialLogger({ logger: config.logger, metrics, clock: shared.time }),
    pushed: (ms) => metrics.pushLag(ms / 1000),
    ticked: metrics.eventLoopLag,
    idleMs: config.idleMs,
    storageCapacityBytes: config.storageCapacityBytes,
  });
}

function describeSelf(config: MemberConfig, id: MemberId) {
  const { name, clientAddress, httpAddress, initialMembers } = config;
  const configuredSelf = initialMembers.find((member) => member.name === name);
  const peerAddress = configuredSelf?.peerAddress ?? config.peerAddress ?? config.peerListen;
  const addresses = { peerAddress, clientAddress, httpAddress };
  const peerAuth = getPeerAuthMode(config);
  return { id, name, pid: process.pid, version: VERSION, ...addresses, peerAuth };
}

function countSessionEnd(metrics: Metrics, cause: string): void {
  if (cause === 'expiry') metrics.sessionExpired('timeout');
  else if (cause === 'grace') metrics.sessionExpired('grace');
  else if (cause === 'revoke' || cause === 'denied') metrics.sessionExpired('revoked');
}

async function startProtocolServers(
  { config, shared, cleanups }: StartupContext,
  { service, api, diagnostics }: Pick<ProtocolContext, 'service' | 'api' | 'diagnostics'>,
): Promise<ProtocolServer[]> {
  const { metrics, listenerAddresses, time } = shared;
  const { cluster = DEFAULT_CLUSTER_NAME, logger, isMetricsOpen } = config;
  const tls = config.tls && { ...config.tls, cluster };
  const { registry } = metrics;
  const context = {
    service,
    metrics,
    registry,
    logger,
    tls,
    api,
    isMetricsOpen,
    diagnostics,
    time,
    allowedHosts: config.allowedHosts,
    checkNetworks: config.checkNetworks,
  };
  const servers: ProtocolServer[] = [];
  for (const [i, { open, listen, settings, enabledProtocols }] of config.protocols.entries()) {
    const namespace = normalizeNamespace(settings?.namespace ?? '');
    const server = await open({
      ...context,
      listen: listenerAddresses[i] ?? listen,
      settings,
      enabledProtocols,
      namespace,
      service: namespace === '' ? service : scopeToNamespace(service, namespace),
    });
    cleanups.push(() => server.close(0));
    servers.push(server);
  }
  return servers;
}

/**
 * Shuts down gracefully: transfers leadership, closes the listeners and finishes pending writes.
 */
async function shutDownGracefully(runtime: MemberRuntime): Promise<void> {
  const { assembled, protocolServers } = runtime;
  runtime.stopTasks();
  await assembled.member.leave(LEADER_TRANSFER_TIMEOUT_MS);
  await Promise.all(protocolServers.map((server) => server.close(LISTENER_CLOSE_TIMEOUT_MS)));
  runtime.api.close();
  await runtime.api.issuerKeys.stop();
  await runtime.savedLags.stop();
  assembled.member.stop();
  await closeTransportAndStorage(runtime);
}

/**
 * Shuts down without waiting for clients or peers. Used after the member has stopped on its own.
 */
async function shutDownImmediately(runtime: MemberRuntime): Promise<void> {
  const { assembled, protocolServers } = runtime;
  runtime.stopTasks();
  assembled.member.stop();
  await Promise.all(protocolServers.map((server) => server.close(0)));
  runtime.api.close();
  await runtime.api.issuerKeys.stop();
  await runtime.savedLags.stop();
  await assembled.checkpointer.suspend();
  await closeTransportAndStorage(runtime);
}

async function closeTransportAndStorage({
  assembled,
  transport,
  storage,
  diskSpace,
}: MemberRuntime): Promise<void> {
  diskSpace.stop();
  await transport.close();
  await assembled.checkpointer.close();
  await storage.close();
}

/**
 * Creates the authenticator that presents this member's credentials to peers and verifies theirs.
 */
function createPeerAuthenticator(config: MemberConfig, id: MemberId): PeerAuthenticator {
  const { name, cluster = DEFAULT_CLUSTER_NAME, joinSecret: secret, tls, logger } = config;
  const throttle = new RejectionLogThrottle();
  return new PeerAuthenticator({
    self: { id, name },
    cluster,
    secret,
    tls,
    onSecretMismatch: (reason) => {
      if (throttle.shouldLog({ peer: name, reason }, performance.now()))
        logger.warn(
          { event: 'peer.unauthenticated', reason },
          'a peer failed authentication but was admitted',
        );
    },
  });
}

/** Returns the peer authentication mode that this member reports in its status. */
function getPeerAuthMode({ joinSecret, tls }: MemberConfig): PeerAuthMode {
  if (joinSecret?.mode === 'require' || tls?.mode === 'require') return 'required';
  return joinSecret === undefined && tls === undefined ? 'none' : 'accepted';
}

/**
 * Time that a member with an outdated build spends notifying its peers of its version before it
 * exits. It allows for one connection attempt, and is short so that the exit is not delayed.
 */
const ANNOUNCE_TIMEOUT_MS = 1_000;

/**
 * Before an outdated member exits, sends its peers the newest cluster version that its build
 * supports, so that `rollcall status` on any of them can explain its absence. Resolves when all
 * peers are notified, or on timeout.
 */
async function announceOutdatedBuild(
  { config, shared, storage }: StartupContext,
  transport: SocketTransport,
): Promise<void> {
  const { memberId, initialConfiguration } = storage.identity!;
  const { maxSupportedVersion } = { ...DEFAULT_TUNING, ...config.tuning };
  const description = describeSelf(config, memberId);
  const status = { ...placeholderStatus(description), ...description, maxSupportedVersion };
  const pendingPeers = new Set(
    initialConfiguration.voters.map(({ id }) => id).filter((id) => id !== memberId),
  );
  const throwUnavailable = (): never => {
    throw new RollcallError('UNAVAILABLE', 'this member is not serving');
  };
  const allNotified = new Promise<void>((resolve) => {
    const resolveIfDone = (): void => {
      if (pendingPeers.size === 0) resolve();
    };
    transport.start({
      receive: () => {},
      peerDown: () => {},
      onSuperseded: () => {},
      getPeerRecord: () => undefined,
      onPeerRecord: () => {},
      changeMembers: (_request, _timeoutMs, respond) =>
        respond(rejectedResponse('UNAVAILABLE', 'this member is not serving')),
      serveCheckpoint: throwUnavailable,
      handleForwarded: async () => throwUnavailable(),
      connected: (peer) => {
        transport.send(peer, [status]);
        pendingPeers.delete(peer);
        resolveIfDone();
      },
    });
    transport.setPeers(initialConfiguration.voters);
    resolveIfDone();
  });
  await withTimeout(shared.time, ANNOUNCE_TIMEOUT_MS, allNotified);
}
