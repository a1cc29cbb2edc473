/**
 * Clients that have not shown yet that they may do anything, by the address that they come from. When there is no room left,
 * the oldest one of the address with most of them gives way: a flood from one address displaces only itself.
 */

/** After so many have given way it looks anew for the address with most: that walks over all addresses. */
const COUNTED_EVERY = 64;

export class Strangers<Member> {
  /** Each in the order of coming. */
  readonly #byPlace = new Map<string, Set<Member>>();
  #most = '';
  #uncounted = COUNTED_EVERY;

  add(place: string, member: Member): void {
    const there = this.#byPlace.get(place);
    if (there === undefined) this.#byPlace.set(place, new Set([member]));
    else there.add(member);
  }

  /** It has gone, or is somebody now. */
  delete(place: string, member: Member): void {
    const there = this.#byPlace.get(place);
    if (there?.delete(member) === true && there.size === 0) this.#byPlace.delete(place);
  }

  /** Who gives way, and is one of them no more. Undefined: there is nobody. */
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
