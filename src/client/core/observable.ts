/**
 * Observable values and async iterator helpers. A consumer that falls behind gets the latest value
 * instead of each missed one, so nothing is buffered. Closing an observable ends all of its
 * iterators.
 */
import { ownTimers } from '../../lib/time/system-clock.js';
import { kept } from './context.js';
import { onAbort } from './deadline.js';

export class StateCell<T> {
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
  close(last: T): void {
    if (this.#isClosed) return;
    this.#value = last;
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
  async until(fits: (value: T) => boolean, signal?: AbortSignal): Promise<T | undefined> {
    for await (const value of this.values(signal)) if (fits(value)) return value;
    return undefined;
  }

  /**
   * Returns a public iterator over the current value and every change. It ends on close, abort or
   * `return()`.
   */
  reader(signal?: AbortSignal): AsyncIterableIterator<T, undefined> {
    return reader((over) => this.values(over), signal);
  }

  /**
   * Yields the current value, followed by every change. Ends when the observable is closed or the
   * signal aborts.
   */
  async *values(signal?: AbortSignal): AsyncGenerator<T, void, undefined> {
    const bell = new Bell();
    const ring = () => bell.ring();
    this.#watchers.add(ring);
    signal?.addEventListener('abort', ring, { once: true });
    try {
      let shown: { readonly value: T } | undefined;
      while (signal?.aborted !== true) {
        if (shown === undefined || !Object.is(shown.value, this.#value)) {
          shown = { value: this.#value };
          yield shown.value;
        } else if (this.#isClosed) return;
        else await bell.rung();
      }
    } finally {
      this.#watchers.delete(ring);
      signal?.removeEventListener('abort', ring);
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
export class Bell {
  #wasRung = false;
  #waiting: (() => void)[] = [];

  ring(): void {
    this.#wasRung = this.#waiting.length === 0;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const wake of waiting) wake();
  }

  async rung(): Promise<void> {
    if (this.#wasRung) this.#wasRung = false;
    else {
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve);
      });
    }
  }
}

/**
 * Wraps an application listener to behave like an EventTarget listener: an exception is rethrown as
 * uncaught, and other listeners still run. The listener runs in the async context in which it was
 * wrapped.
 */
export function heard<T>(listener: (value: T) => void): (value: T) => void {
  return kept((value) => {
    try {
      listener(value);
    } catch (error) {
      ownTimers.queueMicrotask(() => {
        throw error;
      });
    }
  });
}

/** The result returned by a finished iterator. */
export const OVER = { done: true, value: undefined } as const;

/**
 * Creates an async iterator that ends promptly on abort or `return()`, even during a pending
 * `next()`, where a plain generator would wait forever. It holds no resources before the first
 * `next()` or after it ends. `read` must stop yielding soon after its signal aborts.
 */
export function reader<T>(
  read: (signal: AbortSignal) => AsyncGenerator<T, void, undefined>,
  signal?: AbortSignal,
): AsyncIterableIterator<T, undefined> {
  const over = new AbortController();
  const abort = (): void => over.abort(signal?.reason);
  let generator: AsyncGenerator<T, void, undefined> | undefined;
  let unlisten: (() => void) | undefined;
  let isOver = false;
  const begin = (): AsyncGenerator<T, void, undefined> => {
    unlisten = signal && onAbort(signal, abort);
    if (signal?.aborted === true) abort();
    return read(over.signal);
  };
  const end = (): typeof OVER => {
    isOver = true;
    unlisten?.();
    over.abort();
    return OVER;
  };
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    async next() {
      if (isOver) return OVER;
      generator ??= begin();
      try {
        const result = await generator.next();
        if (result.done !== true && !isOver) return result;
      } catch (error) {
        // Ignore errors that are caused by a requested abort or `return()`.
        if (!isOver && !over.signal.aborted) {
          end();
          throw error;
        }
      }
      return end();
    },
    async return() {
      end();
      await generator?.return();
      return OVER;
    },
  };
}
