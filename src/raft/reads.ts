/**
 * Linearizable reads (thesis 6.4) by positions. The leader numbers its rounds within a term; a round takes
 * the commit index *before* it is sent out, and every answer that carries its number or a higher one
 * confirms it. One round is under way, what arrives meanwhile forms the next. A follower asks the leader,
 * many reads under a number that is never used twice (build rule R8).
 */

import type { Random } from '../lib/environment.js';
import type { Index, MemberId } from '../model/ids.js';
import { RAFT_FORWARDED_READS_MAX, RAFT_READS_PENDING_MAX } from '../model/limits.js';

/** `from` is unset for this member's own reads. */
export interface ReadTicket {
  readonly from: MemberId | undefined;
  readonly id: number;
}

interface Round {
  readonly number: number;
  readonly index: Index;
  readonly tickets: readonly ReadTicket[];
}

/** The leader's side. Lives and dies with one leadership. */
export class ReadRounds {
  /** Rounds begin at 1: 0 on a message means that no answer is wanted. */
  #begun = 1;
  #underWay: Round | undefined;
  #waiting: ReadTicket[] = [];

  /** Highest round begun; goes out with every append and heartbeat. */
  get begun(): number {
    return this.#begun;
  }

  /** False when there is no room. */
  add(ticket: ReadTicket): boolean {
    if (this.#waiting.length >= RAFT_READS_PENDING_MAX) return false;
    this.#waiting.push(ticket);
    return true;
  }

  /** Begins a round when there is cause and none is under way. True means: heartbeats must go out. */
  begin(commitIndex: Index): boolean {
    if (this.#underWay !== undefined || this.#waiting.length === 0) return false;
    this.#begun += 1;
    this.#underWay = { number: this.#begun, index: commitIndex, tickets: this.#waiting };
    this.#waiting = [];
    return true;
  }

  /** The round under way, if a quorum has confirmed it. */
  takeConfirmed(quorumRound: number): Round | undefined {
    const round = this.#underWay;
    if (round === undefined || round.number > quorumRound) return undefined;
    this.#underWay = undefined;
    return round;
  }

  takeAll(): ReadTicket[] {
    const tickets = [...(this.#underWay?.tickets ?? []), ...this.#waiting];
    this.#underWay = undefined;
    this.#waiting = [];
    return tickets;
  }
}

/** Reads that are asked for together. */
interface Batch {
  readonly ids: readonly number[];
  /** All under which it was asked: whichever is answered, the answer was given after the reads were there. */
  readonly numbers: number[];
  /** Since it was asked last. */
  ticks: number;
  isOverdue: boolean;
}

/** Everyone else's side: reads on their way to the leader of the current term. */
export class ForwardedReads {
  #waiting: number[] = [];
  /** A handful. */
  #underWay: Batch[] = [];
  /** Starts at a random place: an answer to this member's life before a restart must not fit. */
  #lastNumber: number;

  constructor(random: Random) {
    this.#lastNumber = random.below(2 ** 31) * 2 ** 21;
  }

  /** False when there is no room. */
  add(id: number): boolean {
    if (this.#waiting.length >= RAFT_READS_PENDING_MAX) return false;
    this.#waiting.push(id);
    return true;
  }

  /** The number under which reads are asked for now: those that waited longest, or all new ones. */
  maybeAttempt(): number | undefined {
    const batch = this.#underWay.find(({ isOverdue }) => isOverdue) ?? this.#next();
    if (batch === undefined) return undefined;
    this.#lastNumber += 1;
    batch.numbers.push(this.#lastNumber);
    batch.isOverdue = false;
    batch.ticks = 0;
    return this.#lastNumber;
  }

  takeAnswered(number: number): readonly number[] {
    const answered = this.#underWay.find(({ numbers }) => numbers.includes(number));
    if (answered === undefined) return [];
    this.#underWay = this.#underWay.filter((batch) => batch !== answered);
    return answered.ids;
  }

  /** What is not answered for so long is asked again, each time after twice as long. */
  tick(retryTicks: number): void {
    for (const batch of this.#underWay) {
      batch.ticks += 1;
      batch.isOverdue ||= batch.ticks >= retryTicks * 2 ** (batch.numbers.length - 1);
    }
  }

  takeAll(): number[] {
    const ids = this.#underWay.flatMap((batch) => batch.ids);
    ids.push(...this.#waiting);
    this.#underWay = [];
    this.#waiting = [];
    return ids;
  }

  #next(): Batch | undefined {
    const isFull = this.#underWay.length >= RAFT_FORWARDED_READS_MAX;
    if (isFull || this.#waiting.length === 0) return undefined;
    const batch: Batch = { ids: this.#waiting, numbers: [], ticks: 0, isOverdue: false };
    this.#waiting = [];
    this.#underWay.push(batch);
    return batch;
  }
}
