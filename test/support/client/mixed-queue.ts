/** Checks that the contenders of different programs exclude each other in one wait queue. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { until } from '../fault-injection/drill.js';
import { waitForWaiterCount } from './recipes-setup.js';

export interface Contender {
  isHolding(): boolean;
  release(): unknown;
}

/** Time in which a contender that ignores the holders would take the lock. */
const OVERLAP_WAIT_MS = 150;

export function toContender(acquired: Promise<AsyncDisposable>): Contender {
  let held: AsyncDisposable | undefined;
  void acquired.then((handle) => (held = handle));
  return { isHolding: () => held !== undefined, release: () => held![Symbol.asyncDispose]() };
}

/**
 * Starts the contenders one after the other, and then releases each when it holds. Returns the order
 * in which they held.
 */
export async function runQueue(
  observer: Client,
  path: string,
  starts: readonly (() => Contender)[],
  limit = 1,
): Promise<number[]> {
  const contenders = new Map<number, Contender>();
  for (const [index, start] of starts.entries()) {
    contenders.set(index, start());
    await waitForWaiterCount(observer, path, contenders.size);
  }
  const order: number[] = [];
  const listHolders = () => [...contenders].filter(([, contender]) => contender.isHolding());
  while (contenders.size > 0) {
    const count = Math.min(limit, contenders.size);
    await until(() => listHolders().length >= count, `a holder follows ${order}`);
    await sleep(OVERLAP_WAIT_MS);
    expect(listHolders().map(([index]) => index)).toHaveLength(count);
    const [index, holder] = listHolders()[0]!;
    contenders.delete(index);
    order.push(index);
    await holder.release();
  }
  return order;
}
