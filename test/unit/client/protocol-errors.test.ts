/**
 * Tests streams that break because one side cannot decode the other's messages. The client must
 * isolate the offending operation and never retry in a tight loop.
 */
import { describe, expect, test } from 'vitest';
import { A, B, captureError, setUp } from '../../support/client/connection-setup.js';

function setUpWithProtocolError(path: string) {
  const fixture = setUp();
  for (const member of fixture.cluster.members.values()) member.breakStreamOnPath = path;
  const countConnections = () =>
    [...fixture.cluster.members.values()].reduce((sum, member) => sum + member.connections, 0);
  return { ...fixture, countConnections };
}

describe('an operation that breaks every stream', () => {
  test('a write that breaks every stream fails with PROTOCOL after a few attempts, and the rest of its batch succeeds', async () => {
    const { cluster, time, tree, countConnections } = setUpWithProtocolError('/bad');
    const earlierWrites = Array.from({ length: 20 }, (_, i) => tree.set('/x', `a${i}`));
    const poisonedCall = captureError(tree.set('/bad', 'poison'));
    const laterWrites = Array.from({ length: 20 }, (_, i) => tree.set('/x', `b${i}`));
    await time.advance(4_000);
    expect(await poisonedCall).toMatchObject({ code: 'PROTOCOL', outcome: 'unknown' });
    await Promise.all([...earlierWrites, ...laterWrites]);
    expect(cluster.applied.length).toBe(41);
    expect(new Set(cluster.applied).size).toBe(41);
    expect(countConnections()).toBeLessThan(10);
  });

  test('a read that breaks every stream fails with PROTOCOL, and the rest of its batch succeeds', async () => {
    const { time, tree } = setUpWithProtocolError('/bad');
    const poisonedCall = captureError(tree.get('/bad'));
    const healthyRead = tree.get('/x');
    await time.advance(4_000);
    expect(await poisonedCall).toMatchObject({ code: 'PROTOCOL', outcome: 'not-applied' });
    expect(await healthyRead).toBeUndefined();
  });

  test.each([0, 1, 100])(
    'a watch that breaks every stream fails with PROTOCOL, and %i others and the calls go on',
    async (count) => {
      const { time, tree, countConnections } = setUpWithProtocolError('/bad');
      const paths = Array.from({ length: count }, (_, i) => `/x${i}`);
      const ended: string[] = [];
      const watches = paths.toSpliced(count / 3, 0, '/bad').map((path) => {
        const watch = tree.watch(path);
        watch.subscribe(
          () => undefined,
          (error) => ended.push(`${path} ${error?.code}`),
        );
        return watch;
      });
      const read = tree.get('/x', { timeoutMs: 30_000 });
      await time.advance(30_000);
      expect(await read).toBeUndefined();
      expect(ended).toEqual(['/bad PROTOCOL']);
      expect(watches.filter(({ revision }) => revision > 0).length).toBe(count);
      expect(countConnections()).toBeLessThan(30);
    },
  );

  test('a write that breaks every stream is not resent long after its caller has timed out', async () => {
    const { time, tree, countConnections } = setUpWithProtocolError('/bad');
    const poisonedCall = captureError(tree.set('/bad', 'poison', { timeoutMs: 30 }));
    await time.advance(10_000);
    expect(['TIMEOUT', 'PROTOCOL']).toContain((await poisonedCall).code);
    const connectionsSoFar = countConnections();
    await Promise.all([tree.set('/x', 'well'), time.advance(60)]);
    expect(countConnections()).toBeLessThan(connectionsSoFar + 3);
  });
});

describe('members whose responses are all undecodable', () => {
  test('a client reconnects with backoff when no response can be decoded, and the call fails with the decode error', async () => {
    const { time, tree, countConnections } = setUpWithProtocolError('*');
    const call = captureError(tree.set('/x', 'new', { timeoutMs: 60_000 }));
    await time.advance(10_000);
    const connectionsAfter10s = countConnections();
    expect(connectionsAfter10s).toBeLessThan(60);
    await time.advance(10_000);
    expect(countConnections() - connectionsAfter10s).toBeLessThan(35);
    await time.advance(50_000);
    expect((await call).message).toContain('no message');
  });
});

describe('a session that the member refuses to open', () => {
  test('a denied session open fails the waiting writes with DENIED and is not retried in a tight loop', async () => {
    const { cluster, time, tree } = setUp({ endpoints: [A, B] });
    cluster.member(A).sessionErrorCode = 'DENIED';
    const rejectedWrites = [captureError(tree.set('/x', '1')), captureError(tree.set('/x', '2'))];
    await time.advance(1_000);
    for (const error of rejectedWrites) expect((await error).code).toBe('DENIED');
    expect(cluster.member(A).frames.length).toBeLessThan(3);
    cluster.member(A).sessionErrorCode = undefined;
    await Promise.all([tree.set('/x', '3'), time.advance(600)]);
    expect(cluster.applied).toEqual(['/x=3']);
  });
});
