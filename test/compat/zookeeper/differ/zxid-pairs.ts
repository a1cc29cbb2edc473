/** Which zxid of one server is which of the other: each has one partner, and both are in the same order. */

export class ZxidPairs {
  /** Ascending on both sides. */
  readonly #pairs: (readonly [bigint, bigint])[] = [];

  /** False: they contradict what was joined before. */
  join(a: bigint, b: bigint): boolean {
    // What was there before the first change.
    if (a === 0n || b === 0n) return a === b;
    const at = this.#after(0, a - 1n);
    const next = this.#pairs[at];
    if (next?.[0] === a) return next[1] === b;
    const isBetween = (this.#pairs[at - 1]?.[1] ?? -1n) < b && (next === undefined || b < next[1]);
    if (isBetween) this.#pairs.splice(at, 0, [a, b]);
    return isBetween;
  }

  /** Both have the same pairs behind them. */
  isSamePoint(a: bigint, b: bigint): boolean {
    return this.#after(0, a) === this.#after(1, b);
  }

  /** The first position whose zxid is newer. */
  #after(side: 0 | 1, zxid: bigint): number {
    let [low, high] = [0, this.#pairs.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#pairs[middle]![side] > zxid) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
