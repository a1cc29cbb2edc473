/**
 * Linearizable reads with ReadIndex (Raft thesis 6.4). The leader records its commit index, then
 * confirms that it is still the leader with a numbered round of heartbeats. One round is in flight
 * at a time, and reads that arrive meanwhile wait for the next. A follower batches many reads into
 * one request to the leader, under an id that is never reused (build rule R8).
 */

import type { Random } from '../../common/lib/environment.js';
import type { Index, MemberId } from '../../common/model/id-types.js';
import { RAFT_FORWARDED_READS_MAX, RAFT_READS_PENDING_MAX } from './limits.js';

/** A pending read. `from` is the requesting follower, or undefined for the leader's own reads. */
export interface ReadTicket {
  readonly from: MemberId | undefined;
  readonly id: number;
}

interface Round {
  readonly number: number;
  readonly index: Index;
  readonly tickets: readonly ReadTicket[];
}

/**
 * The leader's side of ReadIndex: batches reads and confirms leadership for each batch with a round
 * of heartbeats. A new object is created each time this member becomes leader.
 */
export class ReadRounds {
  /**
   * The number of the latest leadership confirmation round for ReadIndex. Numbers start at 1,
   * because 0 in a message means that no round is acknowledged.
   */
  #latestRound = 1;
  #inflight: Round | undefined;
  #waiting: ReadTicket[] = [];

  /**
   * The number of the latest leadership confirmation round for ReadIndex. It is sent with every
   * append and heartbeat, and followers echo it.
   */
  get latestRound(): number {
    return this.#latestRound;
  }

  get isInFlight(): boolean {
    return this.#inflight !== undefined;
  }

  /** Queues a read for the next round. Returns false if the queue is full. */
  add(ticket: ReadTicket): boolean {
    if (this.#waiting.length >= RAFT_READS_PENDING_MAX) return false;
    this.#waiting.push(ticket);
    return true;
  }

  /**
   * Starts a round if reads are waiting and none is in flight. Returns true if heartbeats must be
   * sent.
   */
  begin(commitIndex: Index): boolean {
    if (this.#inflight !== undefined || this.#waiting.length === 0) return false;
    this.#latestRound += 1;
    this.#inflight = { number: this.#latestRound, index: commitIndex, tickets: this.#waiting };
    this.#waiting = [];
    return true;
  }

  /** Removes and returns the in-flight round if a quorum has confirmed it. */
  takeConfirmed(quorumRound: number): Round | undefined {
    const round = this.#inflight;
    if (round === undefined || round.number > quorumRound) return undefined;
    this.#inflight = undefined;
    return round;
  }

  takeAll(): ReadTicket[] {
    const tickets = [...(this.#inflight?.tickets ?? []), ...this.#waiting];
    this.#inflight = undefined;
    this.#waiting = [];
    return tickets;
  }
}

/** Reads that share one ReadIndex request to the leader. */
interface ReadBatch {
  readonly ids: readonly number[];
  /**
   * The ids of all ReadIndex requests sent for this batch, including retries. A response to any of
   * them is valid, because each was sent after the batch's reads arrived.
   */
  readonly requestIds: number[];
  /** The number of ticks since this batch's ReadIndex request was last sent. */
  ticks: number;
  isOverdue: boolean;
}

/** The follower's side of ReadIndex: reads that are forwarded to the leader of the current term. */
export class ForwardedReads {
  #waiting: number[] = [];
  /** The in-flight batches, at most RAFT_FORWARDED_READS_MAX. */
  #inflight: ReadBatch[] = [];
  /**
   * The last request id. It starts at a random value, so that a response sent before a restart
   * cannot match a new request.
   */
  #lastRequestId: number;

  constructor(random: Random) {
    this.#lastRequestId = random.below(2 ** 31) * 2 ** 21;
  }

  get isInFlight(): boolean {
    return this.#inflight.length > 0;
  }

  /** Queues a read. Returns false if the queue is full. */
  add(id: number): boolean {
    if (this.#waiting.length >= RAFT_READS_PENDING_MAX) return false;
    this.#waiting.push(id);
    return true;
  }

  /**
   * Returns the id of the next request to send, if any: a retry of an overdue batch, or else a
   * batch of all new reads.
   */
  nextRequestId(): number | undefined {
    const batch = this.#inflight.find(({ isOverdue }) => isOverdue) ?? this.#startBatch();
    if (batch === undefined) return undefined;
    this.#lastRequestId += 1;
    batch.requestIds.push(this.#lastRequestId);
    batch.isOverdue = false;
    batch.ticks = 0;
    return this.#lastRequestId;
  }

  takeResolved(requestId: number): readonly number[] {
    const resolvedBatch = this.#inflight.find(({ requestIds }) => requestIds.includes(requestId));
    if (resolvedBatch === undefined) return [];
    this.#inflight = this.#inflight.filter((batch) => batch !== resolvedBatch);
    return resolvedBatch.ids;
  }

  /** Marks unanswered batches for retry after `retryTicks`, with exponential backoff. */
  tick(retryTicks: number): void {
    for (const batch of this.#inflight) {
      batch.ticks += 1;
      batch.isOverdue ||= batch.ticks >= retryTicks * 2 ** (batch.requestIds.length - 1);
    }
  }

  takeAll(): number[] {
    const ids = this.#inflight.flatMap((batch) => batch.ids);
    ids.push(...this.#waiting);
    this.#inflight = [];
    this.#waiting = [];
    return ids;
  }

  #startBatch(): ReadBatch | undefined {
    const isFull = this.#inflight.length >= RAFT_FORWARDED_READS_MAX;
    if (isFull || this.#waiting.length === 0) return undefined;
    const batch: ReadBatch = { ids: this.#waiting, requestIds: [], ticks: 0, isOverdue: false };
    this.#waiting = [];
    this.#inflight.push(batch);
    return batch;
  }
}
