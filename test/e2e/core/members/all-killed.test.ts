/**
 * Kills all members at once under load and restarts them in a different order. Every acknowledged
 * write must be present exactly once, live sessions must survive, and watches must either resume or
 * report a resync.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { TreeMirror } from '../../../support/assertions/tree-mirror.js';
import { connect } from '../../../support/client/connect.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import {
  formatSeconds,
  printProgress,
  recordMeasurement,
  scaled,
  until,
} from '../../../support/fault-injection/drill.js';
import { LiveInstances } from '../../../support/load/live-instances.js';
import { WriteLoad } from '../../../support/load/write-load.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
const RESTART_ORDERS = [
  ['r3', 'r1', 'r2'],
  ['r2', 'r3', 'r1'],
  ['r1', 'r3', 'r2'],
];
/**
 * Session timeout, long enough for sessions to survive while three members restart on a busy test
 * machine.
 */
const SESSION_MS = 30_000;

async function restartAll(cluster: ProcessCluster, order: readonly string[]): Promise<void> {
  await Promise.all(cluster.members.map(({ name }) => cluster.kill(name)));
  for (const name of order) {
    cluster.start(name);
    await sleep(100);
  }
  await Promise.all(order.map((name) => cluster.untilReady(name)));
}

test('writes, sessions and watches survive when all members are killed under load and restarted in another order', async () => {
  const cluster = await ProcessCluster.start();
  const { endpoints } = cluster;
  const client = connect(endpoints);
  onTestFinished(() => client.close());
  const session = await client.session({ timeoutMs: SESSION_MS, graceMs: 2_000 });
  const ephemeralNode = await session.create('/held', 'mine');
  const catalog = await LiveInstances.start({
    endpoints,
    clients: 5,
    sessionTimeoutMs: SESSION_MS,
    onEnd: onTestFinished,
  });
  await until(() => catalog.size === 5, 'the watcher sees all instances');
  const load = await WriteLoad.start(client, { timeoutMs: 40_000 });
  const mirror = TreeMirror.start({ endpoints, path: '/load', onEnd: onTestFinished });
  const gaps: number[] = [];
  for (let i = 0; i < scaled(1, 3); i++) {
    await sleep(scaled(500, 3_000));
    const startMs = performance.now();
    const count = load.count;
    await restartAll(cluster, RESTART_ORDERS[i % RESTART_ORDERS.length]!);
    await until(() => load.count > count + 20, 'writes are acknowledged again', 30_000);
    gaps.push(load.longestGapMs(startMs, performance.now()));
    printProgress(
      `all killed, ${i + 1}: ${formatSeconds(gaps.at(-1)!)} without an acknowledgement`,
    );
  }
  await sleep(scaled(300, 2_000));
  await load.stop();

  expect(await load.compare()).toEqual(NO_DISCREPANCIES);
  expect(load.failures).toEqual([]);

  await until(() => session.state === 'CONNECTED', 'the session is connected again');
  const found = await session.get('/held');
  expect(found?.stat.owner).toBe(session.id);
  expect(found?.stat.createRevision).toBe(ephemeralNode.stat.createRevision);
  await session.set('/held', 'still mine');
  await until(() => catalog.registered === 5, 'all instances are registered');
  expect(catalog.leaves).toEqual([]);
  expect(catalog.disruptions).toEqual([]);

  const nodes = new Set([...(await listAll(client)), '/load']);
  await until(() => mirror.nodes.size === nodes.size, 'the watch has seen everything');
  expect(new Set(mirror.nodes.keys())).toEqual(nodes);
  expect(mirror.faults).toEqual([]);
  recordMeasurement('writes acknowledged, 200 a second', load.count);
  recordMeasurement(
    `no acknowledgements while all were down and started (${gaps.length})`,
    formatGaps(gaps),
  );
  recordMeasurement('snapshots marked as replacing what was missed', mirror.resyncs);
});

const formatGaps = (gaps: readonly number[]) => gaps.map((gap) => formatSeconds(gap)).join(', ');

async function listAll(client: ReturnType<typeof connect>): Promise<string[]> {
  const paths: string[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await client.list('/load', { after });
    paths.push(...page.nodes.map(({ path }) => path));
    after = page.next;
  }
  return paths;
}
