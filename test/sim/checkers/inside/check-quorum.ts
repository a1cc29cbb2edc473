/**
 * Checks that a leader steps down when no quorum responds (P1, R10), and that it respects the limit
 * on in-flight appends (R23). It counts the heartbeat rounds and non-empty appends sent to each
 * peer since that peer last responded.
 */
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';
import type { ReportViolation } from '../../interfaces.js';

export interface LeaderLimits {
  /** Returns the other voters in the leader's current configuration. */
  otherVoters(): readonly string[];
  /**
   * Maximum number of unanswered heartbeat rounds: those in two quorum check intervals, plus those
   * that reads add.
   */
  readonly heartbeatsMax: number;
  readonly appendsMax: number;
}

interface UnacknowledgedCounts {
  heartbeats: number;
  appends: number;
}

export class CheckQuorumChecker {
  readonly #name: string;
  readonly #limits: LeaderLimits;
  readonly #reportViolation: ReportViolation;
  #term = 0;
  #lastVoterKey = '';
  readonly #peers = new Map<string, UnacknowledgedCounts>();

  constructor(name: string, limits: LeaderLimits, reportViolation: ReportViolation) {
    this.#name = name;
    this.#limits = limits;
    this.#reportViolation = reportViolation;
  }

  sending(message: RaftMessage): void {
    const isHeartbeat = message.type === 'heartbeat' && message.round > 0;
    const isAppend = message.type === 'append';
    if (!isHeartbeat && !isAppend) return;
    const { to, term } = message;
    if (term !== this.#term) this.#peers.clear();
    this.#term = term;
    const peer = this.#peers.get(to) ?? { heartbeats: 0, appends: 0 };
    this.#peers.set(to, peer);
    if (isHeartbeat) this.#recordHeartbeat(peer);
    else if (isAppend && message.runs.length > 0) this.#recordAppend(peer, to);
  }

  receiving(message: RaftMessage): void {
    if (message.type === 'appendResponse' || message.type === 'heartbeatResponse')
      this.#recordResponse(message.from);
  }

  /**
   * Resets the append count of a peer that went down, because its in-flight appends may be lost and
   * are sent again.
   */
  peerDown(peer: string): void {
    const counts = this.#peers.get(peer);
    if (counts !== undefined) counts.appends = 0;
  }

  #recordResponse(from: string): void {
    const peer = this.#peers.get(from);
    if (peer === undefined) return;
    peer.heartbeats = 0;
    peer.appends = 0;
  }

  #recordHeartbeat(peer: UnacknowledgedCounts): void {
    peer.heartbeats++;
    const otherVoters = this.#limits.otherVoters();
    // The voters have changed. Reset the counts, because the leader uses the previous voters until
    // its next quorum check.
    if (otherVoters.join() !== this.#lastVoterKey)
      for (const peerCounts of this.#peers.values()) peerCounts.heartbeats = 0;
    this.#lastVoterKey = otherVoters.join();
    const heartbeats = otherVoters
      .map((id) => this.#peers.get(id)?.heartbeats ?? 0)
      .sort((a, b) => a - b);
    // Number of peers that form a quorum together with the leader.
    const peersForQuorum = Math.ceil(otherVoters.length / 2);
    if (peersForQuorum === 0 || heartbeats[peersForQuorum - 1]! <= this.#limits.heartbeatsMax)
      return;
    this.#reportViolation(
      `P1: ${this.#name} leads in term ${this.#term}, without responses from a quorum`,
    );
    this.#peers.clear();
  }

  #recordAppend(peer: UnacknowledgedCounts, to: string): void {
    peer.appends++;
    if (peer.appends <= this.#limits.appendsMax) return;
    const count = `${peer.appends} appends, ${this.#limits.appendsMax} at most`;
    this.#reportViolation(`R23: ${this.#name} has sent ${to} without a response: ${count}`);
    peer.appends = 0;
  }
}
