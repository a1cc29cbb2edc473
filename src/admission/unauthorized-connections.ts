/**
 * Tracks connections that are not yet authorized, by source address, for eviction. At capacity, the
 * oldest connection of the address with the most connections is evicted, so a flood from one
 * address displaces only its own connections.
 */

/**
 * Number of evictions after which the busiest address is recomputed. The scan visits all addresses,
 * so it is not done on every eviction.
 */
const COUNTED_EVERY = 64;

export class Strangers<Member> {
  /** The connections of each source address, in arrival order. */
  readonly #byPlace = new Map<string, Set<Member>>();
  #most = '';
  #uncounted = COUNTED_EVERY;

  add(place: string, member: Member): void {
    const there = this.#byPlace.get(place);
    if (there === undefined) this.#byPlace.set(place, new Set([member]));
    else there.add(member);
  }

  /** Stops tracking a connection that has closed or has become authorized. */
  delete(place: string, member: Member): void {
    const there = this.#byPlace.get(place);
    if (there?.delete(member) === true && there.size === 0) this.#byPlace.delete(place);
  }

  /** Removes and returns the connection to evict, or undefined if there is none. */
  takeOldest(): Member | undefined {
    if (++this.#uncounted > COUNTED_EVERY || !this.#byPlace.has(this.#most)) this.#count();
    const [oldest] = this.#byPlace.get(this.#most) ?? [];
    if (oldest !== undefined) this.delete(this.#most, oldest);
    return oldest;
  }

  #count(): void {
    this.#uncounted = 0;
    let most = 0;
    for (const [place, { size }] of this.#byPlace) {
      if (size <= most) continue;
      most = size;
      this.#most = place;
    }
  }
}
