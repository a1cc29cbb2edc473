/**
 * Checks leader stickiness (R10). A member that is in contact with its leader must not campaign,
 * and must not grant a vote or pre-vote to another member. Only an election timeout, a lost
 * connection to the leader, or a leadership transfer ends that. Vote requests that arrive during
 * this time are recorded, and granting one is a violation.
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
  /** Returns the member's Raft instance, or undefined while the member is down. */
  raft(): Raft | undefined;
  /** Returns the current time on the member's own clock. */
  nowMs(): number;
  /**
   * Minimum time without contact from the leader before the member may vote for another candidate
   * or campaign.
   */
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
  /**
   * Vote requests that arrived while the member was in contact with its leader (must be rejected),
   * and at other times (may be granted). They are recorded because the response may be sent later.
   */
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
    // Ignore a leader that has committed its own removal, because members no longer follow it.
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

  /**
   * Checks a vote request that the member sends. A leader message from the same event-loop
   * iteration does not count, because it arrived after the decision to campaign.
   */
  #campaigns({ from, term, transfer }: VoteRequest): void {
    const raft = this.#current();
    const heard = this.#heard;
    if (raft === undefined || heard === undefined || heard.term !== raft.term || transfer) return;
    // The member campaigned for this same term and lost while its own vote was being persisted.
    // That late request disrupts no leader.
    if (term <= heard.term) return;
    const silentMs = this.#member.nowMs() - heard.atMs;
    if (silentMs <= TURN_MS || silentMs >= this.#member.loyalMs) return;
    this.#problem(`R10: ${from} campaigns for term ${term}, and hears its leader`);
  }

  /**
   * Returns the member's current Raft instance, and resets the recorded state if the member has
   * restarted.
   */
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
