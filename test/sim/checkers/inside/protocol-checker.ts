/**
 * Checks Raft protocol rules beyond log safety. Members stay with a leader that they are in contact
 * with, a leader steps down without a quorum, and it expires sessions only after a quorum has
 * confirmed it. The checker observes each member's messages and log writes in order.
 */

import { asSessionId } from '../../../../src/common/model/id-types.js';
import type { PeerMessage } from '../../../../src/common/model/peer-messages.js';
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';
import type { RecoveredLog } from '../../../../src/server/storage/wal.js';
import { RATE_ERROR } from '../../clock.js';
import type { ReportViolation, SimCluster, StepCheck } from '../../interfaces.js';
import type { SimMember } from '../../sim-member.js';
import { CheckQuorumChecker, type LeaderLimits } from './check-quorum.js';
import { SessionExpiryChecker } from './confirmed-ends.js';
import { LeaderStickinessChecker } from './leader-stickiness.js';
import { createTapDecorator, type InboundTap, type MemberTap } from './tap.js';

/** Tolerance of one tick at each end of a measured interval. */
const TOLERANCE_TICKS = 2;
/**
 * Tolerance for the late tick after a process pause, for which the member's clock counts no time.
 */
const PAUSE_TICKS = 1;
/**
 * Heartbeat rounds allowed within two quorum checks in addition to the timed ones, such as a
 * ReadIndex round and the leader's first round.
 */
const EXTRA_HEARTBEAT_ROUNDS = 4;

export class ProtocolChecker implements StepCheck {
  readonly #memberCheckers: MemberProtocolChecker[];

  /** Create the checker before any member starts. */
  constructor(cluster: SimCluster) {
    const { members, problem: reportViolation } = cluster;
    const attachChecker = (sim: SimMember) => {
      const checker = new MemberProtocolChecker(sim, reportViolation);
      sim.decorate(createTapDecorator(checker, checker));
      return checker;
    };
    this.#memberCheckers = members.map(attachChecker);
    cluster.onAdded((sim) => void this.#memberCheckers.push(attachChecker(sim)));
  }

  step(): void {
    for (const checker of this.#memberCheckers) checker.step();
  }

  final(): void {}
}

class MemberProtocolChecker implements MemberTap, InboundTap {
  readonly #stickiness: LeaderStickinessChecker;
  readonly #checkQuorum: CheckQuorumChecker;
  readonly #sessionExpiries: SessionExpiryChecker;
  readonly #runningTime: RunningTimeClock;
  readonly #sim: SimMember;
  readonly #reportViolation: ReportViolation;
  #transferStartedAtMs: number | undefined;

  constructor(sim: SimMember, reportViolation: ReportViolation) {
    const { name, tuning } = sim;
    this.#sim = sim;
    this.#reportViolation = reportViolation;
    this.#runningTime = new RunningTimeClock(sim);
    const raft = () => sim.member?.core.raft;
    const nowMs = () => sim.clock.nowMs();
    // The member counts ticks, while this check reads its clock. Timers and clock drift
    // independently, so allow for the rate error.
    const stickyTicks = tuning.electionTicksMin - TOLERANCE_TICKS - PAUSE_TICKS;
    const stickyMs = stickyTicks * tuning.raftTickMs * (1 - RATE_ERROR);
    this.#stickiness = new LeaderStickinessChecker(
      { name, raft, nowMs, stickyMs },
      reportViolation,
    );
    this.#checkQuorum = new CheckQuorumChecker(name, getLeaderLimits(sim), reportViolation);
    // Placeholder sessions have no client and therefore no timeout. Rule M5 governs when they may
    // end.
    const getTimeoutMs = (id: number) => {
      const session = sim.member?.core.tree.session(asSessionId(id));
      return session?.isPlaceholder === true ? undefined : session?.timeoutMs;
    };
    const elapsedMs = () => this.#runningTime.countedMs();
    this.#sessionExpiries = new SessionExpiryChecker(
      { id: sim.id, name, raft, elapsedMs, getTimeoutMs },
      reportViolation,
    );
  }

  step(): void {
    this.#runningTime.update();
    const raft = this.#sim.member?.core.raft;
    if (raft?.isTransferring !== true) this.#transferStartedAtMs = undefined;
    else this.#checkTransferTimeout(raft.term);
  }

  /**
   * Checks that a leadership transfer is aborted when it takes too long (R17), because the leader
   * accepts no writes during it.
   */
  #checkTransferTimeout(term: number): void {
    // The timeout is counted in ticks, which CPU work delays just as a pause does.
    const { usedUnits, unitMs } = this.#sim.cpu;
    const nowMs = this.#runningTime.runningMs - usedUnits * unitMs;
    this.#transferStartedAtMs ??= nowMs;
    const { electionTicksMin, raftTickMs } = this.#sim.tuning;
    if (nowMs - this.#transferStartedAtMs <= (electionTicksMin + TOLERANCE_TICKS) * raftTickMs)
      return;
    this.#reportViolation(
      `R17: ${this.#sim.name} has not aborted its overdue leadership transfer in term ${term}`,
    );
    this.#transferStartedAtMs = undefined;
  }

  /**
   * Checks that a quarantined member grants no votes (P5), because it may have lost the entries
   * that a candidate's log must be compared with.
   */
  #checkQuarantineVote(message: RaftMessage): void {
    if (message.type !== 'voteResponse' || !message.granted) return;
    if (this.#sim.member?.core.parts.quarantine.isOn !== true) return;
    this.#reportViolation(`P5: ${this.#sim.name} voted in term ${message.term} while quarantined`);
  }

  opened({ damage }: RecoveredLog): void {
    const { name, mayBeDamaged } = this.#sim;
    if (damage === undefined || mayBeDamaged) return;
    this.#reportViolation(
      `P5: ${name} is quarantined although no disk fault was injected: ${damage}`,
    );
  }

  writing({ runs }: Parameters<MemberTap['writing']>[0]): () => void {
    this.#sessionExpiries.onWrite(runs);
    return () => {};
  }

  resetting(): () => void {
    return () => {};
  }

  sending(to: string, messages: readonly PeerMessage[]): void {
    for (const message of messages)
      if (message.type === 'sessionReportReply') this.#sessionExpiries.onReply(to, message);
    for (const { message } of filterRaftMessages(messages)) {
      this.#checkQuarantineVote(message);
      this.#stickiness.sending(message);
      this.#checkQuorum.sending(message);
      this.#sessionExpiries.onSend(message);
    }
  }

  receiving(from: string, messages: readonly PeerMessage[]): void {
    for (const message of messages)
      if (message.type === 'sessionReport') this.#sessionExpiries.onReport(from, message);
    for (const { message } of filterRaftMessages(messages)) {
      this.#stickiness.receiving(message);
      this.#checkQuorum.receiving(message);
      this.#sessionExpiries.onReceive(message);
    }
  }

  peerDown(peer: string): void {
    this.#stickiness.peerDown(peer);
    this.#checkQuorum.peerDown(peer);
  }
}

/**
 * Measures the time on a member's clock while its process was running, plus the limited credit that
 * the member may count for each pause.
 */
class RunningTimeClock {
  readonly #sim: SimMember;
  runningMs = 0;
  #pauseCreditMs = 0;
  #lastMs = 0;
  #wasPaused = false;

  constructor(sim: SimMember) {
    this.#sim = sim;
  }

  countedMs(): number {
    this.update();
    return this.runningMs + this.#pauseCreditMs;
  }

  update(): void {
    const { clock, isPaused, tuning } = this.#sim;
    const nowMs = clock.nowMs();
    if (!this.#wasPaused) this.runningMs += nowMs - this.#lastMs;
    else if (!isPaused) this.#pauseCreditMs += 2 * tuning.sessionTickMs;
    this.#lastMs = nowMs;
    this.#wasPaused = isPaused;
  }
}

function filterRaftMessages(messages: readonly PeerMessage[]) {
  return messages.filter((message) => message.type === 'raft');
}

function getLeaderLimits(sim: SimMember): LeaderLimits {
  const { id: self, tuning, raftLimits } = sim;
  const { electionTicksMin, heartbeatTicks } = tuning;
  const heartbeatsMax = Math.ceil((2 * electionTicksMin) / heartbeatTicks) + EXTRA_HEARTBEAT_ROUNDS;
  const otherVoters = () => {
    const { voters = [] } = sim.member?.core.raft.configuration ?? {};
    return voters.map(({ id }) => id).filter((id) => id !== self);
  };
  return { heartbeatsMax, appendsMax: raftLimits.inflightAppendsMax, otherVoters };
}
