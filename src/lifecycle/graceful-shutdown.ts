/**
 * Graceful shutdown of an application server, whether it is triggered by the application, a
 * framework, another signal handler or Rollcall. Callers are notified first, and the server keeps
 * accepting requests until they have been. It then stops listening, and deregisters when its last
 * connection closes or shortly afterwards. Runs only once.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { systemTime } from '../lib/time/system-clock.js';
import { startTimer, within } from '../lib/time/timeout.js';

/** A registration that routes callers to the server and takes part in its shutdown. */
export interface Leaver {
  /**
   * Announces that the server is draining. Resolves, in bounded time, when callers have been
   * notified or cannot be.
   */
  tell(): Promise<void>;
  /** Deregisters the instance, so that no more callers are routed to it. */
  remove(): Promise<void>;
  /**
   * A connection that has been idle for this long may be closed, because its caller has seen the
   * drain notice.
   */
  readonly quietMs: number;
}

/** Drains and closes one kind of server. */
export interface Exit {
  /**
   * Starts draining: responses signal that the connection will close, but all requests are still
   * served.
   */
  begin(): void;
  /**
   * Stops accepting connections. Resolves when the last connection has closed or `forceClose` was
   * called.
   */
  finish(quietMs: number): Promise<void>;
  /** Destroys the connections that are still open. */
  cut(): void;
  /** Removes the drainer's hooks and leaves the server running. */
  detach(): void;
}

export interface ExitTerms {
  /** Call this when other code closes the server. That close call is deferred until `finish`. */
  readonly closed: () => void;
  /**
   * Call this when another server needs the port. It triggers `finish` immediately, even if callers
   * have not been notified.
   */
  readonly wanted: () => void;
  /** Resolves when the server has been deregistered. */
  readonly left: Promise<void>;
}

/** Maximum time that a server stays registered after it has stopped listening. */
const STAY_MS_MAX = 1_000;
/**
 * Maximum time that closing a server waits for deregistration, in case the cluster is unreachable.
 */
const LEAVE_MS_MAX = 250;

export class Ending {
  readonly #exit: Exit;
  readonly #leavers = new Set<Leaver>();
  readonly #stopped = promise();
  readonly #left = promise();
  #ended: Promise<void> | undefined;
  #finished: Promise<void> | undefined;
  #quietMs = 0;

  constructor(exitBy: (terms: ExitTerms) => Exit) {
    this.#exit = exitBy({
      closed: () => void this.#begin(),
      wanted: () => void this.#finish(),
      left: this.#left.promise,
    });
  }

  get hasBegun(): boolean {
    return this.#ended !== undefined;
  }

  /** Adds a participant. Returns a function that removes it. */
  add(leaver: Leaver): () => void {
    this.#leavers.add(leaver);
    return () => {
      const wasThere = this.#leavers.delete(leaver);
      if (wasThere && this.#leavers.size === 0 && !this.hasBegun) this.#exit.detach();
    };
  }

  /**
   * Shuts the server down and resolves when that is complete. Connections still open `deadlineMs`
   * after it stopped listening are destroyed.
   */
  async end(deadlineMs: number): Promise<void> {
    const ended = this.#begin();
    await this.#stopped.promise;
    const cancel = startTimer(systemTime, deadlineMs, () => this.#exit.cut());
    await ended;
    cancel();
  }

  #begin(): Promise<void> {
    this.#ended ??= this.#end();
    return this.#ended;
  }

  async #end(): Promise<void> {
    const leavers = [...this.#leavers];
    this.#quietMs = Math.max(0, ...leavers.map(({ quietMs }) => quietMs));
    this.#exit.begin();
    await Promise.allSettled(leavers.map((leaver) => leaver.tell()));
    const finished = this.#finish();
    this.#stopped.resolve();
    await within(systemTime, STAY_MS_MAX, finished);
    const removed = Promise.allSettled(leavers.map((leaver) => leaver.remove()));
    await within(systemTime, LEAVE_MS_MAX, removed);
    this.#left.resolve();
    await Promise.all([removed, finished]);
  }

  #finish(): Promise<void> {
    this.#finished ??= this.#exit.finish(this.#quietMs);
    return this.#finished;
  }
}

function promise() {
  let resolve = (): void => undefined;
  const made = new Promise<void>((done) => {
    resolve = done;
  });
  return { promise: made, resolve };
}

const LISTENS = 'tracing:net.server.listen:asyncStart';

/**
 * Calls `listener` just before another server in this process tries to listen on `port`. If the
 * listener frees the port synchronously, that server can bind it. Returns a function that
 * unsubscribes.
 */
export function onWanted(port: number, wanted: () => void): () => void {
  const heard = (message: unknown): void => {
    const { options } = message as { readonly options: { readonly port?: unknown } };
    if (Number(options.port) === port) wanted();
  };
  subscribe(LISTENS, heard);
  return () => void unsubscribe(LISTENS, heard);
}

/**
 * Defers calls that close a server until its callers have been notified. Their callbacks run only
 * after the whole shutdown.
 */

export class HeldCalls {
  readonly #target: object;
  readonly #left: Promise<void>;
  #undo: (() => void)[] = [];
  #calls: (() => void)[] = [];

  /**
   * `deregistered` resolves when the server has been deregistered. No callback of a deferred call
   * runs before that.
   */
  constructor(target: object, left: Promise<void>) {
    this.#target = target;
    this.#left = left;
  }

  /**
   * Intercepts the method `name`. Calls for which `shouldDefer` returns true are queued, and
   * `onDeferred` is called after each.
   */
  hold(
    name: string,
    called: () => void = () => undefined,
    isMeant = (..._: unknown[]) => true,
  ): void {
    if (!(name in this.#target)) return;
    const undo = intercept(this.#target, name, (go, given) => {
      if (!isMeant(...given)) return go(...given);
      this.#calls.push(() => void go(...given.map((each) => this.#afterwards(each))));
      called();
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

  #afterwards(given: unknown): unknown {
    if (typeof given !== 'function') return given;
    return (...said: unknown[]) => {
      void this.#left.then(() => Reflect.apply(given, this.#target, said));
    };
  }
}

/**
 * A method of a third-party object that is temporarily monkey-patched. Other code may patch it too,
 * before or after us.
 */

type Method = (...given: unknown[]) => unknown;

/** Replacement for an intercepted method. `callOriginal` invokes the original method. */
type Instead = (go: Method, given: unknown[]) => unknown;

/** Monkey-patches a method of `target`. Returns a function that restores the original behavior. */
export function intercept(target: object, name: string, instead: Instead): () => void {
  const own = Object.getOwnPropertyDescriptor(target, name);
  const original = Reflect.get(target, name) as Method;
  let isOver = false;
  function method(this: unknown, ...given: unknown[]): unknown {
    const go: Method = (...all) => Reflect.apply(original, this, all);
    return isOver ? go(...given) : instead(go, given);
  }
  const property = { value: method, configurable: true, writable: true };
  Object.defineProperty(target, name, { ...property, enumerable: own?.enumerable === true });
  return () => {
    isOver = true;
    // Another patch now wraps ours, so leave ours in place as a pass-through.
    if (Reflect.get(target, name) !== method) return;
    if (own === undefined) Reflect.deleteProperty(target, name);
    else Object.defineProperty(target, name, own);
  };
}
