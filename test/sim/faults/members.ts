/**
 * Membership nemesis. Loses disks and replaces them with new members of the same name, brings old
 * disks back during or after the replacement, and joins members under new names. An operator adds,
 * promotes and removes members and transfers leadership at any time. Removed members are restarted
 * repeatedly, as a supervisor would do.
 */
import { isRollcallError } from '../../../src/common/model/errors.js';
import { MEMBER_ACTIONS, VOTER_TARGETS } from '../../../src/common/model/membership.js';
import type { Nemesis, SimCluster } from '../interfaces.js';
import type { SimMember } from '../sim-member.js';
import type { SeededRandom } from '../world.js';

/** Maximum number of members in a run, including lost and removed ones. */
const MEMBERS_MAX = 12;

export function createMemberChanges(cluster: SimCluster, random: SeededRandom): Nemesis {
  return new MemberChanges(cluster, random);
}

class MemberChanges implements Nemesis {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  readonly #weights: readonly [kind: () => void, weight: number][];

  constructor(cluster: SimCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#weights = [
      [() => this.#loseDisk(), random.below(4)],
      [() => this.#returnDisk(), random.below(3)],
      [() => this.#addNewMember(), random.below(3)],
      [() => this.#runOperatorAction(), 1 + random.below(6)],
      [() => this.#startRemoved(), random.below(3)],
    ];
  }

  start(): () => void {
    const { world, members } = this.#cluster;
    for (const sim of members) this.#expectRemovalExit(sim);
    this.#cluster.onAdded((sim) => this.#expectRemovalExit(sim));
    const stop = world.every(100 + this.#random.below(1_000), () => this.#runRandomAction());
    return () => {
      stop();
      this.#restoreQuorum();
    };
  }

  /**
   * Treats an exit with REMOVED as expected for a removed member. It stays down until it is
   * restarted.
   */
  #expectRemovalExit(sim: SimMember): void {
    sim.isExpectedFailure = (error) => {
      if (!isRollcallError(error, 'REMOVED') || !this.#cluster.roster.isRemoved(sim.id))
        return false;
      this.#cluster.world.count('members: notified of removal');
      sim.isRemoved = true;
      sim.isOut = true;
      return true;
    };
  }

  #runRandomAction(): void {
    const kinds = this.#weights.flatMap(([kind, weight]) => Array<() => void>(weight).fill(kind));
    this.#random.pick(kinds)();
  }

  /**
   * Loses a member's disk. After a delay, a member with the same name and configuration starts on
   * an empty disk.
   */
  #loseDisk(): void {
    const { world, members } = this.#cluster;
    const sim = this.#random.pick(members);
    if (sim.isOut || members.length >= MEMBERS_MAX) return;
    world.count('members: disk lost');
    sim.stop('power');
    sim.isOut = true;
    world.schedule(this.#random.below(1_000), () => this.#cluster.add(sim.name).start());
  }

  /**
   * Brings back a disk that was considered lost. Its replacement may already have taken its place.
   */
  #returnDisk(): void {
    const lostMembers = this.#cluster.members.filter(({ isOut, isRemoved }) => isOut && !isRemoved);
    if (lostMembers.length > 0) this.#bringBack(this.#random.pick(lostMembers));
  }

  #bringBack(sim: SimMember): void {
    this.#cluster.world.count('members: old disk back');
    sim.isOut = false;
    sim.start();
  }

  #addNewMember(): void {
    const { world, members } = this.#cluster;
    if (members.length >= MEMBERS_MAX) return;
    world.count('members: joining');
    this.#cluster.add(`r${members.length + 1}`).start();
  }

  #runOperatorAction(): void {
    const { world, members } = this.#cluster;
    const serving = members.filter(({ isServing }) => isServing);
    if (serving.length === 0) return;
    const target = this.#random.pick(serving);
    const action = this.#random.pick([...MEMBER_ACTIONS, 'voters'] as const);
    const { name } = this.#random.pick(members);
    const common = { isDryRun: this.#random.below(8) === 0, by: { actor: 'operator', reason: '' } };
    const count = this.#random.pick(VOTER_TARGETS);
    const request =
      action === 'voters' ? { ...common, action, count } : { ...common, action, name };
    this.#cluster.membershipChangesRequested++;
    target.changeMembers(request, ({ code }) => {
      this.#cluster.membershipChangesRequested--;
      world.count(`members: ${action} ${code ?? (common.isDryRun ? 'would do' : 'done')}`);
    });
  }

  #startRemoved(): void {
    const removed = this.#cluster.members.filter(({ isRemoved }) => isRemoved);
    if (removed.length === 0) return;
    this.#cluster.world.count('members: removed one started again');
    const sim = this.#random.pick(removed);
    sim.isRemoved = false;
    sim.isOut = false;
    sim.start();
  }

  /**
   * Brings old disks back until there is a quorum again, which is the only way to recover after too
   * many were lost.
   */
  #restoreQuorum(): void {
    const { members, roster } = this.#cluster;
    const isQuorum = () =>
      roster.isQuorum(new Set(members.filter(({ isOut }) => !isOut).map(({ id }) => id)));
    for (const sim of members) if (!isQuorum() && sim.isOut && !sim.isRemoved) this.#bringBack(sim);
  }
}
