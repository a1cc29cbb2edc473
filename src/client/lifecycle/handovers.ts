/**
 * The roles that a stopping process hands over before its ports close: leadership, and the keys of a
 * group. Other processes send their calls to the owner of a role, so those would be refused if the
 * role outlasted the port. Locks are no such role, because requests need them until the end.
 */
import type { Time } from '../../common/lib/environment.js';
import { sleep, withTimeout } from '../../common/lib/time/timeout.js';
import { RollcallError } from '../../common/model/errors.js';
import { DRAIN_WAIT_MS_MIN } from '../../common/model/limits.js';

export class Handovers {
  readonly #time: Time;
  readonly #controller = new AbortController();
  readonly #pending = new Set<Promise<unknown>>();
  #done: Promise<void> | undefined;
  #waitedMs = 0;

  constructor(time: Time) {
    this.#time = time;
  }

  /**
   * Aborts with CLOSED when a process signal begins to drain the client's servers, or when the client
   * begins to close. Every role must then be given up, and no new one taken.
   */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** The part of the functions' timeout that `waitUntilDone` has used, at most half. */
  get waitedMs(): number {
    return this.#waitedMs;
  }

  /** Keeps the ports of a draining process open until the promise settles. */
  track(handedOver: Promise<unknown>): void {
    const settled = Promise.allSettled([handedOver]);
    this.#pending.add(settled);
    void settled.then(() => this.#pending.delete(settled));
  }

  /** Aborts `signal`. */
  begin(reason = new RollcallError('CLOSED', 'the process is shutting down')): void {
    this.#controller.abort(reason);
  }

  /**
   * Resolves when the roles have moved and their observers have had time to learn of it, or after
   * half of the timeout. All functions share that timeout, and those under locks are aborted only
   * after this wait. Resolves at once if no handover has begun.
   */
  async waitUntilDone(timeoutMs: number): Promise<void> {
    if (!this.signal.aborted) return;
    if (this.#pending.size > 0) this.#done ??= this.#waitForPending(timeoutMs / 2);
    await this.#done;
  }

  async #waitForPending(timeoutMs: number): Promise<void> {
    const startedAtMs = this.#time.nowMs();
    await withTimeout(this.#time, timeoutMs, Promise.all(this.#pending));
    this.#waitedMs = Math.min(this.#time.nowMs() - startedAtMs, timeoutMs);
    await sleep(this.#time, DRAIN_WAIT_MS_MIN);
  }
}
