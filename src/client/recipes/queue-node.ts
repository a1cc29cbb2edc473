/**
 * A client's own node in a wait queue. Its creation and deletion are never abandoned halfway: the
 * session applies each exactly once, or ends and deletes the node, so a cancelled caller leaves
 * nothing behind.
 *
 * Invariants: `signal` aborts before this client deletes the node. Every write to the node is
 * guarded by its creation revision, because a queue that is deleted and created again reuses names.
 */

import { EndSignal } from '../../common/lib/async/async-context.js';
import type { Time } from '../../common/lib/environment.js';
import { sleep } from '../../common/lib/time/timeout.js';
import {
  ignoreErrorCodes,
  isRetryable,
  isRollcallError,
  messageWithoutCode,
  RollcallError,
} from '../../common/model/errors.js';
import type { Cause } from '../../common/model/event.js';
import { parentPath, ROOT } from '../../common/model/path.js';
import { clientClosedError, sessionEndedError } from '../core/errors.js';
import type { Bytes, CallOptions, CreateResult, Session, Transaction } from '../types.js';
import { type Deletion, type DeletionListener, MAX_TIMEOUT, onceDeleted } from './wait-queue.js';

/** Delay before repeating a write that has failed with a transient error. */
export const RETRY_DELAY_MS = 200;

/** Shared by all nodes, because capturing a stack trace is a large part of a lock's cost. */
const LEFT_REASON = clientClosedError();
const SESSION_END_CAUSES: readonly Cause[] = ['close', 'expiry', 'grace', 'revoke', 'denied'];

export class QueueNode {
  readonly path: string;
  readonly createRevision: number;
  /** By the leader's clock, in Unix milliseconds. */
  readonly createTime: number;
  readonly session: Session;
  /** True until the node is released, its deletion is observed or the watch fails. */
  isWatched = true;
  readonly #endSignal = new EndSignal();
  readonly #listeners = new Set<DeletionListener>();
  readonly #watch: Disposable;
  readonly #time: Time;
  readonly #onLeft: (() => void) | undefined;
  #leavePromise: Promise<void> | undefined;
  #lossError: Error | undefined;

  /** `onLeft` is called when `leave` has settled. */
  constructor(
    session: Session,
    { path, stat: { createRevision, createTime }, revision }: CreateResult,
    { time, onLeft }: { readonly time: Time; readonly onLeft?: () => void },
  ) {
    this.#time = time;
    this.#onLeft = onLeft;
    this.path = path;
    this.createRevision = createRevision;
    this.createTime = createTime;
    this.session = session;
    this.#watch = onceDeleted(
      session,
      { path, createRevision, revision },
      {
        onLive: () => {
          for (const listener of this.#listeners) listener.onLive?.();
        },
        onDeleted: (deletion) => {
          this.isWatched = false;
          this.#notifyDeleted(deletion);
          if (this.#leavePromise === undefined) this.#lose(nodeDeletedError(path, deletion.cause));
        },
        onEnd: (error) => {
          this.isWatched = false;
          for (const listener of [...this.#listeners]) listener.onEnd(error);
          if (error === undefined) this.abort(clientClosedError());
          else this.#lose(error);
        },
      },
    );
  }

  /** Aborts, with the reason, when the node is deleted, may have been deleted, or is given up. */
  get signal(): AbortSignal {
    return this.#endSignal.signal;
  }

  /** Why the node was taken from this client, also after `signal` has aborted for another reason. */
  get lossError(): Error | undefined {
    // Reading the state checks the clock.
    void this.session.state;
    return this.#lossError;
  }

  /** Aborts `signal`, but keeps the node until `leave` is called. */
  abort(reason: Error): void {
    this.#endSignal.end(reason);
  }

  /** Shares the node's watch with a listener, for as long as `isWatched` is true. */
  listen(listener: DeletionListener): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
  }

  /** Replaces the node's data. Fails with NO_NODE if the node was deleted. */
  async set(data: Bytes, options?: CallOptions): Promise<void> {
    const { path, createRevision } = this;
    await this.session
      .transact((t) => t.check(path, { createRevision }).set(path, data), options)
      .catch((error) => {
        throw isRollcallError(error, 'GUARD_FAILED') ? nodeDeletedError(path) : error;
      });
  }

  /**
   * Leaves the queue. Resolves once the node is deleted or is certain to be deleted with its
   * session.
   *
   * Only a holder may pass `isRelease` (see `Deletion`). This client's next waiter then starts before
   * the deletion is committed, so that many handovers share a commit. That is safe because its own
   * node blocks every other client.
   */
  leave({ isRelease = false } = {}): Promise<void> {
    const { session } = this;
    // Store the promise before notifying listeners, which may call this method again. The delete
    // itself runs afterwards.
    this.#leavePromise ??= Promise.resolve()
      .then(() => retryCleanup(session, this.#time, () => removeNode(session, this, isRelease)))
      .finally(this.#onLeft);
    this.abort(LEFT_REASON);
    // Without the deferral, a long chain of handovers would keep heartbeats from being sent.
    if (isRelease && this.#stopWatch())
      this.#time.defer(() => this.#notifyDeleted({ cause: 'client', isRelease }));
    return this.#leavePromise;
  }

  #lose(error: Error): void {
    this.#lossError = error;
    this.abort(error);
  }

  /** Returns false if the watch had ended before. */
  #stopWatch(): boolean {
    if (!this.isWatched) return false;
    this.isWatched = false;
    this.#watch[Symbol.dispose]();
    return true;
  }

  #notifyDeleted(deletion: Deletion): void {
    for (const listener of [...this.#listeners]) listener.onDeleted(deletion);
  }
}

/**
 * Runs a function under the node's lock. One that has lost the lock may have returned early, because
 * its signal aborted, so the loss replaces its result.
 */
export async function rejectIfLost<T>(node: QueueNode, fn: () => Promise<T>): Promise<T> {
  const result = await fn();
  const cause = node.lossError;
  if (!isRollcallError(cause)) return result;
  const text = `${parentPath(node.path)} was lost while its function ran, so its work may be incomplete: ${messageWithoutCode(cause)}`;
  throw new RollcallError(cause.code, text, { reason: 'LOCK_LOST', outcome: 'unknown', cause });
}

export function nodeDeletedError(path: string, cause?: Cause): RollcallError {
  if (cause !== undefined && SESSION_END_CAUSES.includes(cause)) return sessionEndedError(cause);
  return new RollcallError('NO_NODE', `${path} was deleted by another client`);
}

/** Returns true if a retry may succeed, in a new session if necessary. */
export function isTransient(error: unknown): boolean {
  if (!isRollcallError(error)) return false;
  return error.code === 'SESSION_EXPIRED' || isRetryable(error.code);
}

/**
 * Repeats the removal of a node until the cluster responds or the session ends. A failed call is
 * not resent, and other locks may keep the session alive.
 */
export async function retryCleanup(
  session: Session,
  time: Time,
  cleanUp: () => Promise<void>,
): Promise<void> {
  while (!session.signal.aborted) {
    try {
      return await cleanUp();
    } catch (error) {
      const isInterrupted =
        session.state !== 'CONNECTED' || isRollcallError(error, 'UNAUTHENTICATED');
      if (!isInterrupted && !isTransient(error)) throw error;
      await sleep(time, RETRY_DELAY_MS, session.signal);
    }
  }
}

const ignoreIfGone = ignoreErrorCodes(
  'GUARD_FAILED',
  'NO_NODE',
  'SESSION_EXPIRED',
  'MOVED',
  'CLOSED',
);

/**
 * Deletes a node of the session. It is not an error if the node is already gone or its session has
 * ended, which deletes it too.
 */
export async function removeNode(
  session: Session,
  { path, createRevision }: Pick<QueueNode, 'path' | 'createRevision'>,
  isRelease = false,
): Promise<void> {
  const build = (t: Transaction): void => {
    t.check(path, { createRevision });
    if (isRelease) t.set(path, '');
    t.delete(path);
  };
  await session
    .transact(build, MAX_TIMEOUT)
    .catch((error) => {
      // The guard needs permission to read. A client without it must not block the queue either.
      if (!isRollcallError(error, 'DENIED')) throw error;
      return session.delete(path, MAX_TIMEOUT);
    })
    .catch(ignoreIfGone);
}

/** Creates a path and its missing parents as containers, which are removed once they are empty. */
export async function createContainers(session: Session, path: string): Promise<void> {
  const parent = parentPath(path);
  if (parent !== undefined && parent !== ROOT) await createContainers(session, parent);
  const options = { ...MAX_TIMEOUT, kind: 'container' } as const;
  // The parent may have been removed again, which the caller's next create finds out.
  await session.create(path, '', options).catch(ignoreErrorCodes('NODE_EXISTS', 'NO_PARENT'));
}
