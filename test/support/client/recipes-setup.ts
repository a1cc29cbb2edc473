/**
 * Test setup for locks and elections: short session timeouts, and helpers to inspect the wait queue
 * in the tree.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { systemEntropy } from '../../../src/client/core/random.js';
import type { TreeWatch } from '../../../src/client/core/watch.js';
import type { Client, SessionOptions } from '../../../src/client/index.js';
import { type RecipeHost, SharedSession } from '../../../src/client/recipes/shared-session.js';
import { systemTime } from '../../../src/lib/time/system-clock.js';
import { RollcallError } from '../../../src/model/errors.js';
import { PATIENCE_MS } from '../patience.js';

/** The shortest session timeout that the cluster allows. */
export const SHORT_MS = 2_000;

const silent = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
};

/** Builds the recipe dependencies as the client does, but with a short session timeout. */
export function hostOf(client: Client, options: SessionOptions = {}): RecipeHost {
  const session = new SharedSession(() => client.session({ timeoutMs: SHORT_MS, ...options }));
  const chance = { time: systemTime, entropy: systemEntropy };
  const late = (what: string) => new RollcallError('TIMEOUT', what);
  const watch: RecipeHost['watch'] = (path, signal) =>
    client.watch(path, { scope: 'children', signal }) as TreeWatch;
  return {
    tree: client,
    watch,
    session,
    ...chance,
    log: silent,
    timeoutMs: 1_000,
    label: 'test',
    late,
  };
}

/** Returns the paths of the nodes in a wait queue. */
export async function lineOf(client: Client, path: string): Promise<readonly string[]> {
  try {
    return (await client.list(path)).nodes.map((node) => node.path);
  } catch {
    return [];
  }
}

export async function untilInLine(client: Client, path: string, count: number): Promise<void> {
  await expect
    .poll(async () => (await lineOf(client, path)).length, { timeout: PATIENCE_MS })
    .toBe(count);
}

/**
 * An external resource protected by fencing tokens. It rejects any token lower than the highest
 * that it has seen, as mutual exclusion outside the cluster requires.
 */
export class Resource {
  highest = 0;
  refused = 0;
  taken = 0;
  #users = 0;
  overlaps = 0;

  /** Uses the resource for `ms` milliseconds. The use ends early when the signal aborts. */
  async use(token: number, signal: AbortSignal, ms: number): Promise<void> {
    if (token < this.highest) {
      this.refused++;
      return;
    }
    this.highest = token;
    this.taken++;
    if (++this.#users > 1) this.overlaps++;
    const left = (): void => void this.#users--;
    // Release synchronously when the lock is lost, not in a later event-loop iteration.
    signal.addEventListener('abort', left, { once: true });
    await sleep(ms);
    if (signal.aborted) return;
    signal.removeEventListener('abort', left);
    left();
  }
}
