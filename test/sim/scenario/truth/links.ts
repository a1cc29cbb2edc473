/** The links of the ground truth, through which one region imports services from another. */
import { MEMBERS } from '../scenario.js';
import { SETTLE_MS } from './timing.js';
import type { Truth } from './truth.js';

export class Link {
  readonly remote: Truth;
  readonly services: readonly string[];
  /** Each has the remote members to which no local member has a route. */
  readonly cuts = new Set<{ readonly members: readonly string[] }>();
  /** When the link was last known to be current before a change of its routes. */
  confirmedAtMs = Number.NEGATIVE_INFINITY;
  readonly #local: Truth;
  #changedAtMs: number;

  constructor(local: Truth, remote: Truth, services: readonly string[]) {
    this.#local = local;
    this.remote = remote;
    this.services = services;
    this.#changedAtMs = local.nowMs();
  }

  /** The state that the copies must have by now. */
  get state(): 'current' | 'stale' | 'unknown' {
    const { remote } = this;
    if (!this.#local.acceptsCommands || remote.nowMs() < this.#changedAtMs + SETTLE_MS)
      return 'unknown';
    if (this.isCut) return 'stale';
    if (!remote.isClusterSettled) return 'unknown';
    return remote.quorum.some((member) => this.hasRoute(member)) ? 'current' : 'stale';
  }

  /** True if nothing crosses the WAN, which includes calls. */
  get isCut(): boolean {
    return !MEMBERS.some((member) => this.hasRoute(member));
  }

  hasRoute(member: string): boolean {
    for (const { members } of this.cuts) if (members.includes(member)) return false;
    return true;
  }

  /** Must be called before `cuts` is changed. */
  beginChange(): void {
    if (this.state === 'current') this.confirmedAtMs = this.remote.nowMs();
    this.#changedAtMs = this.remote.nowMs();
  }
}
