/**
 * Charges the memory of one unfinished response to the process's send buffer budget. A body that
 * several requests share counts once, for the client that requested it first.
 *
 * A response takes these steps in order, and omits those that it does not need:
 * 1. `reserve` charges the memory for reading and encoding, as it grows.
 * 2. `hold` or `holdAdmitted` replaces that reservation with the finished body.
 * 3. `admitWriter` admits a body that needs several writes.
 * 4. `beginWrite` and `endWrite` enclose each write.
 * 5. `close` releases everything. The owner must call it, and may do so at any step.
 *
 * `reserve`, `hold` and `admitWriter` first evict stalled clients if the budget is full, and then
 * throw OVERLOADED. Inside `retryWhileFull`, the request waits for capacity instead.
 */
import type { SharedBudget } from '../../common/admission/fair-share.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Time } from '../../common/lib/environment.js';
import { overloadedError, RollcallError } from '../../common/model/errors.js';
import { FAIR_SHARE_FACTOR, HTTP_STALL_TIMEOUT_MS } from '../../common/model/limits.js';
import { HTTP_SMALL_RESPONSE_BYTES_MAX } from './limits.js';
import { RetryQueue } from './retry-queue.js';
import { WaitingWriters } from './waiting-writers.js';

interface Body {
  readonly storedBytes: number;
}

const getWriters = memoizeWeak((_: SharedBudget) => new WaitingWriters());
const getRetries = memoizeWeak((budget: SharedBudget) => new RetryQueue(budget));

/** For each error of a full send buffer, the bytes that its response needed. */
const requiredBytesByError = new WeakMap<object, number>();

export class ResponseLease {
  readonly quotaKey: string;
  readonly #budget: SharedBudget;
  readonly #clock: Pick<Time, 'nowMs' | 'after'>;
  readonly #isUnwanted: (() => boolean) | undefined;
  #body: Body | undefined;
  #reservedBytes = 0;
  #copiedBytes = 0;
  #isClosed = false;

  constructor(
    budget: SharedBudget,
    quotaKey: string,
    clock: Pick<Time, 'nowMs' | 'after'>,
    isUnwanted?: () => boolean,
  ) {
    this.#budget = budget;
    this.quotaKey = quotaKey;
    this.#clock = clock;
    this.#isUnwanted = isUnwanted;
  }

  /** True once no client waits for the result. */
  get isAbandoned(): boolean {
    return this.#isClosed || this.#isUnwanted?.() === true;
  }

  throwIfAbandoned(): void {
    if (this.isAbandoned) throw new RollcallError('ABORTED', 'the client has disconnected');
  }

  /** Returns a lease of the same client, for work that other requests may need after it has left. */
  fork(isUnwanted: () => boolean): ResponseLease {
    return new ResponseLease(this.#budget, this.quotaKey, this.#clock, isUnwanted);
  }

  /**
   * Runs `attempt`, and queues it again while it fails because the send buffer is full, so that a
   * burst of large responses is only delayed. It rejects with OVERLOADED after HTTP_STALL_TIMEOUT_MS.
   * An attempt must have had no effect when it fails in that way, and must not call this method.
   */
  async retryWhileFull<Result>(attempt: () => Result | Promise<Result>): Promise<Result> {
    const dueMs = this.#clock.nowMs() + HTTP_STALL_TIMEOUT_MS;
    const isOver = () => this.isAbandoned || this.#clock.nowMs() >= dueMs;
    for (let run = attempt; ;) {
      try {
        return await run();
      } catch (error) {
        const requiredBytes = requiredBytesByError.get(error as object);
        if (requiredBytes === undefined || isOver()) throw error;
        if (this.#body === undefined) this.clear();
        const isReady = () => isOver() || this.#evictFor(requiredBytes);
        const retry = async () => {
          this.throwIfAbandoned();
          if (isOver()) throw error;
          return attempt();
        };
        run = () => getRetries(this.#budget).add(isReady, retry, this.#clock);
      }
    }
  }

  /** Adds to the memory for building the body. Throws OVERLOADED beyond the client's fair share. */
  reserve(bytes: number): void {
    this.throwIfAbandoned();
    const added = toCharge(this.#reservedBytes + bytes, this.#budget) - this.#reservedCharge;
    // The final size is unknown. Doubling the estimate keeps the number of attempts small.
    if (added > 0 && !this.#evictFor(added))
      throw this.#createError(toCharge(2 * (this.#reservedBytes + bytes), this.#budget));
    this.#reservedBytes += bytes;
    this.#budget.add(this.quotaKey, added);
  }

  /** Replaces the reserved memory and any earlier body with this one. Throws like `reserve`. */
  hold(body: Body): void {
    this.throwIfAbandoned();
    if (body === this.#body) return;
    this.clear();
    const bytes = this.#budget.isRetained(body) ? 0 : toCharge(body.storedBytes, this.#budget);
    if (bytes > 0 && !this.#evictFor(bytes)) throw this.#createError(bytes);
    this.holdAdmitted(body);
  }

  /** Like `hold`, but never fails. It is for a body that replaces memory that was admitted. */
  holdAdmitted(body: Body): void {
    if (body === this.#body) return;
    this.clear();
    const bytes = toCharge(body.storedBytes, this.#budget);
    if (this.#isClosed || bytes === 0) return;
    this.#budget.retain(body, this.quotaKey, bytes);
    this.#body = body;
  }

  /** Throws OVERLOADED unless the client may begin to receive a body that needs several writes. */
  admitWriter(): void {
    this.throwIfAbandoned();
    if (!this.#evictFor(0)) throw this.#createError(0);
  }

  get copyBytesMax(): number {
    return getWriters(this.#budget).copyBytesMax;
  }

  /**
   * Records that the response waits for its client, with `copiedBytes` that only it holds.
   * `disconnect` is called if the write stalls and another response needs the memory.
   */
  beginWrite(copiedBytes: number, disconnect: () => void): void {
    if (this.#isClosed) return;
    this.#copiedBytes += copiedBytes;
    this.#budget.add(this.quotaKey, copiedBytes);
    getWriters(this.#budget).add(this, this.#clock.nowMs(), disconnect);
  }

  endWrite(): void {
    this.#budget.add(this.quotaKey, -this.#copiedBytes);
    this.#copiedBytes = 0;
    getWriters(this.#budget).delete(this);
  }

  /** Releases the reserved memory and the body. */
  clear(): void {
    this.#budget.add(this.quotaKey, -this.#reservedCharge);
    this.#reservedBytes = 0;
    if (this.#body !== undefined) this.#budget.release(this.#body);
    this.#body = undefined;
  }

  close(): void {
    this.#isClosed = true;
    this.clear();
    this.endWrite();
  }

  get #reservedCharge(): number {
    return toCharge(this.#reservedBytes, this.#budget);
  }

  /**
   * Disconnects stalled clients until `bytes` fit, and returns whether they do. A client that takes
   * any must be within its share afterwards, so that capacity remains for lighter ones.
   */
  #evictFor(bytes: number): boolean {
    const budget = this.#budget;
    const hasCapacity = () =>
      bytes === 0
        ? budget.share > 0
        : budget.getUsedBy(this.quotaKey) + bytes <= budget.share - bytes * FAIR_SHARE_FACTOR;
    return getWriters(budget).evictUntil(hasCapacity, this.#clock.nowMs());
  }

  #createError(requiredBytes: number): RollcallError {
    const { used, limit, usedByClient } = this.#budget.getUsage(this.quotaKey);
    const error = overloadedError(
      `the send buffer is full: unfinished responses hold ${used} of ${limit} bytes, ${usedByClient} of them for this client: retry, or try another member`,
    );
    requiredBytesByError.set(error, requiredBytes);
    return error;
  }
}

/**
 * Returns the bytes that a response counts as. Two halves of the budget are never admitted, so a
 * response of any size can be served, one at a time, and the other half remains for other clients.
 */
function toCharge(bytes: number, { limit }: SharedBudget): number {
  return bytes <= HTTP_SMALL_RESPONSE_BYTES_MAX ? 0 : Math.min(bytes, Math.ceil(limit / 2));
}
