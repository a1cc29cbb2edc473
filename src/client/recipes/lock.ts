/**
 * Distributed lock and semaphore recipes, built on sequential ephemeral nodes. Both are fair (FIFO)
 * and not reentrant.
 */

import { formatQueuePrefix, type QueueRole } from '../../common/model/wait-queue.js';
import { AuthErrorTracker } from '../core/log.js';
import { checkFunction, checkOptions } from '../core/validate-arguments.js';
import type { Lock, LockOptions, Semaphore } from '../types.js';
import { type AcquiredLock, acquire, type WaitOptions } from './acquire.js';
import { runOncePer } from './periodic-run.js';
import { type QueueNode, rejectIfLost } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';

export function createLock(deps: RecipeDeps, path: string): Lock {
  const waitOptions = createWaitOptions(deps, path, { kind: 'lock', limit: 1 });
  const toHandle = ({ signal, createRevision }: QueueNode) => ({
    signal,
    fencingToken: createRevision,
  });
  const periodicMethods: Pick<Lock, 'runOncePer'> = {
    async runOncePer(periodMs, fn, options = {}) {
      checkFunction('fn', fn);
      return runOncePer({ deps, waitOptions, periodMs, fn: (node) => fn(toHandle(node)) }, options);
    },
  };
  return Object.assign(createLockMethods(deps, waitOptions, toHandle), periodicMethods);
}

/**
 * Creates a semaphore: a lock queue whose first `limit` nodes hold a permit. It has no fencing
 * token, because concurrent holders would have different ones.
 */
export function createSemaphore(deps: RecipeDeps, path: string, limit: number): Semaphore {
  const waitOptions = createWaitOptions(deps, path, { kind: 'semaphore', limit });
  const methods = createLockMethods(deps, waitOptions, ({ signal }) => ({ signal }));
  return Object.assign(methods, { limit });
}

function createWaitOptions({ log, label }: RecipeDeps, path: string, role: QueueRole): WaitOptions {
  const authErrors = new AuthErrorTracker(log, { path });
  const prefix = formatQueuePrefix(role);
  return { path, prefix, limit: role.limit, data: label, authErrors, marksRelease: true };
}

/**
 * Creates the methods shared by locks and semaphores. `toHandle` builds the public view of an
 * acquired lock or permit.
 */
function createLockMethods<Handle extends object>(
  deps: RecipeDeps,
  waitOptions: WaitOptions,
  toHandle: (queueNode: QueueNode) => Handle,
) {
  const { path, authErrors } = waitOptions;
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
      return acquiredLock.run(() => rejectIfLost(queueNode, () => fn(toHandle(queueNode))));
    },
  };
}
