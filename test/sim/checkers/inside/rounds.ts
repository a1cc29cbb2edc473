/**
 * Tracks a leader's heartbeat rounds: when each round was first sent, and the latest round that
 * each peer has acknowledged. The state is reset for every term.
 */

import { quorumSize } from '../../../../src/model/membership.js';
import type { RaftMessage } from '../../../../src/model/raft-messages.js';

export class SeenRounds {
  term = 0;
  /** When the member was first observed as leader in this term. */
  ledFromMs = 0;
  readonly #begunAtMs = new Map<number, number>();
  readonly #answered = new Map<string, number>();
  #confirmedMs = Number.NEGATIVE_INFINITY;

  /** Records that the member is leader in `term`. Returns true if that term is new. */
  leads(term: number, nowMs: number): boolean {
    if (term === this.term) return false;
    this.term = term;
    this.ledFromMs = nowMs;
    this.#begunAtMs.clear();
    this.#answered.clear();
    this.#confirmedMs = Number.NEGATIVE_INFINITY;
    return true;
  }

  begun(round: number, nowMs: number): void {
    if (!this.#begunAtMs.has(round)) this.#begunAtMs.set(round, nowMs);
  }

  answered(message: RaftMessage): void {
    const isAnswer = message.type === 'appendResponse' || message.type === 'heartbeatResponse';
    if (!isAnswer || message.term !== this.term) return;
    const before = this.#answered.get(message.from) ?? 0;
    this.#answered.set(message.from, Math.max(before, message.round));
  }

  /**
   * Returns the send time of the latest round that a quorum has acknowledged. The quorum is that of
   * the voters at the time of each response, so call this after every response. A sole voter
   * confirms itself immediately.
   */
  confirmedMs(voters: readonly string[], self: string, nowMs: number): number {
    const others = voters.filter((id) => id !== self);
    const rounds = others.map((id) => this.#answered.get(id) ?? 0).sort((a, b) => b - a);
    const needed = quorumSize(voters.length) - (voters.length - others.length);
    const begunMs = needed === 0 ? nowMs : this.#begunAtMs.get(rounds[needed - 1] ?? 0);
    this.#confirmedMs = Math.max(this.#confirmedMs, begunMs ?? Number.NEGATIVE_INFINITY);
    return this.#confirmedMs;
  }
}
