/**
 * Distributed lock and semaphore recipes, built on sequential ephemeral nodes. Both are fair (FIFO)
 * and not reentrant.
 */

import { formatQueuePrefix } from '../../common/model/wait-queue.js';
import { AuthErrorTracker } from '../core/log.js';
import { checkFunction, checkOptions } from '../core/validate-arguments.js';
import type { Lock, LockOptions, Semaphore } from '../types.js';
import { type AcquiredLock, acquire } from './acquire.js';
import type { QueueConfig } from './blockers.js';
import type { QueueNode } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';

export function createLock(deps: RecipeDeps, path: string): Lock {
  const config = { path, prefix: formatQueuePrefix({ kind: 'lock', limit: 1 }), limit: 1 };
  return createLockMethods(deps, config, ({ signal, createRevision }) => ({
    signal,
    fencingToken: createRevision,
  }));
}

/**
 * Creates a semaphore: a lock queue whose first `limit` nodes hold a permit. It has no fencing
 * token, because concurrent holders would have different ones.
 */
export function createSemaphore(deps: RecipeDeps, path: string, limit: number): Semaphore {
  const config = { path, prefix: formatQueuePrefix({ kind: 'semaphore', limit }), limit };
  const methods = createLockMethods(deps, config, ({ signal }) => ({ signal }));
  return Object.assign(methods, { limit });
}

/**
 * Creates the methods shared by locks and semaphores. `toHandle` builds the public view of an
 * acquired lock or permit.
 */
function createLockMethods<Handle extends object>(
  deps: RecipeDeps,
  config: QueueConfig,
  toHandle: (queueNode: QueueNode) => Handle,
) {
  const { path } = config;
  const authErrors = new AuthErrorTracker(deps.log, { path });
  const waitOptions = { ...config, data: deps.label, authErrors, marksRelease: true };
  const acquireLock = (options: LockOptions): Promise<AcquiredLock> => {
    checkOptions('lock', options);
    return acquire(deps, waitOptions, options);
  };
  return {
    path,
    get error() {
      return authErrors.lastError;
    },
    async acquire(options: LockOptions = {}) {
      const acquiredLock = (await acquireLock(options)).passToApplication();
      const release = (): Promise<void> => acquiredLock.release();
      return { ...toHandle(acquiredLock.queueNode), release, [Symbol.asyncDispose]: release };
    },
    async run<T>(fn: (acquiredLock: Handle) => Promise<T>, options: LockOptions = {}): Promise<T> {
      checkFunction('fn', fn);
      const acquiredLock = await acquireLock(options);
      const { queueNode } = acquiredLock;
      try {
        return await deps.holders.runJob(queueNode, () => fn(toHandle(queueNode)));
      } finally {
        // A failed release is only logged, so that it does not mask the callback's result.
        await acquiredLock.releaseQuietly();
        if (deps.holders.stopSignal.aborted) await deps.holders.waitUntilClosed();
      }
    },
  };
}
