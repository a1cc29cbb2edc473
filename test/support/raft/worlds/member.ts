/**
 * One member in the Raft model checker: its Raft core, its disk and its pending writes. Applying an
 * input returns a modified copy and never mutates the state. Only synced data survives a crash.
 * Invariants that concern a single member are checked here, at the moment they are violated.
 */

import { asIndex, asTerm, type Index } from '../../../../src/common/model/id-types.js';
import type {
  HardState,
  LogBatch,
  LogWrite,
  SnapshotMeta,
} from '../../../../src/common/model/raft-log.js';
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';
import { lastIndexOfBatch } from '../../../../src/server/raft/log.js';
import {
  Raft,
  type RaftOptions,
  type SnapshotInstallRequest,
} from '../../../../src/server/raft/raft.js';
import { applyWrite, toEntryBatch, trimThroughIndex } from '../entries.js';
import { deepClone, fingerprint, getPrivateState } from './raft-introspection.js';
import { toEntryIds } from './view.js';

export interface WorldDisk {
  readonly hardState: HardState;
  readonly snapshot: SnapshotMeta;
  /** The content of the snapshot: the identities of the entries that it covers. */
  readonly state: readonly string[];
  readonly runs: readonly LogBatch[];
}

/** A member's snapshot, available to any member that needs to install one. */
export interface StateOffer {
  readonly type: 'state';
  readonly from: RaftMessage['from'];
  readonly snapshot: SnapshotMeta;
  readonly state: readonly string[];
}

export type NetworkMessage = RaftMessage | StateOffer;

interface PendingWrite {
  readonly token: number;
  readonly write: LogWrite;
  readonly sendAfterPersist: readonly RaftMessage[];
}

/**
 * Which disks complete writes as a separate step. `leader` applies only while a member is the
 * leader, and `third-term followers` only while it follows the leader of term 3.
 */
export type SlowDisks = 'all' | 'leader' | 'third-term followers' | 'none';

export interface MemberOptions extends Omit<RaftOptions, 'initial'> {
  readonly slowDisks: SlowDisks;
}

export type LocalAction =
  | 'campaign'
  | 'expireLease'
  | 'heartbeat'
  | 'persist'
  | 'crash'
  | 'propose'
  | 'change'
  | 'read'
  | 'loseLeader'
  | 'checkpoint';

export type Input =
  { readonly local: LocalAction; readonly number: number } | { readonly message: NetworkMessage };

export interface ServedRead {
  readonly id: number;
  readonly index: number;
}

/** The messages, served reads and invariant violations that result from one input. */
export class Effects {
  readonly sent: NetworkMessage[] = [];
  readonly reads: ServedRead[] = [];
  readonly problems: string[] = [];
}

/** Upper bound for ticking until a timeout fires. It exceeds every configured timeout. */
const TICKS_MAX = 10;

export class WorldMember {
  readonly options: MemberOptions;
  raft: Raft;
  disk: WorldDisk;
  applied: string[];
  writing: PendingWrite[] = [];
  installing: SnapshotInstallRequest | undefined;

  constructor(options: MemberOptions, disk: WorldDisk, raft = createRaft(options, disk)) {
    this.options = options;
    this.disk = disk;
    this.applied = [...disk.state];
    this.raft = raft;
  }

  get name(): string {
    const { raft, disk, writing, installing, applied } = this;
    return fingerprint([raft, disk, writing, installing, applied]);
  }

  /** Returns the next state, or undefined if the input is not enabled in this state. */
  applyInput(input: Input, effects: Effects): WorldMember | undefined {
    const next = this.#clone();
    if (!next.#handleInput(input, effects)) return undefined;
    next.#processReady(effects);
    while (!next.#isSlow && next.#persist(effects)) next.#processReady(effects);
    if (!('local' in input) || input.local !== 'crash') next.#checkMonotonicity(this, effects);
    return next;
  }

  /**
   * I5: the term, commit index and applied index never decrease. Crashes are exempt, because they
   * lose unsynced data and reapply entries.
   */
  #checkMonotonicity({ raft, applied }: WorldMember, effects: Effects): void {
    const { term, commitIndex } = this.raft;
    if (term < raft.term) effects.problems.push(`I5: the term falls to ${term}`);
    if (commitIndex < raft.commitIndex) effects.problems.push(`I5: commit falls to ${commitIndex}`);
    if (this.applied.length < applied.length) effects.problems.push('I5: applied falls');
  }

  get #isSlow(): boolean {
    const { slowDisks } = this.options;
    const { role, term, leader } = this.raft;
    if (slowDisks === 'third-term followers')
      return role === 'follower' && term === 3 && leader !== undefined;
    return slowDisks === 'all' || (slowDisks === 'leader' && role === 'leader');
  }

  #clone(): WorldMember {
    const clone = new WorldMember(this.options, this.disk, deepClone(this.raft));
    clone.applied = [...this.applied];
    clone.writing = [...this.writing];
    clone.installing = this.installing;
    return clone;
  }

  #handleInput(input: Input, effects: Effects): boolean {
    if ('message' in input) return this.#receive(input.message);
    const { raft } = this;
    switch (input.local) {
      case 'campaign':
        return this.#tickUntil(
          () => raft.role !== 'leader' && getPrivateState(raft).electionTicks === 0,
        );
      case 'expireLease':
        return this.#expireLeaderLease();
      case 'heartbeat':
        if (raft.role === 'leader') raft.tick();
        return raft.role === 'leader';
      case 'persist':
        return this.#persist(effects);
      case 'crash':
        return this.#crash();
      case 'propose':
        return raft.propose(toEntryBatch([`x${input.number}`]), 0) !== undefined;
      case 'change':
        return this.#changeMembership();
      case 'read':
        raft.readIndex(input.number);
        return true;
      case 'loseLeader':
        return this.#loseLeader();
      case 'checkpoint':
        return this.#checkpoint(effects);
    }
  }

  /**
   * Proposes a membership change: promotes the learner if there is one, otherwise removes the last
   * voter.
   */
  #changeMembership(): boolean {
    const { voters, learners, removed = [] } = this.raft.configuration;
    const next =
      learners.length > 0
        ? { voters: [...voters, ...learners], learners: [] }
        : { voters: voters.slice(0, -1), learners, removed: [...removed, voters.at(-1)!.id] };
    return this.raft.proposeConfiguration(next) === 'accepted';
  }

  #receive(message: NetworkMessage): boolean {
    if (message.type === 'state') return this.#install(message);
    this.raft.step(message);
    return true;
  }

  #tickUntil(isDone: () => boolean): boolean {
    if (this.raft.role === 'leader') return false;
    for (let ticks = 0; ticks < TICKS_MAX; ticks++) {
      this.raft.tick();
      if (isDone()) return true;
    }
    return false;
  }

  /**
   * Ticks until the follower stops rejecting votes for its leader's sake, which is one tick before
   * its own election timeout.
   */
  #expireLeaderLease(): boolean {
    const state = getPrivateState(this.raft);
    const { electionTicksMin } = this.options;
    if (state.leader === undefined || state.electionTicks >= electionTicksMin) return false;
    return this.#tickUntil(() => state.electionTicks >= electionTicksMin);
  }

  #loseLeader(): boolean {
    const { leader } = this.raft;
    if (leader === undefined || leader === this.options.self) return false;
    this.raft.peerDown(leader);
    return true;
  }

  /** Syncs the oldest pending write and sends the messages that were waiting for it. */
  #persist(effects: Effects): boolean {
    const writing = this.writing.shift();
    if (writing === undefined) return false;
    const { token, write, sendAfterPersist } = writing;
    const hardState = write.hardState ?? this.disk.hardState;
    this.#checkVote(hardState, effects);
    this.disk = { ...this.disk, hardState, runs: applyWrite(this.disk.runs, write) };
    this.raft.persisted(token);
    for (const message of sendAfterPersist) this.#send(message, effects);
    return true;
  }

  #checkVote(next: HardState, effects: Effects): void {
    const { term, votedFor } = this.disk.hardState;
    if (next.term < term) effects.problems.push(`the term on disk falls to ${next.term}`);
    if (next.term === term && votedFor !== undefined && next.votedFor !== votedFor) {
      effects.problems.push(`the vote of term ${term} changes from ${votedFor}`);
    }
  }

  #crash(): boolean {
    this.applied = [...this.disk.state];
    this.writing = [];
    this.installing = undefined;
    this.raft = createRaft(this.options, this.disk);
    return true;
  }

  #checkpoint(effects: Effects): boolean {
    const index = asIndex(this.applied.length);
    if (index <= this.disk.snapshot.index) return false;
    const snapshot = this.raft.snapshotAt(index);
    const state = [...this.applied];
    this.disk = { ...this.disk, snapshot, state, runs: trimThroughIndex(this.disk.runs, index) };
    this.raft.trim(index);
    effects.sent.push({ type: 'state', from: this.options.self, snapshot, state });
    return true;
  }

  /** Installs a snapshot once no writes are pending, and discards the log on disk. */
  #install({ from, snapshot, state }: StateOffer): boolean {
    const pendingInstall = this.installing;
    if (pendingInstall?.from !== from || pendingInstall.snapshot.index > snapshot.index)
      return false;
    if (snapshot.index < this.applied.length || this.writing.length > 0) return false;
    this.disk = { ...this.disk, snapshot, state, runs: [] };
    this.applied = [...state];
    this.installing = undefined;
    this.raft.snapshotInstalled(snapshot);
    return true;
  }

  /** Performs the Raft core's pending work until there is none left. */
  #processReady(effects: Effects): void {
    for (let ready = this.raft.takeReady(); ready; ready = this.raft.takeReady()) {
      const { token, write, sendAfterPersist } = ready;
      if (write !== undefined) this.writing.push({ token, write, sendAfterPersist });
      else if (sendAfterPersist.length > 0) {
        effects.problems.push('messages wait for a write that is not there');
      }
      for (const message of ready.send) this.#send(message, effects);
      for (const run of ready.committed) this.#apply(run, effects);
      effects.reads.push(...ready.reads);
      this.installing = ready.install ?? this.installing;
    }
  }

  #apply(run: LogBatch, effects: Effects): void {
    if (run.first !== this.applied.length + 1) effects.problems.push(`skips to ${run.first}`);
    this.applied.push(...toEntryIds([run]));
    this.raft.applied(lastIndexOfBatch(run));
  }

  /** Sends a message and checks I6: everything that it acknowledges is already on disk. */
  #send(message: RaftMessage, effects: Effects): void {
    if (message.type === 'appendResponse' && message.accepted && !this.#isOnDisk(message.index)) {
      effects.problems.push(`acknowledges entry ${message.index}, which its disk does not hold`);
    }
    const voteTarget = getVoteTarget(message);
    const { term, votedFor } = this.disk.hardState;
    if (voteTarget !== undefined && (term !== message.term || votedFor !== voteTarget)) {
      effects.problems.push(`votes for ${voteTarget} in term ${message.term}, not so on its disk`);
    }
    effects.sent.push(message);
  }

  #isOnDisk(index: Index): boolean {
    if (index <= this.disk.snapshot.index) return true;
    const run = this.disk.runs.find(
      (candidate) => candidate.first <= index && lastIndexOfBatch(candidate) >= index,
    );
    return run !== undefined && run.term === this.raft.termAt(index);
  }
}

/** Returns the member that the sender of this message voted for, if the message implies a vote. */
function getVoteTarget(message: RaftMessage): string | undefined {
  if (message.type === 'voteRequest' && !message.pre) return message.from;
  if (message.type === 'voteResponse' && !message.pre && message.granted) return message.to;
  return undefined;
}

export function emptyDisk(configuration: SnapshotMeta['configuration']): WorldDisk {
  return {
    hardState: { term: asTerm(0), votedFor: undefined, commitIndex: asIndex(0) },
    snapshot: { index: asIndex(0), term: asTerm(0), configuration },
    state: [],
    runs: [],
  };
}

function createRaft(options: MemberOptions, { hardState, snapshot, runs }: WorldDisk): Raft {
  const initial = { hardState, snapshot, runs, appliedIndex: snapshot.index };
  return new Raft({ ...options, initial });
}
