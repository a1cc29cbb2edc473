/**
 * Observable values and async iterator helpers. A consumer that falls behind gets the latest value
 * instead of each missed one, so nothing is buffered. Closing an observable ends all of its
 * iterators.
 */

import { bindAsyncContext } from '../../common/lib/async/async-context.js';
import { realTimers } from '../../common/lib/time/system-clock.js';
import { onAbort } from './deadline.js';

export class ObservableValue<T> {
  #value: T;
  #isClosed = false;
  readonly #watchers = new Set<() => void>();

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    if (this.#isClosed || Object.is(value, this.#value)) return;
    this.#value = value;
    this.#wakeAll();
  }

  /**
   * Sets the final value and closes the observable. Every iterator still yields that value before
   * it ends.
   */
  close(finalValue: T): void {
    if (this.#isClosed) return;
    this.#value = finalValue;
    this.#isClosed = true;
    this.#wakeAll();
  }

  /**
   * Calls the listener on every change until the result is disposed. The listener must not throw.
   */
  listen(listener: () => void): Disposable {
    this.#watchers.add(listener);
    return { [Symbol.dispose]: () => void this.#watchers.delete(listener) };
  }

  /**
   * Resolves with the first current or future value that matches the predicate, or with undefined
   * if closed or aborted first.
   */
  async waitFor(predicate: (value: T) => boolean, signal?: AbortSignal): Promise<T | undefined> {
    for await (const value of this.values(signal)) if (predicate(value)) return value;
    return undefined;
  }

  /**
   * Returns a public iterator over the current value and every change. It ends on close, abort or
   * `return()`.
   */
  iterate(signal?: AbortSignal): AsyncIterableIterator<T, undefined> {
    return createAbortableIterator((abortSignal) => this.values(abortSignal), signal);
  }

  /**
   * Yields the current value, followed by every change. Ends when the observable is closed or the
   * signal aborts.
   */
  async *values(signal?: AbortSignal): AsyncGenerator<T, void, undefined> {
    const notifier = new Notifier();
    const wake = () => notifier.notify();
    this.#watchers.add(wake);
    signal?.addEventListener('abort', wake, { once: true });
    try {
      let lastYielded: { readonly value: T } | undefined;
      while (signal?.aborted !== true) {
        if (lastYielded === undefined || !Object.is(lastYielded.value, this.#value)) {
          lastYielded = { value: this.#value };
          yield lastYielded.value;
        } else if (this.#isClosed) return;
        else await notifier.wait();
      }
    } finally {
      this.#watchers.delete(wake);
      signal?.removeEventListener('abort', wake);
    }
  }

  #wakeAll(): void {
    for (const wake of [...this.#watchers]) wake();
  }
}

/**
 * A wake-up signal. `notify` wakes all waiters; if there are none, the next `wait` returns
 * immediately.
 */
export class Notifier {
  #isPending = false;
  #waiters: (() => void)[] = [];

  notify(): void {
    this.#isPending = this.#waiters.length === 0;
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }

  wait(): Promise<void> {
    if (!this.#isPending) return new Promise((resolve) => this.#waiters.push(resolve));
    this.#isPending = false;
    return Promise.resolve();
  }
}

/**
 * Wraps an application listener to behave like an EventTarget listener: an exception is rethrown as
 * uncaught, and other listeners still run. The listener runs in the async context in which it was
 * wrapped.
 */
export function wrapListener<T>(listener: (value: T) => void): (value: T) => void {
  return bindAsyncContext((value) => {
    try {
      listener(value);
    } catch (error) {
      realTimers.queueMicrotask(() => {
        throw error;
      });
    }
  });
}

/** The result returned by a finished iterator. */
export const ITERATOR_DONE = { done: true, value: undefined } as const;

/**
 * Creates an async iterator that ends promptly on abort or `return()`, even during a pending
 * `next()`, where a plain generator would wait forever. It holds no resources before the first
 * `next()` or after it ends. `read` must stop yielding soon after its signal aborts.
 */
export function createAbortableIterator<T>(
  read: (signal: AbortSignal) => AsyncIterator<T, void, undefined>,
  signal?: AbortSignal,
): AsyncIterableIterator<T, undefined> {
  const abortController = new AbortController();
  const abort = (): void => abortController.abort(signal?.reason);
  let generator: AsyncIterator<T, void, undefined> | undefined;
  let removeAbortListener: (() => void) | undefined;
  let isDone = false;
  const startGenerator = (): AsyncIterator<T, void, undefined> => {
    removeAbortListener = signal && onAbort(signal, abort);
    if (signal?.aborted === true) abort();
    return read(abortController.signal);
  };
  const finish = (): typeof ITERATOR_DONE => {
    isDone = true;
    removeAbortListener?.();
    abortController.abort();
    return ITERATOR_DONE;
  };
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    async next() {
      if (isDone) return ITERATOR_DONE;
      try {
        generator ??= startGenerator();
        const result = await generator.next();
        if (result.done !== true && !isDone) return result;
      } catch (error) {
        // Ignore errors that are caused by a requested abort or `return()`.
        if (!isDone && !abortController.signal.aborted) {
          finish();
          throw error;
        }
      }
      return finish();
    },
    async return() {
      finish();
      await generator?.return?.();
      return ITERATOR_DONE;
    },
  };
}
