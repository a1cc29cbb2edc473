/**
 * Sliding window counter for a few kinds of events, using ten buckets. The newest bucket is still
 * filling, so the window covers 90% to 100% of its length. Memory is bounded and operations are
 * O(1). Invariant: each total equals the sum of its buckets.
 */

const BUCKETS = 10;

export class SlidingCounts {
  readonly #kinds: number;
  readonly #bucketMs: number;
  /**
   * One row of counters per bucket, flattened. A plain number array is the most compact option that
   * is still fast.
   */
  readonly #counts: number[];
  readonly #totals: number[];
  /** Absolute index of the newest bucket, counted from the clock's origin. */
  #latestBucket = Number.NEGATIVE_INFINITY;

  constructor(kinds: number, windowMs: number) {
    this.#kinds = kinds;
    this.#bucketMs = windowMs / BUCKETS;
    this.#counts = new Array<number>(kinds * BUCKETS).fill(0);
    this.#totals = new Array<number>(kinds).fill(0);
  }

  add(kind: number, nowMs: number): void {
    this.#advance(nowMs);
    this.#counts[this.#getRowOffset(this.#latestBucket) + kind]!++;
    this.#totals[kind]!++;
  }

  total(kind: number, nowMs: number): number {
    this.#advance(nowMs);
    return this.#totals[kind]!;
  }

  clear(): void {
    this.#counts.fill(0);
    this.#totals.fill(0);
  }

  /** Advances the window to `nowMs`. If the clock goes backward, counts go to the newest bucket. */
  #advance(nowMs: number): void {
    const bucket = Math.floor(nowMs / this.#bucketMs);
    if (!(bucket > this.#latestBucket)) return;
    if (bucket - this.#latestBucket >= BUCKETS) this.clear();
    else
      for (let nextBucket = this.#latestBucket + 1; nextBucket <= bucket; nextBucket++)
        this.#clearBucket(nextBucket);
    this.#latestBucket = bucket;
  }

  /** Clears the slot of the bucket that has left the window, so that `bucket` can reuse it. */
  #clearBucket(bucket: number): void {
    const row = this.#getRowOffset(bucket);
    for (let kind = 0; kind < this.#kinds; kind++) {
      this.#totals[kind]! -= this.#counts[row + kind]!;
      this.#counts[row + kind] = 0;
    }
  }

  #getRowOffset(bucket: number): number {
    return (((bucket % BUCKETS) + BUCKETS) % BUCKETS) * this.#kinds;
  }
}
