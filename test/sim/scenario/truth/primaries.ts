/**
 * The primary of one service in the ground truth. It is known only after a claim whose outcome does
 * not depend on timing. A superseded server is known regardless of that.
 */
import type { Server, Service } from './servers.js';

export class Primary {
  readonly #service: Service;
  /** Undefined if there is none, or if it is not known. */
  server: Server | undefined;
  /** The former primaries that have kept their tag, each with the time of its replacement. */
  readonly superseded = new Map<Server, number>();
  /**
   * The servers that have gained the tag or been promoted, which displaces even a healthy primary.
   */
  readonly challengers = new Set<Server>();
  /** True from a restore until the next promotion. A second claim then leaves no primary. */
  isRestored = false;
  #claimCount = 0;

  constructor(service: Service) {
    this.#service = service;
  }

  /** The other servers with the tag, which may take over as soon as the primary fails. */
  get rivals(): readonly Server[] {
    return this.#service.servers.filter(
      (other) => other.role === 'primary' && other !== this.server && !this.superseded.has(other),
    );
  }

  /** Makes the primary unknown. Returns a function that tells whether no other claim followed. */
  beginChange(): () => boolean {
    const claim = ++this.#claimCount;
    this.server = undefined;
    return () => claim === this.#claimCount;
  }

  replace(predecessor: Server | undefined, successor: Server, nowMs: number): void {
    if (predecessor?.role === 'primary') this.superseded.set(predecessor, nowMs);
    this.superseded.delete(successor);
    this.server = successor;
    this.isRestored = false;
  }
}
