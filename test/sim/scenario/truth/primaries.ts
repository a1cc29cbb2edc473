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
  #claimCount = 0;

  /** Makes the primary unknown. Returns a function that tells whether no other claim followed. */
  beginChange(): () => boolean {
    const claim = ++this.#claimCount;
    this.server = undefined;
    return () => claim === this.#claimCount;
  }

  /** Call it when the server's registration may have ended, and its gain of the tag with it. */
  interrupt(server: Server): void {
    if (this.server === server && this.record !== 'present') this.beginChange();
  }
}
