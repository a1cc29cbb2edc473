/**
 * Intercepts the application's calls that would close a server, and defers them until the server's
 * clients know that it is draining. Callbacks passed to those calls run only after the server is
 * deregistered.
 */
import { intercept } from './intercept.js';

export class DeferredCalls {
  readonly #target: object;
  readonly #deregistered: Promise<void>;
  #undo: (() => void)[] = [];
  #calls: (() => void)[] = [];

  /**
   * `deregistered` resolves when the server has been deregistered. No callback of a deferred call
   * runs before that.
   */
  constructor(target: object, deregistered: Promise<void>) {
    this.#target = target;
    this.#deregistered = deregistered;
  }

  /**
   * Intercepts the method `name`. Calls for which `shouldDefer` returns true are queued, and
   * `onDeferred` is called after each.
   */
  defer(
    name: string,
    onDeferred: () => void = () => undefined,
    shouldDefer = (..._: unknown[]) => true,
  ): void {
    if (!(name in this.#target)) return;
    const undo = intercept(this.#target, name, (callOriginal, args) => {
      if (!shouldDefer(...args)) return callOriginal(...args);
      this.#calls.push(() => void callOriginal(...args.map((arg) => this.#delayCallback(arg))));
      onDeferred();
      return this.#target;
    });
    this.#undo.push(undo);
  }

  /** Runs the deferred calls in order. Returns false if there were none. */
  release(): boolean {
    this.detach();
    const calls = this.#calls;
    this.#calls = [];
    for (const call of calls) call();
    return calls.length > 0;
  }

  /** Stops intercepting calls. */
  detach(): void {
    for (const undo of this.#undo.splice(0)) undo();
  }

  #delayCallback(arg: unknown): unknown {
    if (typeof arg !== 'function') return arg;
    return (...callbackArgs: unknown[]) => {
      void this.#deregistered.then(() => Reflect.apply(arg, this.#target, callbackArgs));
    };
  }
}
