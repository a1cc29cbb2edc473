/**
 * Tests streams that break because one side cannot decode the other's messages. The client must
 * isolate the offending operation and never retry in a tight loop.
 */
import { describe, expect, test } from 'vitest';
import { A, B, captureError, setUp } from '../../support/client/connection-setup.js';

function garbling(path: string) {
  const parts = setUp();
  for (const member of parts.cluster.members.values()) member.breakStreamOnPath = path;
  const connections = () =>
    [...parts.cluster.members.values()].reduce((sum, member) => sum + member.connections, 0);
  return { ...parts, connections };
}

describe('an operation that breaks every stream', () => {
  test('a write that breaks every stream fails with PROTOCOL after a few attempts, and the rest of its batch succeeds', async () => {
    const { cluster, time, tree, connections } = garbling('/bad');
    const before = Array.from({ length: 20 }, (_, i) => tree.set('/x', `a${i}`));
    const bad = captureError(tree.set('/bad', 'poison'));
    const after = Array.from({ length: 20 }, (_, i) => tree.set('/x', `b${i}`));
    await time.advance(4_000);
    expect(await bad).toMatchObject({ code: 'PROTOCOL', outcome: 'unknown' });
    await Promise.all([...before, ...after]);
    expect(cluster.applied.length).toBe(41);
    expect(new Set(cluster.applied).size).toBe(41);
    expect(connections()).toBeLessThan(10);
  });

  test('a read that breaks every stream fails with PROTOCOL, and the rest of its batch succeeds', async () => {
    const { time, tree } = garbling('/bad');
    const bad = captureError(tree.get('/bad'));
    const good = tree.get('/x');
    await time.advance(4_000);
    expect(await bad).toMatchObject({ code: 'PROTOCOL', outcome: 'not-applied' });
    expect(await good).toBeUndefined();
  });

  test('a write that breaks every stream is not resent long after its caller has timed out', async () => {
    const { time, tree, connections } = garbling('/bad');
    const bad = captureError(tree.set('/bad', 'poison', { timeoutMs: 30 }));
    await time.advance(10_000);
    expect(['TIMEOUT', 'PROTOCOL']).toContain((await bad).code);
    const sofar = connections();
    await Promise.all([tree.set('/x', 'well'), time.advance(60)]);
    expect(connections()).toBeLessThan(sofar + 3);
  });
});

describe('members whose responses are all undecodable', () => {
  test('a client reconnects with backoff when no response can be decoded, and the call fails with the decode error', async () => {
    const { time, tree, connections } = garbling('*');
    const call = captureError(tree.set('/x', 'new', { timeoutMs: 60_000 }));
    await time.advance(10_000);
    const first = connections();
    expect(first).toBeLessThan(60);
    await time.advance(10_000);
    expect(connections() - first).toBeLessThan(35);
    await time.advance(50_000);
    expect((await call).message).toContain('no message');
  });
});

describe('a session that the member refuses to open', () => {
  test('a denied session open fails the waiting writes with DENIED and is not retried in a tight loop', async () => {
    const { cluster, time, tree } = setUp({ endpoints: [A, B] });
    cluster.member(A).sessionErrorCode = 'DENIED';
    const refused = [captureError(tree.set('/x', '1')), captureError(tree.set('/x', '2'))];
    await time.advance(1_000);
    for (const error of refused) expect((await error).code).toBe('DENIED');
    expect(cluster.member(A).frames.length).toBeLessThan(3);
    cluster.member(A).sessionErrorCode = undefined;
    await Promise.all([tree.set('/x', '3'), time.advance(600)]);
    expect(cluster.applied).toEqual(['/x=3']);
  });
});
