/**
 * Maps the zxids of one server to those of the other. The mapping must be one-to-one and preserve
 * order.
 */

export class ZxidPairs {
  /** The known pairs, in ascending order on both sides. */
  readonly #pairs: (readonly [bigint, bigint])[] = [];

  /** Records that `a` corresponds to `b`. Returns false if that contradicts the existing pairs. */
  add(a: bigint, b: bigint): boolean {
    // Zxid 0 stands for the state before the first write and matches only 0.
    if (a === 0n || b === 0n) return a === b;
    const index = this.#upperBound(0, a - 1n);
    const next = this.#pairs[index];
    if (next?.[0] === a) return next[1] === b;
    const isBetween =
      (this.#pairs[index - 1]?.[1] ?? -1n) < b && (next === undefined || b < next[1]);
    if (isBetween) this.#pairs.splice(index, 0, [a, b]);
    return isBetween;
  }

  /**
   * Returns whether `a` and `b` come after the same recorded pairs, and so denote the same point in
   * history.
   */
  isSamePoint(a: bigint, b: bigint): boolean {
    return this.#upperBound(0, a) === this.#upperBound(1, b);
  }

  /** Returns the index of the first pair whose zxid on `side` is greater than `zxid`. */
  #upperBound(side: 0 | 1, zxid: bigint): number {
    let [low, high] = [0, this.#pairs.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#pairs[middle]![side] > zxid) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
