/**
 * Runs a `Core`: performs its effects on the log, the transport and the client sinks, and feeds the
 * results back as inputs. All inputs of one event-loop iteration are processed together, so
 * everything that arrives during one disk write shares the next (group commit). All I/O is
 * injected, so the simulator runs this same class.
 */

import type { Logger, Random, Time } from '../lib/environment.js';
import { pause, startTimer } from '../lib/time/timeout.js';
import { DEFAULT_CLUSTER, type History } from '../model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../model/errors.js';
import type { MemberId } from '../model/ids.js';
import { fullName, rootFor } from '../model/namespace.js';
import type { PeerMessage, Remembered } from '../model/peer-messages.js';
import type { Configuration } from '../model/raft-log.js';
import { RAFT_LIMITS_DEFAULT, type RaftLimits } from '../raft/raft.js';
import type { MemberStorage } from '../storage/open.js';
import type { LogStore } from '../storage/wal.js';
import type { CheckpointRequest, Transport, TransportHandler } from '../transport/transport.js';
import { listCallers } from './clients/subscribers.js';
import { createNotices } from './condition-logger.js';
import { Connections } from './connection-limiter.js';
import { Core, type CoreOptions, type Effects, type Persist } from './core.js';
import type { DiskSpace } from './disk/disk-space.js';
import { watchLogDisk } from './disk/log-disk.js';
import { describeOddity, lossOf, recordFencing } from './integrity/integrity.js';
import { PassedQuestions } from './member-forwarding.js';
import { endedError, removedText } from './membership/plan.js';
import { backupBlocks } from './replica/backup.js';
import { Checkpointer } from './replica/checkpointer.js';
import { type Installed, Installer, recoverMember } from './replica/recovery.js';
import type {
  Attachment,
  AttachOptions,
  MemberView,
  RoutingQuestion,
  Service,
  ServiceStatus,
  Sink,
} from './service.js';

interface MemberPorts {
  readonly log: LogStore;
  readonly transport: Transport;
  readonly clock: Time;
  readonly logger: Logger;
  readonly checkpointer: Checkpointer;
  readonly installer: Installer;
  readonly history: History;
  /** The cluster name that the operator configured. Defaults to DEFAULT_CLUSTER. */
  readonly cluster?: string | undefined;
  readonly connections: Connections;
  /** Free space monitor. Omitted if the member has no disk. */
  readonly diskSpace?: Pick<DiskSpace, 'room'>;
  /**
   * Durably records that the current cluster epoch was superseded, so that no later boot serves it.
   * Omitted if the member cannot restart.
   */
  readonly historyEnded?: (by: History) => Promise<unknown>;
}

const LAST_WORDS_MS = 300;
/**
 * A log write that takes longer than this many minimum election timeouts makes the member give up
 * leadership.
 */
const DISK_STALL_TIMEOUTS = 2;

export class Member implements Service, TransportHandler {
  readonly core: Core;
  readonly connections: Connections;
  readonly questions: PassedQuestions;
  readonly #self: MemberId;
  readonly #ports: MemberPorts;
  readonly #startedAtMs: number;
  readonly #disk;
  #settled: Configuration | undefined;
  #isLeaving = false;
  #isDue = false;
  #persisting = 0;
  /**
   * A fetched checkpoint that replaces the state once all pending writes to the old log have
   * completed.
   */
  #arrived: Installed | undefined;
  #isStopped = false;
  #stopTicking: () => void;
  #fail!: (error: Error) => void;
  /** Resolves with the error when a disk failure or a violated invariant stops the member. */
  readonly failed = new Promise<Error>((resolve) => {
    this.#fail = resolve;
  });

  constructor(options: Omit<CoreOptions, 'wake'>, ports: MemberPorts) {
    this.#self = options.self;
    this.#ports = ports;
    this.connections = ports.connections;
    this.questions = new PassedQuestions({
      self: () => this.core.status().name,
      members: () => this.members(),
      transport: ports.transport,
      isOperator: (identities) => this.access.isOperator(identities),
    });
    this.#startedAtMs = options.clock.nowMs();
    const { logger } = ports;
    const notices = createNotices(ports);
    const { electionTicksMin, raftTickMs: tickMs } = options.tuning;
    const limitMs = DISK_STALL_TIMEOUTS * electionTicksMin * tickMs;
    this.#disk = watchLogDisk(
      {
        log: ports.log,
        logger,
        healthChanged: (isSick) =>
          this.#guard(() => this.core.parts.leadership.diskIs(isSick ? 'sick' : 'ok')),
        failed: this.#stopWith,
      },
      { limitMs, tickMs },
    );
    this.core = new Core({ ...options, wake: () => this.#wake() });
    ports.transport.start(this);
    this.#stopTicking = ports.clock.every(options.tuning.raftTickMs, () => {
      this.#guard(() => this.core.tick());
      if (!this.#isStopped) this.#disk.tick(this.#ports.clock.nowMs());
      notices.tick(this.core);
    });
    this.#wake();
  }

  // ---- Service ----

  attach(options: AttachOptions, sink: Sink): Attachment {
    return this.core.attach(options, sink);
  }

  get access(): Service['access'] {
    return this.core.parts.clients.gate;
  }

  get clusterVersion(): number {
    return this.core.tree.version;
  }

  status(): ServiceStatus {
    const { core } = this;
    const { tree, parts } = core;
    const { leader, configuration } = core.raft;
    const known = [...configuration.voters, ...configuration.learners];
    return {
      history: this.#ports.history,
      cluster: this.#ports.cluster ?? DEFAULT_CLUSTER,
      self: core.status(),
      leader: known.find(({ id }) => id === leader)?.name,
      hasQuorum: core.hasQuorum,
      isQuarantined: parts.quarantine.isOn,
      isCorrupt: parts.integrity.split !== undefined,
      targetVoters: configuration.target ?? 0,
      isAutoUpgraded: tree.isVersionAuto,
      accessMode: tree.rights.mode,
      confirmationAgeMs: Math.min(core.confirmationAgeMs, Number.MAX_SAFE_INTEGER),
      ...tree.figures,
      proposals: parts.proposals,
      watches: parts.clients.watches.count,
      clients: parts.clients.connections.size,
      compactRevision: tree.compactRevision,
      uptimeMs: this.#ports.clock.nowMs() - this.#startedAtMs,
      connections: this.connections.current,
      checkpointIndex: this.#ports.checkpointer.latest.index,
      stateBytes: this.checkpointFigures.bytes,
      logBytes: this.logFigures.bytes,
      diskFreeBytes: this.diskRoom?.freeBytes,
    };
  }

  get logFigures() {
    const { sizeBytes, segmentCount } = this.#ports.log;
    return { bytes: sizeBytes, segments: segmentCount, waitingMs: this.#disk.health.waitingMs };
  }

  get checkpointFigures() {
    const { figures, latest } = this.#ports.checkpointer;
    return { ...figures, index: latest.index as number };
  }

  get diskRoom() {
    return this.#ports.diskSpace?.room;
  }

  members(): readonly MemberView[] {
    return this.core.members();
  }

  callers: Service['callers'] = (request) => {
    const { state, clients } = this.core.parts;
    const { connections, watches } = clients;
    return listCallers({ state, connections, watches }, request, this.#ports.clock.nowMs());
  };

  calls: Service['calls'] = (...asked) => this.core.parts.clients.calls.read(...asked);

  isUnrouted(
    { service, since }: RoutingQuestion,
    asker: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): boolean {
    const name = fullName(rootFor(asker), service);
    return this.core.parts.clients.routing.isUnroutedSince(name, since);
  }

  get readers(): Service['readers'] {
    return this.core.parts.readers;
  }

  timeline: Service['timeline'] = (...asked) => this.core.parts.recent.timeline(...asked);

  changeMembers: Service['changeMembers'] = (request, timeoutMs, answer) => {
    this.#guard(() => this.core.parts.memberQuestions.ask(request, timeoutMs, answer));
  };

  backup(): AsyncIterable<Uint8Array> {
    const serve = this.serveCheckpoint;
    return backupBlocks({ ...this.#ports, service: this, serve });
  }

  // ---- TransportHandler ----

  receive(from: MemberId, messages: readonly PeerMessage[]): void {
    this.#guard(() => this.core.receive(from, messages));
  }

  connected(peer: MemberId): void {
    this.#guard(() => this.core.connected(peer));
  }

  peerDown(peer: MemberId): void {
    this.#guard(() => this.core.raft.peerDown(peer));
  }

  /**
   * Stops the member permanently because its cluster epoch was superseded. Its data is left
   * untouched, because it may contain writes that the cluster lost.
   */
  superseded(by: History): void {
    if (this.#isStopped) return;
    const { history, historyEnded, logger } = this.#ports;
    const error = endedError(history, by);
    logger.error({ event: 'member.superseded', by: by.generation }, error.message);
    this.stop();
    const recorded = historyEnded?.(by) ?? Promise.resolve();
    recorded.then(() => this.#fail(error), this.#fail);
  }

  holdsNothing = (): boolean => this.core.raft.lastIndex === 0;
  recall = (peer: MemberId) => this.core.peers.recall(peer);

  /**
   * Checks what a peer recorded about this member, and fences it if its disk lost data. Missing
   * entries are expected in quarantine, but a lost vote is restored in any case.
   */
  reminded(of: Remembered): void {
    if (of.isRemoved) return this.#leaveForGood();
    const loss = this.core.parts.quarantine.isOn ? undefined : lossOf(of, this.core.raft);
    this.#guard(() => this.core.raft.voted(of.term));
    if (loss === undefined) return;
    this.#turn();
    this.#beginAnew(`its data directory is an old copy: ${loss}`, of);
  }

  found(member: MemberId, address: string): void {
    this.#guard(() => this.core.peers.noteFound(member, address, this.#ports.clock.nowMs()));
  }

  asked: TransportHandler['asked'] = (question) => this.questions.answer(question);

  serveCheckpoint = (request: CheckpointRequest, bytesMax?: number) => {
    if (this.#isStopped || !this.core.parts.integrity.mayHandOn)
      throw new RollcallError('UNAVAILABLE', 'this member cannot serve a checkpoint now: it is stopped or its state is unverified');
    return this.#ports.checkpointer.serve(request, (reason) => this.#beginAnew(reason), bytesMax);
  };

  // ---- Lifecycle ----

  /**
   * Transfers leadership. Resolves when this member is no longer the leader, or after `timeoutMs`.
   */
  async leave(withinMs: number): Promise<void> {
    this.#guard(() => this.core.leave());
    const deadlineMs = this.#ports.clock.nowMs() + withinMs;
    while (this.core.raft.leader === this.#self && this.#ports.clock.nowMs() < deadlineMs)
      await pause(this.#ports.clock, 10);
  }

  /** Stops processing inputs. The code that opened the log and the transport must close them. */
  stop(): void {
    this.#isStopped = true;
    this.#stopTicking();
  }

  // ---- Event loop steps ----

  #wake(): void {
    if (this.#isDue || this.#isStopped) return;
    this.#isDue = true;
    this.#ports.clock.defer(() => this.#turn());
  }

  #turn(): void {
    if (!this.#isDue) return;
    this.#isDue = false;
    this.#attempt(() => {
      this.#perform(this.core.settle());
      const applied = this.#isStopped ? undefined : this.core.apply();
      if (applied !== undefined) this.#perform(applied);
      if (!this.#isStopped) this.core.answer();
    });
  }

  /** Feeds an input to the core, and schedules a step at the end of this event-loop iteration. */
  #guard(input: () => void): void {
    this.#attempt(() => {
      input();
      this.#wake();
    });
  }

  #attempt(work: () => void): void {
    if (this.#isStopped) return;
    try {
      work();
    } catch (error) {
      this.#stopWith(error);
    }
  }

  #perform(effects: Effects): void {
    const linked = this.core.peers.takeLinked();
    if (linked !== undefined) this.#ports.transport.setPeers(linked);
    for (const [to, messages] of effects.sends) this.#ports.transport.send(to, messages);
    this.#dismissRemoved();
    const { fence } = effects;
    if (fence !== undefined) return this.#beginAnew(describeOddity(fence), fence);
    for (const persist of effects.persists) this.#persist(persist);
    if (effects.install !== undefined) this.#install(effects.install);
    if (effects.liftQuarantine) this.#liftQuarantine();
    // While states have diverged, do not compact the log: a returning voter must replay it instead
    // of receiving a possibly wrong checkpoint.
    if (this.core.parts.integrity.split === undefined)
      this.#ports.checkpointer.consider(this.core.parts, this.#stopWith);
  }

  #persist(persist: Persist): void {
    this.#persisting++;
    this.#disk.health.began();
    this.#ports.log.append(persist.write).then(() => this.#persisted(persist), this.#stopWith);
  }

  #persisted(persist: Persist): void {
    if (this.#isStopped) return;
    this.#persisting--;
    this.#disk.health.ended();
    const { term } = this.core.raft;
    for (const message of persist.sendAfter) {
      // Drop acknowledgments from an earlier term, because the same write may have replaced their
      // entries.
      if (message.term === term)
        this.#ports.transport.send(message.to, [{ type: 'raft', message }]);
    }
    this.#attempt(() => this.core.raft.persisted(persist.token));
    this.#takeOver();
    // Run the step immediately; it also processes any other inputs that have arrived.
    this.#isDue = true;
    this.#turn();
  }

  #install(order: NonNullable<Effects['install']>): void {
    const { logger, installer } = this.#ports;
    installer.install(order).then(
      (installed) => {
        this.#arrived = installed;
        this.#takeOver();
      },
      (error) => {
        const isRemote = error instanceof RollcallError && error.code !== 'NEWER_VERSION';
        if (!isRemote) return this.#stopWith(error);
        const why = { from: order.from, error: error.message };
        logger.warn({ event: 'state.fetch_failed', ...why }, 'failed to fetch a checkpoint');
        this.#guard(() => this.core.raft.snapshotFailed(order.from));
      },
    );
  }

  #takeOver(): void {
    const arrived = this.#arrived;
    if (arrived === undefined || this.#persisting > 0) return;
    this.#arrived = undefined;
    this.#guard(() => this.core.installed(arrived.meta, arrived.tree));
    this.#ports.checkpointer.installed(arrived.meta.snapshot);
  }

  #liftQuarantine(): void {
    const lifted = (): void => {
      this.#ports.logger.info({}, 'quarantine lifted: the state was fetched from the leader');
      this.#guard(() => this.core.parts.quarantine.end());
    };
    this.#ports.log.liftQuarantine().then(lifted, this.#stopWith);
  }

  #beginAnew(reason: string, fields: object = {}): void {
    if (this.#isStopped) return;
    this.#ports.logger.error({ event: 'member.fenced', ...fields }, `fenced: ${reason}`);
    this.stop();
    recordFencing(this.#ports.log, reason).then(this.#fail, this.#fail);
  }

  /**
   * Disconnects removed members. Runs after messages are sent, because a member that requested its
   * own removal is waiting for the response.
   */
  #dismissRemoved(): void {
    const { settledConfiguration: settled } = this.core.raft;
    if (settled === this.#settled) return;
    this.#settled = settled;
    for (const id of settled.removed ?? []) this.#ports.transport.dismiss(id);
    if (settled.removed?.includes(this.#self)) this.#leaveForGood();
  }

  /**
   * Stops this removed member after a short delay, so that pending responses and the leadership
   * transfer can still be sent.
   */
  #leaveForGood(): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    const { name } = this.core.status();
    startTimer(this.#ports.clock, LAST_WORDS_MS, () =>
      this.#stopWith(new RollcallError('REMOVED', removedText(name))),
    );
  }

  readonly #stopWith = (reason: unknown): void => {
    if (this.#isStopped) return;
    const error = reason instanceof Error ? reason : new Error(String(reason));
    const text = isRollcallError(error) ? error.message : error.stack;
    this.#ports.logger.error({ event: 'member.failed', error: text }, 'stopping this member after a fatal error');
    this.stop();
    this.#fail(error);
  };
}

interface MemberParts
  extends Omit<CoreOptions, 'raft' | 'tree' | 'appliedAt' | 'quarantine' | 'clock' | 'wake'>,
    Omit<MemberPorts, 'log' | 'checkpointer' | 'installer' | 'connections'> {
  /** The member's storage, with the log not opened yet. */
  readonly storage: Pick<MemberStorage, 'openLog' | 'startOver'>;
  readonly random: Random;
  readonly raftLimits?: RaftLimits;
  /** The client connection limiter. May be omitted if no protocol server runs. */
  readonly connections?: Connections;
}

export interface AssembledMember {
  readonly member: Member;
  readonly checkpointer: Checkpointer;
  readonly installer: Installer;
}

/**
 * Builds a member from its disk: loads the state from the checkpoint, opens the log that follows
 * it, and starts Raft. Rejects with CORRUPT if the stored data is unusable.
 */
export async function assembleMember(parts: MemberParts): Promise<AssembledMember> {
  const { log, recovered, checkpoints: store, state, quarantine } = await recoverMember(parts);
  const { meta, time, tree } = state;
  const checkpointer = new Checkpointer({ ...parts, log, store, loaded: meta });
  const installer = new Installer({ ...parts, log, store, checkpointer });
  const { hardState, base, runs } = recovered;
  const raft = {
    self: parts.self,
    random: parts.random,
    ...parts.tuning,
    limits: parts.raftLimits ?? RAFT_LIMITS_DEFAULT,
    initial: { hardState, snapshot: base, runs, appliedIndex: meta.index },
  };
  const core = { ...parts, raft, tree, appliedAt: { ...meta, time }, quarantine };
  const connections = parts.connections ?? new Connections();
  const member = new Member(core, { ...parts, log, checkpointer, installer, connections });
  return { member, checkpointer, installer };
}
