/**
 * The end of one server, whoever asks for it: its author, a framework, another handler of signals, or we. Its callers
 * hear first, and it lets them in until they have. Then it stops listening, and leaves the roll with its last
 * connection, or soon after whatever is still open. Happens once.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { systemTime } from '../lib/time/system-clock.js';
import { startTimer, within } from '../lib/time/timeout.js';

/** Who has sent callers to the server. */
export interface Leaver {
  /** Resolves when callers have heard that it ends, or cannot hear: in bounded time. */
  tell(): Promise<void>;
  /** From now on nobody is sent there. */
  remove(): Promise<void>;
  /** A connection without a request for so long may be closed: its caller has heard. */
  readonly quietMs: number;
}

/** How a server of some kind ends. */
export interface Exit {
  /** Its answers say that it ends; everybody is still served. */
  begin(): void;
  /** Lets nobody in any more; resolves when the last connection has ended, or `cut` was called. */
  finish(quietMs: number): Promise<void>;
  /** Ends what is still open. */
  cut(): void;
  /** The server goes on without it. */
  detach(): void;
}

export interface ExitTerms {
  /** To be called when somebody else closes the server; what he called is held until `finish`. */
  readonly closed: () => void;
  /** Somebody else needs its port: calls `finish` now, whoever has not heard. */
  readonly wanted: () => void;
  /** Resolves when the server is off the roll. */
  readonly left: Promise<void>;
}

/** A server that listens no more stays on the roll no longer than this. */
const STAY_MS_MAX = 1_000;
/** Who closes a server does not wait longer for a cluster that does not answer. */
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

  /** Until the answer is called. */
  add(leaver: Leaver): () => void {
    this.#leavers.add(leaver);
    return () => {
      const wasThere = this.#leavers.delete(leaver);
      if (wasThere && this.#leavers.size === 0 && !this.hasBegun) this.#exit.detach();
    };
  }

  /** What is still open so long after it has stopped listening is cut. Resolves when all is over. */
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
 * Tells of another server of this process that is to listen at a port, just before it tries, until the answer is called. What
 * `wanted` frees at once is free for the other.
 */
export function onWanted(port: number, wanted: () => void): () => void {
  const heard = (message: unknown): void => {
    const { options } = message as { readonly options: { readonly port?: unknown } };
    if (Number(options.port) === port) wanted();
  };
  subscribe(LISTENS, heard);
  return () => void unsubscribe(LISTENS, heard);
}

/** Calls that end a server, held until its callers have heard that it ends. Whoever made them waits for the whole of it. */

export class HeldCalls {
  readonly #target: object;
  readonly #left: Promise<void>;
  #undo: (() => void)[] = [];
  #calls: (() => void)[] = [];

  /** `left`: resolves when the server is off the roll; no callback is called before. */
  constructor(target: object, left: Promise<void>) {
    this.#target = target;
    this.#left = left;
  }

  /** `isMeant`: whether a call of `name` ends the server; it is told of each that does, once that is held. */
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

  /** Does what was called, in its order. False: nothing was. */
  release(): boolean {
    this.detach();
    const calls = this.#calls;
    this.#calls = [];
    for (const call of calls) call();
    return calls.length > 0;
  }

  /** Holds nothing any more. */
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

/** Stands in front of one method of an object that is not ours, for a while. Others may do the same before and after us. */

type Method = (...given: unknown[]) => unknown;

/** `go` does what the method does. */
type Instead = (go: Method, given: unknown[]) => unknown;

/** Until the answer is called; from then on the object is as it was. */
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
    // Somebody stands in front of ours by now, and goes through it.
    if (Reflect.get(target, name) !== method) return;
    if (own === undefined) Reflect.deleteProperty(target, name);
    else Object.defineProperty(target, name, own);
  };
}
