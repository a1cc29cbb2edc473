/**
 * The Raft state of one member, and the basic role transitions. Roles are functions over this
 * record, so they never import `raft.ts`. State that exists in only one role lives in that variant
 * of `Phase`.
 *
 * Invariants: deliveredIndex ≤ min(commitIndex, durable index); the term never decreases; votedFor
 * is set at most once per term.
 */
import { assert } from '../../common/lib/assert.js';
import type { Random } from '../../common/lib/environment.js';
import {
  asIndex,
  type Index,
  type MemberId,
  NO_INDEX,
  type Term,
} from '../../common/model/id-types.js';
import { RAFT_APPEND_BYTES_MAX } from '../../common/model/limits.js';
import type { HardState, LogBatch, SnapshotMeta } from '../../common/model/raft-log.js';
import type { AppendResponse, RaftMessage, VoteRequest } from '../../common/model/raft-messages.js';
import {
  RAFT_INFLIGHT_APPENDS_MAX,
  RAFT_INFLIGHT_BYTES_MAX,
  RAFT_UNCOMMITTED_BYTES_MAX,
} from './limits.js';
import { RaftLog, Unstable } from './log.js';
import { ConfigurationHistory } from './membership.js';
import type { Progress } from './progress.js';
import { ForwardedReads, type ReadRounds } from './read-index.js';

export interface Follower {
  readonly role: 'follower';
}

export interface PreCandidate {
  readonly role: 'preCandidate';
  readonly votes: Map<MemberId, boolean>;
}

export interface Candidate {
  readonly role: 'candidate';
  readonly votes: Map<MemberId, boolean>;
}

export interface Transfer {
  readonly to: MemberId;
  /**
   * The ticks since the transfer started. It is aborted after an election timeout (thesis 3.10).
   */
  ticks: number;
  /** True once TimeoutNow has been sent to the target. */
  isTimeoutNowSent: boolean;
}

export interface Leader {
  readonly role: 'leader';
  /**
   * The index of the leader's initial no-op. Reads and membership changes wait until it is
   * committed.
   */
  readonly firstIndex: Index;
  /** The replication progress of every other member of the configuration. */
  readonly progress: Map<MemberId, Progress>;
  readonly reads: ReadRounds;
  /**
   * The highest index that the leader has allowed any follower to commit once it is on that
   * follower's disk. It can exceed the leader's own commit index, so linearizable reads must wait
   * for it.
   */
  announcedIndex: Index;
  heartbeatTicks: number;
  quorumTicks: number;
  /** The commit index at the last two quorum checks, the earlier one first. */
  checkedCommitIndexes: readonly [Index, Index];
  /** True if heartbeats must be sent with the next Ready. */
  heartbeatDue: boolean;
  transfer: Transfer | undefined;
  /** Bytes of entries that are in the log and not committed. */
  uncommittedBytes: number;
}

/**
 * A member's health for Raft. A `stalled` member has a slow or failing disk: it votes and
 * acknowledges entries, but never campaigns. A `quarantined` member had a damaged log: it does not
 * vote either, because it may have lost entries that it once acknowledged.
 */
export type RaftHealth = 'healthy' | 'stalled' | 'quarantined';

export type Phase = Follower | PreCandidate | Candidate | Leader;
export type Role = Phase['role'];

export interface ConsensusState {
  readonly self: MemberId;
  readonly options: RaftOptions;
  readonly log: RaftLog;
  readonly unstable: Unstable;
  readonly configurations: ConfigurationHistory;
  readonly outbox: Outbox;
  readonly forwarded: ForwardedReads;
  term: Term;
  votedFor: MemberId | undefined;
  /**
   * The current leader. It is cleared when the term changes or the leader times out (build rule
   * R24).
   */
  leader: MemberId | undefined;
  phase: Phase;
  health: RaftHealth;
  /** The highest index known to be stored on a quorum, capped at the end of the local log. */
  commitIndex: Index;
  /**
   * The leader has announced that entries up to this index are committed once they are durable on
   * this member.
   */
  announcedCommitIndex: Index;
  /** The last committed index that was handed to the driver to apply. */
  deliveredIndex: Index;
  /** The last index that the state machine has reported as applied. */
  appliedIndex: Index;
  /** The ticks since this member last heard from the leader, campaigned or voted. */
  electionTicks: number;
  /**
   * The randomized election timeout. It is redrawn on each reset, so that two members rarely
   * campaign together (thesis 3.4).
   */
  electionTimeout: number;
  /**
   * True if the leader closed its connection and reconnecting failed. This member then grants votes
   * without waiting for the election timeout.
   */
  leaderLost: boolean;
  /**
   * The ticks left until this member starts an early election because the leader is known to be
   * down. Undefined if none is scheduled.
   */
  fastCampaignTicks: number | undefined;
  /**
   * The term in which this member last started an early election because the leader was down. Only
   * one is allowed per term.
   */
  fastCampaignTerm: Term | undefined;
  /**
   * A pre-vote request that was ignored because the leader still seemed alive. It is processed if
   * the leader turns out to be down.
   */
  ignoredRequest: VoteRequest | undefined;
  /** The snapshot that is being fetched. Appends are ignored until it is installed. */
  installing: SnapshotInstallRequest | undefined;
  /** The proof that the log has forked. No message is processed once it is set. */
  forkReason: string | undefined;
}

export function createState(options: RaftOptions): ConsensusState {
  const { hardState, snapshot, runs, appliedIndex } = options.initial;
  const log = new RaftLog(snapshot, runs);
  assert(
    appliedIndex >= snapshot.index && appliedIndex <= log.lastIndex,
    'the applied index must be within the log',
  );
  const state: ConsensusState = {
    self: options.self,
    options,
    log,
    unstable: new Unstable(log.lastIndex, hardState),
    configurations: buildConfigurationHistory(snapshot, runs),
    outbox: new Outbox(),
    forwarded: new ForwardedReads(options.random),
    term: hardState.term,
    votedFor: hardState.votedFor,
    leader: undefined,
    phase: { role: 'follower' },
    health: 'healthy',
    commitIndex: asIndex(Math.min(log.lastIndex, Math.max(hardState.commitIndex, appliedIndex))),
    announcedCommitIndex: NO_INDEX,
    deliveredIndex: appliedIndex,
    appliedIndex,
    electionTicks: 0,
    electionTimeout: 0,
    leaderLost: false,
    fastCampaignTicks: undefined,
    fastCampaignTerm: undefined,
    ignoredRequest: undefined,
    installing: undefined,
    forkReason: undefined,
  };
  // A fetched snapshot is stored before its term, so a crash can leave the stored term behind. No
  // vote was sent in the later term, because a vote is sent only once it is durable.
  if (snapshot.term > state.term) startTerm(state, snapshot.term, undefined);
  assert(log.lastTerm <= state.term, 'no log entry may have a term above the current term');
  resetElectionTimer(state);
  return state;
}

function buildConfigurationHistory(
  snapshot: SnapshotMeta,
  batches: readonly LogBatch[],
): ConfigurationHistory {
  const history = new ConfigurationHistory(snapshot.index, snapshot.configuration);
  for (const logBatch of batches) history.append(logBatch);
  return history;
}

export function resetElectionTimer(state: ConsensusState): void {
  const { random, electionTicksMin, electionTicksMax } = state.options;
  state.electionTicks = 0;
  state.electionTimeout = electionTicksMin + random.below(electionTicksMax - electionTicksMin + 1);
}

/**
 * Makes this member a follower. If `term` is the current term, a campaign or leadership ends and
 * the vote is kept.
 */
export function becomeFollower(
  state: ConsensusState,
  term: Term,
  leader: MemberId | undefined,
): void {
  assert(term >= state.term, 'the term must not decrease');
  if (term > state.term) startTerm(state, term, undefined);
  changePhase(state, { role: 'follower' }, leader);
}

export function startTerm(state: ConsensusState, term: Term, votedFor: MemberId | undefined): void {
  state.term = term;
  state.votedFor = votedFor;
  state.outbox.dropPendingAcks();
}

/**
 * Switches role. This resets the known leader and the election timer, and fails all pending reads.
 */
export function changePhase(
  state: ConsensusState,
  phase: Phase,
  leader: MemberId | undefined,
): void {
  failReads(state);
  state.phase = phase;
  state.leader = leader;
  state.leaderLost = false;
  state.fastCampaignTicks = undefined;
  state.ignoredRequest = undefined;
  resetElectionTimer(state);
}

function failReads(state: ConsensusState): void {
  const { outbox, phase } = state;
  outbox.failReads(state.forwarded.takeAll());
  if (phase.role !== 'leader') return;
  for (const ticket of phase.reads.takeAll()) {
    if (ticket.from === undefined) outbox.failReads([ticket.id]);
  }
}

/**
 * Handles a message from the current term's leader. There is one leader per term, so a candidate
 * becomes a follower.
 */
export function onLeaderMessage(state: ConsensusState, leader: MemberId): void {
  if (state.phase.role !== 'follower' || state.leader !== leader) {
    becomeFollower(state, state.term, leader);
    return;
  }
  state.electionTicks = 0;
  state.leaderLost = false;
  state.fastCampaignTicks = undefined;
  state.ignoredRequest = undefined;
}

/**
 * Returns whether this member may start an election. Learners, unhealthy members and members that
 * are fetching a snapshot never do. A member that is being removed may campaign until its removal
 * is committed, because it can be the only one with a long enough log (thesis 4.2.2).
 */
export function mayCampaign(state: ConsensusState): boolean {
  const { configurations, commitIndex, health, installing, self } = state;
  if (health !== 'healthy' || installing !== undefined) return false;
  return configurations.mayBeVoter(self, commitIndex);
}

/**
 * Appends a batch to the log. All appends go through here, so that the configuration history stays
 * in sync.
 */
export function appendBatch(state: ConsensusState, logBatch: LogBatch): void {
  state.log.append(logBatch);
  state.configurations.append(logBatch);
}

export function truncateLog(state: ConsensusState, from: Index): void {
  assert(from > state.commitIndex, 'committed entries must never be truncated');
  state.log.truncate(from);
  state.configurations.truncate(from);
  state.unstable.onTruncated(from);
  // Forget the commit index that the leader announced if that entry was truncated. The announcement
  // does not make the remaining entries committed, because they may be from an earlier term.
  if (from <= state.announcedCommitIndex) state.announcedCommitIndex = NO_INDEX;
}

/** Advances the commit index. It never decreases and never exceeds the last log index. */
export function commitTo(state: ConsensusState, index: Index): void {
  const to = asIndex(Math.min(index, state.log.lastIndex));
  if (to > state.commitIndex) state.commitIndex = to;
}

export interface RaftLimits {
  readonly appendBytesMax: number;
  readonly inflightAppendsMax: number;
  readonly inflightBytesMax: number;
  readonly uncommittedBytesMax: number;
}

export interface InitialState {
  readonly hardState: HardState;
  /**
   * The snapshot after which the stored log begins, with the membership configuration at that
   * point. In a new cluster it has index 0, term 0 and the initial members.
   */
  readonly snapshot: SnapshotMeta;
  /** The durable log batches after the trim point. */
  readonly runs: readonly LogBatch[];
  /**
   * The last index that the state machine has already applied. `Ready.committed` starts after it.
   */
  readonly appliedIndex: Index;
}

/**
 * The options from which a `Raft` is created. Ticks are abstract. At the usual 15 ms per tick, the
 * defaults give a heartbeat every 105 ms and an election timeout of 450–750 ms.
 */
export interface RaftOptions {
  readonly self: MemberId;
  readonly random: Random;
  readonly heartbeatTicks: number;
  /**
   * The minimum election timeout. It is also the duration of leader stickiness and the interval of
   * the leader's quorum check.
   */
  readonly electionTicksMin: number;
  readonly electionTicksMax: number;
  readonly limits: RaftLimits;
  readonly initial: InitialState;
}

/** The default limits for Raft appends, in-flight windows and uncommitted entries. */
export const RAFT_LIMITS_DEFAULT: RaftLimits = {
  appendBytesMax: RAFT_APPEND_BYTES_MAX,
  inflightAppendsMax: RAFT_INFLIGHT_APPENDS_MAX,
  inflightBytesMax: RAFT_INFLIGHT_BYTES_MAX,
  uncommittedBytesMax: RAFT_UNCOMMITTED_BYTES_MAX,
};

export interface ConfirmedRead {
  readonly id: number;
  readonly index: Index;
  /** The leader's last log index when it confirmed the read. A barrier read waits for it. */
  readonly lastIndex: Index;
}

export interface SnapshotInstallRequest {
  /** The member to fetch the snapshot from. */
  readonly from: MemberId;
  /** The oldest acceptable snapshot. The fetched one may be newer. */
  readonly snapshot: SnapshotMeta;
}

/** The output that Raft has produced since the last Ready. */
export interface OutboxContents {
  /**
   * Messages to send immediately. A leader's appends are sent in parallel with its own disk write.
   */
  readonly send: readonly RaftMessage[];
  /** Messages to send only after `write` and all earlier writes are durable. */
  readonly sendAfterPersist: readonly RaftMessage[];
  /** Confirmed reads, each to be served once its index is applied. */
  readonly reads: readonly ConfirmedRead[];
  /** The ids of failed reads. Retry each under a new id. */
  readonly readsFailed: readonly number[];
  readonly install: SnapshotInstallRequest | undefined;
}

/** Buffers Raft's output until `takeReady` collects it. */
class Outbox {
  #send: RaftMessage[] = [];
  #afterPersist: RaftMessage[] = [];
  #reads: ConfirmedRead[] = [];
  #readsFailed: number[] = [];
  #install: SnapshotInstallRequest | undefined;

  send(message: RaftMessage): void {
    this.#send.push(message);
  }

  /** Queues a message that must not be sent before this member's own state is durable. */
  sendAfterPersist(message: RaftMessage): void {
    const last = this.#afterPersist.at(-1);
    if (last !== undefined && message.type === 'appendResponse' && supersedes(message, last)) {
      this.#afterPersist.pop();
    }
    this.#afterPersist.push(message);
  }

  /**
   * Drops the messages that wait for durability when the term ends, because they may acknowledge
   * entries that are replaced before being written.
   */
  dropPendingAcks(): void {
    this.#afterPersist = [];
  }

  confirmReads(ids: readonly number[], { index, lastIndex }: Omit<ConfirmedRead, 'id'>): void {
    for (const id of ids) this.#reads.push({ id, index, lastIndex });
  }

  failReads(ids: readonly number[]): void {
    for (const id of ids) this.#readsFailed.push(id);
  }

  install(request: SnapshotInstallRequest): void {
    this.#install = request;
  }

  get isEmpty(): boolean {
    return (
      this.#send.length === 0 &&
      this.#afterPersist.length === 0 &&
      this.#reads.length === 0 &&
      this.#readsFailed.length === 0 &&
      this.#install === undefined
    );
  }

  take(): OutboxContents {
    const contents = {
      send: this.#send,
      sendAfterPersist: this.#afterPersist,
      reads: this.#reads,
      readsFailed: this.#readsFailed,
      install: this.#install,
    };
    this.#send = [];
    this.#afterPersist = [];
    this.#reads = [];
    this.#readsFailed = [];
    this.#install = undefined;
    return contents;
  }
}

/**
 * Returns whether a new append acknowledgement makes the previously queued one redundant, because
 * it covers at least the same log index and ReadIndex round.
 */
function supersedes(next: AppendResponse, last: RaftMessage): boolean {
  return (
    last.type === 'appendResponse' &&
    next.accepted &&
    last.accepted &&
    last.to === next.to &&
    last.term === next.term &&
    last.index <= next.index &&
    last.round <= next.round
  );
}
