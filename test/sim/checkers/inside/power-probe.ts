/**
 * Occasionally simulates a power loss right after a member has acknowledged something as durable.
 * It copies the member's disk, with each non-durable write kept, lost or torn, and opens the copy
 * with the production code. Recovery must find everything that was acknowledged (I6), and must not
 * mistake a clean power loss for corruption.
 */
import { openWal } from '../../../../src/server/storage/wal.js';
import type { ReportViolation, SimCluster } from '../../interfaces.js';
import type { SimMember } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import type { MemberLog } from './member-log.js';

const MEAN_INTERVAL_MS = 250;

export interface ProbeTarget {
  readonly sim: SimMember;
  readonly log: MemberLog;
}

export class PowerLossProbe {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  #dueMs = 0;
  /** The member that acknowledged something as durable during the current simulation event. */
  #pendingTarget: ProbeTarget | undefined;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    this.#random = cluster.world.stream('power probe');
  }

  onAcknowledged(target: ProbeTarget): void {
    this.#pendingTarget = target;
  }

  step(): void {
    const target = this.#pendingTarget;
    if (target === undefined) return;
    this.#pendingTarget = undefined;
    const { world } = this.#cluster;
    if (world.nowMs() < this.#dueMs || !target.sim.isUp) return;
    this.#dueMs = world.nowMs() + this.#random.below(2 * MEAN_INTERVAL_MS);
    this.#probe(target);
  }

  #probe({ sim, log }: ProbeTarget): void {
    const { world, problem: reportViolation } = this.#cluster;
    const guarantee = log.getDurabilityGuarantee();
    const atMs = world.nowMs();
    const reportWithContext: ReportViolation = (text) =>
      reportViolation(`${sim.name}, after a simulated power loss at ${atMs}: ${text}`);
    const disk = sim.machine.disk.afterPowerLoss(this.#random);
    const options = {
      clusterId: sim.clusterId,
      memberId: sim.id,
      initialConfiguration: EMPTY_CONFIGURATION,
    };
    world.count('power probes');
    openWal(disk, { ...options, random: this.#random }).then(
      ({ recovered }) => {
        for (const text of guarantee.findViolations(recovered)) reportWithContext(text);
        const isDamaged = recovered.damage !== undefined && !hasInjectedDiskFaults(world.counts);
        if (isDamaged) reportWithContext(`C20: reported as corruption: ${recovered.damage}`);
      },
      (error) => reportWithContext(`C20: its log cannot be opened: ${error}`),
    );
  }
}

const EMPTY_CONFIGURATION = { voters: [], learners: [] };

/**
 * Returns whether disk faults were injected, in which case recovery may legitimately report damage.
 */
function hasInjectedDiskFaults(counts: ReadonlyMap<string, number>): boolean {
  return [...counts.keys()].some((counterName) => counterName.startsWith('disk: '));
}
