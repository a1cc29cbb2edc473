/**
 * Test setup for locks and elections: short session timeouts, and helpers to inspect the wait queue
 * in the tree.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { TreeWatch } from '../../../src/client/core/watch.js';
import type { Client, SessionOptions } from '../../../src/client/index.js';
import { Holders } from '../../../src/client/recipes/holders.js';
import { type RecipeDeps, SharedSession } from '../../../src/client/recipes/shared-session.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

/** The shortest session timeout that the cluster allows. */
export const SHORT_SESSION_TIMEOUT_MS = 2_000;

const noopLogger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
};

/** Builds the recipe dependencies as the client does, but with a short session timeout. */
export function createRecipeDeps(client: Client, options: SessionOptions = {}): RecipeDeps {
  const session = new SharedSession({
    time: systemTime,
    open: () => client.session({ timeoutMs: SHORT_SESSION_TIMEOUT_MS, ...options }),
  });
  const holders = new Holders(systemTime);
  const environment = { time: systemTime, holders };
  const createTimeoutError = (message: string) => new RollcallError('TIMEOUT', message);
  const watch: RecipeDeps['watch'] = (path, signal, scope = 'children') =>
    client.watch(path, { scope, signal }) as TreeWatch;
  return {
    tree: client,
    watch,
    session,
    ...environment,
    log: noopLogger,
    timeoutMs: 1_000,
    label: 'test',
    createTimeoutError,
  };
}

/** Returns the paths of the nodes in a wait queue. */
export async function listWaiters(client: Client, path: string): Promise<readonly string[]> {
  try {
    return (await client.list(path)).nodes.map((node) => node.path);
  } catch {
    return [];
  }
}

export async function waitForWaiterCount(
  client: Client,
  path: string,
  count: number,
): Promise<void> {
  await expect
    .poll(async () => (await listWaiters(client, path)).length, { timeout: WAIT_TIMEOUT_MS })
    .toBe(count);
}

/**
 * An external resource protected by fencing tokens. It rejects any token lower than the highest
 * that it has seen, as mutual exclusion outside the cluster requires.
 */
export class FencedResource {
  highestToken = 0;
  rejectedCount = 0;
  acceptedCount = 0;
  #users = 0;
  overlaps = 0;

  /** Uses the resource for `ms` milliseconds. The use ends early when the signal aborts. */
  async use(token: number, signal: AbortSignal, ms: number): Promise<void> {
    if (token < this.highestToken) {
      this.rejectedCount++;
      return;
    }
    this.highestToken = token;
    this.acceptedCount++;
    if (++this.#users > 1) this.overlaps++;
    const release = (): void => void this.#users--;
    // Release synchronously when the lock is lost, not in a later event-loop iteration.
    signal.addEventListener('abort', release, { once: true });
    await sleep(ms);
    if (signal.aborted) return;
    signal.removeEventListener('abort', release);
    release();
  }
}
