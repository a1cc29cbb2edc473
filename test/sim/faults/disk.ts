/**
 * Disk nemesis: injects I/O errors, silent corruption, bit rot, full disks and stalls, in clusters
 * of any size. Each fault kind has its own rate, drawn per seed, and most seeds omit most kinds.
 *
 * Faults that damage data consult the fault atlas first, so that acknowledged data stays intact on
 * enough members. Faults that only stop a member (a failed fsync, a full disk) may hit all of them.
 * A member that stops or fails to start because of a fault is not a violation and is restarted. One
 * that can never rejoin under its ID is marked `isOut` and stays down for the rest of the run.
 */
import { RollcallError } from '../../../src/common/model/errors.js';
import type { Nemesis, SimCluster } from '../interfaces.js';
import type { SimMember } from '../sim-member.js';
import type { SeededRandom } from '../world.js';
import { FaultAtlas } from './atlas.js';
import {
  DiskDevice,
  type FailureSpec,
  isDiskError,
  type Misplace,
  type Misread,
} from './disk-device.js';
import * as rot from './disk-rot.js';
import { isDiskUnrecoverable } from './unrecoverable-disk.js';

/** The parts of a cluster that the disk nemesis needs. */
export type DiskCluster = Pick<SimCluster, 'world' | 'members'>;

/**
 * Interval in milliseconds between two faults of each kind, cluster-wide. Kinds that are not listed
 * never occur.
 */
export type DiskFaultRates = ReadonlyMap<DiskFaultKind, number>;

interface FaultTarget {
  readonly sim: SimMember;
  readonly device: DiskDevice;
  readonly random: SeededRandom;
}

/** Describes how one kind of fault is applied to a running member. */
interface FaultDefinition {
  /** True if the fault corrupts data on disk or on read, so the fault atlas must allow it. */
  readonly causesDamage: boolean;
  /** True if the damage only becomes visible after a power loss. */
  readonly isHidden?: boolean;
  /** Arms the fault on the device, for the member's current or next boot. */
  arm?(target: FaultTarget, kind: string): void;
  /** Corruption to apply while the member is stopped. */
  rot?: rot.Rot;
  /**
   * Maximum delay before the member is restarted. It is 0 for faults that trigger during startup.
   */
  readonly restartsWithinMs?: number;
}

const failing = (at: FailureSpec['at'], operation: FailureSpec['operation']): FaultDefinition => ({
  causesDamage: false,
  arm: ({ device }, kind) => device.failNext({ kind, at, operation }),
});
const failingStart = (
  at: FailureSpec['at'],
  operation: FailureSpec['operation'],
): FaultDefinition => ({
  ...failing(at, operation),
  restartsWithinMs: 0,
});
const misreading = (makeFault: (target: FaultTarget) => Misread): FaultDefinition => ({
  causesDamage: true,
  restartsWithinMs: 0,
  arm: (target, kind) => target.device.misreadNext(kind, makeFault(target)),
});
const misplacing = (makeFault: (random: SeededRandom) => Misplace): FaultDefinition => ({
  causesDamage: true,
  isHidden: true,
  restartsWithinMs: 1_000,
  arm: ({ sim, device, random }, kind) => {
    const boot = sim.member;
    const misplace = makeFault(random);
    device.misplaceNext(kind, (span) => (sim.member === boot ? misplace(span) : undefined));
  },
});
const rotting = (makeFault: rot.Rot): FaultDefinition => ({
  causesDamage: true,
  rot: makeFault,
  restartsWithinMs: 0,
});
const stalling = (forMsMax: number): FaultDefinition => ({
  causesDamage: false,
  arm: ({ sim, random }) => sim.stallDisk(random.below(forMsMax)),
});

const JSON_FILES = ['log.json', 'current-state.json', 'quarantine.json'];
const FOREVER_MS = 1e9;

const FAULT_DEFINITIONS = {
  'failed sync': failing('disk', 'sync'),
  'failed write': failing('disk', 'write'),
  'failed directory sync': failing('disk', 'syncDirectory'),
  'failed state write': failing('states', 'write'),
  'failed read': failingStart('disk', 'read'),
  'failed state read': failingStart('states', 'rows'),
  full: { causesDamage: false, arm: ({ device }) => device.fill(), restartsWithinMs: 2_000 },
  'short read': misreading(({ random }) => rot.shortRead(random)),
  'flipped read': misreading(({ sim, random }) => rot.flipRead(sim, random)),
  'stale read': misreading(({ sim, random }) => rot.staleSectors(sim, random)),
  'misdirected read': misreading(({ sim, random }) => rot.misdirectedRead(sim, random)),
  'flipped state read': {
    causesDamage: true,
    restartsWithinMs: 0,
    arm: ({ device, random }, kind) => device.misreadRowsNext(kind, rot.flipReadRow(random)),
  },
  'lost write': misplacing(() => rot.loseWrite()),
  'misdirected write': misplacing((random) => rot.misdirect(random)),
  'rot in the log': rotting(rot.rotLog),
  'erased sectors': rotting(rot.eraseSectors),
  'lost segment': rotting(rot.loseSegment),
  'rot in the vote': rotting(rot.rotVote),
  'rot in a row': rotting(rot.rotState),
  'rot in the head of a state': rotting(rot.rotStateHead),
  'lost row': rotting(rot.loseRow),
  'unreadable state': rotting(rot.makeStateUnopenable),
  'rot in a small file': rotting(rot.rotFile(...JSON_FILES)),
  'rot in the identity': rotting(rot.rotFile('identity.json')),
  'slow syncs': stalling(300),
  'hung sync': {
    causesDamage: false,
    arm: ({ sim }) => sim.stallDisk(FOREVER_MS),
    restartsWithinMs: 4_000,
  },
} as const satisfies Record<string, FaultDefinition>;

export type DiskFaultKind = keyof typeof FAULT_DEFINITIONS;
export const DISK_FAULT_KINDS = Object.keys(FAULT_DEFINITIONS) as DiskFaultKind[];

/**
 * Fault kinds that are counted when they are injected. The others are counted when the device
 * triggers them or the damage is done.
 */
const STALLS: readonly string[] = ['slow syncs', 'hung sync'];

export function drawDiskFaults(random: SeededRandom): DiskFaultRates {
  const rates = new Map<DiskFaultKind, number>();
  const isFaultFreeSeed = random.below(3) === 0;
  for (const kind of DISK_FAULT_KINDS) {
    const everyMs = random.pick([600, 1_500, 4_000]) + random.below(1_000);
    if (random.below(4) === 0 && !isFaultFreeSeed) rates.set(kind, everyMs);
  }
  return rates;
}

/** Creates the disk nemesis, or returns undefined if this seed has no disk faults. */
export function createDiskFaults(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  const rates = drawDiskFaults(random);
  if (rates.size === 0) return undefined;
  const nemesis = createDiskNemesis(cluster, random, rates);
  cluster.suspects = () => nemesis.atlas.suspects;
  return nemesis;
}

export function createDiskNemesis(
  cluster: DiskCluster,
  random: SeededRandom,
  rates: DiskFaultRates,
): DiskNemesis {
  return new DiskNemesis(cluster, random, rates);
}

export class DiskNemesis implements Nemesis {
  readonly atlas: FaultAtlas;
  readonly #cluster: DiskCluster;
  readonly #random: SeededRandom;
  readonly #rates: DiskFaultRates;
  readonly #targets: readonly FaultTarget[];
  readonly #hung = new Set<SimMember>();
  #isStopped = false;

  constructor(cluster: DiskCluster, random: SeededRandom, rates: DiskFaultRates) {
    this.#cluster = cluster;
    this.#random = random;
    this.#rates = rates;
    this.atlas = new FaultAtlas(cluster.members);
    this.#targets = cluster.members.map((sim) => {
      const device = new DiskDevice(sim, (kind) => this.#onTriggered(sim, kind));
      sim.onBoot(() => device.clearStartupFaults());
      sim.mayBeDamaged = true;
      sim.isExpectedFailure = (error) =>
        this.#handleExpectedFailure({ sim, device, random }, error);
      return { sim, device, random };
    });
  }

  start(): () => void {
    const stops = [...this.#rates].map(([kind, everyMs]) =>
      this.#cluster.world.every(everyMs, () => this.inject(kind)),
    );
    return () => {
      this.#isStopped = true;
      for (const stop of stops) stop();
      for (const target of this.#targets) this.#release(target);
    };
  }

  /** Injects one fault of the given kind, if any member is currently eligible for it. */
  inject(kind: DiskFaultKind, onlyMember?: SimMember): void {
    const definition: FaultDefinition = FAULT_DEFINITIONS[kind];
    const eligible = this.#targets.filter(
      ({ sim, device }) =>
        sim.isUp &&
        device.isHealthy &&
        (onlyMember ?? sim) === sim &&
        (!definition.causesDamage || this.atlas.canDamage(sim)),
    );
    if (eligible.length === 0) return;
    const target = this.#random.pick(eligible);
    if (definition.causesDamage) this.atlas.recordDamage(target.sim, { kind, name: '' });
    this.#applyFault(target, { kind, definition });
  }

  #applyFault(
    target: FaultTarget,
    { kind, definition }: { kind: DiskFaultKind; definition: FaultDefinition },
  ): void {
    const { sim, random } = target;
    const { arm, restartsWithinMs } = definition;
    if (STALLS.includes(kind)) this.#cluster.world.count(`disk: ${kind}`);
    if (restartsWithinMs === 0) return this.#restart(target, { kind, definition });
    arm?.(target, kind);
    if (kind === 'hung sync') this.#hung.add(sim);
    if (restartsWithinMs === undefined) return;
    this.#cluster.world.schedule(random.below(restartsWithinMs), () => {
      if (!this.#isStopped && !sim.isOut) this.#restart(target, { kind, definition: undefined });
    });
  }

  /** Restarts the member. While it is down, corrupts its disk or arms a fault for its next boot. */
  #restart(
    target: FaultTarget,
    { kind, definition }: { kind: DiskFaultKind; definition: FaultDefinition | undefined },
  ): void {
    const { sim, device, random } = target;
    if (!this.#endHang(sim)) sim.stop(random.pick(['kill', 'power']));
    device.clearFaults();
    definition?.arm?.(target, kind);
    const damage = definition?.rot?.(sim, random);
    if (damage !== undefined) this.#recordDamage(sim, { kind, ...damage });
    else if (definition?.rot !== undefined) this.atlas.cancelDamage(sim);
    this.#startSoon(target);
  }

  /**
   * Ends a hung fsync by cutting the power, because a process blocked on such a disk cannot be
   * killed. Returns false if the disk was not hung.
   */
  #endHang(sim: SimMember): boolean {
    sim.stallDisk(0);
    if (!this.#hung.delete(sim)) return false;
    sim.stop('power');
    return true;
  }

  #startSoon({ sim, random }: FaultTarget): void {
    this.#cluster.world.schedule(1 + random.below(random.pick([20, 400])), () => {
      if (!sim.isUp) sim.start();
    });
  }

  #recordDamage(sim: SimMember, damage: { kind: DiskFaultKind; name: string }): void {
    this.#cluster.world.count(`disk: ${damage.kind}`);
    this.atlas.recordDamage(sim, damage);
  }

  #onTriggered(sim: SimMember, kind: string): void {
    this.#cluster.world.count(`disk: ${kind}`);
    const definition: FaultDefinition | undefined = FAULT_DEFINITIONS[kind as DiskFaultKind];
    if (definition?.causesDamage === true)
      this.atlas.recordDamage(sim, { kind, name: '', isHidden: definition.isHidden === true });
  }

  /**
   * Returns true if the member stopped because of an injected disk error, or could not start
   * because of injected damage. Also schedules its restart, unless the disk is unrecoverable.
   */
  #handleExpectedFailure(target: FaultTarget, error: Error): boolean {
    const { sim, device, random } = target;
    const isStartRejected = isCorruptionAtStartup(error);
    if (!isDiskError(error) && !(isStartRejected && this.atlas.getDamages(sim).length > 0))
      return false;
    const { world } = this.#cluster;
    world.count(isStartRejected ? 'disk: refused to start' : 'disk: stopped by an error');
    if (isStartRejected) device.clearFaults();
    if (isDiskUnrecoverable(sim)) this.#giveUp(sim);
    else
      world.schedule(random.below(300), () => {
        if (!sim.isUp && random.below(2) === 0) sim.stop('power');
        this.#startSoon(target);
      });
    return true;
  }

  #giveUp(sim: SimMember): void {
    this.#cluster.world.count('disk: member out');
    sim.isOut = true;
  }

  /**
   * Ends fault injection for one member. A member with damage that may yet prove unrecoverable
   * stays down, since the others form a quorum.
   */
  #release(target: FaultTarget): void {
    const { sim, device } = target;
    device.clearFaults();
    if (this.#endHang(sim)) this.#startSoon(target);
    const isSuspect = this.atlas.getDamages(sim).length > 0;
    const isRefetching = sim.member?.core.parts.quarantine.isOn === true;
    if (sim.isOut || !isSuspect || isRefetching) return;
    sim.stop('kill');
    this.#giveUp(sim);
  }
}

/** Returns true if startup failed because the data on disk was corrupt or a read was short. */
function isCorruptionAtStartup(error: Error): boolean {
  if (error instanceof RollcallError) return error.code === 'CORRUPT';
  // A short read names the segment, the bytes read and the bytes expected.
  return /^log-\S+: \D*\d+\D+\d+\D*$/.test(error.message);
}
