/**
 * Distributed lock and semaphore recipes, built on sequential ephemeral nodes. Both are fair (FIFO)
 * and not reentrant.
 */
import { pause } from '../../lib/time/timeout.js';
import { isRetryable, isRollcallError, RollcallError } from '../../model/errors.js';
import type { Cause } from '../../model/event.js';
import type { TreeNode } from '../../model/node.js';
import { nameOf, parentPath, ROOT } from '../../model/path.js';
import { EndSignal } from '../core/context.js';
import { onAbort, underLimit } from '../core/deadline.js';
import { LockedOut } from '../core/log.js';
import { aborted, closed, sessionEnded, unless } from '../core/operation.js';
import type { Entropy } from '../core/random.js';
import { checkOptions, checkWork, timeoutProblem } from '../core/validate.js';
import type { Bytes, CreateResult, Lock, LockOptions, Semaphore, Session } from '../types.js';
import type { RecipeHost } from './shared-session.js';
import {
  type GoneListener,
  lineAt,
  onceFewer,
  onceGone,
  patient,
  standingAt,
} from './wait-queue.js';

export function createLock(host: RecipeHost, path: string): Lock {
  return placesAt(host, { path, kind: 'lock' }, ({ seat }) => ({
    signal: seat.signal,
    fencingToken: seat.createRevision,
  }));
}

/**
 * Creates a semaphore: a lock queue whose first `limit` nodes hold a permit. It has no fencing
 * token, because concurrent holders would have different ones.
 */
export function createSemaphore(host: RecipeHost, path: string, limit: number): Semaphore {
  const terms = { path, kind: `${PERMIT}${limit}`, limit };
  const places = placesAt(host, terms, ({ seat }) => ({ signal: seat.signal }));
  return Object.assign(places, { limit });
}

/**
 * Creates the methods shared by locks and semaphores. `toHandle` builds the public view of an
 * acquired lock or permit.
 */
function placesAt<Told extends object>(
  host: RecipeHost,
  terms: Pick<WaitTerms, 'path' | 'kind' | 'limit'>,
  told: (held: Held) => Told,
) {
  const { path } = terms;
  const lockedOut = new LockedOut(host.log, { path });
  const take = async (options: LockOptions): Promise<Held> => {
    checkOptions('lock', options);
    return acquire(host, { ...terms, data: host.label, lockedOut }, options);
  };
  return {
    path,
    get error() {
      return lockedOut.problem;
    },
    async acquire(options: LockOptions = {}) {
      const held = await take(options);
      const release = (): Promise<void> => held.release();
      return { ...told(held), release, [Symbol.asyncDispose]: release };
    },
    async run<T>(fn: (held: Told) => Promise<T>, options: LockOptions = {}): Promise<T> {
      checkWork('fn', fn);
      const held = await take(options);
      try {
        return await fn(told(held));
      } finally {
        // A failed release is only logged, so that it does not mask the callback's result.
        await held.drop();
      }
    },
  };
}

/** Delay before rejoining the queue after a transient error. */
const AGAIN_MS = 200;
/** Delay before rejoining the queue after an authentication or permission error. */
const REFUSED_AGAIN_MS = 2_000;

export interface WaitTerms extends SeatTerms {
  /** Authentication error state, shared by all waiters on this lock. */
  readonly lockedOut: LockedOut;
  /** Maximum number of concurrent holders. Default: 1. */
  readonly limit?: number;
  /**
   * If true, permission errors are retried even on the first attempt to join the queue, because no
   * caller is waiting for that result.
   */
  readonly isLasting?: boolean;
}

interface Wait {
  readonly host: RecipeHost;
  readonly terms: WaitTerms;
  /** True for a try-lock, which fails instead of waiting. */
  readonly isTry: boolean;
  readonly limit: AbortSignal;
  /** The most recent error that forced the waiter to rejoin the queue. */
  trouble?: unknown;
  /**
   * True once the waiter has joined and listed the queue, which proves that it had `write` and
   * `read` permission.
   */
  hasStood: boolean;
}

/**
 * Acquires a lock or permit. It creates a queue node, watches only its predecessor, and confirms
 * its position with a linearizable read before granting. A cancelled caller is rejected
 * immediately, and cleanup continues in the background. If the session is lost, the caller rejoins
 * at the back of the queue and keeps waiting.
 */
export function acquire(
  host: RecipeHost,
  terms: WaitTerms,
  { timeoutMs, signal }: LockOptions,
): Promise<Held> {
  const problem = timeoutMs === undefined ? undefined : timeoutProblem(timeoutMs);
  if (problem !== undefined) return Promise.reject(new RollcallError('INVALID_ARGUMENT', problem));
  const isTry = timeoutMs === 0;
  const { time } = host;
  const limits = { time, timeoutMs: isTry ? host.timeoutMs : timeoutMs, signal };
  return underLimit(limits, (limit) => {
    const wait: Wait = { host, terms, isTry, limit, hasStood: terms.isLasting === true };
    const tooLate = (): RollcallError =>
      signal?.aborted === true ? aborted(signal) : notGranted(wait);
    return unlessOver(limit, () => stand(wait), tooLate);
  });
}

/**
 * Runs the acquisition and rejects as soon as `deadline` aborts. A lock that is acquired after that
 * is released.
 */
function unlessOver(
  limit: AbortSignal,
  start: () => Promise<Held>,
  tooLate: () => RollcallError,
): Promise<Held> {
  if (limit.aborted) return Promise.reject(tooLate());
  return new Promise((resolve, reject) => {
    const unlisten = onAbort(limit, () => reject(tooLate()));
    start().then((held) => {
      unlisten();
      // The caller was already rejected by the same deadline, so the lock must be released here.
      if (limit.aborted) void held.drop();
      else resolve(held);
    }, reject);
  });
}

async function stand(wait: Wait): Promise<Held> {
  const { host, terms, isTry, limit } = wait;
  // For a try-lock, check first, so that other waiters are not disturbed by a node that is created
  // and deleted again.
  if (isTry && !hasRoom(terms, await standingAt(host.tree, terms.path, patient(limit))))
    throw taken(terms);
  for (;;) {
    try {
      return await standOnce(wait);
    } catch (error) {
      if (isTry || limit.aborted) throw error;
      const isRefused = wait.hasStood && terms.lockedOut.heed(error);
      if (!isRefused && !isPassing(error)) throw error;
      wait.trouble = error;
      const text = 'session lost; rejoining at the back of the queue';
      if (!isRefused) host.log.warn({ path: terms.path, error }, text);
      await pause(host.time, isRefused ? REFUSED_AGAIN_MS : AGAIN_MS, limit);
    }
  }
}

async function standOnce(wait: Wait): Promise<Held> {
  const { host, terms, limit } = wait;
  const { session, leave } = await host.session.take();
  let seat: Seat | undefined;
  try {
    if (limit.aborted) throw notGranted(wait);
    seat = await join(session, terms, host.entropy);
    await reachFront(wait, seat);
    return new Held(host, seat, leave);
  } catch (error) {
    const reason = seat?.signal.aborted === true ? seat.signal.reason : error;
    void leaveAll(host, seat, leave);
    throw reason;
  }
}

async function leaveAll({ log }: RecipeHost, seat: Seat | undefined, leave: () => Promise<void>) {
  await seat?.leave().catch((error) => {
    const text = 'failed to delete a queue node; it blocks other waiters until its session ends';
    log.warn({ path: seat.path, error }, text);
  });
  await leave();
}

async function reachFront(wait: Wait, seat: Seat): Promise<void> {
  const { host, terms, isTry, limit } = wait;
  const { session } = seat;
  const over = AbortSignal.any([limit, seat.signal]);
  for (;;) {
    const { nodes, revision } = await lineAt(session, terms.path, patient(over));
    wait.hasStood = true;
    terms.lockedOut.over();
    const place = nodes.findIndex(({ stat }) => stat.createRevision === seat.createRevision);
    if (place < 0) throw new RollcallError('NO_NODE', `${seat.path} was deleted by another client`);
    const { limit: places = 1 } = terms;
    const before = nodes.slice(0, place);
    if (hasRoom(terms, before)) break;
    if (isTry) throw taken(terms);
    const next = before.at(-1)!;
    const seen = { path: next.path, createRevision: next.stat.createRevision, revision };
    const crowd = { nodes: before, revision, places };
    await untilLeft(seat, over, (listener) =>
      places === 1
        ? onceGone(session, seen, listener)
        : onceFewer(session, terms.path, crowd, listener),
    );
  }
  // Yield to the timers first. After a process pause, responses may be processed before the timer
  // that detects session expiry.
  await pause(host.time, 0, over);
  if (over.aborted || session.state !== 'CONNECTED') throw seat.signal.reason ?? notGranted(wait);
}

/**
 * Name prefix of a semaphore's queue nodes. The limit follows it, so that mismatched limits can be
 * detected.
 */
const PERMIT = 'permit-of-';
const LIMIT = /^(?:permit-of-(\d+)|(lock))-/;

/**
 * Returns true if a waiter behind `predecessors` may hold the lock. Throws if one of them uses a
 * different limit, which would admit too many holders or wait needlessly.
 */
function hasRoom({ path, limit: places = 1 }: WaitTerms, before: readonly TreeNode[]): boolean {
  for (const node of before) {
    const [, limit, isLock] = LIMIT.exec(nameOf(node.path)) ?? [];
    const found = isLock === undefined ? Number(limit ?? places) : 1;
    if (found === places) continue;
    const text = `${path} is already used by ${describeLimit(found)}, but this is ${describeLimit(places)}; ` + 'use the same limit everywhere, or a different path';
    throw new RollcallError('INVALID_ARGUMENT', text, { reason: 'LIMIT_MISMATCH' });
  }
  return before.length < places;
}

function describeLimit(places: number): string {
  return places === 1 ? 'an exclusive lock' : `a semaphore with limit ${places}`;
}

/**
 * Waits until a predecessor has left the queue. `startWatch` starts the watch that detects this.
 */
function untilLeft(
  { signal }: Seat,
  over: AbortSignal,
  begin: (listener: GoneListener) => Disposable,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const leave = (): void => {
      watch[Symbol.dispose]();
      reject(signal.reason ?? over.reason);
    };
    const unlisten = onAbort(over, leave);
    const end = (settle: () => void): void => {
      unlisten();
      settle();
    };
    const watch = begin({
      gone: () => end(resolve),
      ended: (error) => end(() => (error === undefined ? resolve() : reject(error))),
    });
    if (over.aborted) leave();
  });
}

/** Returns true if a retry may succeed. The caller's deadline bounds the retries. */
function isPassing(error: unknown): boolean {
  if (!isRollcallError(error)) return false;
  return error.code === 'SESSION_EXPIRED' || isRetryable(error.code);
}

function notGranted({ host, terms, trouble }: Wait): RollcallError {
  return host.late(`timed out waiting to acquire ${terms.path}`, trouble);
}

function taken({ path }: SeatTerms): RollcallError {
  return new RollcallError('TIMEOUT', `${path} is held by another client`);
}

export interface SeatTerms {
  readonly path: string;
  /** Name prefix of the queue node. */
  readonly kind: string;
  readonly data: Bytes;
}

const SESSION_ENDS: readonly Cause[] = ['close', 'expiry', 'grace', 'revoke', 'denied'];
/**
 * Maximum attempts to create a queue node. An empty parent container can be reaped while a client
 * is joining.
 */
const JOINS_MAX = 5;

/**
 * One node in a wait queue, from creation to deletion. Neither operation is abandoned halfway: the
 * session applies each exactly once, or ends and takes the node with it, so a cancelled caller
 * leaves nothing behind. Invariant: `signal` aborts before this client deletes the node.
 */
class Seat {
  readonly path: string;
  readonly createRevision: number;
  readonly session: Session;
  readonly #ending = new EndSignal();
  readonly #watch: Disposable;
  #left: Promise<void> | undefined;

  constructor(session: Session, { path, stat, revision }: CreateResult) {
    this.path = path;
    this.createRevision = stat.createRevision;
    this.session = session;
    const seen = { path, createRevision: stat.createRevision, revision };
    this.#watch = onceGone(session, seen, {
      gone: (cause) => this.#ending.end(whyGone(path, cause)),
      ended: (error) => this.#ending.end(error ?? closed()),
    });
  }

  /** Aborts, with the reason, when the node is deleted, may have been deleted, or is released. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /**
   * Leaves the queue. Resolves once the node is deleted or is certain to be deleted with its
   * session.
   */
  leave(): Promise<void> {
    // Store the promise before notifying listeners, which may call this method again. The delete
    // itself runs afterwards.
    this.#left ??= Promise.resolve().then(() => remove(this.session, this.path));
    this.#watch[Symbol.dispose]();
    this.#ending.end(closed());
    return this.#left;
  }
}

function whyGone(path: string, cause: Cause | undefined): RollcallError {
  if (cause !== undefined && SESSION_ENDS.includes(cause)) return sessionEnded(cause);
  return new RollcallError('NO_NODE', `${path} was deleted by another client`);
}

/**
 * Joins the queue by creating a node. Missing parents are created as containers, so that they are
 * removed once the queue is empty.
 */
export async function join(session: Session, terms: SeatTerms, entropy: Entropy): Promise<Seat> {
  for (let joins = 1; ; joins++) {
    const name = `${terms.kind}-${entropy(4).toString('hex')}-`;
    try {
      return new Seat(session, await createOnce(session, terms, name));
    } catch (error) {
      if (!isRollcallError(error, 'NO_PARENT') || joins === JOINS_MAX) throw error;
      await createContainers(session, terms.path);
    }
  }
}

async function createOnce(session: Session, terms: SeatTerms, name: string): Promise<CreateResult> {
  const options = { ...patient(), sequential: true };
  try {
    return await session.create(`${terms.path}/${name}`, terms.data, options);
  } catch (error) {
    const isUnknown = isRollcallError(error) && error.outcome === 'unknown';
    if (isUnknown && !session.signal.aborted) await removeNamed(session, terms.path, name);
    throw error;
  }
}

/**
 * Cleans up after a create with an unknown outcome, by deleting the node with this unique name
 * prefix if it exists.
 */
async function removeNamed(session: Session, path: string, name: string): Promise<void> {
  const { nodes } = await session.list(path, { ...patient(), after: name, limit: 1 });
  const found = nodes.find((node) => nameOf(node.path).startsWith(name));
  if (found !== undefined) await remove(session, found.path);
}

/**
 * Deletes a queue node. It is not an error if the node is already gone or its session has ended,
 * which deletes it too.
 */
async function remove(session: Session, path: string): Promise<void> {
  if (session.signal.aborted) return;
  const isGone = unless('NO_NODE', 'SESSION_EXPIRED', 'MOVED', 'CLOSED');
  await session.delete(path, patient()).catch(isGone);
}

async function createContainers(session: Session, path: string): Promise<void> {
  const parent = parentPath(path);
  if (parent !== undefined && parent !== ROOT) await createContainers(session, parent);
  const options = { ...patient(), kind: 'container' } as const;
  await session.create(path, '', options).catch(unless('NODE_EXISTS'));
}

/**
 * An acquired lock or permit. Its signal aborts before its node is deleted, so no other client is
 * granted the lock while this one still considers it held. The exceptions are a process pause and a
 * forced deletion of the node, which fencing tokens protect against.
 */
export class Held {
  readonly #host: RecipeHost;
  readonly seat: Seat;
  #leaving: Promise<void> | undefined;
  #released: Promise<void> | undefined;

  /** `releaseSession` is called once, when the node is released or lost. */
  constructor(host: RecipeHost, seat: Seat, leaveSession: () => Promise<void>) {
    this.#host = host;
    this.seat = seat;
    const leave = (): void => {
      this.#leaving = seat.leave().finally(() => void leaveSession());
      this.#leaving.catch(() => undefined);
    };
    if (seat.signal.aborted) leave();
    else seat.signal.addEventListener('abort', leave, { once: true });
  }

  /**
   * Releases the lock. Rejects with TIMEOUT after the client's timeout, in which case the release
   * continues in the background.
   */
  release(): Promise<void> {
    this.#released ??= this.#release();
    return this.#released;
  }

  /** Like `release`, but logs a failure instead of rejecting. */
  async drop(): Promise<void> {
    await this.release().catch((error) => {
      this.#host.log.warn({ path: this.seat.path, error }, 'the cluster did not confirm the lock release');
    });
  }

  async #release(): Promise<void> {
    void this.seat.leave();
    const { time, timeoutMs } = this.#host;
    await underLimit({ time, timeoutMs }, (limit) => {
      const late = new Promise<void>((_, reject) => {
        limit.addEventListener('abort', () => reject(notReleased(this.seat.path, timeoutMs)));
      });
      return Promise.race([this.#leaving, late]);
    });
  }
}

function notReleased(path: string, timeoutMs: number): RollcallError {
  const text = `the cluster did not confirm the deletion of ${path} within ${timeoutMs} ms`;
  return new RollcallError('TIMEOUT', `${text}; it will be deleted when its session ends, at the latest`, {
    outcome: 'unknown',
  });
}
