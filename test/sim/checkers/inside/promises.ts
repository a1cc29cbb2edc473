/**
 * Checks that a member persists its state before it sends a message that depends on it (I6). This
 * applies to a granted vote, and to the entries that an append response acknowledges.
 */

import type { PeerMessage } from '../../../../src/model/peer-messages.js';
import type {
  AppendResponse,
  RaftMessage,
  VoteResponse,
} from '../../../../src/model/raft-messages.js';
import type { Problem } from '../../parts.js';
import type { MemberLog } from './member-log.js';

export class Promises {
  readonly #name: string;
  readonly #log: Pick<MemberLog, 'durable' | 'votes' | 'term'>;
  readonly #problem: Problem;
  /** The candidate that the member voted for in each term, across all restarts. */
  readonly #given = new Map<number, string>();

  constructor(name: string, log: Pick<MemberLog, 'durable' | 'votes' | 'term'>, problem: Problem) {
    this.#name = name;
    this.#log = log;
    this.#problem = problem;
  }

  /**
   * Checks outgoing messages. Returns true if any of them grants a vote or acknowledges entries.
   */
  sending(messages: readonly PeerMessage[]): boolean {
    let isPromise = false;
    for (const message of messages)
      if (message.type === 'raft') isPromise = this.#send(message.message) || isPromise;
    return isPromise;
  }

  #send(message: RaftMessage): boolean {
    if (message.type === 'voteResponse') return this.#vote(message);
    return message.type === 'appendResponse' && this.#answer(message);
  }

  #vote({ pre, granted, term, to }: VoteResponse): boolean {
    if (pre || !granted) return false;
    const before = this.#given.get(term) ?? to;
    this.#given.set(term, before);
    if (before !== to) this.#problem(`I6: ${this.#name} voted twice in term ${term}`);
    // A durable later term is sufficient too, because the member can then never vote in this term
    // again.
    if (this.#log.votes.get(term) !== to && this.#log.term <= term)
      this.#problem(`I6: ${this.#name} gave its vote in term ${term}, and it is not durable`);
    return true;
  }

  #answer({ accepted, index }: AppendResponse): boolean {
    const { last } = this.#log.durable;
    if (accepted && index > last)
      this.#problem(`I6: ${this.#name} said that it has ${index}, and durable is ${last}`);
    return accepted;
  }
}
