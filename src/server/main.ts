/**
 * Starts and supervises a member. A member that fences itself because its state differs from the
 * majority's is restarted in the same process, at the same addresses, and refetches its state. It
 * is not restarted after repeated fencing or any other failure.
 */
import { VERSION } from '../gen/version.js';
import type { Logger, Time } from '../lib/environment.js';
import { systemTime } from '../lib/time/system-clock.js';
import { within } from '../lib/time/timeout.js';
import { DEFAULT_CLUSTER } from '../model/cluster-epoch.js';
import { FIRST_VERSION } from '../model/cluster-version.js';
import { isRollcallError, RollcallError } from '../model/errors.js';
import type { MemberId } from '../model/ids.js';
import type { RecentLog } from '../model/log-buffer.js';
import { refusal } from '../model/membership.js';
import { asNamespace } from '../model/namespace.js';
import type { PeerProof } from '../model/peer-messages.js';
import type { JoinSecret } from '../security/auth/join-secret.js';
import { RefusalLog } from '../security/log-throttle.js';
import type { TlsMode } from '../security/tls/acceptor.js';
import type { WatchedCredentials } from '../security/tls/reloader.js';
import { mintMemberId, NO_MEMBERS } from '../storage/identity.js';
import { createCryptoRandom, type MemberStorage, openStorage } from '../storage/open.js';
import { isAnswering } from '../transport/bootstrap.js';
import { joinCluster } from '../transport/joining.js';
import { Prover } from '../transport/peer-auth.js';
import { createSocketTransport, type SocketTransport } from '../transport/socket-transport.js';
import { lackNotice } from './condition-logger.js';
import { Connections } from './connection-limiter.js';
import {
  type InitialMember,
  ignoredMembers,
  keepPrivate,
  ownerProblem,
  writeOwnerToken,
} from './data-dir.js';
import { createExaminer } from './diagnostics/self-check.js';
import { type DiskSpace, watchDiskSpace } from './disk/disk-space.js';
import { Fenced, FencingLimit } from './integrity/integrity.js';
import { type AssembledMember, assembleMember } from './member.js';
import { endedError } from './membership/plan.js';
import { createMetrics, type Metrics } from './metrics/metrics.js';
import { createReader } from './metrics/scrape-snapshot.js';
import { unheard } from './peers.js';
import { type DoorPlan, type Examining, inNamespace, type OpenDoor } from './protocol.js';
import type { Service } from './service.js';
import { DEFAULT_TUNING, type Tuning } from './tuning.js';

/**
 * Handle of a running member. `service` and `protocolServers` belong to the current boot and change
 * after an in-process restart.
 */
export interface RunningMember {
  readonly service: Service;
  readonly doors: readonly OpenDoor[];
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
  const closing = new AbortController();
  const { signal } = closing;
  const signals = config.signal === undefined ? [signal] : [config.signal, signal];
  const kept: Kept = {
    time: config.time ?? systemTime,
    metrics: createMetrics(VERSION),
    connections: new Connections(config.maxConnections),
    peerListen: config.peerListen,
    doorAddresses: [],
    signal: AbortSignal.any(signals),
  };
  if (config.tls !== undefined) kept.metrics.certificate(config.tls.source);
  const limit = new FencingLimit();
  let life = await startLife(config, kept);
  let isBetweenLives = false;
  /** Resolves when the restart in progress has completed or failed. */
  let restarting: Promise<void> | undefined;
  let closed: Promise<void> | undefined;
  let fail!: (error: Error) => void;
  const failed = new Promise<Error>((resolve) => {
    fail = resolve;
  });
  const restart = async (): Promise<void> => {
    const peerListen = life.transport.address;
    const doorAddresses = life.doors.map(({ address }) => address);
    isBetweenLives = true;
    await end(life);
    if (closed !== undefined) return;
    config.logger.warn({ event: 'member.restarted' }, 'restarting the member in the same process');
    life = await startLife(config, { ...kept, peerListen, doorAddresses });
    isBetweenLives = false;
    restarting = undefined;
    follow();
  };
  const follow = (): void => {
    life.assembled.member.failed.then((error) => {
      if (closed !== undefined) return;
      const isOver = !(error instanceof Fenced) || !limit.allows(kept.time.nowMs());
      if (isOver) return fail(error);
      restarting = restart().catch(fail);
    });
  };
  const close = async (): Promise<void> => {
    closing.abort();
    await restarting;
    if (!isBetweenLives) await leave(life);
  };
  follow();
  return {
    get service() {
      return life.assembled.member;
    },
    get doors() {
      return life.doors;
    },
    metrics: kept.metrics,
    close: () => {
      closed ??= close();
      return closed;
    },
    failed,
  };
}

/**
 * Configuration of a member. `bootMember` uses it to start storage, cluster bootstrap, consensus
 * and the protocol servers in that order; shutdown runs in reverse. The startup code only builds
 * the object graph and contains no policy.
 */
export interface MemberConfig {
  readonly name: string;
  /** The cluster name that the operator configured. Defaults to DEFAULT_CLUSTER. */
  readonly cluster?: string;
  /** Shared secret for peer authentication. In `require` mode, peers without it are rejected. */
  readonly joinSecret?: JoinSecret | undefined;
  /** TLS settings. If set, members authenticate with certificates and peer traffic is encrypted. */
  readonly tls?: MemberTls | undefined;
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
  readonly recentLog?: Pick<RecentLog, 'since'>;
  /** If true, any client may read the metrics, regardless of the access rules. */
  readonly isMetricsOpen?: boolean | undefined;
  /** Host names that HTTP clients may use without a token, besides those of the members. */
  readonly allowedHosts?: readonly string[] | undefined;
  /** Maximum number of concurrent client connections. Defaults to CONNECTIONS_MAX. */
  readonly maxConnections?: number;
  readonly tuning?: Partial<Tuning>;
  /** The clock of the member and its protocol adapters. Defaults to the system clock. */
  readonly time?: Time | undefined;
  /**
   * The protocol servers to start, in order. `listen` is HOST:PORT; after an in-process restart,
   * the same addresses are reused.
   */
  readonly doors: readonly DoorPlan[];
  /** Aborts the wait for cluster bootstrap. */
  readonly signal?: AbortSignal;
}

interface MemberTls {
  readonly source: WatchedCredentials;
  readonly mode: TlsMode;
}

/** Resources that survive an in-process restart of the member. */
interface Kept {
  readonly time: Time;
  readonly metrics: Metrics;
  readonly connections: Connections;
  /**
   * Listen address of the peer port. After a restart, this is the address that was bound before.
   */
  readonly peerListen: string;
  /**
   * The addresses that the protocol servers were bound to before a restart. Empty on first start.
   */
  readonly doorAddresses: readonly string[];
  /** Aborts the wait for other members during startup. */
  readonly signal: AbortSignal;
}

interface Life {
  readonly assembled: AssembledMember;
  readonly doors: readonly OpenDoor[];
  readonly transport: SocketTransport;
  readonly storage: MemberStorage;
  readonly diskSpace: DiskSpace;
}

const LEAVE_MS = 1_000;
const DOORS_CLOSE_MS = 2_000;

/**
 * Boots the member once and resolves when it is serving. On first start, this waits for cluster
 * bootstrap.
 */
async function startLife(config: MemberConfig, kept: Kept): Promise<Life> {
  const storage = await openStorage(config.dataDir, {
    clock: kept.time,
    onSync: (ms) => kept.metrics.fsync(ms / 1000),
  });
  await keepPrivate(config.dataDir, config.logger);
  const opened: (() => Promise<void>)[] = [() => storage.close()];
  try {
    return await start({ config, kept, storage, opened });
  } catch (error) {
    for (const close of opened.reverse()) await close().catch(() => {});
    if (!(error instanceof LeftBehind)) throw error;
  }
  config.logger.info(
    {},
    'the cluster that this member was joining is gone; looking for its successor',
  );
  return startLife(config, kept);
}

/** Thrown when the cluster, or cluster epoch, that a new member was joining no longer exists. */
class LeftBehind extends Error {}

interface Starting {
  readonly config: MemberConfig;
  readonly kept: Kept;
  readonly storage: MemberStorage;
  /** Cleanup functions for a failed startup, in the order in which the resources were opened. */
  readonly opened: (() => Promise<void>)[];
}

async function start(starting: Starting): Promise<Life> {
  const { config, kept, storage, opened } = starting;
  const { name, logger } = config;
  const memberId = await takeIdentity(starting);
  const self = { id: memberId, name };
  const { cluster = DEFAULT_CLUSTER } = config;
  const prover = createProver(config, memberId);
  await refuseTwin(starting, prover);
  const transport = await createSocketTransport({
    listen: kept.peerListen,
    self,
    logger,
    cluster,
    prover,
  });
  opened.push(() => transport.close());
  await findCluster(starting, transport);
  const diskSpace = watchDiskSpace(config.dataDir);
  opened.push(async () => diskSpace.stop());
  const assembled = await assemble(starting, { transport, diskSpace }).catch(async (error) => {
    if (isRollcallError(error, 'NEWER_VERSION')) await sayTooOld(starting, transport);
    throw error;
  });
  opened.push(async () => assembled.member.stop());
  const { member } = assembled;
  kept.metrics.setSource(createReader(member, kept.time, () => transport.traffic()));
  await settleIn(starting, assembled, prover);
  const { metrics, connections } = kept;
  const examined = { config, member, diskSpace, metrics, connectionsMax: connections.limit };
  const examiner = createExaminer(examined);
  const doors = await openDoors(starting, assembled, examiner);
  return { assembled, doors, transport, storage, diskSpace };
}

/**
 * Validates the data directory's identity, or creates one if it is empty. A new member ID is made
 * durable before any peer learns it.
 */
async function takeIdentity({ config, storage }: Starting): Promise<MemberId> {
  const { identity } = storage;
  const { name, logger } = config;
  if (identity === undefined) {
    const memberId = mintMemberId(createCryptoRandom());
    const nobody = { history: undefined, founders: NO_MEMBERS };
    await storage.writeIdentity({ memberId, ...nobody, boot: 1, name });
    return memberId;
  }
  const problem = ownerProblem(identity, name);
  if (problem !== undefined) throw problem;
  const { history, endedBy } = identity;
  if (history !== undefined && endedBy !== undefined) throw endedError(history, endedBy);
  const ignored = ignoredMembers(identity, config);
  if (ignored !== undefined) logger.warn({ event: 'config.ignored' }, ignored);
  return identity.memberId;
}

/**
 * Throws if this member is already running at its previous address, as when a copied data directory
 * is started next to the original. Runs before any peer is contacted.
 */
async function refuseTwin({ storage, config }: Starting, prover: Prover): Promise<void> {
  const { name } = config;
  const identity = storage.identity!;
  const { memberId: id, founders } = identity;
  const founder = founders.voters.find((member) => member.id === id);
  const former = identity.peerAddress ?? founder?.peerAddress;
  if (former !== undefined && (await isAnswering({ id, name, peerAddress: former }, prover)))
    throw new RollcallError(
      'WRONG_MEMBER',
      `another process is already running as ${name} at ${former}`,
    );
  const { peerAddress } = describeSelf(config, id);
  if (peerAddress !== former) await storage.writeIdentity({ ...identity, peerAddress });
}

/**
 * Runs cluster bootstrap, or discovers the cluster to join. The cluster ID is made durable before
 * the first election.
 */
async function findCluster(
  { config, kept, storage }: Starting,
  transport: SocketTransport,
): Promise<void> {
  const identity = storage.identity!;
  const { initialMembers, joinVia } = config;
  const { history, founders, version = FIRST_VERSION } = identity;
  const { maxSupportedVersion } = { ...DEFAULT_TUNING, ...config.tuning };
  const known =
    history === undefined ? {} : { known: { history, founders: founders.voters, version } };
  const joining = joinVia === undefined ? {} : { joinVia };
  const terms = { initialMembers, maxSupportedVersion, ...known, ...joining, signal: kept.signal };
  const founded = await transport.meet(terms);
  if (history !== undefined) return;
  await storage.writeIdentity({
    ...identity,
    history: founded.history,
    founders: { voters: founded.founders, learners: [] },
    version: founded.version,
  });
}

/**
 * If this member is not a voter yet, sends join requests until it becomes one or remains a learner
 * because the cluster has enough voters.
 */
async function settleIn(
  { config, kept, storage }: Starting,
  { member, installer }: AssembledMember,
  prover: Prover,
): Promise<void> {
  const { joinVia: via, logger } = config;
  const { memberId, history } = storage.identity!;
  const { name, peerAddress } = describeSelf(config, memberId);
  const isVoter = (): boolean =>
    member.core.raft.configuration.voters.some(({ id }) => id === memberId);
  if (via === undefined || isVoter()) return;
  const joined = new AbortController();
  const joining = joinCluster({
    self: { id: memberId, name, peerAddress },
    history: history!,
    via,
    logger,
    prover,
    progress: () => ({
      receivedBytes: installer.receivedBytes,
      applied: member.core.tree.revision,
    }),
    holdsNothing: member.holdsNothing,
    signal: AbortSignal.any([kept.signal, joined.signal]),
  }).catch((error: Error) => error);
  const failure = await Promise.race([joining, member.failed]);
  joined.abort();
  if (failure === undefined) return;
  const { endedBy, ...identity } = storage.identity!;
  const isOver = endedBy !== undefined || isRollcallError(failure, 'WRONG_CLUSTER');
  if (!isOver || !member.holdsNothing()) throw failure;
  // Reset the identity so that the member can join the successor cluster. This is safe only because
  // it has no data.
  await storage.writeIdentity({ ...identity, history: undefined, founders: NO_MEMBERS });
  throw new LeftBehind();
}

async function assemble(
  starting: Starting,
  ports: { readonly transport: SocketTransport; readonly diskSpace: DiskSpace },
): Promise<AssembledMember> {
  const { config, kept, storage } = starting;
  const { metrics } = kept;
  const { memberId, history, boot } = storage.identity!;
  return assembleMember({
    self: memberId,
    boot,
    history: history!,
    cluster: config.cluster,
    storage,
    ...ports,
    connections: kept.connections,
    clock: kept.time,
    random: createCryptoRandom(),
    logger: config.logger,
    tuning: { ...DEFAULT_TUNING, ...config.tuning },
    describeSelf: () => describeSelf(config, memberId),
    sessionEnded: (cause) => countEnd(metrics, cause),
    lacked: lackNotice({ logger: config.logger, metrics, clock: kept.time }),
    pushed: (ms) => metrics.pushLag(ms / 1000),
    historyEnded: (endedBy) => storage.writeIdentity({ ...storage.identity!, endedBy }),
  });
}

function describeSelf(config: MemberConfig, id: MemberId) {
  const { name, clientAddress, httpAddress, initialMembers } = config;
  const own = initialMembers.find((member) => member.name === name);
  const peerAddress = own?.peerAddress ?? config.peerAddress ?? config.peerListen;
  const addresses = { peerAddress, clientAddress, httpAddress };
  const peerAuth = peerProofOf(config);
  return { id, name, pid: process.pid, version: VERSION, ...addresses, peerAuth };
}

function countEnd(metrics: Metrics, cause: string): void {
  if (cause === 'expiry') metrics.sessionExpired('timeout');
  else if (cause === 'grace') metrics.sessionExpired('grace');
  else if (cause === 'revoke' || cause === 'denied') metrics.sessionExpired('revoked');
}

async function openDoors(
  { config, kept, opened }: Starting,
  { member: service }: AssembledMember,
  examiner: Examining,
): Promise<OpenDoor[]> {
  const { metrics, doorAddresses, time } = kept;
  const { cluster = DEFAULT_CLUSTER, logger, isMetricsOpen } = config;
  const tls = config.tls && { ...config.tls, cluster };
  const ownerHash = await writeOwnerToken(config.dataDir, logger);
  const { registry } = metrics;
  const context = {
    service,
    metrics,
    registry,
    logger,
    tls,
    ownerHash,
    isMetricsOpen,
    examiner,
    time,
    allowedHosts: config.allowedHosts,
  };
  const doors: OpenDoor[] = [];
  for (const [i, { open, listen, choices, beside }] of config.doors.entries()) {
    const namespace = asNamespace(choices?.namespace ?? '');
    const door = await open({
      ...context,
      listen: doorAddresses[i] ?? listen,
      choices,
      beside,
      service: namespace === '' ? service : inNamespace(service, namespace),
    });
    opened.push(() => door.close(0));
    doors.push(door);
  }
  return doors;
}

/**
 * Shuts down gracefully: transfers leadership, closes the listeners and finishes pending writes.
 */
async function leave(life: Life): Promise<void> {
  const { assembled, doors } = life;
  await assembled.member.leave(LEAVE_MS);
  await Promise.all(doors.map((door) => door.close(DOORS_CLOSE_MS)));
  assembled.member.stop();
  await closeBelow(life);
}

/**
 * Shuts down without waiting for clients or peers. Used after the member has stopped on its own.
 */
async function end(life: Life): Promise<void> {
  const { assembled, doors } = life;
  assembled.member.stop();
  await Promise.all(doors.map((door) => door.close(0)));
  await assembled.checkpointer.suspend();
  await closeBelow(life);
}

async function closeBelow({ assembled, transport, storage, diskSpace }: Life): Promise<void> {
  diskSpace.stop();
  await transport.close();
  await assembled.checkpointer.close();
  await storage.close();
}

/**
 * Creates the authenticator that presents this member's credentials to peers and verifies theirs.
 */
function createProver(config: MemberConfig, id: MemberId): Prover {
  const { name, cluster = DEFAULT_CLUSTER, joinSecret: secret, tls, logger } = config;
  const told = new RefusalLog();
  return new Prover({
    self: { id, name },
    cluster,
    secret,
    tls,
    unproven: (problem) => {
      if (told.isNews({ peer: name, reason: problem }, performance.now()))
        logger.warn(
          { event: 'peer.unauthenticated', reason: problem },
          'a peer failed authentication but was admitted',
        );
    },
  });
}

/** Returns the peer authentication mode that this member reports in its status. */
function peerProofOf({ joinSecret, tls }: MemberConfig): PeerProof {
  if (joinSecret?.mode === 'require' || tls?.mode === 'require') return 'required';
  return joinSecret === undefined && tls === undefined ? 'none' : 'accepted';
}

/**
 * Time allowed for announcing an outdated build. It covers one dial and response, and is short
 * because a supervisor is waiting.
 */
const HEARD_WITHIN_MS = 1_000;

/**
 * Before an outdated member exits, sends its peers the newest cluster version that its build
 * supports, so that `rollcall status` on any of them can explain its absence. Resolves when all
 * peers are notified, or on timeout.
 */
async function sayTooOld(
  { config, kept, storage }: Starting,
  transport: SocketTransport,
): Promise<void> {
  const { memberId, founders } = storage.identity!;
  const { maxSupportedVersion } = { ...DEFAULT_TUNING, ...config.tuning };
  const about = describeSelf(config, memberId);
  const status = { ...unheard(about), ...about, maxSupportedVersion };
  const untold = new Set(founders.voters.map(({ id }) => id).filter((id) => id !== memberId));
  const silent = (): never => {
    throw new RollcallError('UNAVAILABLE', 'this member is not serving');
  };
  const heard = new Promise<void>((resolve) => {
    const told = (): void => {
      if (untold.size === 0) resolve();
    };
    transport.start({
      receive: () => {},
      peerDown: () => {},
      superseded: () => {},
      recall: () => undefined,
      reminded: () => {},
      changeMembers: (_request, _timeoutMs, answer) =>
        answer(refusal('UNAVAILABLE', 'this member is not serving')),
      serveCheckpoint: silent,
      asked: async () => silent(),
      connected: (peer) => {
        transport.send(peer, [status]);
        untold.delete(peer);
        told();
      },
    });
    transport.setPeers(founders.voters);
    told();
  });
  await within(kept.time, HEARD_WITHIN_MS, heard);
}
