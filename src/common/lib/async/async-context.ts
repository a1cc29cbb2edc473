/**
 * `AsyncLocalStorage` context propagation. Application callbacks run in the context in which they
 * were registered, not in that of a request that happened to open the connection or to be in flight
 * when an event arrived. Shared resources run outside any request's context, so that they do not
 * keep it alive.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';

/**
 * Runs a function outside any request's async context, in the context in which the SDK was loaded.
 */
export const runOutsideContext = AsyncLocalStorage.snapshot();

/** Binds a function to the current async context, regardless of where it is later called. */
export function bindAsyncContext<Args extends unknown[], Result>(
  fn: (...args: Args) => Result,
): (...args: Args) => Result {
  const resource = new AsyncResource('Rollcall');
  return (...args) => resource.runInAsyncScope(fn, undefined, ...args);
}

/** An abort signal whose listeners run in the async context in which it was created. */
export class EndSignal {
  readonly #controller = new AbortController();
  readonly end = bindAsyncContext((reason: Error) => this.#controller.abort(reason));

  get signal(): AbortSignal {
    return this.#controller.signal;
  }
}
