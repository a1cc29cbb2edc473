/**
 * Checks that a member persists its state before it sends a message that depends on it (I6). This
 * applies to a granted vote, and to the entries that an append response acknowledges.
 */

import type { PeerMessage } from '../../../../src/common/model/peer-messages.js';
import type {
  AppendResponse,
  RaftMessage,
  VoteResponse,
} from '../../../../src/common/model/raft-messages.js';
import type { ReportViolation } from '../../interfaces.js';
import type { MemberLog } from './member-log.js';

export class PersistBeforeSendChecker {
  readonly #name: string;
  readonly #log: Pick<MemberLog, 'durable' | 'votes' | 'term'>;
  readonly #reportViolation: ReportViolation;
  /** The candidate that the member voted for in each term, across all restarts. */
  readonly #grantedVotes = new Map<number, string>();

  constructor(
    name: string,
    log: Pick<MemberLog, 'durable' | 'votes' | 'term'>,
    reportViolation: ReportViolation,
  ) {
    this.#name = name;
    this.#log = log;
    this.#reportViolation = reportViolation;
  }

  /**
   * Checks outgoing messages. Returns true if any of them grants a vote or acknowledges entries.
   */
  sending(messages: readonly PeerMessage[]): boolean {
    let requiresDurability = false;
    for (const message of messages)
      if (message.type === 'raft')
        requiresDurability = this.#checkMessage(message.message) || requiresDurability;
    return requiresDurability;
  }

  #checkMessage(message: RaftMessage): boolean {
    if (message.type === 'voteResponse') return this.#checkVote(message);
    return message.type === 'appendResponse' && this.#checkAppendResponse(message);
  }

  #checkVote({ pre, granted, term, to }: VoteResponse): boolean {
    if (pre || !granted) return false;
    const firstCandidate = this.#grantedVotes.get(term) ?? to;
    this.#grantedVotes.set(term, firstCandidate);
    if (firstCandidate !== to)
      this.#reportViolation(`I6: ${this.#name} voted twice in term ${term}`);
    // A durable later term is sufficient too, because the member can then never vote in this term
    // again.
    if (this.#log.votes.get(term) !== to && this.#log.term <= term)
      this.#reportViolation(
        `I6: ${this.#name} granted its vote in term ${term}, and it is not durable`,
      );
    return true;
  }

  #checkAppendResponse({ accepted, index }: AppendResponse): boolean {
    const { last } = this.#log.durable;
    if (accepted && index > last)
      this.#reportViolation(
        `I6: ${this.#name} acknowledged ${index}, but its durable index is ${last}`,
      );
    return accepted;
  }
}
