/**
 * Turns signals into a graceful shutdown: every server in this process is notified, and their
 * resources are released once all have shut down. There is one listener per signal, installed only
 * while it is needed. Because a listener disables the default exit, the process is still terminated
 * if it lingers afterwards or Ctrl-C is pressed again, unless the application handles the signal
 * too.
 *
 * Many libraries handle a signal, remove their listener, and send the signal again to end the
 * process. The listener therefore stays once it has shared a signal with another handler: Node.js
 * drops a pending signal when its last listener is removed, and PID 1 ignores one without a listener.
 */

import { constants } from 'node:os';
import { IS_DENO } from '../../common/lib/runtime.js';
import { realTimers } from '../../common/lib/time/system-clock.js';
import { isRollcallError } from '../../common/model/errors.js';

/** A component that shuts down on a signal. */
export interface SignalSubscriber {
  shutDown(): Promise<void>;
  /**
   * Releases shared resources, such as the Rollcall client. Called after all subscribers have shut
   * down, unless the application has its own handler for the signal.
   */
  releaseResources(): Promise<void>;
  /**
   * Returns true while there is nothing to shut down, so that a signal has its default effect. A
   * component stays subscribed through short pauses, because removing a listener may drop a signal.
   */
  isIdle?(): boolean;
  /** Returns true if the process must not keep running after `releaseResources`. */
  mustExit?(): boolean;
  /** Called when the event loop is empty after a signal, so that every handler has finished. */
  onBeforeExit?(): void;
}

/** The signals that request a shutdown: supervisors send SIGTERM; terminals and PM2 send SIGINT. */
export const SHUTDOWN_SIGNALS: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT'];

/** Time allowed for the process to exit by itself after shutdown, before it is terminated. */
const LINGER_MS_MAX = 2_000;
/** The longest time before the removal of an idle listener in which a signal can be dropped. */
const POLL_AGE_MS_MAX = 1;
/**
 * One Ctrl-C may arrive twice: from the terminal, and from npm, which forwards it. Signals within
 * this window count as one.
 */
const DUPLICATE_SIGNAL_WINDOW_MS = 500;

/**
 * Returns a function to call on each signal. It returns true for a repeated request, and false for
 * the first signal and its duplicates.
 */
export function createRepeatSignalDetector(): () => boolean {
  let firstAtMs: number | undefined;
  return () => {
    const nowMs = performance.now();
    firstAtMs ??= nowMs;
    return nowMs - firstAtMs > DUPLICATE_SIGNAL_WINDOW_MS;
  };
}

/**
 * Counts the listeners of `signal-exit` 3 and 4, which many libraries load. It also leaves the exit
 * to any other listener, so each would wait for the other.
 */
function countSignalExitListeners(): number {
  const emitters: ({ readonly count?: number } | undefined)[] = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
}

class SignalDispatcher {
  readonly #signal: NodeJS.Signals;
  readonly #subscribers = new Set<SignalSubscriber>();
  /** The subscribers that have shut down, until the event loop is empty. */
  readonly #stopped = new Set<SignalSubscriber>();
  #activeShutdowns = 0;
  #hasSharedSignal = false;
  #isRepeatedSignal = createRepeatSignalDetector();

  constructor(signal: NodeJS.Signals) {
    this.#signal = signal;
  }

  add(subscriber: SignalSubscriber): void {
    // Prepend this listener, so that it can detect the application's `process.once` handlers before
    // they run and remove themselves.
    if (!process.listeners(this.#signal).includes(this.#onSignal))
      process.prependListener(this.#signal, this.#onSignal);
    this.#subscribers.add(subscriber);
  }

  delete(subscriber: SignalSubscriber): void {
    if (this.#subscribers.delete(subscriber)) this.#removeListenerIfUnused();
  }

  get #isNeeded(): boolean {
    return this.#activeShutdowns > 0 || [...this.#subscribers].some((it) => !it.isIdle?.());
  }

  /**
   * True if no other code handles the signal. Another handler closes its own clients and decides
   * when the process exits.
   */
  get #isOnlyHandler(): boolean {
    const others = process.listeners(this.#signal).filter((it) => it !== this.#onSignal);
    return others.length <= countSignalExitListeners();
  }

  #removeListenerIfUnused(): void {
    if (this.#subscribers.size === 0 && this.#activeShutdowns === 0 && !this.#hasSharedSignal)
      process.off(this.#signal, this.#onSignal);
  }

  /**
   * `signalNumber` is set if the operating system sent the signal, and not if the application
   * emitted the event. Deno never sets it.
   */
  readonly #onSignal = (_: NodeJS.Signals, signalNumber?: number): void => {
    const isFromOs = signalNumber !== undefined || IS_DENO;
    if (isFromOs && !this.#isNeeded) {
      // Another handler may end the process only if it is the last listener.
      process.off(this.#signal, this.#onSignal);
      if (this.#isOnlyHandler) this.#exitWithSignal();
      return;
    }
    if (isFromOs && !this.#isOnlyHandler) this.#expectSignalAgain();
    if (this.#activeShutdowns === 0) this.#isRepeatedSignal = createRepeatSignalDetector();
    if (this.#isRepeatedSignal() && isFromOs && this.#signal === 'SIGINT' && this.#isOnlyHandler)
      this.#exitWithSignal();
    void this.#dispatch(isFromOs);
  };

  #expectSignalAgain(): void {
    if (this.#hasSharedSignal) return;
    this.#hasSharedSignal = true;
    // A pending signal does not keep the event loop alive, so run one more iteration to receive it.
    process.once('beforeExit', () => setImmediate(() => undefined));
  }

  async #dispatch(isFromOs: boolean): Promise<void> {
    const subscribers = [...this.#subscribers];
    const isOnlyHandler = this.#isOnlyHandler;
    this.#activeShutdowns++;
    await Promise.allSettled(subscribers.map((subscriber) => subscriber.shutDown()));
    if (isFromOs && isOnlyHandler) process.once('uncaughtExceptionMonitor', this.#onUncaughtError);
    if (isOnlyHandler)
      await Promise.allSettled(subscribers.map((subscriber) => subscriber.releaseResources()));
    for (const subscriber of subscribers) this.#stopped.add(subscriber);
    process.off('beforeExit', this.#onBeforeExit).once('beforeExit', this.#onBeforeExit);
    this.#activeShutdowns--;
    this.#removeListenerIfUnused();
    if (!isFromOs || !isOnlyHandler) return;
    if (subscribers.some((subscriber) => subscriber.mustExit?.())) this.#terminate();
    // The IPC channel would keep a cluster worker alive until PM2 kills it, after 1.6 s.
    if (!this.#isNeeded) process.channel?.unref?.();
    setTimeout(() => this.#terminate(), LINGER_MS_MAX).unref();
  }

  readonly #onBeforeExit = (): void => {
    for (const subscriber of this.#stopped) subscriber.onBeforeExit?.();
    this.#stopped.clear();
  };

  /**
   * Ends the process by the signal if the error that is about to crash it only reports the closing
   * of a client. A supervisor then sees a stop, and not a failure.
   */
  readonly #onUncaughtError = (error: Error | undefined): void => {
    const isShutdown = [error, error?.cause].some((it) => isRollcallError(it, 'CLOSED'));
    if (isShutdown && process.listenerCount('uncaughtException') === 0) this.#exitWithSignal();
  };

  /** Terminates the process, unless a signal handler has appeared in the meantime. */
  #terminate(): void {
    if (!this.#isOnlyHandler) return;
    // An application that was still starting may have registered more servers since the signal.
    if (this.#isNeeded) void this.#dispatch(true);
    else this.#exitWithSignal();
  }

  /**
   * Re-raises the signal to get its default behavior. Exits explicitly as a fallback, because PID 1
   * in a container ignores its own signals, and Deno needs a permission to send one.
   */
  #exitWithSignal(): void {
    process.off(this.#signal, this.#onSignal);
    if (!IS_DENO) process.kill(process.pid, this.#signal);
    process.exit(128 + constants.signals[this.#signal]);
  }
}

/**
 * The signal dispatchers are stored on `globalThis`. Otherwise, if several copies of this package
 * are loaded, each would mistake the others' listeners for application handlers.
 */
const DISPATCHERS_KEY = Symbol.for('rollcall.signals');
const globalState = globalThis as {
  [DISPATCHERS_KEY]?: Map<NodeJS.Signals, Pick<SignalDispatcher, 'add' | 'delete'>>;
};
globalState[DISPATCHERS_KEY] ??= new Map();
const dispatchers = globalState[DISPATCHERS_KEY];

/**
 * Ends a subscription. Node.js drops a signal that has arrived since the event loop last polled when
 * its listener is removed, so with `afterPoll` that waits for a moment just after a poll.
 */
export type Unsubscribe = (options?: { readonly afterPoll?: boolean }) => void;

/** Subscribes to SIGTERM and SIGINT. */
export function onShutdownSignal(subscriber: SignalSubscriber): Unsubscribe {
  for (const signal of SHUTDOWN_SIGNALS) getDispatcher(signal).add(subscriber);
  const unsubscribe = (): void => {
    for (const signal of SHUTDOWN_SIGNALS) getDispatcher(signal).delete(subscriber);
  };
  return (options) => (options?.afterPoll ? runAfterPoll(unsubscribe) : unsubscribe());
}

/** Two immediates enclose a poll. A slow iteration may have spent its time after the poll. */
function runAfterPoll(run: () => void, startedAtMs = Number.NEGATIVE_INFINITY): void {
  realTimers.setImmediate(() => {
    const nowMs = performance.now();
    if (nowMs - startedAtMs <= POLL_AGE_MS_MAX) run();
    else runAfterPoll(run, nowMs);
  });
}

function getDispatcher(signal: NodeJS.Signals): Pick<SignalDispatcher, 'add' | 'delete'> {
  return dispatchers.getOrInsertComputed(signal, () => new SignalDispatcher(signal));
}
