/**
 * The wait of calls that would fail on an overdue list. A caller that was frozen, as a serverless
 * function is, makes its first calls a moment before its new list arrives.
 *
 * All calls share one wait for each period in which the list is STALE, so during an outage of the
 * cluster they fail at once again after STALE_LIST_DELAY_MS.
 */
import type { Cancel, Time } from '../../common/lib/environment.js';
import { startRunningTimer } from '../../common/lib/time/running-time.js';
import { startTimer } from '../../common/lib/time/timeout.js';
import { STALE_LIST_DELAY_MS } from '../../common/model/client-limits.js';
import type { ServiceCache } from './service-cache.js';

/** A list is also STALE for a moment while a read confirms that it is empty. That is not overdue. */
const OVERDUE_AGE_MS_MIN = 1_000;
/**
 * How long calls still wait after an overdue list is confirmed. The confirmation may have been in the
 * socket's buffer since the freeze, with the changes behind it.
 */
const CATCH_UP_MS = 500;

type Cache = Pick<ServiceCache, 'snapshots' | 'ageMs'>;

export class OverdueListWait {
  readonly #time: Time;
  readonly #cache: Cache;
  #isOverdue = false;
  /** The time that calls may still wait for, counted from the first of them. */
  #allowanceMs = 0;
  #catchUpEndMs = 0;
  #cancelTimer: Cancel | undefined;
  #wait: Promise<void> | undefined;
  #endWait: (() => void) | undefined;

  constructor(time: Time, cache: Cache) {
    this.#time = time;
    this.#cache = cache;
    cache.snapshots.listen(() => this.#onSnapshot());
  }

  /**
   * Returns a wait that ends with the next change of the list, or undefined if no better list is
   * expected soon. It never rejects.
   */
  join(): Promise<void> | undefined {
    const { state, error } = this.#cache.snapshots.value;
    const leftMs = this.#isOverdue ? this.#allowanceMs : this.#catchUpEndMs - this.#time.nowMs();
    if (leftMs <= 0 || state === 'CLOSED' || error !== undefined) return undefined;
    // The timer keeps the process alive for its callers, and omits a further freeze.
    const timers = { after: (ms: number, run: () => void) => startTimer(this.#time, ms, run) };
    this.#cancelTimer ??= startRunningTimer(timers, leftMs, () => this.#reset(0, 0));
    this.#wait ??= new Promise((resolve) => {
      this.#endWait = resolve;
    });
    return this.#wait;
  }

  #onSnapshot(): void {
    const { state } = this.#cache.snapshots.value;
    const isOverdue = state === 'STALE' && this.#cache.ageMs >= OVERDUE_AGE_MS_MIN;
    if (isOverdue === this.#isOverdue && state !== 'CLOSED') return this.#wake();
    this.#isOverdue = isOverdue;
    this.#reset(STALE_LIST_DELAY_MS, this.#time.nowMs() + CATCH_UP_MS);
  }

  #reset(allowanceMs: number, catchUpEndMs: number): void {
    this.#allowanceMs = allowanceMs;
    this.#catchUpEndMs = catchUpEndMs;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#wake();
  }

  #wake(): void {
    this.#endWait?.();
    this.#wait = this.#endWait = undefined;
  }
}
