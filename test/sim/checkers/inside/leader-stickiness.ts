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
} from '../../../../src/common/model/raft-messages.js';
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { ReportViolation } from '../../interfaces.js';

export interface StickinessTarget {
  readonly name: string;
  /** Returns the member's Raft instance, or undefined while the member is down. */
  raft(): Raft | undefined;
  /** Returns the current time on the member's own clock. */
  nowMs(): number;
  /**
   * Minimum time without contact from the leader before the member may vote for another candidate
   * or campaign.
   */
  readonly stickyMs: number;
}

const SAME_ITERATION_MS = 1;

interface LeaderContact {
  readonly leader: string;
  readonly term: number;
  readonly atMs: number;
}

const LEADER_MESSAGE_TYPES: ReadonlySet<RaftMessage['type']> = new Set<RaftMessage['type']>([
  'append',
  'heartbeat',
  'installSnapshot',
]);

export class LeaderStickinessChecker {
  readonly #member: StickinessTarget;
  readonly #reportViolation: ReportViolation;
  #currentRaft: Raft | undefined;
  #lastContact: LeaderContact | undefined;
  /**
   * Vote requests that arrived while the member was in contact with its leader (must be rejected),
   * and at other times (may be granted). They are recorded because the response may be sent later.
   */
  readonly #mustReject = new Set<string>();
  readonly #mayGrant = new Set<string>();
  /**
   * Recipients of a pre-vote that a leader message has ended. On a busy member, its requests are
   * sent much later, at the end of the event-loop iteration.
   */
  #preVoteRecipients = new Set<string>();

  constructor(member: StickinessTarget, reportViolation: ReportViolation) {
    this.#member = member;
    this.#reportViolation = reportViolation;
  }

  receiving(message: RaftMessage): void {
    const raft = this.#getRaft();
    if (raft === undefined) return;
    if (message.type === 'voteRequest') this.#recordVoteRequest(raft, message);
    if (!LEADER_MESSAGE_TYPES.has(message.type) || message.term < raft.term) return;
    // Ignore a leader that has committed its own removal, because members no longer follow it.
    if (raft.committedConfiguration.removed?.includes(message.from)) return;
    if (raft.role === 'preCandidate')
      this.#preVoteRecipients = new Set(raft.configuration.voters.map(({ id }) => id));
    this.#lastContact = { leader: message.from, term: message.term, atMs: this.#member.nowMs() };
  }

  peerDown(peer: string): void {
    if (peer !== this.#getRaft()?.leader) return;
    this.#lastContact = undefined;
    for (const key of this.#mustReject) this.#mayGrant.add(key);
  }

  sending(message: RaftMessage): void {
    if (message.type === 'voteRequest') this.#checkCampaign(message);
    if (message.type !== 'voteResponse' || !message.granted) return;
    this.#getRaft();
    const key = getVoteKey(message, message.to);
    if (!this.#mustReject.has(key) || this.#mayGrant.has(key)) return;
    const { from, to, term, pre } = message;
    const verb = pre ? 'would vote' : 'votes';
    this.#reportViolation(
      `R10: ${from} ${verb} for ${to} in term ${term} despite recent leader contact`,
    );
  }

  /**
   * Checks a vote request that the member sends. A leader message from the same event-loop
   * iteration does not count, because it arrived after the decision to campaign.
   */
  #checkCampaign({ from, to, term, transfer }: VoteRequest): void {
    if (this.#preVoteRecipients.delete(to)) return;
    const raft = this.#getRaft();
    const lastContact = this.#lastContact;
    if (
      raft === undefined ||
      lastContact === undefined ||
      lastContact.term !== raft.term ||
      transfer
    )
      return;
    // The member campaigned for this same term and lost while its own vote was being persisted.
    // That late request disrupts no leader.
    if (term <= lastContact.term) return;
    const sinceContactMs = this.#member.nowMs() - lastContact.atMs;
    if (sinceContactMs <= SAME_ITERATION_MS || sinceContactMs >= this.#member.stickyMs) return;
    this.#reportViolation(`R10: ${from} campaigns for term ${term} despite recent leader contact`);
  }

  /**
   * Returns the member's current Raft instance, and resets the recorded state if the member has
   * restarted.
   */
  #getRaft(): Raft | undefined {
    const raft = this.#member.raft();
    if (raft !== this.#currentRaft) {
      this.#lastContact = undefined;
      this.#mustReject.clear();
      this.#mayGrant.clear();
    }
    this.#currentRaft = raft;
    return raft;
  }

  #recordVoteRequest(raft: Raft, request: VoteRequest): void {
    const key = getVoteKey(request, request.from);
    const isForbidden =
      request.term > raft.term && !request.transfer && this.#hasRecentLeaderContact(raft);
    if (isForbidden) this.#mustReject.add(key);
    else this.#mayGrant.add(key);
  }

  #hasRecentLeaderContact(raft: Raft): boolean {
    if (raft.role === 'leader') return true;
    const lastContact = this.#lastContact;
    if (
      lastContact === undefined ||
      raft.leader !== lastContact.leader ||
      raft.term !== lastContact.term
    )
      return false;
    return this.#member.nowMs() - lastContact.atMs < this.#member.stickyMs;
  }
}

function getVoteKey({ term, pre }: VoteRequest | VoteResponse, candidate: string): string {
  return `${candidate} ${term} ${pre}`;
}
