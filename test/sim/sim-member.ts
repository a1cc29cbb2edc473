/**
 * A simulated member in virtual time: the production `Member`, log and checkpoint code on an
 * in-memory disk and network. It can lose power (unsynced bytes are kept, lost or torn), be killed,
 * be paused, and restart. Its clock runs at its own rate.
 */

import type { Logger } from '../../src/common/lib/environment.js';
import { type ClusterEpoch, initialEpoch } from '../../src/common/model/cluster-epoch.js';
import { asClusterId, type ClusterId, type MemberId } from '../../src/common/model/id-types.js';
import type { MembershipRequest, MembershipResponse } from '../../src/common/model/membership.js';
import type { Configuration, ConfiguredMember } from '../../src/common/model/raft-log.js';
import { Fenced } from '../../src/server/member/integrity/divergence-detection.js';
import { assembleMember, type Member } from '../../src/server/member/member.js';
import type { Attachment, Sink } from '../../src/server/member/member-api.js';
import type { Tuning } from '../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT, type RaftLimits } from '../../src/server/raft/raft.js';
import {
  type MemberStorage,
  type MemoryStorageOptions,
  type OpenedLog,
  openMemoryStorage,
} from '../../src/server/storage/open-storage.js';
import type { Transport } from '../../src/server/transport/transport.js';
import { MemoryDisk } from '../../src/testing/memory-disk.js';
import type { MemoryNetwork } from '../../src/testing/memory-network.js';
import { MemoryStateDatabases } from '../../src/testing/memory-state-database.js';
import { createProcessTime, SimClock } from './clock.js';
import { Cpu } from './cpu.js';
import { createPausableTransport } from './pausable-transport.js';
import { SimProcess } from './process.js';
import type { StorageSizes } from './swarm.js';
import type { SeededRandom, World } from './world.js';

export const CLUSTER_ID = asClusterId('c'.repeat(32));

/** Small storage sizes, so that log segments rotate often. */
const STORAGE_SIZES: StorageSizes = { segmentBytes: 16 * 1024, allocateBytes: 4 * 1024 };

const printLog = (fields: object, message: string) => console.log(message, fields);
const isLoggingEnabled = process.env.SIM_SHOW !== undefined;
const SILENT_LOGGER = { debug() {}, info() {}, warn() {}, error() {} };
const LOGGER: Logger = isLoggingEnabled
  ? { ...SILENT_LOGGER, warn: printLog, error: printLog }
  : SILENT_LOGGER;

export interface SimMemberOptions {
  readonly id: MemberId;
  readonly name: string;
  readonly clusterId?: ClusterId;
  readonly initialMembers: readonly ConfiguredMember[];
  readonly network: MemoryNetwork;
  readonly world: World;
  readonly tuning: Tuning;
  /** The cluster version of a new cluster. By default, it is the newest that the build supports. */
  readonly initialVersion?: number | undefined;
  /** Longest time that a disk operation takes. */
  readonly diskDelayMsMax: number;
  readonly raftLimits?: RaftLimits;
  readonly storage?: StorageSizes;
  readonly logger?: Logger;
  /**
   * If true, the member does not open its client listeners on startup. The join procedure calls
   * `serve()` once it has joined.
   */
  readonly joins?: boolean;
  readonly restored?: RestoredState | undefined;
}

/** The state with which the members of a restored cluster start. */
export interface RestoredState {
  readonly clusterEpoch: ClusterEpoch;
  /** Writes the state to an empty member's storage. */
  install(log: OpenedLog, configuration: Configuration): Promise<void>;
}

/**
 * One boot of a member: the running `Member` and its process, available once startup has finished.
 */
export interface Boot {
  readonly member: Member;
  readonly process: SimProcess;
}

/** Wraps a member's transport or log, so that checkers can observe what passes through. */
export interface Decorator {
  transport?(transport: Transport, sim: SimMember): Transport;
  /** Called each time a log is opened, including in quarantine. */
  log?(opened: OpenedLog, sim: SimMember): OpenedLog;
}

/** A client connection to the member. Requests to a paused process are queued. */
export interface Connection {
  use(task: (attachment: Attachment) => void): void;
}

export class SimMember {
  readonly id: MemberId;
  readonly name: string;
  readonly clusterId: ClusterId;
  readonly #options: SimMemberOptions;
  readonly clock: SimClock;
  readonly cpu = new Cpu();
  readonly #disk: MemoryDisk;
  readonly #states: MemoryStateDatabases;
  #process: SimProcess;
  #isStarted = false;
  /** The running member, or undefined while it is down or starting. */
  member: Member | undefined;
  /** The unexpected error with which the member stopped itself. It always indicates a bug. */
  failure: Error | undefined;
  /** Number of times that the member fenced itself because its state was found to be wrong. */
  fencings = 0;
  /**
   * Returns true if an injected fault explains the error. The process then exits without a
   * violation.
   */
  isExpectedFailure: (error: Error) => boolean = () => false;
  /** Highest cluster version that the member's build supports, from its next boot on. */
  maxSupportedVersion: number;
  /** True if a nemesis may damage this member's disk. */
  mayBeDamaged = false;
  /**
   * True if the member stays down for the rest of the run, for example because its disk lost what
   * it needs to rejoin under its ID.
   */
  isOut = false;
  /** True if the member was notified of its removal and its process has exited. */
  isRemoved = false;
  /** The last response to its join request, or undefined once it has joined. */
  lastJoinResponse: MembershipResponse | undefined;
  /** Time that every fsync takes in addition to the usual delay. */
  syncLatencyMs = 0;
  /** Duration of the latest pause. */
  lastPauseMs = 0;
  #syncsFromMs = 0;
  #diskDelayMsMax: number;
  readonly #random: SeededRandom;
  readonly #decorators: Decorator[] = [];
  readonly #bootListeners: ((boot: Boot) => void)[] = [];
  readonly #servingListeners: ((boot: Boot) => void)[] = [];
  #serving: Member | undefined;
  readonly #deathListeners: ((crashKind: 'kill' | 'power') => void)[] = [];

  constructor(options: SimMemberOptions) {
    const { world, clusterId = CLUSTER_ID } = options;
    // A member with the same name in a replacement cluster gets its own random streams.
    const streamName = clusterId === CLUSTER_ID ? options.name : `${options.name} of ${clusterId}`;
    this.#diskDelayMsMax = options.diskDelayMsMax;
    this.id = options.id;
    this.name = options.name;
    this.clusterId = clusterId;
    this.maxSupportedVersion = options.tuning.maxSupportedVersion;
    this.#options = options;
    this.#random = world.stream(`member ${streamName}`);
    this.clock = new SimClock(world);
    this.#process = new SimProcess(world);
    const diskRandom = world.stream(`disk delays ${streamName}`);
    const schedule = (operation: string, complete: () => void) =>
      this.#process.after(
        diskRandom.below(this.#diskDelayMsMax * 10 + 1) / 10 + this.#remainingStallMs(operation),
        complete,
      );
    this.#disk = new MemoryDisk({ schedule });
    this.#states = new MemoryStateDatabases({ schedule });
  }

  /** The member's disk and state databases, exposed for injecting damage while it is down. */
  get machine(): { readonly disk: MemoryDisk; readonly states: MemoryStateDatabases } {
    return { disk: this.#disk, states: this.#states };
  }

  get isUp(): boolean {
    return this.member !== undefined;
  }

  /** True if the member accepts clients. */
  get isServing(): boolean {
    return this.member !== undefined && this.#serving === this.member;
  }

  /**
   * True if the join was rejected, by an operator's decision or because a live member has the same
   * name.
   */
  get isJoinRejected(): boolean {
    return this.lastJoinResponse?.code === 'DENIED' || this.lastJoinResponse?.code === 'ID_IN_USE';
  }

  /**
   * A joining member gets a unique peer address, because the previous member with its name may come
   * back.
   */
  get peerAddress(): string {
    return `${this.name}:${this.#options.joins === true ? Number.parseInt(this.id.slice(-3), 16) : 1}`;
  }

  get isPaused(): boolean {
    return this.#process.isPaused;
  }

  get tuning(): Tuning {
    return this.#options.tuning;
  }

  get raftLimits(): RaftLimits {
    return this.#options.raftLimits ?? RAFT_LIMITS_DEFAULT;
  }

  /** Adds a decorator. Call it before the first start. */
  decorate(decorator: Decorator): void {
    this.#decorators.push(decorator);
  }

  /**
   * Registers a listener that is called whenever the process is killed or the machine loses power.
   */
  onDeath(listener: (crashKind: 'kill' | 'power') => void): void {
    this.#deathListeners.push(listener);
  }

  /** Registers a listener that is called after each boot. */
  onBoot(listener: (boot: Boot) => void): void {
    this.#bootListeners.push(listener);
  }

  /** Registers a listener that is called on each boot, when the member starts serving clients. */
  onServing(listener: (boot: Boot) => void): void {
    this.#servingListeners.push(listener);
  }

  serve(boot: Boot): void {
    this.#serving = boot.member;
    for (const listener of this.#servingListeners) listener(boot);
  }

  /** Sends a membership change to this member. There is no response if it is down. */
  changeMembers(
    request: MembershipRequest,
    onResponse: (onResponse: MembershipResponse) => void,
  ): void {
    this.#process.run(() => this.member?.changeMembers(request, 3_000, onResponse));
  }

  /**
   * Handles a fatal error of the member: exits if the error is expected, otherwise records it as a
   * failure.
   */
  fail(error: Error): void {
    if (this.isExpectedFailure(error)) this.stop('kill');
    else this.failure = error;
  }

  start(): void {
    if (this.#isStarted || this.isOut) return;
    this.#isStarted = true;
    const process = new SimProcess(this.#options.world, this.cpu);
    this.#process = process;
    this.#start(process).catch((error) => {
      if (process === this.#process) this.fail(error);
    });
  }

  /** Begins a graceful shutdown: the member rejects new requests and transfers its leadership. */
  leave(timeoutMs: number): void {
    this.#process.run(() => void this.member?.leave(timeoutMs));
  }

  /** Kills the process. With `power`, the machine also loses its unsynced data. */
  stop(crashKind: 'kill' | 'power'): void {
    this.#isStarted = false;
    this.#process.kill();
    if (this.#process.isPaused) this.clock.wake();
    this.#process = new SimProcess(this.#options.world);
    this.#options.network.kill(this.id);
    this.member?.stop();
    this.member = undefined;
    for (const listener of this.#deathListeners) listener(crashKind);
    if (crashKind === 'kill') {
      this.#disk.kill();
      this.#states.kill();
    } else {
      this.#disk.crash(this.#random);
      this.#states.crash(this.#random);
    }
  }

  /**
   * Stalls the disk: an fsync that starts within `forMs` does not complete before that time is
   * over.
   */
  stallDisk(forMs: number): void {
    this.#syncsFromMs = this.#options.world.nowMs() + forMs;
  }

  #remainingStallMs(operation: string): number {
    if (operation !== 'sync') return 0;
    return Math.max(this.syncLatencyMs, this.#syncsFromMs - this.#options.world.nowMs());
  }

  /**
   * Pauses the process, unless it is already paused. Suspending the machine also stops its clock.
   */
  pause(forMs: number, scope: 'process' | 'machine' = 'process'): void {
    const process = this.#process;
    if (process.isPaused || !this.#isStarted) return;
    process.pause();
    this.lastPauseMs = forMs;
    if (scope === 'machine') this.clock.suspend();
    this.#options.world.schedule(forMs, () => {
      if (process === this.#process) this.resume();
    });
  }

  /** Makes the disk fast from now on and ends any stall. */
  healDisk(): void {
    this.#diskDelayMsMax = Math.min(this.#diskDelayMsMax, 1);
    this.#syncsFromMs = 0;
    this.syncLatencyMs = 0;
  }

  resume(): void {
    if (!this.#process.isPaused) return;
    this.clock.wake();
    this.#process.resume();
  }

  connect(sink: Sink): Connection {
    const process = this.#process;
    const { member } = this;
    let attachment: Attachment | undefined;
    process.run(() => {
      attachment = member?.attach({ identities: [], ordered: true }, sink);
    });
    return {
      use: (task) =>
        process.run(() => {
          if (attachment !== undefined) task(attachment);
        }),
    };
  }

  async #start(process: SimProcess): Promise<void> {
    const { network, tuning, id, name, raftLimits } = this.#options;
    const clock = createProcessTime(process, this.clock);
    const storage = await this.#openStorage({ timer: clock });
    if (process !== this.#process) return;
    const clusterEpoch = storage.identity!.clusterEpoch!;
    const peerTransport = network.join({ self: { id, name }, clusterEpoch });
    const { member } = await assembleMember({
      self: id,
      boot: storage.identity!.boot,
      clusterEpoch,
      storage: this.#decorateStorage(storage),
      transport: this.#decorators.reduce(
        (transport, { transport: wrap }) => wrap?.(transport, this) ?? transport,
        createPausableTransport(peerTransport, process),
      ),
      clock,
      random: this.#random,
      logger: this.#options.logger ?? LOGGER,
      tuning: { ...tuning, maxSupportedVersion: this.maxSupportedVersion },
      ...(raftLimits === undefined ? {} : { raftLimits }),
      describeSelf: () => describeMember(id, name, this.peerAddress),
      sessionEnded: () => {},
      accessDenied: () => {},
      pushed: () => {},
      idleMs: () => this.clock.nowMs() - process.busyMs,
    });
    if (process !== this.#process) return member.stop();
    this.member = member;
    const boot = { member, process };
    for (const listener of this.#bootListeners) listener(boot);
    if (this.#options.joins !== true) this.serve(boot);
    member.failed.then((error) => {
      if (process !== this.#process) return;
      if (error instanceof Fenced) this.#restartAfterFence();
      else this.fail(error);
    });
  }

  #decorateStorage(storage: MemberStorage) {
    const decorate = (opened: OpenedLog) =>
      this.#decorators.reduce((log, decorator) => decorator.log?.(log, this) ?? log, opened);
    return {
      identity: storage.identity,
      writeIdentity: storage.writeIdentity.bind(storage),
      openLog: async () => decorate(await storage.openLog()),
      startOver: async (reason: string) => decorate(await storage.startOver(reason)),
    };
  }

  /** Restarts the member after it fenced itself, as the production process does. */
  #restartAfterFence(): void {
    this.fencings++;
    this.stop('kill');
    this.start();
  }

  async #openStorage(options: Pick<MemoryStorageOptions, 'timer'>): Promise<MemberStorage> {
    const { initialMembers, id, tuning, restored } = this.#options;
    const [disk, databases] = [this.#disk, this.#states];
    const sizes = this.#options.storage ?? STORAGE_SIZES;
    const storageOptions = {
      ...options,
      ...sizes,
      disk,
      databases,
      random: this.#random,
      clock: this.clock,
    };
    const storage = await openMemoryStorage(storageOptions);
    const configuration = { voters: initialMembers, learners: [] };
    const identity = {
      memberId: id,
      clusterEpoch: restored?.clusterEpoch ?? initialEpoch(this.clusterId),
      initialConfiguration: configuration,
      version: this.#options.initialVersion ?? tuning.maxSupportedVersion,
      boot: 1,
    };
    if (storage.identity !== undefined) return storage;
    await storage.writeIdentity(identity);
    if (restored === undefined) return storage;
    await restored.install(await storage.openLog(), configuration);
    await storage.close();
    return openMemoryStorage(storageOptions);
  }
}

function describeMember(id: MemberId, name: string, peerAddress: string) {
  const address = `${name}:1`;
  const addresses = { peerAddress, clientAddress: address, httpAddress: address };
  return { id, name, pid: 1, version: 'sim', ...addresses, peerAuth: 'none' as const };
}
