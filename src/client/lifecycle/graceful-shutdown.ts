/**
 * Graceful shutdown of an application server, whether it is triggered by the application, a
 * framework, another signal handler or Rollcall. Callers are notified first, and the server keeps
 * accepting requests until they have been. It then stops listening, and deregisters when its last
 * connection closes or shortly afterwards. Runs only once.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Time } from '../../common/lib/environment.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { startTimer, withTimeout } from '../../common/lib/time/timeout.js';
import { DRAIN_WAIT_MS_MIN } from '../../common/model/limits.js';
import { DRAIN_IDLE_MS_MAX } from './limits.js';

/**
 * A service registration that takes part in its server's graceful shutdown: it is first marked as
 * draining and later removed.
 */
export interface ShutdownParticipant {
  /**
   * Announces that the server is draining. Resolves, in bounded time, when callers have been
   * notified or cannot be.
   */
  announceDraining(): Promise<unknown>;
  /** Deregisters the instance, so that no more callers are routed to it. */
  remove(): Promise<void>;
  /** Time that active requests get to finish. The longest of all participants applies. */
  readonly timeoutMs: number;
}

/** Drains and closes one kind of server. */
export interface ServerDrainer {
  /**
   * Starts draining: responses signal that the connection will close, but all requests are still
   * served.
   */
  begin(): void;
  /** Accepts the connections in the listen backlog, which closing the listener would reset. */
  acceptBacklog?(timeoutMs: number): Promise<void>;
  /**
   * Stops accepting connections. Resolves when the last connection has closed or `forceClose` was
   * called. An idle connection is kept for at least `quietMs`. Calls `onOnlyStreams` if only
   * upgraded connections and event streams are left.
   */
  finish(quietMs: number, onOnlyStreams: () => void): Promise<void>;
  /** Destroys the connections that are still open. */
  forceClose(): void;
  /** Removes the drainer's hooks and leaves the server running. */
  detach(): void;
  /** Closes the framework that owns the server, after the server has drained. */
  closeApplication?(): Promise<void>;
}

export interface ServerDrainerHooks {
  /** Call this when other code closes the server. That close call is deferred until `finish`. */
  readonly onCloseCalled: () => void;
  /**
   * Call this when another server in this process needs the port. The server then stops listening
   * immediately, even if its clients have not been notified.
   */
  readonly onPortNeeded: () => void;
  /** Resolves when the server has been deregistered. */
  readonly deregistered: Promise<void>;
  /**
   * Resolves when the server has drained, or at the latest when its idle connections have expired.
   * Closing the application may be what ends the remaining requests.
   */
  readonly waitForCallers: () => Promise<unknown>;
}

/** Maximum time that a server stays registered after it has stopped listening. */
const DEREGISTER_DELAY_MS_MAX = 1_000;
/**
 * Maximum time that closing a server waits for deregistration, in case the cluster is unreachable.
 */
const DEREGISTER_WAIT_MS_MAX = 250;

export class GracefulShutdown {
  readonly #drainer: ServerDrainer;
  readonly #time: Time;
  readonly #participants = new Set<ShutdownParticipant>();
  readonly #stopped = Promise.withResolvers<void>();
  readonly #deregistered = Promise.withResolvers<void>();
  readonly #drained = Promise.withResolvers<void>();
  #ended: Promise<void> | undefined;
  #finished: Promise<void> | undefined;
  #completed: Promise<void> | undefined;
  #timeoutMs = 0;
  #isDetached = false;

  constructor(
    createDrainer: (hooks: ServerDrainerHooks) => ServerDrainer,
    time: Time = systemTime,
  ) {
    this.#time = time;
    this.#drainer = createDrainer({
      // Only `end` has a caller to whom it can report an error.
      onCloseCalled: () => void this.#begin().catch(() => undefined),
      onPortNeeded: () => void this.#finish(),
      deregistered: this.#deregistered.promise,
      waitForCallers: () =>
        this.#deregistered.promise.then(() => withTimeout(time, DRAIN_IDLE_MS_MAX, this.drained)),
    });
  }

  /**
   * Resolves when the server is deregistered and has served its last request. Upgraded connections
   * and event streams may still be open, because the application's shutdown hooks end them.
   */
  get drained(): Promise<void> {
    return this.#deregistered.promise.then(() => this.#drained.promise);
  }

  get hasBegun(): boolean {
    return this.#ended !== undefined;
  }

  /** False once the shutdown has begun, or its last participant has left. */
  get acceptsParticipants(): boolean {
    return !this.hasBegun && !this.#isDetached;
  }

  /** Adds a participant. Returns a function that removes it. */
  add(participant: ShutdownParticipant): () => void {
    this.#participants.add(participant);
    return () => {
      const wasRegistered = this.#participants.delete(participant);
      if (!wasRegistered || this.#participants.size > 0 || this.hasBegun) return;
      this.#isDetached = true;
      this.#drainer.detach();
    };
  }

  /**
   * Shuts the server down and resolves when that is complete. Connections that are still open at
   * the timeout are destroyed. Rejects, after the last step, if closing or deregistering failed.
   */
  end(): Promise<void> {
    this.#completed ??= this.#complete();
    return this.#completed;
  }

  async #complete(): Promise<void> {
    const shutdownPromise = this.#begin();
    await this.#stopped.promise;
    const cancel = startTimer(this.#time, this.#timeoutMs, () => this.#drainer.forceClose());
    const closePromise = this.drained.then(async () => {
      const closed = this.#drainer.closeApplication?.();
      if (closed !== undefined) await withTimeout(this.#time, this.#timeoutMs, closed);
    });
    const results = await Promise.allSettled([closePromise, shutdownPromise.finally(cancel)]);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  #begin(): Promise<void> {
    this.#ended ??= this.#runShutdown();
    return this.#ended;
  }

  async #runShutdown(): Promise<void> {
    const participants = [...this.#participants];
    this.#timeoutMs = participants.reduce((max, { timeoutMs }) => Math.max(max, timeoutMs), 0);
    this.#drainer.begin();
    await Promise.allSettled(participants.map((participant) => participant.announceDraining()));
    await this.#drainer.acceptBacklog?.(DRAIN_WAIT_MS_MIN);
    const connectionsClosedPromise = Promise.allSettled([this.#finish()]);
    this.#stopped.resolve();
    await withTimeout(this.#time, DEREGISTER_DELAY_MS_MAX, connectionsClosedPromise);
    const deregistrationPromise = Promise.allSettled(
      participants.map((participant) => participant.remove()),
    );
    await withTimeout(this.#time, DEREGISTER_WAIT_MS_MAX, deregistrationPromise);
    this.#deregistered.resolve();
    const results = await Promise.all([connectionsClosedPromise, deregistrationPromise]);
    for (const result of results.flat()) if (result.status === 'rejected') throw result.reason;
  }

  #finish(): Promise<void> {
    const { resolve } = this.#drained;
    this.#finished ??= this.#drainer.finish(DRAIN_WAIT_MS_MIN, resolve).finally(resolve);
    return this.#finished;
  }
}

const LISTEN_CHANNEL = 'tracing:net.server.listen:asyncStart';

/**
 * Calls `listener` just before another server in this process tries to listen on `port`. If the
 * listener frees the port synchronously, that server can bind it. Returns a function that
 * unsubscribes.
 */
export function onPortRequested(port: number, listener: () => void): () => void {
  const onMessage = (message: unknown): void => {
    const { options } = message as { readonly options: { readonly port?: unknown } };
    if (Number(options.port) === port) listener();
  };
  subscribe(LISTEN_CHANNEL, onMessage);
  return () => void unsubscribe(LISTEN_CHANNEL, onMessage);
}

/**
 * Intercepts the application's calls that would close a server, and defers them until the server's
 * clients know that it is draining. Callbacks passed to those calls run only after the server is
 * deregistered.
 */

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

/**
 * A method of a third-party object that is temporarily monkey-patched. Other code may patch it too,
 * before or after us.
 */

type Method = (...args: unknown[]) => unknown;

/** Replacement for an intercepted method. `callOriginal` invokes the original method. */
type Interceptor = (callOriginal: Method, args: unknown[]) => unknown;

/** Monkey-patches a method of `target`. Returns a function that restores the original behavior. */
export function intercept(target: object, name: string, interceptor: Interceptor): () => void {
  const ownDescriptor = Object.getOwnPropertyDescriptor(target, name);
  const originalMethod = Reflect.get(target, name) as Method;
  let isRemoved = false;
  function method(this: unknown, ...args: unknown[]): unknown {
    const callOriginal: Method = (...forwardedArgs) =>
      Reflect.apply(originalMethod, this, forwardedArgs);
    return isRemoved ? callOriginal(...args) : interceptor(callOriginal, args);
  }
  const property = { value: method, configurable: true, writable: true };
  Object.defineProperty(target, name, {
    ...property,
    enumerable: ownDescriptor?.enumerable === true,
  });
  return () => {
    isRemoved = true;
    // Other code has patched the method on top of this patch. Restoring the original would remove
    // that patch too, so leave this one in place as a pass-through.
    if (Reflect.get(target, name) !== method) return;
    if (ownDescriptor === undefined) Reflect.deleteProperty(target, name);
    else Object.defineProperty(target, name, ownDescriptor);
  };
}
