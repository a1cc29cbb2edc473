/**
 * The rounds of questions of one leader: when each was sent first, and which the others have answered. Each term begins
 * anew.
 */

import { quorumSize } from '../../../../src/model/membership.js';
import type { RaftMessage } from '../../../../src/model/raft-messages.js';

export class SeenRounds {
  term = 0;
  /** When it was first seen to lead. */
  ledFromMs = 0;
  readonly #begunAtMs = new Map<number, number>();
  readonly #answered = new Map<string, number>();
  #confirmedMs = Number.NEGATIVE_INFINITY;

  /** True when a leadership begins. */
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
   * When the last round was sent that a quorum has answered: a quorum of the voters that were in force at the time, so
   * this is asked with every answer. A lone voter answers itself at once.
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
