/**
 * Goal: no combination of message reordering, loss, duplication, slow disks and crashes makes Raft
 * members disagree. Method: random walks over clusters of three and five members, with safety
 * checked after each step (in `Cluster`). Then all faults are healed: a leader must be elected, and
 * every entry applied on any member must be applied on all.
 *
 * Uniformly random faults rarely hit the few steps after an election or a commit, in which a log is
 * only partly replicated or durable. Each walk therefore draws a schedule that may aim at them.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Random } from '../../../../src/common/lib/environment.js';
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';
import { describeConfiguration } from '../../../../src/server/raft/debug-format.js';
import { createConfiguration, toEntryBatch, toMemberId } from '../../../support/raft/entries.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { RaftCluster } from './support/cluster.js';

/** Creates a small seeded random number generator (xorshift), so that a seed reproduces a walk. */
function createSeededRandom(seed: number): Random {
  let state = seed | 1;
  return {
    below(bound) {
      state ^= state << 13;
      state ^= state >>> 17;
      state ^= state << 5;
      return (state >>> 0) % bound;
    },
  };
}

/** The probabilities of one walk, in percent. */
function drawSchedule(random: Random) {
  const pick = (...values: number[]): number => values[random.below(values.length)]!;
  return {
    reorder: pick(0, 10, 100),
    lossOrDuplicate: pick(0, 0, 16),
    propose: pick(10, 100),
    reconfigure: pick(0, 0, 100),
    /** A new leader crashes with its first entries on its own disk only. */
    crashAfterElection: pick(0, 50, 70),
    /** The leader, and the member that was first to apply an entry, crash at once. */
    crashAfterCommit: pick(0, 30, 80),
    slowDisk: pick(0, 100, 100),
  };
}

class RandomWalk {
  readonly cluster: RaftCluster;
  readonly names: string[];
  readonly #random: Random;
  readonly #schedule: ReturnType<typeof drawSchedule>;
  #lastLeaderTerm = 0;
  #proposalCount = 0;
  #target = 'a';
  readonly #minReadIndexes: number[] = [];

  constructor(size: number, seed: number) {
    this.#random = createSeededRandom(seed);
    this.names = ['a', 'b', 'c', 'd', 'e'].slice(0, size);
    this.#schedule = drawSchedule(this.#random);
    const limits = {
      appendBytesMax: this.#chance(50) ? 1 : 80,
      inflightAppendsMax: this.#chance(50) ? 3 : 64,
    };
    this.cluster = new RaftCluster(this.names, { random: this.#random, limits });
    for (const member of this.cluster.members.values())
      member.isSlow = this.#chance(this.#schedule.slowDisk);
  }

  #chance(percent: number): boolean {
    return this.#random.below(100) < percent;
  }

  get #randomMember(): string {
    return this.names[this.#random.below(this.names.length)]!;
  }

  run(steps: number): void {
    const { everApplied } = this.cluster;
    for (let i = 0; i < steps; i++) {
      const appliedCount = everApplied.size;
      this.#step(this.#random.below(100));
      this.#maybeCrashNewLeader();
      if (everApplied.size === appliedCount) continue;
      if (this.#schedule.reconfigure === 0) this.cluster.checkElectableLogs();
      this.#maybeCrashAfterCommit();
    }
    this.cluster.checkLogMatching();
    this.checkReads();
  }

  #step(percentile: number): void {
    if (percentile < 52) this.#deliverOne();
    else if (percentile < 74) this.#syncOne();
    else if (percentile < 86) this.cluster.tick(this.#randomMember, 1 + this.#random.below(4));
    else if (percentile < 91) this.#propose();
    else if (percentile < 95) this.#read();
    else if (percentile < 97) this.#reconfigure();
    else this.#injectFault();
  }

  #deliverOne(): void {
    const { pending } = this.cluster;
    if (pending.length === 0) return;
    const position = this.#chance(this.#schedule.reorder) ? this.#random.below(pending.length) : 0;
    const [message] = pending.splice(position, 1) as [RaftMessage];
    if (this.#chance(this.#schedule.lossOrDuplicate)) {
      if (this.#chance(50)) return;
      pending.push(message);
    }
    this.cluster.step(message);
  }

  #maybeCrashNewLeader(): void {
    for (const member of this.cluster.members.values()) {
      if (member.raft.role !== 'leader' || member.raft.term <= this.#lastLeaderTerm) continue;
      this.#lastLeaderTerm = member.raft.term;
      if (!this.#chance(this.#schedule.crashAfterElection)) return;
      this.#propose();
      while (member.pendingWriteCount > 0) this.cluster.act(member.id, () => member.persist());
      this.#failOver([member.id]);
    }
  }

  #maybeCrashAfterCommit(): void {
    if (!this.#chance(this.#schedule.crashAfterCommit)) return;
    const { members, everApplied } = this.cluster;
    const informed = [...members.values()].filter(
      ({ raft, applied }) => raft.role === 'leader' || applied.length === everApplied.size,
    );
    this.#failOver(informed.map(({ id }) => id));
  }

  /** Crashes the members. All but one of them, and those that were down, start again at once. */
  #failOver(names: readonly string[]): void {
    const { cluster } = this;
    const downName = names[this.#random.below(names.length)]!;
    for (const name of names) cluster.crash(name);
    for (const name of this.names) {
      if (name !== downName && !cluster.get(name).isUp) cluster.restart(name);
      cluster.act(name, ({ raft }) => raft.peerDown(toMemberId(downName)));
    }
  }

  #propose(): void {
    if (!this.#chance(this.#schedule.propose)) return;
    const texts = Array.from(
      { length: 1 + this.#random.below(5) },
      () => `v${this.#proposalCount++}`,
    );
    for (const name of this.names) {
      this.cluster.act(name, (member) =>
        member.raft.propose(toEntryBatch(texts), this.#proposalCount),
      );
    }
  }

  /**
   * Starts a linearizable read. It must see every entry that any member had applied when it
   * started.
   */
  #read(): void {
    this.#minReadIndexes.push(this.cluster.everApplied.size);
    const id = this.#minReadIndexes.length - 1;
    this.cluster.act(this.#randomMember, (member) => member.raft.readIndex(id));
  }

  checkReads(): void {
    for (const name of this.names) {
      for (const { id, index } of this.cluster.get(name).reads) {
        if (index < this.#minReadIndexes[id]!) throw new Error(`read ${id} is stale at ${index}`);
      }
    }
  }

  #syncOne(): void {
    this.cluster.act(this.#randomMember, (member) => {
      if (member.pendingWriteCount > 0) member.persist();
    });
  }

  /**
   * Proposes a membership change: a member leaves, joins, or switches between voter and learner.
   */
  #reconfigure(): void {
    if (!this.#chance(this.#schedule.reconfigure)) return;
    const leader = this.names.find((name) => this.cluster.get(name).raft.isReady);
    if (leader === undefined) return;
    const { configuration } = this.cluster.get(leader).raft;
    const others = describeConfiguration(configuration)
      .split(',')
      .filter((name) => name.replace('+', '') !== this.#target);
    const next = [[], [`+${this.#target}`], [this.#target]][this.#random.below(3)]!;
    this.#configure(leader, [...others, ...next]);
    this.#target = this.#randomMember;
  }

  #configure(leader: string, names: string[]): void {
    const next = createConfiguration(names);
    this.cluster.act(leader, ({ raft }) => raft.proposeConfiguration(next));
  }

  #injectFault(): void {
    const name = this.#randomMember;
    const member = this.cluster.get(name);
    const kind = this.#random.below(12);
    if (!member.isUp) this.cluster.restart(name);
    else if (kind === 0) this.cluster.crash(name);
    else if (kind === 1 && member.applied.length > 0) member.checkpoint();
    else if (kind === 2) this.cluster.act(name, (m) => m.raft.peerDown(m.raft.leader ?? m.id));
    else if (kind === 3) this.cluster.isolate(name);
    else if (kind === 4) this.cluster.cut(name, this.#randomMember);
    else if (kind === 5)
      this.cluster.act(this.#randomMember, ({ raft }) => raft.transferLeadership(member.id));
    else if (kind === 6) member.isSlow = !member.isSlow;
    else if (kind < 10) this.cluster.heal();
    else if (member.installing !== undefined) this.#install(name);
  }

  #install(name: string): void {
    const source = this.cluster.get(this.cluster.get(name).installing!.from);
    if (source.isUp) this.cluster.install(name);
  }

  /**
   * Restarts all members, makes all disks fast and stops dropping messages. The cluster must
   * converge.
   */
  heal(): void {
    this.cluster.heal();
    for (const name of this.names) this.#repair(name);
    for (let i = 0; i < 200; i++) {
      this.#readmit();
      for (const name of this.names) this.cluster.tick(name);
      this.cluster.settle();
      for (const name of this.names) {
        if (this.cluster.get(name).installing !== undefined) this.#install(name);
      }
    }
  }

  /** Proposes one membership change that makes a missing member a voter again. */
  #readmit(): void {
    const leader = this.names.find((name) => this.cluster.get(name).raft.isReady);
    if (leader === undefined) return;
    const { voters, learners } = this.cluster.get(leader).raft.configuration;
    const voterIds = voters.map((voter) => voter.id as string);
    const missing = this.names.find((name) => !voterIds.includes(name));
    if (missing === undefined) return;
    const otherLearners = learners
      .map((learner) => `+${learner.id}`)
      .filter((id) => id !== `+${missing}`);
    this.#configure(leader, [...voterIds, ...otherLearners, missing]);
  }

  #repair(name: string): void {
    const member = this.cluster.get(name);
    if (!member.isUp) this.cluster.restart(name);
    member.isSlow = false;
    while (member.pendingWriteCount > 0) member.persist();
    member.pump();
  }
}

function runRandomWalk(size: number, seed: number): void {
  const randomWalk = new RandomWalk(size, seed);
  randomWalk.run(1500);
  randomWalk.heal();
  const { cluster, names } = randomWalk;
  expect(names.filter((name) => cluster.get(name).raft.role === 'leader')).toHaveLength(1);
  for (const name of names)
    expect(cluster.get(name).applied).toHaveLength(cluster.everApplied.size);
  cluster.checkLogMatching();
}

describe('Raft under random message reordering, loss, crashes and slow disks', () => {
  it.each([3, 5])(
    '%d Raft members never disagree under random faults, and converge once the faults are healed',
    async (size) => {
      const anySeed = fc.integer({ min: 1, max: 2 ** 30 });
      await fc.assert(
        fc.property(anySeed, (seed) => runRandomWalk(size, seed)),
        { numRuns: propertyRuns(size === 3 ? 150 : 40) },
      );
    },
  );
});
