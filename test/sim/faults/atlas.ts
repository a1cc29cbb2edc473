/**
 * Fault atlas: tracks which disks are damaged and where, and limits the damage to what a cluster
 * can survive. A record that is corrupt on one member stays intact on a majority.
 *
 * A member is *suspect* from the damage until it has restarted and left quarantine, by which time
 * it has read its whole disk and refetched what was lost; or it stays down permanently. Damage
 * hidden by the page cache is only read after a power loss. Crashes do not count as damage.
 *
 * Invariant: suspects ≤ (members − 1) / 2, in any order of damage and crashes.
 */
import type { Member } from '../../../src/server/member/member.js';
import type { SimMember } from '../sim-member.js';

/**
 * Location of damage on a disk: the file or state database, and the byte range if only part of it
 * is affected.
 */
export interface Damage {
  readonly kind: string;
  readonly name: string;
  readonly from?: number;
  readonly to?: number;
  /**
   * True if the correct data exists only in the page cache, which hides the damage until a power
   * loss.
   */
  readonly isHidden?: boolean;
}

interface Suspect {
  readonly damages: Damage[];
  /** The member's process that was running when it was last damaged. */
  boot: Member | undefined;
  isHidden: boolean;
}

export class FaultAtlas {
  readonly suspectsMax: number;
  readonly #suspects = new Map<SimMember, Suspect>();

  constructor(members: readonly SimMember[], suspectsMax = (members.length - 1) >> 1) {
    this.suspectsMax = suspectsMax;
    for (const sim of members)
      sim.onDeath((cause) => {
        const suspect = this.#suspects.get(sim);
        if (cause === 'power' && suspect !== undefined) suspect.isHidden = false;
      });
  }

  /**
   * Returns true if the member's disk may be damaged now: it is intact, and enough other disks stay
   * intact.
   */
  canDamage(sim: SimMember): boolean {
    this.#dropRecovered();
    return !sim.isOut && !this.#suspects.has(sim) && this.#suspects.size < this.suspectsMax;
  }

  /**
   * Marks the member as suspect. Call it before doing the damage, and again if the damage is
   * delayed or repeated.
   */
  recordDamage(sim: SimMember, damage: Damage): void {
    const suspect = this.#suspects.get(sim) ?? { damages: [], boot: undefined, isHidden: false };
    suspect.damages.push(damage);
    suspect.boot = sim.member;
    suspect.isHidden ||= damage.isHidden === true;
    this.#suspects.set(sim, suspect);
  }

  /** Clears the member's suspect status when the planned damage never happened. */
  cancelDamage(sim: SimMember): void {
    this.#suspects.delete(sim);
  }

  getDamages(sim: SimMember): readonly Damage[] {
    this.#dropRecovered();
    return this.#suspects.get(sim)?.damages ?? [];
  }

  /** Members that may have lost data that they acknowledged. */
  get suspects(): readonly SimMember[] {
    this.#dropRecovered();
    return [...this.#suspects.keys()];
  }

  #dropRecovered(): void {
    for (const [sim, { boot, isHidden }] of this.#suspects)
      if (!sim.isOut && !isHidden && hasRecovered(sim, boot)) this.#suspects.delete(sim);
  }
}

function hasRecovered({ member, machine }: SimMember, damagedBoot: Member | undefined): boolean {
  if (member === undefined || member === damagedBoot || member.core.parts.quarantine.isOn)
    return false;
  return !machine.disk.names.includes('quarantine.json');
}
