/** Smoke test of the built CLI: three member processes with real disks and sockets. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../support/client/connect.js';
import { ProcessCluster } from '../support/clusters/processes.js';
import { WAIT_TIMEOUT_MS } from '../support/runner/timeouts.js';

test('a subscriber sees every join and leave, and no other change, when the leader is killed', async () => {
  const cluster = await ProcessCluster.start();
  const [server, caller] = [connect(cluster.endpoints), connect(cluster.endpoints)];
  onTestFinished(async () => void (await Promise.all([server.close(), caller.close()])));
  // Use a long session timeout, so that a slow test machine cannot expire an instance. Only
  // explicit deregistration may remove one.
  const session = { sessionTimeoutMs: 4 * WAIT_TIMEOUT_MS, graceMs: 4 * WAIT_TIMEOUT_MS };
  const register = (id: string, port: number) =>
    server.register('web', { address: '127.0.0.1', port }, { id, ...session });

  const first = await register('first', 8001);
  const web = await caller.discover('web').ready();
  const lists: string[] = [];
  web.subscribe(({ instances }) => {
    const list = instances.map(({ id }) => id).join();
    if (list !== lists.at(-1)) lists.push(list);
  });

  const leader = await cluster.untilLeader();
  await cluster.kill(leader);
  await register('second', 8002);
  await expect.poll(() => lists).toEqual(['first', 'first,second']);
  expect(await cluster.untilLeader()).not.toBe(leader);

  await first.close();
  await expect.poll(() => lists).toEqual(['first', 'first,second', 'second']);
});
