/** Decides which instances a fixed port may use, from the successive instance lists. Pure. */
import { isRoutable } from '../../catalog/routing.js';
import type { Instance } from '../../client/index.js';

/** The role that only one instance can have at a time. */
const PRIMARY_ROLE = 'primary';

export class Selection {
  readonly role: string | undefined;
  /** The IDs of the instances that are tagged as the primary, but are not the current one. */
  excludedIds: readonly string[] = [];
  /** The keys of the instances that have been routable as the primary, in order of promotion. */
  #promoted: readonly string[] = [];
  #allowedKeys: ReadonlySet<string> = new Set();

  constructor(role: string | undefined) {
    this.role = role;
  }

  update(instances: readonly Instance[]): void {
    const { role } = this;
    const matching = instances.filter(({ tags }) => role === undefined || tags.role === role);
    this.#allowedKeys = new Set(matching.map(getKey));
    if (role !== PRIMARY_ROLE) return;
    // A failed primary often keeps its tag, because nothing is left to remove it. The instance
    // that was promoted last replaces it, even if it recovers.
    const retained = this.#promoted.filter((key) => this.#allowedKeys.has(key));
    const routable = matching.filter(isRoutable).sort(compareClaims);
    this.#promoted = [...new Set([...retained, ...routable.map(getKey)])];
    const primaryKey = this.#promoted.at(-1);
    this.#allowedKeys = new Set(this.#promoted.slice(-1));
    this.excludedIds = matching.filter((other) => getKey(other) !== primaryKey).map(({ id }) => id);
  }

  /** Returns true if connections to the instance may stay open. */
  allows(instance: Instance): boolean {
    return this.#allowedKeys.has(getKey(instance));
  }
}

/** Orders instances whose promotions were not observed separately: the likeliest primary last. */
function compareClaims(a: Instance, b: Instance): number {
  return Number(b.suspect ?? false) - Number(a.suspect ?? false) || a.revision - b.revision;
}

function getKey({ id, address, port }: Instance): string {
  return `${id} ${address} ${port}`;
}
