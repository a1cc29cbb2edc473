/**
 * White-box invariant checker for a simulated cluster. It observes every member's log writes, its
 * state after each step, and its outgoing messages. It also keeps its own copy of the committed log
 * and replays it, which gives the ground truth for the whole run.
 */

import type { Configuration } from '../../../../src/common/model/raft-log.js';
import type { Member } from '../../../../src/server/member/member.js';
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { SimCluster, StepCheck } from '../../interfaces.js';
import type { SimMember } from '../../sim-member.js';
import type { GroundTruth } from '../history.js';
import { TruthLog } from '../truth.js';
import { CommitConfigurations } from './commit-configurations.js';
import { CommittedLog, type MemberLogCursor } from './committed.js';
import { ConfigurationChecker } from './configurations.js';
import { ConvergenceChecker } from './convergence.js';
import { DeadSessionChecker } from './dead-sessions.js';
import { EntryRegistry } from './entries.js';
import { ElectionChecker } from './leaders.js';
import { MemberLog } from './member-log.js';
import { MonotonicityChecker } from './monotonicity.js';
import { PersistBeforeSendChecker } from './persist-before-send.js';
import { PowerLossProbe } from './power-probe.js';
import { StateChecker } from './states.js';
import { SuspectChecker } from './suspects.js';
import { createTapDecorator } from './tap.js';

/** A simulated member and the checker state that is kept for it across restarts. */
interface ObservedMember {
  readonly sim: SimMember;
  readonly log: MemberLog;
  /** The boot that was running after the last simulation event, if any. */
  boot: MemberBoot | undefined;
}

interface MemberBoot {
  readonly member: Member;
  readonly seen: MemberLogCursor;
  readonly monotonicity: MonotonicityChecker;
}

export class WhiteBoxChecker implements StepCheck {
  readonly truth: TruthLog;
  readonly committed: CommittedLog;
  readonly #cluster: SimCluster;
  readonly #observedMembers: ObservedMember[];
  readonly #leaders: ElectionChecker;
  readonly #configurations: ConfigurationChecker;
  readonly #commitConfigurations = new CommitConfigurations();
  readonly #states: StateChecker;
  readonly #ends: ConvergenceChecker;
  readonly #powerLossProbe: PowerLossProbe;
  readonly #suspects: SuspectChecker;
  /** When each uncommitted entry first appeared in a log, by `term:index`. */
  readonly #appendedAtMs = new Map<string, number>();
  #highestApplied = 0;
  /**
   * The current leader, once it has committed an entry of its own term, and the time since when it
   * has led.
   */
  #currentLeader: SimMember | undefined;
  #leaderSinceMs = 0;

  /** Create the checker before any member starts. */
  constructor(cluster: SimCluster) {
    const { problem: reportViolation, world, members, initialMembers } = cluster;
    const entries = new EntryRegistry(reportViolation);
    this.#cluster = cluster;
    this.truth = new TruthLog(reportViolation, cluster.swarm.initialVersion);
    this.committed = new CommittedLog(entries, reportViolation);
    const onElected = () => world.count('elections');
    this.#leaders = new ElectionChecker(this.committed, reportViolation, onElected);
    this.#configurations = new ConfigurationChecker({
      initialConfiguration: initialMembers,
      entries,
      committed: this.committed,
      problem: reportViolation,
      onChangeCommitted: () => world.count('members: changed'),
      lagBytesMax: members[0]!.raftLimits.inflightBytesMax,
      getDurableIndex: (id) =>
        this.#observedMembers.find(({ sim }) => sim.id === id)?.log.durable.last ?? 0,
    });
    cluster.roster = this.#configurations;
    this.#states = new StateChecker(this.truth, reportViolation);
    this.#ends = new ConvergenceChecker(reportViolation);
    this.#suspects = new SuspectChecker(this.truth.tree, reportViolation, (counterName) =>
      world.count(counterName),
    );
    this.#powerLossProbe = new PowerLossProbe(cluster);
    this.#observedMembers = members.map((sim) => this.#observe(sim, entries));
    cluster.onAdded((sim) => void this.#observedMembers.push(this.#observe(sim, entries)));
  }

  step(): void {
    const boots: MemberBoot[] = [];
    for (const observed of this.#observedMembers) {
      this.#ends.checkMember(observed.sim);
      for (const boot of this.#getActiveBoots(observed)) {
        this.#checkBoot(observed, boot);
        boots.push(boot);
      }
    }
    this.#configurations.step();
    for (const { seen, member } of boots)
      this.#configurations.checkMember(seen.name, member.core.raft);
    this.#replay(boots);
    this.#powerLossProbe.step();
    for (const { seen, member } of boots) this.#states.check(seen.name, member.core.tree);
  }

  final(healedAtMs: number): void {
    const { world, problem: reportViolation, recorder, history } = this.#cluster;
    this.#ends.checkFinalState(this.#cluster, this.committed.last);
    for (const { name, member } of this.#cluster.activeMembers)
      if (member !== undefined) this.#states.validateTree(name, member.core.tree);
    this.#states.validateTree('the log', this.truth.tree);
    const nowMs = world.nowMs();
    const leaderAvailableFromMs = Math.max(healedAtMs, this.#leaderSinceMs);
    const sessions = recorder.sessions.filter((session) => session.history === history);
    new DeadSessionChecker(reportViolation).checkFinalState(this.truth.tree, {
      nowMs,
      leaderAvailableFromMs,
      sessions,
      attachedMs: (session) => this.truth.attachedMs(session),
    });
    this.#suspects.final({ fromMs: leaderAvailableFromMs, untilMs: nowMs });
  }

  /**
   * Returns the ground truth up to the newest state that any member has. If no member is running,
   * it covers the whole committed log.
   */
  getGroundTruth(): GroundTruth {
    const trees = this.#observedMembers.flatMap(({ sim }) =>
      sim.member ? [sim.member.core.tree] : [],
    );
    const [newest] = trees.sort((tree, other) => other.revision - tree.revision);
    return this.truth.upTo(newest ?? this.truth.tree);
  }

  #observe(sim: SimMember, entries: EntryRegistry): ObservedMember {
    const { problem: reportViolation } = this.#cluster;
    const { name } = sim;
    const committedTerm = (index: number) => this.committed.at(index)?.term;
    const log = new MemberLog({ name, entries, reportViolation, committedTerm });
    const outgoingCheck = new PersistBeforeSendChecker(name, log, reportViolation);
    sim.decorate(
      createTapDecorator({
        opened: (recovered) => log.opened(recovered),
        writing: (write) => log.writing(write),
        resetting: (base) => log.resetting(base),
        sending: (_, messages) => {
          if (outgoingCheck.sending(messages)) this.#powerLossProbe.onAcknowledged({ sim, log });
        },
      }),
    );
    return { sim, log, boot: undefined };
  }

  /**
   * Returns the boots of a member that may have acted in this event. A boot that ended during the
   * event is included one last time, because it may have applied and acknowledged entries before
   * its disk failed, which no other member has applied yet.
   */
  #getActiveBoots(observed: ObservedMember): readonly MemberBoot[] {
    const { sim, boot } = observed;
    if (sim.member === boot?.member) return boot === undefined ? [] : [boot];
    observed.boot = sim.member === undefined ? undefined : this.#createBoot(observed, sim.member);
    return [boot, observed.boot].filter((candidate) => candidate !== undefined);
  }

  #createBoot({ sim: { name }, log }: ObservedMember, member: Member): MemberBoot {
    const monotonicity = new MonotonicityChecker(name, this.#cluster.problem);
    return { member, seen: { name, log, comparedIndex: 0 }, monotonicity };
  }

  #checkBoot(observed: ObservedMember, boot: MemberBoot): void {
    const { member, seen, monotonicity } = boot;
    const { sim, log } = observed;
    const { raft, tree } = member.core;
    this.#commitConfigurations.observe(raft);
    if (raft.commitIndex > seen.comparedIndex) {
      const voterLogSets = this.#commitConfigurations
        .of(raft)
        .map((configuration) => this.#getVoterLogs(configuration));
      this.committed.checkCommitted(seen, raft, voterLogSets);
    }
    const getVoterLogs = () => this.#getVoterLogs(raft.configuration);
    this.#leaders.check({ id: sim.id, name: sim.name, log, getVoterLogs }, raft);
    if (raft.isReady && this.#currentLeader !== sim) {
      this.#currentLeader = sim;
      this.#leaderSinceMs = this.#cluster.world.nowMs();
    }
    this.#checkDisk(observed, raft, tree.revision);
    monotonicity.check(raft, tree);
    for (let index = raft.lastIndex; index > this.truth.tree.revision; index--) {
      const key = `${raft.termAt(index)}:${index}`;
      if (this.#appendedAtMs.has(key)) break;
      this.#appendedAtMs.set(key, this.#cluster.world.nowMs());
    }
  }

  #getVoterLogs({ voters }: Configuration): readonly MemberLog[] {
    return voters.map(({ id }) => this.#observedMembers.find(({ sim }) => sim.id === id)!.log);
  }

  /**
   * Checks that the index that Raft considers durable really is, and that the applied state is
   * never ahead of it, because a crash would roll that back.
   */
  #checkDisk({ sim, log }: ObservedMember, raft: Raft, revision: number): void {
    const { durableIndex } = raft;
    const term = raft.termAt(durableIndex);
    // A snapshot may replace the log on disk shortly before the Raft core is notified.
    const isReplaced = raft.trimmedIndex < log.durable.base;
    if (term !== undefined && !isReplaced && !log.wasDurable(durableIndex, term))
      this.#cluster.problem(
        `I6: ${sim.name} considers index ${durableIndex} durable, but it is not`,
      );
    if (revision > durableIndex)
      this.#cluster.problem(
        `I6: ${sim.name} has applied index ${revision}, but its durable index is ${durableIndex}`,
      );
  }

  #replay(boots: readonly MemberBoot[]): void {
    const { truth, committed } = this;
    while (truth.tree.revision < committed.last) {
      const entry = committed.at(truth.tree.revision + 1)!;
      const commit = truth.add(entry);
      const key = `${commit.term}:${commit.revision}`;
      const atMs = this.#cluster.world.nowMs();
      this.#suspects.observe({
        ...commit,
        appendedAtMs: this.#appendedAtMs.get(key) ?? atMs,
        atMs,
      });
      this.#appendedAtMs.delete(key);
    }
    for (const { member } of boots) {
      const { revision } = member.core.tree;
      if (revision <= this.#highestApplied) continue;
      this.#highestApplied = revision;
      truth.recordApplied(revision, this.#cluster.world.nowMs());
      this.#cluster.world.note(`${revision}:${truth.digestAt(revision)}`);
    }
  }
}
