/**
 * Occasionally simulates a power loss right after a member has acknowledged something as durable.
 * It copies the member's disk, with each non-durable write kept, lost or torn, and opens the copy
 * with the production code. Recovery must find everything that was acknowledged (I6), and must not
 * mistake a clean power loss for corruption.
 */
import { openWal } from '../../../../src/storage/wal.js';
import type { Problem, SimCluster } from '../../parts.js';
import type { SimMember } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import type { MemberLog } from './member-log.js';

const EVERY_MS = 250;

export interface Probed {
  readonly sim: SimMember;
  readonly log: MemberLog;
}

export class PowerProbe {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  #dueMs = 0;
  /** The member that acknowledged something as durable during the current simulation event. */
  #promising: Probed | undefined;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    this.#random = cluster.world.stream('power probe');
  }

  promised(probed: Probed): void {
    this.#promising = probed;
  }

  step(): void {
    const probed = this.#promising;
    if (probed === undefined) return;
    this.#promising = undefined;
    const { world } = this.#cluster;
    if (world.nowMs() < this.#dueMs || !probed.sim.isUp) return;
    this.#dueMs = world.nowMs() + this.#random.below(2 * EVERY_MS);
    this.#probe(probed);
  }

  #probe({ sim, log }: Probed): void {
    const { world, problem } = this.#cluster;
    const promised = log.promised();
    const atMs = world.nowMs();
    const say: Problem = (text) => problem(`${sim.name}, after a simulated power loss at ${atMs}: ${text}`);
    const disk = sim.machine.disk.afterPowerLoss(this.#random);
    const options = { clusterId: sim.clusterId, memberId: sim.id, founders: NOBODY };
    world.count('power probes');
    openWal(disk, { ...options, random: this.#random }).then(
      ({ recovered }) => {
        for (const text of promised.broken(recovered)) say(text);
        const isDamaged = recovered.damage !== undefined && !hasSickDisk(world.counts);
        if (isDamaged) say(`C20: taken for damage: ${recovered.damage}`);
      },
      (error) => say(`C20: its log cannot be opened: ${error}`),
    );
  }
}

const NOBODY = { voters: [], learners: [] };

/**
 * Returns whether disk faults were injected, in which case recovery may legitimately report damage.
 */
function hasSickDisk(counts: ReadonlyMap<string, number>): boolean {
  return [...counts.keys()].some((what) => what.startsWith('disk: '));
}
