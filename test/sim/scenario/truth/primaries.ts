/**
 * The primary of one service in the ground truth. It is known only after a gain of the tag or a
 * promotion whose outcome does not depend on timing.
 */
import type { Server } from './servers.js';

export class Primary {
  /** Undefined if there is none, or if it is not known. */
  server: Server | undefined;
  /** Whether `rollcall promote` has created a record, which outlives the primary's registration. */
  record: 'absent' | 'possible' | 'present' = 'absent';
  /** The servers that may have gained the tag or been promoted. They may keep the role while DOWN. */
  readonly challengers = new Set<Server>();
  /** The servers that have dropped the tag while they ran. A restart with it may be no gain. */
  readonly demoted = new Set<Server>();
  /** The servers that may have had the role when another one gained the tag. */
  readonly #predecessors = new Set<Server>();
  /** True after a gain that may have reached the cluster late, when any server had the role. */
  #hasLateGain = false;
  #claimCount = 0;

  recordGain(gainer: Server, isCertain: boolean): void {
    for (const server of gainer.service.servers)
      if (server !== gainer) this.#predecessors.add(server);
    this.#hasLateGain ||= !isCertain;
  }

  /** A restore can bring an earlier verdict back, so a server's own gain does not end this. */
  mayBeSuperseded(server: Server): boolean {
    if (this.#predecessors.has(server)) return true;
    return this.#hasLateGain && [...this.challengers].some((other) => other !== server);
  }

  /** Makes the primary unknown. Returns a function that tells whether no other claim followed. */
  beginChange(): () => boolean {
    this.#claimCount++;
    this.server = undefined;
    return this.observeChanges();
  }

  /** Returns a function that tells whether no claim has followed this call. */
  observeChanges(): () => boolean {
    const claim = this.#claimCount;
    return () => claim === this.#claimCount;
  }

  /** Call it when the server's registration may have ended, and its gain of the tag with it. */
  interrupt(server: Server): void {
    if (this.server === server && this.record !== 'present') this.beginChange();
  }
}
