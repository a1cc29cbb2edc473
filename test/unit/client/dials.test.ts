/**
 * Tests the connect timeout with many clients in one process: it grows with the number of
 * concurrent dials, so that dials slowed by each other are not abandoned.
 */
import { expect, test } from 'vitest';
import { DialCounter } from '../../../src/client/core/member-connections.js';
import { A, setUp } from '../../support/client/connection-setup.js';

test('each concurrent connection attempt in a process extends the connect timeout of the others, up to a limit', () => {
  const dials = new DialCounter();
  expect(dials.allowanceMs).toBe(0);
  const finishCallbacks = Array.from({ length: 101 }, () => dials.start());
  expect(dials.allowanceMs).toBe(1_000);
  for (const finish of [...finishCallbacks, ...finishCallbacks]) finish();
  expect(dials.allowanceMs).toBe(0);
  for (let i = 0; i < 100_000; i++) dials.start();
  expect(dials.allowanceMs).toBe(30_000);
});

/**
 * Returns how many times the client dials a member that takes two seconds to accept a connection.
 */
async function countDialAttempts(concurrentDials: number): Promise<number> {
  const dials = new DialCounter();
  for (let i = 0; i < concurrentDials; i++) dials.start();
  const { cluster, time, tree } = setUp({ endpoints: [A], dials });
  const member = cluster.member(A);
  member.isHung = true;
  const read = tree.get('/');
  await time.advance(2_000);
  member.isHung = false;
  await time.advance(1_000);
  await read;
  return member.connections;
}

test('a slow connection attempt is retried when the process has few concurrent attempts, and awaited when it has many', async () => {
  expect(await countDialAttempts(0)).toBeGreaterThan(1);
  expect(await countDialAttempts(500)).toBe(1);
});

test('a slow connection attempt times out and is retried even if only watches are waiting for it', async () => {
  const { cluster, time, tree } = setUp({ endpoints: [A] });
  const member = cluster.member(A);
  member.isHung = true;
  tree.watch('/');
  await time.advance(2_000);
  expect(member.connections).toBeGreaterThan(1);
});
