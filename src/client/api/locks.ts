/**
 * Public types for distributed locks, semaphores and leader elections (built on sequential
 * ephemeral nodes), and for locally generated unique IDs.
 */
import type { RollcallError } from '../../common/model/errors.js';
import type { Bytes, CallOptions } from './tree.js';

/** Options for waiting on a lock, semaphore or election. */
export interface LockOptions {
  /**
   * How long to wait, in milliseconds. By default the call waits until `signal` aborts, even
   * through lost sessions, deleted nodes and revoked permissions. A TIMEOUT has the reason LOCK_HELD
   * if the lock was held then. With 0, the call fails in that way if the lock is already held, and with
   * UNAVAILABLE if the cluster does not respond within the client's timeout.
   */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** An acquired lock. Disposing it releases the lock. */
export interface HeldLock extends AsyncDisposable {
  /**
   * Aborts when the holder must stop: its session is LOST, its node was deleted, or the lock was
   * released or the client is closing (reason CLOSED). The abort happens before another client can
   * acquire the lock, unless the node or session was removed externally or this process was
   * suspended. In those cases only the fencing token protects the resource.
   */
  readonly signal: AbortSignal;
  /**
   * Fencing token that increases with each new holder. An external resource is safe only if it
   * rejects tokens lower than the highest it has seen.
   */
  readonly fencingToken: number;
  /**
   * Releases the lock. Resolves once other clients can acquire it, or immediately if it was already
   * lost. Rejects with TIMEOUT (outcome `unknown`) if the cluster does not confirm within the
   * client's timeout; the release then continues in the background.
   */
  release(): Promise<void>;
}

/**
 * A fair (FIFO) distributed lock. It is not reentrant: a call that the function of `run` awaits
 * fails with the reason DEADLOCK. All locks of a client share one session, which has no disconnect grace period.
 *
 * @example
 * ```ts
 * await client.lock('/locks/billing').run(async ({ signal, fencingToken }) => {
 *   await writeInvoices({ signal, fencingToken });
 * });
 * ```
 */
export interface Lock {
  readonly path: string;
  /**
   * The error that currently prevents waiting callers from rejoining the lock's queue after a lost
   * session, if any. The SDK keeps retrying.
   */
  readonly error: RollcallError | undefined;
  /**
   * Waits for the lock and acquires it. Fails with DENIED if the client lacks permission to join
   * the queue.
   */
  acquire(options?: LockOptions): Promise<HeldLock>;
  /**
   * Acquires the lock, runs `fn`, and releases the lock afterwards, even if `fn` throws. Closing the
   * client aborts the signal passed to `fn`, and waits for `fn` before it releases the lock. If the
   * lock was lost and `fn` returns, the call rejects with the reason LOCK_LOST.
   */
  run<T>(
    fn: (held: Omit<HeldLock, 'release' | typeof Symbol.asyncDispose>) => Promise<T>,
    options?: LockOptions,
  ): Promise<T>;
  /**
   * Like `run`, but skips `fn` if any client has started it in the current period, by the cluster's
   * clock. `periodMs` is at least 1000. The first run fixes the schedule, and each period begins a
   * tenth before its scheduled time. The call schedules nothing, so make it at least once per period.
   */
  runOncePer<T>(
    periodMs: number,
    fn: (held: Omit<HeldLock, 'release' | typeof Symbol.asyncDispose>) => Promise<T>,
    options?: RunOncePerOptions,
  ): Promise<PeriodicRunResult<T>>;
}

/** Options for `Lock.runOncePer`. */
export interface RunOncePerOptions extends LockOptions {
  /**
   * How long to wait for a run of an earlier period, or another holder, in milliseconds. Default: one
   * period, and at least the client's timeout.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * If true, only a run that has succeeded uses up its period. The call then waits for a running one,
   * and repeats the job if that fails or its process dies. Default: false.
   */
  readonly retryFailed?: boolean | undefined;
}

/** The result of `Lock.runOncePer`: that of its function, unless the period has had its run. */
export type PeriodicRunResult<T> =
  { readonly ran: true; readonly value: T } | { readonly ran: false };

/** An acquired semaphore permit. Disposing it releases the permit. */
export type Permit = Omit<HeldLock, 'fencingToken'>;

/**
 * A fair distributed semaphore: the first `limit` clients in the queue hold a permit. Permits have
 * no fencing token, because a store that rejects lower tokens would reject valid concurrent
 * holders.
 */
export interface Semaphore {
  readonly path: string;
  readonly limit: number;
  /**
   * The error that currently prevents waiting callers from rejoining the semaphore's queue after a
   * lost session, if any. The SDK keeps retrying.
   */
  readonly error: RollcallError | undefined;
  /**
   * Waits for a permit and acquires it. Fails with DENIED if the client lacks permission to join
   * the queue.
   */
  acquire(options?: LockOptions): Promise<Permit>;
  /** Acquires a permit, runs `fn`, and releases the permit afterwards, as `Lock.run` does. */
  run<T>(fn: (held: Pick<Permit, 'signal'>) => Promise<T>, options?: LockOptions): Promise<T>;
}

/** Options for `Client.semaphore`. */
export interface SemaphoreOptions {
  /**
   * Maximum number of concurrent holders, from 1 to 1000. If the clients of a path have different
   * limits, as in a deploy, a permit is granted only within the limits of all earlier clients too.
   */
  readonly limit: number;
}

/** Handle for a won election, valid until leadership is resigned or lost. Disposing it resigns. */
export interface Leadership extends AsyncDisposable {
  /** Aborts when leadership is lost or resigned, with the same guarantees as `HeldLock.signal`. */
  readonly signal: AbortSignal;
  /** Fencing token that increases with each new leader. */
  readonly fencingToken: number;
  /** Updates the leader's published value, which observers of the election receive. */
  set(value: Bytes, options?: CallOptions): Promise<void>;
  /** Gives up leadership, so that the next candidate is elected. */
  resign(): Promise<void>;
}

/**
 * Context that `Election.run` passes to its callback. It has no `resign`, because leadership ends
 * when the callback returns.
 */
export type LeaderContext = Omit<Leadership, 'resign' | typeof Symbol.asyncDispose>;

/** Options for `Election.run`. */
export interface ElectionRunOptions {
  /** Value that observers see while this candidate is the leader. Default: the client's label. */
  readonly value?: Bytes | undefined;
  /**
   * Aborting this signal cancels the campaign or, once elected, aborts the signal passed to `fn`.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The current leader of an election, with its published value. */
export interface Leader {
  readonly value: Uint8Array;
  readonly fencingToken: number;
}

/**
 * A leader election. There is one leader at a time, and the other candidates wait in FIFO order.
 *
 * @example
 * ```ts
 * await client.election('/elections/scheduler').run(({ signal }) => schedule(signal));
 * ```
 */
export interface Election {
  readonly path: string;
  /**
   * The error that currently prevents this client from joining or observing the election, if any.
   * The SDK keeps retrying in the background.
   */
  readonly error: RollcallError | undefined;
  /**
   * Joins the election and resolves when elected. Fails with DENIED if the client lacks permission
   * to join.
   */
  campaign(value: Bytes, options?: LockOptions): Promise<Leadership>;
  /**
   * Runs `fn` when elected. If leadership is lost, the signal passed to `fn` aborts; `fn` should
   * then return, and `run` campaigns again. If `fn` finishes while still leader, `run` resigns and
   * settles with its result or error. In a graceful shutdown, leadership ends when the drain
   * begins, and the call rejects with CLOSED when the client has closed.
   */
  run<T>(fn: (leadership: LeaderContext) => Promise<T>, options?: ElectionRunOptions): Promise<T>;
  /** Returns the current leader, or undefined if there is none. */
  leader(options?: CallOptions): Promise<Leader | undefined>;
  /**
   * Yields the current leader, followed by every change. Yields undefined while there is no leader.
   */
  observe(options?: Pick<CallOptions, 'signal'>): AsyncIterable<Leader | undefined>;
}

/** Options for `ids`, the unique ID generator. */
export interface IdsOptions {
  /**
   * Size of the IDs in bits. 64 (the default) produces `bigint` IDs and supports 1024 processes
   * with 4096 IDs per millisecond each. 53 fits a JavaScript number and supports 64 processes with
   * 64 IDs per millisecond each.
   */
  readonly bits?: 64 | 53 | undefined;
}

/** A Snowflake-style generator of unique IDs. Disposing it closes it. */
export interface Ids<Id> extends AsyncDisposable {
  /**
   * Returns the next ID, which is greater than all IDs that this process has generated under the
   * same generator name. Throws UNAVAILABLE if no cluster member has responded for 30 to 60
   * seconds.
   */
  next(): Id;
  /**
   * Returns the next ID as a 13-character string that sorts like the number. Suitable for JSON and
   * URLs.
   */
  text(): string;
  /**
   * Closes the generator and releases its worker ID, which another process may reuse immediately.
   */
  close(): Promise<void>;
}
