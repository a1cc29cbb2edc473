/** Locks and elections over ordered ephemeral nodes, and ids that are unique without asking anybody. Types only. */
import type { RollcallError } from '../../model/errors.js';
import type { Bytes, CallOptions } from './tree.js';

/** How long to wait for a lock or an election. */
export interface LockOptions {
  /**
   * How long to wait; default: until the signal aborts, also through lost connections and rights. 0: fails with TIMEOUT at once
   * when another holds it; the calls that find this out may take the client's timeout.
   */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A lock that is held; disposing releases it. */
export interface HeldLock extends AsyncDisposable {
  /**
   * Aborts when the lock is no longer held: its session is LOST, somebody removed its node, or it was released
   * (reason CLOSED). This comes before another can get the lock, unless somebody removed its node or session, or
   * this process was suspended: then only the fencing token protects.
   */
  readonly signal: AbortSignal;
  /**
   * A number that rises with every holder. A resource outside of Rollcall is safe only if it rejects tokens lower than
   * the highest that it has seen.
   */
  readonly fencingToken: number;
  /**
   * Releases the lock, and resolves when others can get it; at once when it was lost. TIMEOUT with outcome `unknown`
   * when the cluster does not confirm it within the client's timeout; the release goes on in the background.
   */
  release(): Promise<void>;
}

/**
 * First come, first served. Not re-entrant: who holds it and asks again waits for itself. All locks of a
 * client share a session without disconnect grace.
 */
export interface Lock {
  readonly path: string;
  /** Why those who wait for it are not let back in line now; they go on asking. */
  readonly error: RollcallError | undefined;
  /** DENIED when it may not stand in line at all. */
  acquire(options?: LockOptions): Promise<HeldLock>;
  /** Runs `fn` while the lock is held, and releases it afterwards, also when `fn` throws. */
  run<T>(
    fn: (held: Omit<HeldLock, 'release' | typeof Symbol.asyncDispose>) => Promise<T>,
    options?: LockOptions,
  ): Promise<T>;
}

/** A place at a semaphore; disposing releases it. */
export type Permit = Omit<HeldLock, 'fencingToken'>;

/**
 * A lock for a few holders at a time: the first `limit` in line hold it. There is no fencing token: a store that refuses lower ones would
 * refuse rightful holders.
 */
export interface Semaphore {
  readonly path: string;
  readonly limit: number;
  /** Why those who wait for it are not let back in line now; they go on asking. */
  readonly error: RollcallError | undefined;
  /** DENIED when it may not stand in line at all; INVALID_ARGUMENT when others use the path with another limit. */
  acquire(options?: LockOptions): Promise<Permit>;
  /** Runs `fn` while it has a place, and gives that back afterwards, also when `fn` throws. */
  run<T>(fn: (held: Pick<Permit, 'signal'>) => Promise<T>, options?: LockOptions): Promise<T>;
}

/** Options of a semaphore. */
export interface SemaphoreOptions {
  /** How many may hold it at once, from 1 to 1000: the same for everybody who uses the path. */
  readonly limit: number;
}

/** Leadership, until it is resigned or lost; disposing resigns. */
export interface Leadership extends AsyncDisposable {
  /** Aborts when leadership is lost or resigned, as the signal of a lock does. */
  readonly signal: AbortSignal;
  readonly fencingToken: number;
  /** Changes what observers see. */
  set(value: Bytes, options?: CallOptions): Promise<void>;
  resign(): Promise<void>;
}

/** What `run` gives to its function: leadership ends with that function, so it cannot be resigned. */
export type LeaderContext = Omit<Leadership, 'resign' | typeof Symbol.asyncDispose>;

/** Options of `run` of an election. */
export interface ElectionRunOptions {
  /** What observers see of this candidate. Default: the client's label. */
  readonly value?: Bytes | undefined;
  /** Aborting it ends the wait, or aborts the signal of `fn`. */
  readonly signal?: AbortSignal | undefined;
}

/** The present leader, with the value that it set. */
export interface Leader {
  readonly value: Uint8Array;
  readonly fencingToken: number;
}

/** An election: one leader at a time; the others wait in the order in which they came. */
export interface Election {
  readonly path: string;
  /** Why `run`, `observe`, and who has stood in line before are not let in now; they go on asking. */
  readonly error: RollcallError | undefined;
  /** Resolves when elected. DENIED when it may not stand in line at all. */
  campaign(value: Bytes, options?: LockOptions): Promise<Leadership>;
  /**
   * Runs `fn` when elected. When leadership is lost the signal of `fn` aborts: end then, and `run` takes part in the
   * election again. When `fn` ends while it leads, `run` resigns and ends with its result or error.
   */
  run<T>(fn: (led: LeaderContext) => Promise<T>, options?: ElectionRunOptions): Promise<T>;
  /** undefined: nobody leads. */
  leader(options?: CallOptions): Promise<Leader | undefined>;
  /** The present leader, then every change; undefined while there is none. */
  observe(options?: Pick<CallOptions, 'signal'>): AsyncIterable<Leader | undefined>;
}

/** Options of `ids`. */
export interface IdsOptions {
  /**
   * 64 (default): `bigint`, from up to 1024 processes, 4096 in a millisecond each. 53: fits into a JavaScript number, from up to 64
   * processes, 64 in a millisecond each.
   */
  readonly bits?: 64 | 53 | undefined;
}

/** Makes ids. Disposing closes it. */
export interface Ids<Id> extends AsyncDisposable {
  /** Above all that this process has made of the same name. Throws UNAVAILABLE when no member has answered for 30 to 60 s. */
  next(): Id;
  /** The next one as 13 characters, which sort as the numbers do: for JSON and addresses. */
  text(): string;
  /** Another process may use this one's part of the numbers at once. */
  close(): Promise<void>;
}
