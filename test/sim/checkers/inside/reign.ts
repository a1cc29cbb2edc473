/**
 * Checks that a leader steps down when no quorum responds (P1, R10), and that it respects the limit
 * on in-flight appends (R23). It counts the heartbeat rounds and non-empty appends sent to each
 * peer since that peer last responded.
 */
import type { RaftMessage } from '../../../../src/model/raft-messages.js';
import type { Problem } from '../../parts.js';

export interface ReignLimits {
  /** Returns the other voters in the leader's current configuration. */
  others(): readonly string[];
  /**
   * Maximum number of unanswered heartbeat rounds: those in two quorum check intervals, plus those
   * that reads add.
   */
  readonly beatsMax: number;
  readonly appendsMax: number;
}

interface Unanswered {
  beats: number;
  appends: number;
}

export class Reign {
  readonly #name: string;
  readonly #limits: ReignLimits;
  readonly #problem: Problem;
  #term = 0;
  #others = '';
  readonly #peers = new Map<string, Unanswered>();

  constructor(name: string, limits: ReignLimits, problem: Problem) {
    this.#name = name;
    this.#limits = limits;
    this.#problem = problem;
  }

  sending(message: RaftMessage): void {
    const isBeat = message.type === 'heartbeat' && message.round > 0;
    const isAppend = message.type === 'append';
    if (!isBeat && !isAppend) return;
    const { to, term } = message;
    if (term !== this.#term) this.#peers.clear();
    this.#term = term;
    const peer = this.#peers.get(to) ?? { beats: 0, appends: 0 };
    this.#peers.set(to, peer);
    if (isBeat) this.#beat(peer);
    else if (isAppend && message.runs.length > 0) this.#append(peer, to);
  }

  receiving(message: RaftMessage): void {
    if (message.type === 'appendResponse' || message.type === 'heartbeatResponse')
      this.#answered(message.from);
  }

  /**
   * Resets the append count of a peer that went down, because its in-flight appends may be lost and
   * are sent again.
   */
  peerDown(peer: string): void {
    const unanswered = this.#peers.get(peer);
    if (unanswered !== undefined) unanswered.appends = 0;
  }

  #answered(from: string): void {
    const peer = this.#peers.get(from);
    if (peer === undefined) return;
    peer.beats = 0;
    peer.appends = 0;
  }

  #beat(peer: Unanswered): void {
    peer.beats++;
    const others = this.#limits.others();
    // The voters have changed. Reset the counts, because the leader uses the previous voters until
    // its next quorum check.
    if (others.join() !== this.#others) for (const one of this.#peers.values()) one.beats = 0;
    this.#others = others.join();
    const beats = others.map((id) => this.#peers.get(id)?.beats ?? 0).sort((a, b) => a - b);
    // Number of peers that form a quorum together with the leader.
    const needed = Math.ceil(others.length / 2);
    if (needed === 0 || beats[needed - 1]! <= this.#limits.beatsMax) return;
    this.#problem(`P1: ${this.#name} leads in term ${this.#term}, and no quorum answers it`);
    this.#peers.clear();
  }

  #append(peer: Unanswered, to: string): void {
    peer.appends++;
    if (peer.appends <= this.#limits.appendsMax) return;
    const count = `${peer.appends} appends, ${this.#limits.appendsMax} at most`;
    this.#problem(`R23: ${this.#name} has sent ${to} without an answer: ${count}`);
    peer.appends = 0;
  }
}
