/**
 * How members behave towards each other, beyond what keeps their logs right: they stay with a leader that they hear,
 * lead only while a quorum answers, and end sessions only when one has. Looks at what passes between a member and its
 * ports, in the order in which it does.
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

/** A tick on either side of the time that is measured. */
const TICKS_SPARE = 2;
/** And the one that is late after a standstill, for which its clock counts nothing. */
const STANDSTILL_TICKS = 1;
/** Rounds of heartbeats in two checks of the quorum, besides those that the clock makes: a read round and the first. */
const BEATS_SPARE = 4;

export class Manners implements StepCheck {
  readonly #all: MannersOfOne[];

  /** Before any member starts. */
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
    // Its timers and its clock are each off by their own error: it counts ticks, and the clock is what is asked here.
    const loyalTicks = tuning.electionTicksMin - TICKS_SPARE - STANDSTILL_TICKS;
    const loyalMs = loyalTicks * tuning.raftTickMs * (1 - RATE_ERROR);
    this.#loyalty = new Loyalty({ name, raft, nowMs, loyalMs }, problem);
    this.#reign = new Reign(name, limitsOf(sim), problem);
    // Nobody speaks for a keeper: M5 says when that may end.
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

  /** Given up when it takes too long (R17): nothing is taken meanwhile. */
  #transferring(term: number): void {
    const nowMs = this.#awake.ranMs;
    this.#transfersSinceMs ??= nowMs;
    const { electionTicksMin, raftTickMs } = this.#sim.tuning;
    if (nowMs - this.#transfersSinceMs <= (electionTicksMin + TICKS_SPARE) * raftTickMs) return;
    this.#problem(`R17: ${this.#sim.name} still hands on the lead of term ${term}`);
    this.#transfersSinceMs = undefined;
  }

  /** What it has lost may be what a vote would have to be weighed against (P5). */
  #votes(message: RaftMessage): void {
    if (message.type !== 'voteResponse' || !message.granted) return;
    if (this.#sim.member?.core.parts.quarantine.isOn !== true) return;
    this.#problem(`P5: ${this.#sim.name} votes in quarantine, in term ${message.term}`);
  }

  opened({ damage }: RecoveredLog): void {
    const { name, mayBeDamaged } = this.#sim;
    if (damage === undefined || mayBeDamaged) return;
    this.#problem(`P5: ${name} is in quarantine, and nobody has damaged its disk: ${damage}`);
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

/** What the clock of a member has counted while its process ran, and what it may count of each standstill. */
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
