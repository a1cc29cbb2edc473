/**
 * Tracks a leader's heartbeat rounds: when each round was first sent, and the latest round that
 * each peer has acknowledged. The state is reset for every term.
 */

import { quorumSize } from '../../../../src/common/model/membership.js';
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';

export class HeartbeatRoundTracker {
  term = 0;
  /** When the member was first observed as leader in this term. */
  leaderSinceMs = 0;
  readonly #sentAtMsByRound = new Map<number, number>();
  readonly #ackedRoundByPeer = new Map<string, number>();
  #confirmedMs = Number.NEGATIVE_INFINITY;

  /** Records that the member is leader in `term`. Returns true if that term is new. */
  recordLeadership(term: number, nowMs: number): boolean {
    if (term === this.term) return false;
    this.term = term;
    this.leaderSinceMs = nowMs;
    this.#sentAtMsByRound.clear();
    this.#ackedRoundByPeer.clear();
    this.#confirmedMs = Number.NEGATIVE_INFINITY;
    return true;
  }

  recordRoundSent(round: number, nowMs: number): void {
    if (!this.#sentAtMsByRound.has(round)) this.#sentAtMsByRound.set(round, nowMs);
  }

  recordResponse(message: RaftMessage): void {
    const isResponse = message.type === 'appendResponse' || message.type === 'heartbeatResponse';
    if (!isResponse || message.term !== this.term) return;
    const previousRound = this.#ackedRoundByPeer.get(message.from) ?? 0;
    this.#ackedRoundByPeer.set(message.from, Math.max(previousRound, message.round));
  }

  /**
   * Returns the send time of the latest round that a quorum has acknowledged. The quorum is that of
   * the voters at the time of each response, so call this after every response. A sole voter
   * confirms itself immediately.
   */
  confirmedMs(voters: readonly string[], self: string, nowMs: number): number {
    const others = voters.filter((id) => id !== self);
    const rounds = others.map((id) => this.#ackedRoundByPeer.get(id) ?? 0).sort((a, b) => b - a);
    const peersForQuorum = quorumSize(voters.length) - (voters.length - others.length);
    const sentAtMs =
      peersForQuorum === 0 ? nowMs : this.#sentAtMsByRound.get(rounds[peersForQuorum - 1] ?? 0);
    this.#confirmedMs = Math.max(this.#confirmedMs, sentAtMs ?? Number.NEGATIVE_INFINITY);
    return this.#confirmedMs;
  }
}
