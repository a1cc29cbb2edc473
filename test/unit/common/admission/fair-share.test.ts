/**
 * Tests fair sharing of a limited resource: every client is admitted while there is spare capacity,
 * and after that only clients that use little.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { quotaKey, withinFairShare } from '../../../../src/common/admission/fair-share.js';

const isNotOperator = () => false;

/** Lets each client take as much as it is allowed, round-robin, and returns each one's usage. */
function simulateGreedyClients(limit: number, clientCount: number): number[] {
  const usage = new Array<number>(clientCount).fill(0);
  for (let madeProgress = true; madeProgress;) {
    madeProgress = false;
    for (let i = 0; i < clientCount; i++) {
      const used = usage.reduce((sum, count) => sum + count, 0);
      if (!withinFairShare({ limit, used, usedByClient: usage[i]! }, isNotOperator)) continue;
      usage[i]!++;
      madeProgress = true;
    }
  }
  return usage;
}

it('a single client can use at most four fifths of a shared limit', () => {
  expect(simulateGreedyClients(1_000, 1)).toEqual([800]);
});

it('no client is rejected while more than a fifth of a shared limit is free', async () => {
  await fc.assert(
    fc.property(fc.nat(799), fc.nat(), (used, part) => {
      expect(
        withinFairShare({ limit: 1_000, used, usedByClient: part % (used + 1) }, isNotOperator),
      ).toBe(true);
    }),
  );
});

it('greedy clients leave capacity for a new client, and the last slots are reserved for operators', () => {
  for (const greedyCount of [1, 2, 3, 4]) {
    const used = simulateGreedyClients(1_000, greedyCount).reduce((sum, count) => sum + count, 0);
    expect(
      withinFairShare({ limit: 1_000, used, usedByClient: 0 }, isNotOperator),
      `${greedyCount}`,
    ).toBe(true);
  }
  const used = simulateGreedyClients(1_000, 500).reduce((sum, count) => sum + count, 0);
  expect(used).toBe(950);
  expect(withinFairShare({ limit: 1_000, used, usedByClient: 0 }, () => true)).toBe(true);
  expect(withinFairShare({ limit: 1_000, used: 1_000, usedByClient: 0 }, () => true)).toBe(false);
});

it("a client's share of a limit is tracked by its most recently presented credential, or else by its IP address", () => {
  expect(quotaKey(['ip:10.0.0.1', 'cert:proxy', 'token:web'])).toBe('token:web');
  expect(quotaKey(['ip:10.0.0.1'])).toBe('ip:10.0.0.1');
  expect(quotaKey(['member:itself', 'ip:10.0.0.1'])).toBe('ip:10.0.0.1');
  expect(quotaKey(['ip:127.0.0.1', 'member:itself'])).toBe('member:itself');
  expect(quotaKey([])).toBe('');
});

it('all tokens of one namespace count as one client for fair sharing, so creating more tokens gives no extra share', () => {
  const [firstKey, secondKey] = ['staging/a', 'staging/b'].map((name) =>
    quotaKey(['ip:::1', `token:${name}`]),
  );
  expect(secondKey).toBe(firstKey);
  expect(quotaKey(['ip:::1', 'token:shop/a'])).not.toBe(firstKey);
});

it('ZooKeeper digest users do not count as separate clients for fair sharing, so inventing users gives no extra share', () => {
  const users = ['ann', 'bob'].map((name) => quotaKey(['ip:10.0.0.1', `digest:${name}:hash`]));
  expect(users).toEqual(['ip:10.0.0.1', 'ip:10.0.0.1']);
  expect(quotaKey(['ip:10.0.0.1', 'cert:web', 'digest:ann:hash'])).toBe('cert:web');
});
