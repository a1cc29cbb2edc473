/**
 * Checks Raft protocol rules beyond log safety. Members stay with a leader that they are in contact
 * with, a leader steps down without a quorum, and it expires sessions only after a quorum has
 * confirmed it. The checker observes each member's messages and log writes in order.
 */

import { asSessionId } from '../../../../src/model/ids.js';
import type { PeerMessage } from '../../../../src/model/peer-messages.js';
import type { RaftMessage } from '../../../../src/model/raft-messages.js';
import type { RecoveredLog } from '../../../../src/storage/wal.js';
import { RATE_ERROR } from '../../clock.js';
import type { Problem, SimCluster, StepCheck } from '../../parts.js';
import type { SimMember } from '../../sim-member.js';
import { SessionExpiryChecker } from './confirmed-ends.js';
import { Loyalty } from './loyalty.js';
import { Reign, type ReignLimits } from './reign.js';
import { type MemberEars, type MemberTap, tapped } from './tap.js';

/** Tolerance of one tick at each end of a measured interval. */
const TICKS_SPARE = 2;
/**
 * Tolerance for the late tick after a process pause, for which the member's clock counts no time.
 */
const STANDSTILL_TICKS = 1;
/**
 * Heartbeat rounds allowed within two quorum checks in addition to the timed ones, such as a
 * ReadIndex round and the leader's first round.
 */
const BEATS_SPARE = 4;

export class Manners implements StepCheck {
  readonly #all: MannersOfOne[];

  /** Create the checker before any member starts. */
  constructor(cluster: SimCluster) {
    const { members, problem } = cluster;
    const watch = (sim: SimMember) => {
      const one = new MannersOfOne(sim, problem);
      sim.decorate(tapped(one, one));
      return one;
    };
    this.#all = members.map(watch);
    cluster.onAdded((sim) => void this.#all.push(watch(sim)));
  }

  step(): void {
    for (const one of this.#all) one.step();
  }

  final(): void {}
}

class MannersOfOne implements MemberTap, MemberEars {
  readonly #loyalty: Loyalty;
  readonly #reign: Reign;
  readonly #ends: SessionExpiryChecker;
  readonly #awake: Awake;
  readonly #sim: SimMember;
  readonly #problem: Problem;
  #transfersSinceMs: number | undefined;

  constructor(sim: SimMember, problem: Problem) {
    const { name, tuning } = sim;
    this.#sim = sim;
    this.#problem = problem;
    this.#awake = new Awake(sim);
    const raft = () => sim.member?.core.raft;
    const nowMs = () => sim.clock.nowMs();
    // The member counts ticks, while this check reads its clock. Timers and clock drift
    // independently, so allow for the rate error.
    const loyalTicks = tuning.electionTicksMin - TICKS_SPARE - STANDSTILL_TICKS;
    const loyalMs = loyalTicks * tuning.raftTickMs * (1 - RATE_ERROR);
    this.#loyalty = new Loyalty({ name, raft, nowMs, loyalMs }, problem);
    this.#reign = new Reign(name, limitsOf(sim), problem);
    // Placeholder sessions have no client and therefore no timeout. Rule M5 governs when they may
    // end.
    const getTimeoutMs = (id: number) => {
      const session = sim.member?.core.tree.session(asSessionId(id));
      return session?.isPlaceholder === true ? undefined : session?.timeoutMs;
    };
    const elapsedMs = () => this.#awake.countedMs();
    this.#ends = new SessionExpiryChecker(
      { id: sim.id, name, raft, elapsedMs, getTimeoutMs },
      problem,
    );
  }

  step(): void {
    this.#awake.look();
    const raft = this.#sim.member?.core.raft;
    if (raft?.isTransferring !== true) this.#transfersSinceMs = undefined;
    else this.#transferring(raft.term);
  }

  /**
   * Checks that a leadership transfer is aborted when it takes too long (R17), because the leader
   * accepts no writes during it.
   */
  #transferring(term: number): void {
    const nowMs = this.#awake.ranMs;
    this.#transfersSinceMs ??= nowMs;
    const { electionTicksMin, raftTickMs } = this.#sim.tuning;
    if (nowMs - this.#transfersSinceMs <= (electionTicksMin + TICKS_SPARE) * raftTickMs) return;
    this.#problem(`R17: ${this.#sim.name} has not aborted its overdue leadership transfer in term ${term}`);
    this.#transfersSinceMs = undefined;
  }

  /**
   * Checks that a quarantined member grants no votes (P5), because it may have lost the entries
   * that a candidate's log must be compared with.
   */
  #votes(message: RaftMessage): void {
    if (message.type !== 'voteResponse' || !message.granted) return;
    if (this.#sim.member?.core.parts.quarantine.isOn !== true) return;
    this.#problem(`P5: ${this.#sim.name} voted in term ${message.term} while quarantined`);
  }

  opened({ damage }: RecoveredLog): void {
    const { name, mayBeDamaged } = this.#sim;
    if (damage === undefined || mayBeDamaged) return;
    this.#problem(`P5: ${name} is quarantined although no disk fault was injected: ${damage}`);
  }

  writing({ runs }: Parameters<MemberTap['writing']>[0]): () => void {
    this.#ends.onWrite(runs);
    return () => {};
  }

  resetting(): () => void {
    return () => {};
  }

  sending(to: string, messages: readonly PeerMessage[]): void {
    for (const message of messages)
      if (message.type === 'sessionReportReply') this.#ends.onReply(to, message);
    for (const { message } of raftOf(messages)) {
      this.#votes(message);
      this.#loyalty.sending(message);
      this.#reign.sending(message);
      this.#ends.onSend(message);
    }
  }

  receiving(from: string, messages: readonly PeerMessage[]): void {
    for (const message of messages)
      if (message.type === 'sessionReport') this.#ends.onReport(from, message);
    for (const { message } of raftOf(messages)) {
      this.#loyalty.receiving(message);
      this.#reign.receiving(message);
      this.#ends.onReceive(message);
    }
  }

  peerDown(peer: string): void {
    this.#loyalty.peerDown(peer);
    this.#reign.peerDown(peer);
  }
}

/**
 * Measures the time on a member's clock while its process was running, plus the limited credit that
 * the member may count for each pause.
 */
class Awake {
  readonly #sim: SimMember;
  ranMs = 0;
  #standstillsMs = 0;
  #lastMs = 0;
  #wasPaused = false;

  constructor(sim: SimMember) {
    this.#sim = sim;
  }

  countedMs(): number {
    this.look();
    return this.ranMs + this.#standstillsMs;
  }

  look(): void {
    const { clock, isPaused, tuning } = this.#sim;
    const nowMs = clock.nowMs();
    if (!this.#wasPaused) this.ranMs += nowMs - this.#lastMs;
    else if (!isPaused) this.#standstillsMs += 2 * tuning.sessionTickMs;
    this.#lastMs = nowMs;
    this.#wasPaused = isPaused;
  }
}

function raftOf(messages: readonly PeerMessage[]) {
  return messages.filter((message) => message.type === 'raft');
}

function limitsOf(sim: SimMember): ReignLimits {
  const { id: self, tuning, raftLimits } = sim;
  const { electionTicksMin, heartbeatTicks } = tuning;
  const beatsMax = Math.ceil((2 * electionTicksMin) / heartbeatTicks) + BEATS_SPARE;
  const others = () => {
    const { voters = [] } = sim.member?.core.raft.configuration ?? {};
    return voters.map(({ id }) => id).filter((id) => id !== self);
  };
  return { beatsMax, appendsMax: raftLimits.inflightAppendsMax, others };
}
