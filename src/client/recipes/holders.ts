/**
 * Tracks the application code that runs under a client's locks, so that closing the client never
 * passes a lock on while that code still runs. The client calls `stop` before it closes its
 * sessions, and `markClosed` afterwards.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { isAwaitedBy } from '../../common/lib/async/await-chain.js';
import type { Time } from '../../common/lib/environment.js';
import { sleep, withTimeout } from '../../common/lib/time/timeout.js';
import { clientClosedError } from '../core/errors.js';
import { ObservableValue } from '../core/observable.js';
import { Handovers } from '../lifecycle/handovers.js';
import { RELEASE_WAIT_MS_MAX } from '../limits.js';

/** A lock, permit, leadership or key that is held. */
export interface Holder {
  /** Aborts the signal that the application has received, and releases nothing. */
  abort(reason: Error): void;
}

export interface StopResult {
  /** True if a function is still running, so that its lock must not be released. */
  readonly hasRunningFunctions: boolean;
  /** True if a job has returned because it was aborted, or a handle was not released. */
  readonly hasInterruptedLocks: boolean;
}

export class Holders {
  readonly handovers: Handovers;
  readonly #time: Time;
  /** The holders whose function is running, with the async function that awaits it. */
  readonly #functions = new Map<Holder, () => Promise<unknown>>();
  /** The locks that the application releases itself. */
  readonly #handles = new Set<Holder>();
  readonly #count = new ObservableValue(0);
  readonly #phase = new ObservableValue<'open' | 'exiting' | 'closed'>('open');
  readonly #stopController = new AbortController();
  /** The functions from which the running code was called, outermost first. */
  readonly #callers = new AsyncLocalStorage<readonly Holder[]>();
  #waitingCallCount = 0;
  #hasInterruptedJob = false;
  #isWaiting = true;
  #finishClose: (() => Promise<void>) | undefined;

  constructor(time: Time) {
    this.#time = time;
    this.handovers = new Handovers(time);
  }

  /** Aborts when the client begins to close. Nothing may be acquired after that. */
  get stopSignal(): AbortSignal {
    return this.#stopController.signal;
  }

  get hasFunctions(): boolean {
    return this.#functions.size > 0;
  }

  /** True if a call waits for the client to close before it settles. */
  get hasWaitingCalls(): boolean {
    return this.#waitingCallCount > 0;
  }

  /** True if the running code was called from a function that holds a lock. */
  get isInsideFunction(): boolean {
    return this.getCallers().length > 0;
  }

  /** Runs a function under a lock. Throws CLOSED instead if the client has begun to close. */
  async run<T>(holder: Holder, fn: () => T | Promise<T>): Promise<T> {
    this.stopSignal.throwIfAborted();
    const call = async (): Promise<T> => await fn();
    this.#functions.set(holder, call);
    this.#updateCount();
    try {
      return await this.#callers.run([...this.getCallers(), holder], call);
    } finally {
      this.#functions.delete(holder);
      this.#updateCount();
      if (this.#finishClose !== undefined && !this.hasFunctions) await this.#runFinishClose();
    }
  }

  /** Returns true if the holder's function is known to await the calling async function. */
  isAwaitedBy(holder: Holder): boolean {
    const call = this.#functions.get(holder);
    return call !== undefined && isAwaitedBy(call);
  }

  /** Like `run`, for a function whose return normally means that its work is complete. */
  runJob<T>(holder: Holder, fn: () => Promise<T>): Promise<T> {
    return this.run(holder, async () => {
      const result = await fn();
      this.#hasInterruptedJob ||= this.stopSignal.aborted;
      return result;
    });
  }

  /** Records a lock that the application releases itself. Returns a function to call then. */
  addHandle(holder: Holder): () => void {
    this.#handles.add(holder);
    this.#updateCount();
    return () => {
      this.#handles.delete(holder);
      this.#updateCount();
    };
  }

  /** Resolves when the application has released the handle, or after the timeout. */
  async waitForRelease(holder: Holder, timeoutMs: number): Promise<void> {
    const released = this.#count.waitFor(() => !this.#handles.has(holder));
    await withTimeout(this.#time, timeoutMs, released);
  }

  /**
   * Aborts the signals of all functions, and waits for them to return. After a process signal, it
   * does the same for handles, because the application has not chosen the moment. The time that
   * the drain has waited for roles counts towards the timeout.
   */
  async stop(timeoutMs: number, isProcessSignal: boolean): Promise<StopResult> {
    const reason = clientClosedError();
    this.#stopController.abort(reason);
    this.handovers.begin(reason);
    const handles = isProcessSignal ? this.#handles : new Set<Holder>();
    for (const holder of [...this.#functions.keys(), ...handles]) holder.abort(reason);
    const remainingMs = timeoutMs - this.handovers.waitedMs;
    await Promise.all([
      this.#waitUntilEmpty(this.#functions, remainingMs),
      this.#waitUntilEmpty(handles, Math.min(remainingMs, RELEASE_WAIT_MS_MAX)),
    ]);
    const hasInterruptedLocks = this.#hasInterruptedJob || (handles.size > 0 && !this.hasFunctions);
    return { hasRunningFunctions: this.hasFunctions, hasInterruptedLocks };
  }

  /**
   * Leaves the last step of a close to the function that returns last, whose `run` waits for it.
   * Returns false if there is no function to wait for.
   */
  deferClose(finishClose: () => Promise<void>): boolean {
    if (this.hasFunctions && this.#isWaiting) this.#finishClose = finishClose;
    return this.#finishClose !== undefined;
  }

  /** Makes a running or later close go on without the functions. */
  stopWaiting(): void {
    this.#isWaiting = false;
    this.#count.close(this.#count.value);
    void this.#runFinishClose();
  }

  /** The timer keeps the process alive, which the closed client no longer does. */
  async #runFinishClose(): Promise<void> {
    const finished = this.#finishClose?.();
    this.#finishClose = undefined;
    if (finished !== undefined) await withTimeout(this.#time, RELEASE_WAIT_MS_MAX, finished);
  }

  /** Records that the process has nothing left to do after a signal, so nobody will close the client. */
  markExiting(): void {
    this.#phase.set('exiting');
  }

  markClosed(): void {
    this.#phase.close('closed');
  }

  /**
   * Resolves when a call that was ended by the close or the drain may settle. Its caller may exit the
   * process, which would cut off the application's own signal handler. So that is after the close,
   * unless the close is waiting for this caller. Before a close has begun, it is also when
   * `callerSignal` aborts or the event loop is empty. The timer keeps a caller that retries in a loop
   * from blocking the event loop.
   */
  async waitUntilClosed(callerSignal?: AbortSignal): Promise<void> {
    if (!this.isInsideFunction) {
      this.#waitingCallCount++;
      await this.#phase.waitFor((phase) => phase !== 'open', callerSignal);
      this.#waitingCallCount--;
      if (this.stopSignal.aborted) await this.#phase.waitFor((phase) => phase === 'closed');
    }
    await sleep(this.#time, 0);
  }

  /** Returns the running functions from which the current code was called. */
  getCallers(): readonly Holder[] {
    return this.#callers.getStore()?.filter((holder) => this.#functions.has(holder)) ?? [];
  }

  #updateCount(): void {
    this.#count.set(this.#functions.size + this.#handles.size);
  }

  async #waitUntilEmpty(holders: { readonly size: number }, timeoutMs: number): Promise<void> {
    if (holders.size === 0) return;
    const emptied = this.#count.waitFor(() => holders.size === 0);
    await withTimeout(this.#time, timeoutMs, emptied);
  }
}
