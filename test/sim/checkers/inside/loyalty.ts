/**
 * A member that hears its leader does not campaign, gives no vote to another, and no word that it would (R10): only its silence, the loss
 * of its connection, or an order of the leader itself ends that. What is asked of a member just then is remembered, and
 * must not be answered with yes.
 */

import type {
  RaftMessage,
  VoteRequest,
  VoteResponse,
} from '../../../../src/model/raft-messages.js';
import type { Raft } from '../../../../src/raft/raft.js';
import type { Problem } from '../../parts.js';

export interface LoyalMember {
  readonly name: string;
  /** undefined while it is down. */
  raft(): Raft | undefined;
  /** By its own clock. */
  nowMs(): number;
  /** Silence for less than this never ends loyalty. */
  readonly loyalMs: number;
}

const TURN_MS = 1;

interface Heard {
  readonly leader: string;
  readonly term: number;
  readonly atMs: number;
}

const OF_A_LEADER: ReadonlySet<RaftMessage['type']> = new Set<RaftMessage['type']>([
  'append',
  'heartbeat',
  'installSnapshot',
]);

export class Loyalty {
  readonly #member: LoyalMember;
  readonly #problem: Problem;
  #life: Raft | undefined;
  #heard: Heard | undefined;
  /** What was asked while it was loyal, and what was asked at another time: an answer may leave later. */
  readonly #refused = new Set<string>();
  readonly #allowed = new Set<string>();

  constructor(member: LoyalMember, problem: Problem) {
    this.#member = member;
    this.#problem = problem;
  }

  receiving(message: RaftMessage): void {
    const raft = this.#current();
    if (raft === undefined) return;
    if (message.type === 'voteRequest') this.#asked(raft, message);
    if (!OF_A_LEADER.has(message.type) || message.term < raft.term) return;
    // Who has led its own removal is heeded no more.
    if (raft.committedConfiguration.removed?.includes(message.from)) return;
    this.#heard = { leader: message.from, term: message.term, atMs: this.#member.nowMs() };
  }

  peerDown(peer: string): void {
    if (peer !== this.#current()?.leader) return;
    this.#heard = undefined;
    for (const key of this.#refused) this.#allowed.add(key);
  }

  sending(message: RaftMessage): void {
    if (message.type === 'voteRequest') this.#campaigns(message);
    if (message.type !== 'voteResponse' || !message.granted) return;
    this.#current();
    const key = keyOf(message, message.to);
    if (!this.#refused.has(key) || this.#allowed.has(key)) return;
    const { from, to, term, pre } = message;
    const what = pre ? 'would vote' : 'votes';
    this.#problem(`R10: ${from} ${what} for ${to} in term ${term}, and hears its leader`);
  }

  /** What reached it in this very turn came after it had decided. */
  #campaigns({ from, term, transfer }: VoteRequest): void {
    const raft = this.#current();
    const heard = this.#heard;
    if (raft === undefined || heard === undefined || heard.term !== raft.term || transfer) return;
    // It stood for this very term, waited for its own vote to be on disk, and lost meanwhile: that disturbs nobody.
    if (term <= heard.term) return;
    const silentMs = this.#member.nowMs() - heard.atMs;
    if (silentMs <= TURN_MS || silentMs >= this.#member.loyalMs) return;
    this.#problem(`R10: ${from} campaigns for term ${term}, and hears its leader`);
  }

  /** What an earlier life heard counts for nothing. */
  #current(): Raft | undefined {
    const raft = this.#member.raft();
    if (raft !== this.#life) {
      this.#heard = undefined;
      this.#refused.clear();
      this.#allowed.clear();
    }
    this.#life = raft;
    return raft;
  }

  #asked(raft: Raft, request: VoteRequest): void {
    const key = keyOf(request, request.from);
    const isForbidden = request.term > raft.term && !request.transfer && this.#isLoyal(raft);
    if (isForbidden) this.#refused.add(key);
    else this.#allowed.add(key);
  }

  #isLoyal(raft: Raft): boolean {
    if (raft.role === 'leader') return true;
    const heard = this.#heard;
    if (heard === undefined || raft.leader !== heard.leader || raft.term !== heard.term)
      return false;
    return this.#member.nowMs() - heard.atMs < this.#member.loyalMs;
  }
}

function keyOf({ term, pre }: VoteRequest | VoteResponse, other: string): string {
  return `${other} ${term} ${pre}`;
}
