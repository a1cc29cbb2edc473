/**
 * Deadlock detection for a call that waits for a lock from inside the function that holds it. Such a
 * call succeeds if the function returns without awaiting it, as when a listener or a timer has made it.
 * It therefore fails at once only if the function is known to await it, and otherwise after a timeout.
 */
import { RollcallError } from '../../common/model/errors.js';
import { parentPath } from '../../common/model/path.js';
import { countHolders, formatName } from '../../common/model/wait-queue.js';
import { NESTED_WAIT_MS_MAX } from '../limits.js';
import type { LockOptions } from '../types.js';
import type { QueueConfig } from './blockers.js';
import { forwardAbort } from './forward-abort.js';
import { alreadyHeldError } from './local-queue.js';
import { QueueNode } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';

/** Returns the nodes of this queue under which the running code was called, if they block it. */
export function findEnclosingNodes(
  { holders }: RecipeDeps,
  config: QueueConfig,
): readonly QueueNode[] | undefined {
  const nodes = holders
    .getCallers()
    .filter((holder) => holder instanceof QueueNode)
    .filter(({ path }) => parentPath(path) === config.path);
  return nodes.length > 0 && isBlockedBy(nodes, config) ? nodes : undefined;
}

/** Calls `wait`, which must end when its signal aborts, unless it could never succeed. */
export async function waitWhileNested<T>(
  { time, holders }: RecipeDeps,
  config: QueueConfig & { readonly enclosingNodes: readonly QueueNode[] },
  { timeoutMs, signal }: LockOptions,
  wait: (options: LockOptions) => Promise<T>,
): Promise<T> {
  const { path, enclosingNodes } = config;
  // The callers attach their handlers first, which can take several microtasks.
  await new Promise<void>((resolve) => time.defer(resolve));
  const awaitingNodes = enclosingNodes.filter((node) => holders.isAwaitedBy(node));
  if (isBlockedBy(awaitingNodes, config))
    throw timeoutMs === undefined ? deadlockError(path) : alreadyHeldError(path, 'the caller');
  if (timeoutMs !== undefined) return wait({ timeoutMs, signal });
  const controller = new AbortController();
  const stopForwarding = forwardAbort(signal, controller);
  const cancelTimer = time.after(NESTED_WAIT_MS_MAX, () => {
    if (isBlockedBy(enclosingNodes, config)) controller.abort(deadlockError(path));
  });
  try {
    return await wait({ signal: controller.signal });
  } catch (error) {
    throw controller.signal.aborted && !signal?.aborted ? controller.signal.reason : error;
  } finally {
    cancelTimer();
    stopForwarding();
  }
}

function isBlockedBy(nodes: readonly QueueNode[], { prefix }: QueueConfig): boolean {
  const paths = nodes.filter(({ isWatched }) => isWatched).map(({ path }) => path);
  return countHolders([...paths, formatName(prefix, 0)]) <= paths.length;
}

function deadlockError(path: string): RollcallError {
  const text =
    `${path} is held by the function that has asked for it again, and locks are not reentrant; ` +
    'pass on the outer `signal` instead, or set `timeoutMs` if that function does not await this call';
  return new RollcallError('INVALID_ARGUMENT', text, { reason: 'DEADLOCK' });
}
