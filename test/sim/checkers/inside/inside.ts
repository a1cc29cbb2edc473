/**
 * White-box invariant checker for a simulated cluster. It observes every member's log writes, its
 * state after each step, and its outgoing messages. It also keeps its own copy of the committed log
 * and replays it, which gives the ground truth for the whole run.
 */

import type { Configuration } from '../../../../src/model/raft-log.js';
import type { Raft } from '../../../../src/raft/raft.js';
import type { Member } from '../../../../src/server/member.js';
import type { SimCluster, StepCheck } from '../../parts.js';
import type { SimMember } from '../../sim-member.js';
import type { GroundTruth } from '../history.js';
import { TruthLog } from '../truth.js';
import { CommitConfigurations } from './commit-configurations.js';
import { CommittedLog, type MemberLogCursor } from './committed.js';
import { ConfigurationChecker } from './configurations.js';
import { DeadSessionChecker } from './dead-sessions.js';
import { ConvergenceChecker } from './ends.js';
import { EntryRegistry } from './entries.js';
import { Leaders } from './leaders.js';
import { MemberLog } from './member-log.js';
import { Monotony } from './monotony.js';
import { PowerProbe } from './power-probe.js';
import { Promises } from './promises.js';
import { States } from './states.js';
import { Suspects } from './suspects.js';
import { tapped } from './tap.js';

/** A simulated member and the checker state that is kept for it across restarts. */
interface Watched {
  readonly sim: SimMember;
  readonly log: MemberLog;
  /** The boot that was running after the last simulation event, if any. */
  life: Life | undefined;
}

interface Life {
  readonly member: Member;
  readonly seen: MemberLogCursor;
  readonly monotony: Monotony;
}

export class Inside implements StepCheck {
  readonly truth: TruthLog;
  readonly committed: CommittedLog;
  readonly #cluster: SimCluster;
  readonly #watched: Watched[];
  readonly #leaders: Leaders;
  readonly #configurations: ConfigurationChecker;
  readonly #commitConfigurations = new CommitConfigurations();
  readonly #states: States;
  readonly #ends: ConvergenceChecker;
  readonly #power: PowerProbe;
  readonly #suspects: Suspects;
  #applied = 0;
  /**
   * The current leader, once it has committed an entry of its own term, and the time since when it
   * has led.
   */
  #leading: SimMember | undefined;
  #leadsSinceMs = 0;

  /** Create the checker before any member starts. */
  constructor(cluster: SimCluster) {
    const { problem, world, members, founders } = cluster;
    const entries = new EntryRegistry(problem);
    this.#cluster = cluster;
    this.truth = new TruthLog(problem);
    this.committed = new CommittedLog(entries, problem);
    const elected = () => world.count('elections');
    this.#leaders = new Leaders(this.committed, problem, elected);
    this.#configurations = new ConfigurationChecker({
      initialConfiguration: founders,
      entries,
      committed: this.committed,
      problem,
      onChangeCommitted: () => world.count('members: changed'),
      lagBytesMax: members[0]!.raftLimits.inflightBytesMax,
      getDurableIndex: (id) =>
        this.#watched.find(({ sim }) => sim.id === id)?.log.durable.last ?? 0,
    });
    cluster.roster = this.#configurations;
    this.#states = new States(this.truth, problem);
    this.#ends = new ConvergenceChecker(problem);
    this.#suspects = new Suspects(this.truth.tree, problem, (what) => world.count(what));
    this.#power = new PowerProbe(cluster);
    this.#watched = members.map((sim) => this.#watch(sim, entries));
    cluster.onAdded((sim) => void this.#watched.push(this.#watch(sim, entries)));
  }

  step(): void {
    const lives: Life[] = [];
    for (const watched of this.#watched) {
      this.#ends.checkMember(watched.sim);
      for (const life of this.#livesOf(watched)) {
        this.#follow(watched, life);
        lives.push(life);
      }
    }
    this.#configurations.step();
    for (const { seen, member } of lives)
      this.#configurations.checkMember(seen.name, member.core.raft);
    this.#replay(lives);
    this.#power.step();
    for (const { seen, member } of lives) this.#states.look(seen.name, member.core.tree);
  }

  final(healedAtMs: number): void {
    const { world, problem, recorder, history } = this.#cluster;
    this.#ends.checkFinalState(this.#cluster, this.committed.last);
    for (const { name, member } of this.#cluster.standing)
      if (member !== undefined) this.#states.walk(name, member.core.tree);
    this.#states.walk('the log', this.truth.tree);
    const nowMs = world.nowMs();
    const leaderAvailableFromMs = Math.max(healedAtMs, this.#leadsSinceMs);
    const sessions = recorder.sessions.filter((session) => session.history === history);
    new DeadSessionChecker(problem).checkFinalState(this.truth.tree, {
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
  tell(): GroundTruth {
    const trees = this.#watched.flatMap(({ sim }) => (sim.member ? [sim.member.core.tree] : []));
    const [newest] = trees.sort((one, other) => other.revision - one.revision);
    return this.truth.upTo(newest ?? this.truth.tree);
  }

  #watch(sim: SimMember, entries: EntryRegistry): Watched {
    const { problem } = this.#cluster;
    const { name } = sim;
    const committedTerm = (index: number) => this.committed.at(index)?.term;
    const log = new MemberLog({ name, entries, problem, committedTerm });
    const promises = new Promises(name, log, problem);
    sim.decorate(
      tapped({
        opened: (recovered) => log.opened(recovered),
        writing: (write) => log.writing(write),
        resetting: (base) => log.resetting(base),
        sending: (_, messages) => {
          if (promises.sending(messages)) this.#power.promised({ sim, log });
        },
      }),
    );
    return { sim, log, life: undefined };
  }

  /**
   * Returns the boots of a member that may have acted in this event. A boot that ended during the
   * event is included one last time, because it may have applied and acknowledged entries before
   * its disk failed, which no other member has applied yet.
   */
  #livesOf(watched: Watched): readonly Life[] {
    const { sim, life } = watched;
    if (sim.member === life?.member) return life === undefined ? [] : [life];
    watched.life = sim.member === undefined ? undefined : this.#lifeOf(watched, sim.member);
    return [life, watched.life].filter((one) => one !== undefined);
  }

  #lifeOf({ sim: { name }, log }: Watched, member: Member): Life {
    const monotony = new Monotony(name, this.#cluster.problem);
    return { member, seen: { name, log, comparedIndex: 0 }, monotony };
  }

  #follow(watched: Watched, life: Life): void {
    const { member, seen, monotony } = life;
    const { sim, log } = watched;
    const { raft, tree } = member.core;
    this.#commitConfigurations.observe(raft);
    if (raft.commitIndex > seen.comparedIndex) {
      const electorates = this.#commitConfigurations
        .of(raft)
        .map((each) => this.#electorateOf(each));
      this.committed.checkCommitted(seen, raft, electorates);
    }
    const electorate = () => this.#electorateOf(raft.configuration);
    this.#leaders.look({ id: sim.id, name: sim.name, log, electorate }, raft);
    if (raft.isReady && this.#leading !== sim) {
      this.#leading = sim;
      this.#leadsSinceMs = this.#cluster.world.nowMs();
    }
    this.#checkDisk(watched, raft, tree.revision);
    monotony.look(raft, tree);
  }

  #electorateOf({ voters }: Configuration): readonly MemberLog[] {
    return voters.map(({ id }) => this.#watched.find(({ sim }) => sim.id === id)!.log);
  }

  /**
   * Checks that the index that Raft considers durable really is, and that the applied state is
   * never ahead of it, because a crash would roll that back.
   */
  #checkDisk({ sim, log }: Watched, raft: Raft, revision: number): void {
    const { durableIndex } = raft;
    const term = raft.termAt(durableIndex);
    // A snapshot may replace the log on disk shortly before the Raft core is notified.
    const isReplaced = raft.trimmedIndex < log.durable.base;
    if (term !== undefined && !isReplaced && !log.hasHad(durableIndex, term))
      this.#cluster.problem(`I6: ${sim.name} considers index ${durableIndex} durable, but it is not`);
    if (revision > durableIndex)
      this.#cluster.problem(`I6: ${sim.name} has applied index ${revision}, but its durable index is ${durableIndex}`);
  }

  #replay(lives: readonly Life[]): void {
    const { truth, committed } = this;
    while (truth.tree.revision < committed.last) {
      const entry = committed.at(truth.tree.revision + 1)!;
      this.#suspects.observe({ ...truth.add(entry), atMs: this.#cluster.world.nowMs() });
    }
    for (const { member } of lives) {
      const { revision } = member.core.tree;
      if (revision <= this.#applied) continue;
      this.#applied = revision;
      truth.applied(revision, this.#cluster.world.nowMs());
      this.#cluster.world.note(`${revision}:${truth.digestAt(revision)}`);
    }
  }
}
