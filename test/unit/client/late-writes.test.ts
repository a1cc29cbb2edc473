/** Tests what the SDK sends after a write has failed for its caller (guarantee C8). */
import { expect, test } from 'vitest';
import type { CreateResult, Session } from '../../../src/client/index.js';
import { QueueNode } from '../../../src/client/recipes/queue-node.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { captureError, setUp } from '../../support/client/connection-setup.js';
import { TestTime } from '../../support/client/test-time.js';

test.each(['TIMEOUT', 'ABORTED'])(
  'a write that failed with %s is resent only as a no-op',
  async (code) => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.create('/a', 'first'), time.advance(10)]);
    const member = cluster.activeMember!;
    member.hasNoLeader = true;
    const controller = new AbortController();
    const failure = captureError(
      tree.set('/a', 'late', { timeoutMs: 100, signal: controller.signal }),
    );
    await time.advance(10);
    if (code === 'ABORTED') controller.abort();
    await time.advance(100);
    expect(await failure).toMatchObject({ code, outcome: 'unknown' });

    member.crash();
    await Promise.all([tree.set('/a', 'newer'), time.advance(1_000)]);
    const resent = cluster.activeMember!.frames.flatMap(({ operations = [] }) => operations);
    expect(resent.filter(({ seq }) => seq === 2)).toMatchObject([{ skip: true }]);
    expect(cluster.applied).toEqual(['/a=first', '/a=newer']);
  },
);

test('the release of a lock is repeated until the cluster responds', async () => {
  const time = new TestTime();
  const failures = [new RollcallError('TIMEOUT', ''), new RollcallError('UNAUTHENTICATED', '')];
  const deleted: string[] = [];
  const session = {
    state: 'CONNECTED',
    signal: new AbortController().signal,
    watch: () => ({ deliverTo: () => {}, close: () => {} }),
    transact: async () =>
      failures.length > 0 ? Promise.reject(failures.pop()) : deleted.push('/l/1'),
  } as unknown as Session;
  const node = new QueueNode(session, { path: '/l/1', stat: {} } as CreateResult, { time });
  await Promise.all([node.leave(), time.advance(1_000)]);
  expect(deleted).toEqual(['/l/1']);
});
