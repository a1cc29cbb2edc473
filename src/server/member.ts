/**
 * Drives one core: performs its effects on the log, the links and the clients' sinks, and feeds what
 * comes back into it. Inputs of one turn of the event loop are settled together, so that everything
 * that arrived while the last write was being made durable shares the next (group commit). All doors
 * to the outside are ports; the simulator drives this very class.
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
  /** What its operator calls the cluster; DEFAULT_CLUSTER when left out. */
  readonly cluster?: string | undefined;
  readonly connections: Connections;
  /** Absent where there is no disk. */
  readonly diskSpace?: Pick<DiskSpace, 'room'>;
  /** No later life is to serve the present history: durable when it resolves. Absent where there is no later life. */
  readonly historyEnded?: (by: History) => Promise<unknown>;
}

const LAST_WORDS_MS = 300;
/** In shortest election timeouts: a write of the log that takes longer costs the lead. */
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
  /** A state that takes over once nothing of the old log is under way. */
  #arrived: Installed | undefined;
  #isStopped = false;
  #stopTicking: () => void;
  #fail!: (error: Error) => void;
  /** Rejections of the disk and broken invariants end the member: this resolves with the reason. */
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

  /** For good, and with its data as they are: they may hold what the cluster lost. */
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

  /** In quarantine entries are missing by nature; a vote that the disk has lost counts all the same. */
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
      throw new RollcallError('UNAVAILABLE', 'this member cannot vouch for its state now');
    return this.#ports.checkpointer.serve(request, (reason) => this.#beginAnew(reason), bytesMax);
  };

  // ---- Life ----

  /** Hands leadership on; resolves when another leads or `withinMs` have passed. */
  async leave(withinMs: number): Promise<void> {
    this.#guard(() => this.core.leave());
    const deadlineMs = this.#ports.clock.nowMs() + withinMs;
    while (this.core.raft.leader === this.#self && this.#ports.clock.nowMs() < deadlineMs)
      await pause(this.#ports.clock, 10);
  }

  /** No input is taken after this; the log and the transport are closed by whoever opened them. */
  stop(): void {
    this.#isStopped = true;
    this.#stopTicking();
  }

  // ---- Turns ----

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

  /** An input; what it leads to is settled at the end of the turn. */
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
    // During a split the log is kept whole: a voter that comes back must replay it, not be given a state that may be wrong.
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
      // A promise of an earlier term is void: its entries may have been replaced by the same write.
      if (message.term === term)
        this.#ports.transport.send(message.to, [{ type: 'raft', message }]);
    }
    this.#attempt(() => this.core.raft.persisted(persist.token));
    this.#takeOver();
    // At once: whatever else has arrived is settled with it.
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
        logger.warn({ event: 'state.fetch_failed', ...why }, 'fetching the state failed');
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
      this.#ports.logger.info({}, 'out of quarantine: the state was fetched from the leader');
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

  /** After all that was to be said: one of them may have asked for its removal, and waits for the answer. */
  #dismissRemoved(): void {
    const { settledConfiguration: settled } = this.core.raft;
    if (settled === this.#settled) return;
    this.#settled = settled;
    for (const id of settled.removed ?? []) this.#ports.transport.dismiss(id);
    if (settled.removed?.includes(this.#self)) this.#leaveForGood();
  }

  /** A moment later: who waits for an answer, or for the lead, is still to hear of it. */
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
    this.#ports.logger.error({ event: 'member.failed', error: text }, 'this member stops');
    this.stop();
    this.#fail(error);
  };
}

interface MemberParts
  extends Omit<CoreOptions, 'raft' | 'tree' | 'appliedAt' | 'quarantine' | 'clock' | 'wake'>,
    Omit<MemberPorts, 'log' | 'checkpointer' | 'installer' | 'connections'> {
  /** Its log is not opened yet. */
  readonly storage: Pick<MemberStorage, 'openLog' | 'startOver'>;
  readonly random: Random;
  readonly raftLimits?: RaftLimits;
  /** Left out where no door listens. */
  readonly connections?: Connections;
}

export interface AssembledMember {
  readonly member: Member;
  readonly checkpointer: Checkpointer;
  readonly installer: Installer;
}

/**
 * Puts one member together from what its disk holds: the state from the checkpoint, the log behind it, and consensus
 * on top. Rejects with CORRUPT when what is there cannot be started with.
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
