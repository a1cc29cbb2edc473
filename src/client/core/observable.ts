/**
 * How callers hear of what changes: values with iterators over their changes, and listeners. A reader that lags is given the latest
 * value in place of what it missed; nothing is kept for it. Closing ends every iterator.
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

  /** `last` is still shown to every iterator. */
  close(last: T): void {
    if (this.#isClosed) return;
    this.#value = last;
    this.#isClosed = true;
    this.#wakeAll();
  }

  /** Calls at every change until disposed; the listener must not throw. */
  listen(listener: () => void): Disposable {
    this.#watchers.add(listener);
    return { [Symbol.dispose]: () => void this.#watchers.delete(listener) };
  }

  /** Resolves with the first value, present or later, that fits; undefined when closed before. */
  async until(fits: (value: T) => boolean, signal?: AbortSignal): Promise<T | undefined> {
    for await (const value of this.values(signal)) if (fits(value)) return value;
    return undefined;
  }

  /** For callers: the value now, then every change. Ends when closed, aborted or returned. */
  reader(signal?: AbortSignal): AsyncIterableIterator<T, undefined> {
    return reader((over) => this.values(over), signal);
  }

  /** The value now, then every change. Ends when closed or aborted. */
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

/** A ring wakes everyone who waits; with nobody waiting it is kept for the next. */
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

/** Like a listener of an EventTarget: an exception is reported as uncaught, and the others go on. It runs in its own context. */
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

/** Of an iterator that has ended. */
export const OVER = { done: true, value: undefined } as const;

/**
 * An async iterator that ends whenever it is told to: by its signal, or by `return()` even while a
 * `next()` waits, which a generator alone would let wait for ever. Nothing is held before the first
 * `next()`, and nothing after the end. `read` yields until its signal aborts, and soon after.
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
        // An end that was asked for is no failure.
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
