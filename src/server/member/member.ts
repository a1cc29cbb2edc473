/**
 * Runs the deterministic `Core` of a member: performs the I/O that it requests (log writes, peer
 * messages and client responses), and feeds the results back as inputs. All inputs of one
 * event-loop iteration are processed together, so writes that arrive during one disk write share
 * the next one (group commit). All I/O is injected, so the simulator runs this same class.
 */

import type { Logger, Random, Time } from '../../common/lib/environment.js';
import { sleep, startTimer } from '../../common/lib/time/timeout.js';
import { type ClusterEpoch, DEFAULT_CLUSTER_NAME } from '../../common/model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { MemberId } from '../../common/model/id-types.js';
import { qualifyName, qualifyPath, resolveNamespaceRoot } from '../../common/model/namespace.js';
import type { PeerMessage, RememberedProgress } from '../../common/model/peer-messages.js';
import type { Configuration } from '../../common/model/raft-log.js';
import type { SubscriberCounts } from '../../common/model/subscribers.js';
import { RAFT_LIMITS_DEFAULT, type RaftLimits } from '../raft/raft.js';
import type { Identity } from '../storage/member-identity.js';
import type { MemberStorage } from '../storage/open-storage.js';
import type { LogStore } from '../storage/wal.js';
import type { CheckpointRequest, Transport, TransportHandler } from '../transport/transport.js';
import {
  countSubscribers,
  findNamespaceSubscribers,
  listSubscribers,
  type TrackedSubscriber,
} from './clients/subscriber-status.js';
import { createConditionLogger } from './condition-logger.js';
import { ConnectionLimiter } from './connection-limiter.js';
import type { DiskSpace } from './disk/disk-space.js';
import { watchLogDisk } from './disk/log-disk-monitor.js';
import {
  describeDigestMismatch,
  detectLostWrites,
  Fenced,
  forkError,
  recordFencing,
} from './integrity/divergence-detection.js';
import type {
  Attachment,
  AttachOptions,
  LeaderContact,
  MemberApi,
  MemberView,
  ServiceStatus,
  Sink,
} from './member-api.js';
import type { CoreOptions } from './member-components.js';
import { Core, type Effects, type Persist } from './member-core.js';
import { MemberForwarder } from './member-forwarding.js';
import { epochSupersededError, formatRemovedMessage } from './membership/membership-planner.js';
import { streamBackupBlocks } from './replica/backup-stream.js';
import { CheckpointInstaller, type InstalledCheckpoint } from './replica/checkpoint-installer.js';
import { Checkpointer } from './replica/checkpointer.js';
import { recoverMember } from './replica/startup-recovery.js';
import { StabilityLogger } from './stability-logger.js';
import { TickScheduler } from './tick-scheduler.js';

interface MemberDeps {
  readonly log: LogStore;
  readonly transport: Transport;
  readonly clock: Time;
  readonly logger: Logger;
  readonly checkpointer: Checkpointer;
  readonly installer: CheckpointInstaller;
  readonly clusterEpoch: ClusterEpoch;
  /** The cluster name that the operator configured. Defaults to DEFAULT_CLUSTER. */
  readonly cluster?: string | undefined;
  readonly connections: ConnectionLimiter;
  /** Free space monitor. Omitted if the member has no disk. */
  readonly diskSpace?: Pick<DiskSpace, 'usage'>;
  /** Durably changes the identity, for the next start. Omitted if the member cannot restart. */
  readonly updateIdentity?: (changes: Partial<Identity>) => Promise<unknown>;
  /** Called whenever ticks are run, with the time by which they were later than planned. */
  readonly ticked?: (lateMs: number) => void;
}

const REMOVAL_GRACE_MS = 300;
/** A member repeats its last status after a fork, because its links may still be connecting. */
const FORK_NOTICES = 5;
const FORK_NOTICE_INTERVAL_MS = 200;
/**
 * A log write that takes longer than this many minimum election timeouts makes the member give up
 * leadership, if a quorum has faster disks.
 */
const DISK_STALL_TIMEOUTS = 2;

export class Member implements MemberApi, TransportHandler {
  readonly core: Core;
  readonly connections: ConnectionLimiter;
  readonly memberForwarder: MemberForwarder;
  readonly #self: MemberId;
  readonly #deps: MemberDeps;
  readonly #startedAtMs: number;
  readonly #disk;
  readonly #ticks: TickScheduler;
  readonly #conditionLogger;
  readonly #stabilityLogger: StabilityLogger;
  /** Each entry belongs to an open stream, so the limits on streams bound this set. */
  readonly #trackedSubscribers = new Set<TrackedSubscriber>();
  #lastSettledConfig: Configuration | undefined;
  #isLeaving = false;
  #isStepScheduled = false;
  #pendingWrites = 0;
  /** True if the disk was busy at the last tick. Most writes end before one, and are not timed. */
  #isDiskSlow = false;
  /**
   * A fetched checkpoint that replaces the state once all pending writes to the old log have
   * completed.
   */
  #pendingInstall: InstalledCheckpoint | undefined;
  #isStopped = false;
  #fail!: (error: Error) => void;
  /** Resolves with the error when a disk failure or a violated invariant stops the member. */
  readonly failed = new Promise<Error>((resolve) => {
    this.#fail = resolve;
  });

  constructor(options: Omit<CoreOptions, 'wake'>, deps: MemberDeps) {
    this.#self = options.self;
    this.#deps = deps;
    this.connections = deps.connections;
    this.memberForwarder = new MemberForwarder({
      self: () => this.core.status().name,
      members: () => this.members(),
      transport: deps.transport,
      isOperator: (identities) => this.access.isOperator(identities),
    });
    this.#startedAtMs = options.clock.nowMs();
    const { logger } = deps;
    this.#conditionLogger = createConditionLogger(deps);
    this.#stabilityLogger = new StabilityLogger(logger);
    const { electionTicksMin, raftTickMs: tickMs } = options.tuning;
    const limitMs = DISK_STALL_TIMEOUTS * electionTicksMin * tickMs;
    this.#disk = watchLogDisk(
      {
        log: deps.log,
        logger,
        report: (status, isOutlier) => this.core.reportDisk(status, isOutlier),
        failed: this.#stopWithError,
      },
      { limitMs, tickMs, getPeerLatencyMs: () => this.core.parts.disks.peerQuorumLatencyMs },
    );
    const acceptedConnections = () => deps.connections.opened + deps.connections.refused;
    const clientMemory = deps.connections.memory;
    this.core = new Core({
      ...options,
      acceptedConnections,
      clientMemory,
      wake: () => this.#wake(),
    });
    this.#ticks = new TickScheduler(
      {
        time: deps.clock,
        ticksUntilDue: (tickedAtMs) => (this.#isDiskSlow ? 1 : this.core.ticksUntilDue(tickedAtMs)),
        count: (count) => {
          this.#runOrStop(() => this.core.countTicks(count));
          this.#disk.health.advance(deps.clock.nowMs(), count);
        },
        tick: (count, lateMs) => this.#tick(count, lateMs),
      },
      tickMs,
    );
    deps.transport.start(this);
    this.#wake();
  }

  /** Duration of the current overload, or 0 if there is none or it is brief. */
  get overloadedMs(): number {
    return this.#stabilityLogger.overloadedMs;
  }

  // ---- Implementation of `MemberApi`, the API that protocol adapters call ----

  attach(options: AttachOptions, sink: Sink): Attachment {
    return this.core.attach(options, sink);
  }

  get access(): MemberApi['access'] {
    return this.core.parts.clients.authorizer;
  }

  get clusterVersion(): number {
    return this.core.tree.version;
  }

  get revision(): number {
    return this.core.tree.revision;
  }

  status(): ServiceStatus {
    const { core } = this;
    const { tree, parts } = core;
    const { leader, configuration } = core.raft;
    const configuredMembers = [...configuration.voters, ...configuration.learners];
    return {
      clusterEpoch: this.#deps.clusterEpoch,
      cluster: this.#deps.cluster ?? DEFAULT_CLUSTER_NAME,
      self: core.status(),
      leader: configuredMembers.find(({ id }) => id === leader)?.name,
      hasQuorum: core.hasQuorum,
      isAwaitingVoter: configuration.voters.some(
        ({ id }) => !core.peers.statuses.has(id) && this.#deps.transport.isConnected?.(id) === true,
      ),
      isQuarantined: parts.quarantine.isOn,
      isCorrupt: parts.integrity.divergence !== undefined,
      targetVoters: configuration.target ?? 0,
      isAutoUpgraded: tree.isVersionAuto,
      accessMode: tree.rbac.mode,
      confirmationAgeMs: Math.min(core.confirmationAgeMs, Number.MAX_SAFE_INTEGER),
      ...tree.stats,
      proposals: parts.proposals,
      watches: parts.clients.watches.count,
      clients: parts.clients.connections.size,
      compactRevision: tree.compactRevision,
      uptimeMs: this.#deps.clock.nowMs() - this.#startedAtMs,
      epochAgeMs: tree.getEpochAgeMs(this.#deps.clock.wallMs()),
      connections: this.connections.current,
      checkpointIndex: this.#deps.checkpointer.latest.index,
      stateBytes: this.checkpointStats.bytes,
      logBytes: this.logStats.bytes,
      diskFreeBytes: this.diskUsage?.freeBytes,
    };
  }

  leaderContact(): LeaderContact {
    const { raft, hasQuorum, confirmationAgeMs } = this.core;
    const leader = raft.leader === this.#self ? 'self' : 'other';
    return {
      hasQuorum,
      isQuorumHung: this.core.parts.disks.isQuorumHung,
      leader: raft.leader === undefined ? undefined : leader,
      isConfirmed: Number.isFinite(confirmationAgeMs),
      ageMs: Math.min(confirmationAgeMs, this.#deps.clock.nowMs() - this.#startedAtMs),
    };
  }

  get logStats() {
    const { sizeBytes, segmentCount } = this.#deps.log;
    return { bytes: sizeBytes, segments: segmentCount, waitingMs: this.#disk.health.waitingMs };
  }

  get checkpointStats() {
    const { stats, latest } = this.#deps.checkpointer;
    return { ...stats, index: latest.index as number };
  }

  get diskUsage() {
    return this.#deps.diskSpace?.usage;
  }

  members(): readonly MemberView[] {
    return this.core.members();
  }

  subscribers: MemberApi['subscribers'] = (request) => ({
    ...listSubscribers(this.#subscriberDeps, request, this.#deps.clock.nowMs()),
    traffic: this.core.parts.clients.calls.listCallerRates(request),
  });

  countSubscribers(root: string, service: string): number {
    const nowMs = this.#deps.clock.nowMs();
    return findNamespaceSubscribers(this.#subscriberDeps, { root, service }, nowMs).length;
  }

  countSubscribersByState(): SubscriberCounts {
    return countSubscribers(this.#subscriberDeps, this.#deps.clock.nowMs());
  }

  trackSubscriber: MemberApi['trackSubscriber'] = (principal, getStatus) => {
    const subscriber = { principal, getStatus };
    this.#trackedSubscribers.add(subscriber);
    return () => void this.#trackedSubscribers.delete(subscriber);
  };

  get #subscriberDeps() {
    const { state, clients } = this.core.parts;
    const { connections, watches } = clients;
    const { hasQuorum } = this.core;
    return { state, connections, watches, hasQuorum, trackedSubscribers: this.#trackedSubscribers };
  }

  traffic: MemberApi['traffic'] = (...args) => this.core.parts.clients.calls.read(...args);

  countActiveRequests: MemberApi['countActiveRequests'] = (...args) =>
    this.core.parts.clients.activeRequests.count(...args);

  get regions(): MemberApi['regions'] {
    return this.core.parts.state.tree.regions;
  }

  get drainWaits(): MemberApi['drainWaits'] {
    return this.core.parts.clients.drainWaits;
  }

  readonly omissions: MemberApi['omissions'] = {
    get: (root, path) => this.core.parts.omitted.getOmission(qualifyPath(root, path)),
    observe: (root, observer) => this.core.parts.omitted.observe(root, observer),
  };

  serviceHistory: MemberApi['serviceHistory'] = (service, principal) => {
    const { histories, counts, state } = this.core.parts;
    const name = qualifyName(resolveNamespaceRoot(principal), service);
    const isVisible = (path: string) =>
      this.access.isVisibleByAcl(principal.identities, path) &&
      state.tree.canRead(path, principal.identities);
    return { ...histories.read(name, isVisible), ...counts.getUpCount(name) };
  };
  timeline: MemberApi['timeline'] = (...args) => this.core.parts.recentEvents.timeline(...args);

  changeMembers: MemberApi['changeMembers'] = (request, timeoutMs, respond) => {
    this.#handleInput(() =>
      this.core.parts.membershipForwarder.submit(request, timeoutMs, respond),
    );
  };

  backup(): AsyncIterable<Uint8Array> {
    const serve = (bytesMax: number) =>
      this.#requireCheckpointer().readLatest((reason) => this.#fence(reason), bytesMax);
    return streamBackupBlocks({ ...this.#deps, service: this, serve });
  }

  // ---- Implementation of `TransportHandler`, the callbacks for peer connections ----

  receive(from: MemberId, messages: readonly PeerMessage[]): void {
    this.#ticks.catchUp();
    this.#runOrStop(() => {
      const { core } = this;
      if (!core.receive(from, messages) || this.#isStepScheduled) return this.#wake();
      if (from === core.raft.leader && core.needsTick()) return this.#tick(0, 0);
      this.#perform(core.settleRaft());
      this.#ticks.plan();
    });
  }

  onReceiving(from: MemberId): void {
    this.#handleInput(() => this.core.receiving(from));
  }

  connected(peer: MemberId): void {
    this.#handleInput(() => this.core.connected(peer));
  }

  peerDown(peer: MemberId): void {
    this.#handleInput(() => this.core.raft.peerDown(peer));
  }

  /**
   * Stops the member permanently because its cluster was replaced by a recovered or restored one (a
   * later cluster epoch). Its data is left untouched, because it may contain writes that the new
   * cluster lacks.
   */
  onSuperseded(laterEpoch: ClusterEpoch): void {
    if (this.#isStopped) return;
    const { clusterEpoch, updateIdentity, logger } = this.#deps;
    const error = epochSupersededError(clusterEpoch, laterEpoch);
    logger.error({ event: 'member.superseded', by: laterEpoch.generation }, error.message);
    this.stop();
    const recorded = updateIdentity?.({ endedBy: laterEpoch }) ?? Promise.resolve();
    recorded.then(() => this.#fail(error), this.#fail);
  }

  hasNoData = (): boolean => this.core.raft.lastIndex === 0;
  getPeerRecord = (peer: MemberId) => this.core.peers.getPeerRecord(peer);

  /**
   * Compares this member's disk with the term and log index that a peer remembers for it, and stops
   * serving (fences) if the disk has lost data. A member that is already quarantined is expected to
   * lack entries and is not stopped. In every case the remembered term is restored, so that the
   * member cannot vote twice in it.
   */
  onPeerRecord(record: RememberedProgress): void {
    if (record.isRemoved) return this.#stopAfterRemoval();
    const lostWrites = this.core.parts.quarantine.isOn
      ? undefined
      : detectLostWrites(record, this.core.raft);
    this.#handleInput(() => this.core.raft.assumeVotedIn(record.term));
    if (lostWrites === undefined) return;
    this.#runStep();
    this.#fence(`its data directory is an old copy: ${lostWrites}`, record);
  }

  onMemberFound(member: MemberId, address: string): void {
    this.#handleInput(() =>
      this.core.peers.recordDiscoveredAddress(member, address, this.#deps.clock.nowMs()),
    );
  }

  handleForwarded: TransportHandler['handleForwarded'] = (request) =>
    this.memberForwarder.respond(request);

  serveCheckpoint = (request: CheckpointRequest) =>
    this.#requireCheckpointer().serve(request, (reason) => this.#fence(reason));

  #requireCheckpointer() {
    if (this.#isStopped || !this.core.parts.integrity.canServeCheckpoint)
      throw new RollcallError(
        'UNAVAILABLE',
        'this member cannot serve a checkpoint now: it is stopped or its state is unverified',
      );
    return this.#deps.checkpointer;
  }

  // ---- Leadership transfer and shutdown ----

  /**
   * Transfers leadership. Resolves when this member is no longer the leader, or after `timeoutMs`.
   */
  async leave(timeoutMs: number): Promise<void> {
    this.#handleInput(() => this.core.leave());
    const deadlineMs = this.#deps.clock.nowMs() + timeoutMs;
    while (this.core.raft.leader === this.#self && this.#deps.clock.nowMs() < deadlineMs)
      await sleep(this.#deps.clock, 10);
  }

  /** Stops processing inputs. The code that opened the log and the transport must close them. */
  stop(): void {
    this.#isStopped = true;
    this.#ticks.stop();
  }

  // ---- Input processing, batched per event-loop iteration ----

  #wake(): void {
    if (this.#isStepScheduled || this.#isStopped) return;
    this.#isStepScheduled = true;
    this.#deps.clock.defer(() => this.#runStep());
  }

  /** Runs the periodic work of all components, and a step for its effects. */
  #tick(count: number, lateMs: number): void {
    const { core } = this;
    const wasStepScheduled = this.#isStepScheduled;
    this.#isStepScheduled = true;
    this.#runOrStop(() => {
      this.#deps.ticked?.(lateMs);
      core.tick(count, lateMs);
      const nowMs = this.#deps.clock.nowMs();
      this.#disk.tick(nowMs, count);
      this.#isDiskSlow = !this.#disk.health.isIdle;
      this.#conditionLogger.tick(core);
      this.#stabilityLogger.tick(core, nowMs);
    });
    if (!wasStepScheduled) this.#runStep();
  }

  #runStep(): void {
    if (!this.#isStepScheduled) return;
    this.#ticks.catchUp();
    this.#isStepScheduled = false;
    this.#runOrStop(() => {
      const { forkReason } = this.core.raft;
      if (forkReason !== undefined) return void this.#stopAfterFork(forkReason).catch(this.#fail);
      const laterBoot = this.core.findLaterBoot();
      if (laterBoot !== undefined) return void this.#restartAfterBoot(laterBoot).catch(this.#fail);
      this.#perform(this.core.settle());
      const applyEffects = this.#isStopped ? undefined : this.core.apply();
      if (applyEffects !== undefined) this.#perform(applyEffects);
      if (this.#isStopped) return;
      // Node.js writes to HTTP/2 connections before it runs deferred callbacks.
      if (this.core.respondToClients()) this.#deps.clock.defer(this.#finishStep);
      else this.#finishStep();
    });
  }

  /** The part of a step that no subscriber should wait for. */
  readonly #finishStep = (): void =>
    this.#runOrStop(() => {
      // While states have diverged, do not compact the log: a returning voter must replay it
      // instead of receiving a possibly wrong checkpoint.
      if (this.core.parts.integrity.divergence === undefined)
        this.#deps.checkpointer.maybeCheckpoint(this.core.parts, this.#stopWithError);
      this.#ticks.plan();
    });

  /**
   * Runs a function that feeds an input to the member's core, and schedules the resulting I/O for
   * the end of this event-loop iteration.
   */
  #handleInput(input: () => void): void {
    this.#ticks.catchUp();
    this.#runOrStop(() => {
      input();
      this.#wake();
    });
  }

  #runOrStop(work: () => void): void {
    if (this.#isStopped) return;
    try {
      work();
    } catch (error) {
      this.#stopWithError(error);
    }
  }

  #perform(effects: Effects): void {
    // A commit waits for the disk, which can work while the messages are encoded and sent.
    for (const persist of effects.persists) this.#persist(persist);
    const peers = this.core.peers.takeLinkTargets();
    if (peers !== undefined) this.#deps.transport.setPeers(peers);
    for (const [to, messages] of effects.sends) this.#deps.transport.send(to, messages);
    this.#disconnectRemovedMembers();
    const { fence } = effects;
    if (fence !== undefined) return this.#fence(describeDigestMismatch(fence), fence);
    if (effects.install !== undefined) this.#install(effects.install);
    if (effects.liftQuarantine) this.#liftQuarantine();
  }

  #persist(persist: Persist): void {
    this.#pendingWrites++;
    this.#disk.health.onWriteStarted();
    this.#deps.log.append(persist.write).then(() => this.#persisted(persist), this.#stopWithError);
  }

  #persisted(persist: Persist): void {
    if (this.#isStopped) return;
    this.#pendingWrites--;
    this.#disk.health.onWriteCompleted();
    const { term } = this.core.raft;
    for (const message of persist.sendAfter) {
      // Drop acknowledgments from an earlier term, because the same write may have replaced their
      // entries.
      if (message.term === term) this.#deps.transport.send(message.to, [{ type: 'raft', message }]);
    }
    this.#runOrStop(() => this.core.raft.persisted(persist.token));
    this.#switchToInstalledState();
    // Process the result of the completed write now, together with any other pending inputs,
    // instead of waiting for the next event-loop iteration.
    this.#isStepScheduled = true;
    this.#runStep();
  }

  #install(installRequest: NonNullable<Effects['install']>): void {
    const { logger, installer } = this.#deps;
    const { from } = installRequest;
    const hasOtherLeader = () => (this.core.raft.leader ?? from) !== from;
    installer
      .install(installRequest, () => !this.#isStopped && !hasOtherLeader())
      .then(
        (installedCheckpoint) => {
          const { index } = installedCheckpoint.meta.snapshot;
          const fields = { from, index, bytes: installer.receivedBytes };
          logger.info(fields, 'installed a checkpoint from the leader');
          this.#pendingInstall = installedCheckpoint;
          this.#switchToInstalledState();
        },
        (error) => {
          const isRemote = error instanceof RollcallError && error.code !== 'NEWER_VERSION';
          if (!isRemote) return this.#stopWithError(error);
          const fields = { from, error: error.message };
          logger.warn({ event: 'state.fetch_failed', ...fields }, 'failed to fetch a checkpoint');
          this.#handleInput(() => this.core.raft.snapshotFailed(from));
        },
      );
  }

  #switchToInstalledState(): void {
    const pendingInstall = this.#pendingInstall;
    if (pendingInstall === undefined || this.#pendingWrites > 0) return;
    this.#pendingInstall = undefined;
    this.#handleInput(() => this.core.installed(pendingInstall.meta, pendingInstall.tree));
    this.#deps.checkpointer.installed(pendingInstall.meta.snapshot);
  }

  #liftQuarantine(): void {
    const onLifted = (): void => {
      this.#deps.logger.info({}, 'quarantine lifted: the state was fetched from the leader');
      this.#handleInput(() => this.core.parts.quarantine.end());
    };
    this.#deps.log.liftQuarantine().then(onLifted, this.#stopWithError);
  }

  #fence(reason: string, fields: object = {}): void {
    if (this.#isStopped) return;
    this.#deps.logger.error({ event: 'member.fenced', ...fields }, `fenced: ${reason}`);
    this.stop();
    recordFencing(this.#deps.log, reason).then(this.#fail, this.#fail);
  }

  /** Restarts the member in quarantine, with a boot number above one that its disk has lost. */
  async #restartAfterBoot(boot: number): Promise<void> {
    const { logger, log, updateIdentity } = this.#deps;
    const reason = `its data directory is an old copy: it has no record of boot ${boot}`;
    logger.error({ event: 'member.fenced' }, `fenced: ${reason}`);
    this.stop();
    await log.close();
    await log.quarantine(reason, { hardStateIntact: true });
    await updateIdentity?.({ boot });
    this.#fail(new Fenced(reason));
  }

  /**
   * Stops the member permanently, with its data in place, because only an operator can choose between
   * two histories. It notifies its peers, which report the fork in their metrics and member lists.
   */
  async #stopAfterFork(forkReason: string): Promise<void> {
    const { logger, updateIdentity, transport, clock } = this.#deps;
    const error = forkError(forkReason);
    logger.error({ event: 'member.forked' }, error.message);
    this.stop();
    await updateIdentity?.({ forkReason });
    const status = { ...this.core.status(), role: 'fenced', hasQuorum: false } as const;
    for (let i = 0; i < FORK_NOTICES; i++) {
      for (const id of this.core.peers.others) transport.send(id, [status]);
      await sleep(clock, FORK_NOTICE_INTERVAL_MS);
    }
    this.#fail(error);
  }

  /**
   * Disconnects removed members. Runs after messages are sent, because a member that requested its
   * own removal is waiting for the response.
   */
  #disconnectRemovedMembers(): void {
    const { committedConfiguration: committedConfig } = this.core.raft;
    if (committedConfig === this.#lastSettledConfig) return;
    this.#lastSettledConfig = committedConfig;
    for (const id of committedConfig.removed ?? []) this.#deps.transport.disconnectMember(id);
    if (committedConfig.removed?.includes(this.#self)) this.#stopAfterRemoval();
  }

  /**
   * Stops this removed member after a short delay, so that pending responses and the leadership
   * transfer can still be sent.
   */
  #stopAfterRemoval(): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    const { name } = this.core.status();
    startTimer(this.#deps.clock, REMOVAL_GRACE_MS, () =>
      this.#stopWithError(new RollcallError('REMOVED', formatRemovedMessage(name))),
    );
  }

  readonly #stopWithError = (reason: unknown): void => {
    if (this.#isStopped) return;
    const error = reason instanceof Error ? reason : new Error(String(reason));
    const text = isRollcallError(error) ? error.message : error.stack;
    this.#deps.logger.error(
      { event: 'member.failed', error: text },
      'stopping this member after a fatal error',
    );
    this.stop();
    this.#fail(error);
  };
}

interface AssembleMemberOptions
  extends Omit<CoreOptions, 'raft' | 'state' | 'appliedAt' | 'quarantine' | 'clock' | 'wake'>,
    Omit<MemberDeps, 'log' | 'checkpointer' | 'installer' | 'connections' | 'updateIdentity'> {
  /** The member's storage, with the log not opened yet. */
  readonly storage: Pick<MemberStorage, 'openLog' | 'startOver' | 'identity' | 'writeIdentity'>;
  readonly random: Random;
  readonly raftLimits?: RaftLimits;
  /** The client connection limiter. May be omitted if no protocol server runs. */
  readonly connections?: ConnectionLimiter;
}

export interface AssembledMember {
  readonly member: Member;
  readonly checkpointer: Checkpointer;
  readonly installer: CheckpointInstaller;
}

/**
 * Builds a member from its disk: loads the state from the checkpoint, opens the log that follows
 * it, and starts Raft. Rejects with CORRUPT if the stored data is unusable.
 */
export async function assembleMember(options: AssembleMemberOptions): Promise<AssembledMember> {
  const { storage } = options;
  if (storage.identity?.forkReason !== undefined) throw forkError(storage.identity.forkReason);
  const updateIdentity = (changes: Partial<Identity>) =>
    storage.writeIdentity({ ...storage.identity!, ...changes });
  const { log, recovered, checkpoints: store, state, quarantine } = await recoverMember(options);
  const { meta, time, tree } = state;
  const checkpointer = new Checkpointer({ ...options, log, store, loaded: meta });
  const installer = new CheckpointInstaller({ ...options, log, store, checkpointer });
  const { hardState, base, runs } = recovered;
  const raft = {
    self: options.self,
    random: options.random,
    ...options.tuning,
    limits: options.raftLimits ?? RAFT_LIMITS_DEFAULT,
    initial: { hardState, snapshot: base, runs, appliedIndex: meta.index },
  };
  const core = { ...options, raft, state: { tree }, appliedAt: { ...meta, time }, quarantine };
  const connections = options.connections ?? new ConnectionLimiter();
  const member = new Member(core, {
    ...options,
    log,
    checkpointer,
    installer,
    connections,
    updateIdentity,
  });
  return { member, checkpointer, installer };
}
