/** Tests how a client treats a connection attempt that a member is slow to accept. */
import { expect, test } from 'vitest';
import { A, setUp } from '../../support/client/connection-setup.js';

test('a client keeps its first dial, and dials less often the longer it has waited', async () => {
  const { cluster, time, tree } = setUp({ endpoints: [A] });
  const member = cluster.member(A);
  member.isHung = true;
  const read = tree.get('/', { timeoutMs: 61_000 });
  await time.advance(0);
  const [firstDial] = member.channels;
  await time.advance(60_000);
  expect(member.connections).toBeLessThanOrEqual(6);
  member.isHung = false;
  await Promise.all([read, time.advance(10)]);
  expect([...member.channels]).toHaveLength(1);
  expect(member.channels.has(firstDial!)).toBe(true);
});

test('a slow connection attempt is repeated even if only watches are waiting for it', async () => {
  const { cluster, time, tree } = setUp({ endpoints: [A] });
  const member = cluster.member(A);
  member.isHung = true;
  tree.watch('/');
  await time.advance(2_000);
  expect(member.connections).toBeGreaterThan(1);
});
