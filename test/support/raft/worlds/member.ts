/**
 * One member in the Raft model checker: its Raft core, its disk and its pending writes. Applying an
 * input returns a modified copy and never mutates the state. Only synced data survives a crash.
 * Invariants that concern a single member are checked here, at the moment they are violated.
 */

import { asIndex, asTerm, type Index } from '../../../../src/model/ids.js';
import type { HardState, LogWrite, Run, SnapshotMeta } from '../../../../src/model/raft-log.js';
import type { RaftMessage } from '../../../../src/model/raft-messages.js';
import { lastOf } from '../../../../src/raft/log.js';
import { type InstallOrder, Raft, type RaftOptions } from '../../../../src/raft/raft.js';
import { applyWrite, batchOf, cutTo } from '../entries.js';
import { fork, nameOf, stateOf } from './opened.js';
import { identitiesOf } from './view.js';

export interface WorldDisk {
  readonly hardState: HardState;
  readonly snapshot: SnapshotMeta;
  /** The content of the snapshot: the identities of the entries that it covers. */
  readonly state: readonly string[];
  readonly runs: readonly Run[];
}

/** A member's snapshot, available to any member that needs to install one. */
export interface StateOffer {
  readonly type: 'state';
  readonly from: RaftMessage['from'];
  readonly snapshot: SnapshotMeta;
  readonly state: readonly string[];
}

export type Parcel = RaftMessage | StateOffer;

interface Writing {
  readonly token: number;
  readonly write: LogWrite;
  readonly sendAfterPersist: readonly RaftMessage[];
}

/**
 * Which disks complete writes as a separate step. `leader` applies only while a member is the
 * leader.
 */
export type SlowDisks = 'all' | 'leader' | 'none';

export interface MemberOptions extends Omit<RaftOptions, 'initial'> {
  readonly slowDisks: SlowDisks;
}

export type Local =
  | 'campaign'
  | 'lapse'
  | 'beat'
  | 'persist'
  | 'crash'
  | 'propose'
  | 'change'
  | 'read'
  | 'lose the leader'
  | 'checkpoint';

export type Input =
  | { readonly local: Local; readonly number: number }
  | { readonly parcel: Parcel };

export interface Served {
  readonly id: number;
  readonly index: number;
}

/** The messages, served reads and invariant violations that result from one input. */
export class Effects {
  readonly sent: Parcel[] = [];
  readonly reads: Served[] = [];
  readonly problems: string[] = [];
}

/** Upper bound for ticking until a timeout fires. It exceeds every configured timeout. */
const TICKS_MAX = 10;

export class WorldMember {
  readonly options: MemberOptions;
  raft: Raft;
  disk: WorldDisk;
  applied: string[];
  writing: Writing[] = [];
  installing: InstallOrder | undefined;

  constructor(options: MemberOptions, disk: WorldDisk, raft = load(options, disk)) {
    this.options = options;
    this.disk = disk;
    this.applied = [...disk.state];
    this.raft = raft;
  }

  get name(): string {
    const { raft, disk, writing, installing, applied } = this;
    return nameOf([raft, disk, writing, installing, applied]);
  }

  /** Returns the next state, or undefined if the input is not enabled in this state. */
  after(input: Input, effects: Effects): WorldMember | undefined {
    const next = this.#twin();
    if (!next.#take(input, effects)) return undefined;
    next.#pump(effects);
    while (!next.#isSlow && next.#persist(effects)) next.#pump(effects);
    if (!('local' in input) || input.local !== 'crash') next.#judgeProgress(this, effects);
    return next;
  }

  /**
   * I5: the term, commit index and applied index never decrease. Crashes are exempt, because they
   * lose unsynced data and reapply entries.
   */
  #judgeProgress({ raft, applied }: WorldMember, effects: Effects): void {
    const { term, commitIndex } = this.raft;
    if (term < raft.term) effects.problems.push(`I5: the term falls to ${term}`);
    if (commitIndex < raft.commitIndex) effects.problems.push(`I5: commit falls to ${commitIndex}`);
    if (this.applied.length < applied.length) effects.problems.push('I5: applied falls');
  }

  get #isSlow(): boolean {
    const { slowDisks } = this.options;
    return slowDisks === 'all' || (slowDisks === 'leader' && this.raft.role === 'leader');
  }

  #twin(): WorldMember {
    const twin = new WorldMember(this.options, this.disk, fork(this.raft));
    twin.applied = [...this.applied];
    twin.writing = [...this.writing];
    twin.installing = this.installing;
    return twin;
  }

  #take(input: Input, effects: Effects): boolean {
    if ('parcel' in input) return this.#receive(input.parcel);
    const { raft } = this;
    switch (input.local) {
      case 'campaign':
        return this.#tickUntil(() => raft.role !== 'leader' && stateOf(raft).electionTicks === 0);
      case 'lapse':
        return this.#lapse();
      case 'beat':
        if (raft.role === 'leader') raft.tick();
        return raft.role === 'leader';
      case 'persist':
        return this.#persist(effects);
      case 'crash':
        return this.#crash();
      case 'propose':
        return raft.propose(batchOf([`x${input.number}`]), 0) !== undefined;
      case 'change':
        return this.#changeLast();
      case 'read':
        raft.readIndex(input.number);
        return true;
      case 'lose the leader':
        return this.#loseLeader();
      case 'checkpoint':
        return this.#checkpoint(effects);
    }
  }

  /**
   * Proposes a membership change: promotes the learner if there is one, otherwise removes the last
   * voter.
   */
  #changeLast(): boolean {
    const { voters, learners, removed = [] } = this.raft.configuration;
    const next =
      learners.length > 0
        ? { voters: [...voters, ...learners], learners: [] }
        : { voters: voters.slice(0, -1), learners, removed: [...removed, voters.at(-1)!.id] };
    return this.raft.proposeConfiguration(next) === 'accepted';
  }

  #receive(parcel: Parcel): boolean {
    if (parcel.type === 'state') return this.#install(parcel);
    this.raft.step(parcel);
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
  #lapse(): boolean {
    const state = stateOf(this.raft);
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
    this.#judgeVote(hardState, effects);
    this.disk = { ...this.disk, hardState, runs: applyWrite(this.disk.runs, write) };
    this.raft.persisted(token);
    for (const message of sendAfterPersist) this.#send(message, effects);
    return true;
  }

  #judgeVote(next: HardState, effects: Effects): void {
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
    this.raft = load(this.options, this.disk);
    return true;
  }

  #checkpoint(effects: Effects): boolean {
    const index = asIndex(this.applied.length);
    if (index <= this.disk.snapshot.index) return false;
    const snapshot = this.raft.snapshotAt(index);
    const state = [...this.applied];
    this.disk = { ...this.disk, snapshot, state, runs: cutTo(this.disk.runs, index) };
    this.raft.trim(index);
    effects.sent.push({ type: 'state', from: this.options.self, snapshot, state });
    return true;
  }

  /** Installs a snapshot once no writes are pending, and discards the log on disk. */
  #install({ from, snapshot, state }: StateOffer): boolean {
    const order = this.installing;
    if (order?.from !== from || order.snapshot.index > snapshot.index) return false;
    if (snapshot.index < this.applied.length || this.writing.length > 0) return false;
    this.disk = { ...this.disk, snapshot, state, runs: [] };
    this.applied = [...state];
    this.installing = undefined;
    this.raft.snapshotInstalled(snapshot);
    return true;
  }

  /** Performs the Raft core's pending work until there is none left. */
  #pump(effects: Effects): void {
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

  #apply(run: Run, effects: Effects): void {
    if (run.first !== this.applied.length + 1) effects.problems.push(`skips to ${run.first}`);
    this.applied.push(...identitiesOf([run]));
    this.raft.applied(lastOf(run));
  }

  /** Sends a message and checks I6: everything that it acknowledges is already on disk. */
  #send(message: RaftMessage, effects: Effects): void {
    if (message.type === 'appendResponse' && message.accepted && !this.#isOnDisk(message.index)) {
      effects.problems.push(`acknowledges entry ${message.index}, which its disk does not hold`);
    }
    const voted = voteIn(message);
    const { term, votedFor } = this.disk.hardState;
    if (voted !== undefined && (term !== message.term || votedFor !== voted)) {
      effects.problems.push(`votes for ${voted} in term ${message.term}, not so on its disk`);
    }
    effects.sent.push(message);
  }

  #isOnDisk(index: Index): boolean {
    if (index <= this.disk.snapshot.index) return true;
    const run = this.disk.runs.find((held) => held.first <= index && lastOf(held) >= index);
    return run !== undefined && run.term === this.raft.termAt(index);
  }
}

/** Returns the member that the sender of this message voted for, if the message implies a vote. */
function voteIn(message: RaftMessage): string | undefined {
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

function load(options: MemberOptions, { hardState, snapshot, runs }: WorldDisk): Raft {
  const initial = { hardState, snapshot, runs, appliedIndex: snapshot.index };
  return new Raft({ ...options, initial });
}
