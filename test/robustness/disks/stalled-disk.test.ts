/**
 * Tests a leader whose disk syncs stall. It gives up leadership on its own, the other members keep
 * serving, and it rejoins when its disk recovers. Runs a real member under strace, which delays all
 * its disk writes.
 */
import { expect, onTestFinished, test } from 'vitest';
import { logEvents } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { formatSeconds, recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { DISK_CALLS, injectFault, straceSkipReason } from '../../support/fault-injection/strace.js';
import { WriteLoad } from '../../support/load/write-load.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
const STALL_MS = 6_000;

test('C2: a leader whose disk syncs stall gives up leadership, and no write is lost', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const cluster = await ProcessCluster.start();
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const load = await WriteLoad.start(client);
  onTestFinished(() => load.stop());
  await until(() => load.count > 200, 'writes are acknowledged');
  const stalled = await cluster.untilLeader();
  const startMs = performance.now();
  const inject = `delay_enter=${STALL_MS * 1000}`;
  const stopTampering = await injectFault(cluster.member(stalled).pid!, {
    calls: DISK_CALLS,
    inject,
  });

  const hasNewLeader = async () => (await cluster.untilLeader()) !== stalled;
  await until(hasNewLeader, 'another leads', STALL_MS);
  const count = load.count;
  await until(() => load.count > count + 50, 'writes are acknowledged again', STALL_MS);
  const servedMs = performance.now() - startMs;
  const { log } = cluster.member(stalled);
  expect(logEvents(log)).toContain('disk.stalled');
  const diskStates = async () => (await client.members()).map(({ disk }) => disk);
  await until(
    async () => (await diskStates()).includes('stalled'),
    'the member list reports the stalled disk',
  );
  recordMeasurement(
    'a leader whose syncs do not end: to fifty writes under another',
    formatSeconds(servedMs),
  );
  recordMeasurement('… longest gap', formatSeconds(load.longestGapMs(startMs, performance.now())));

  await stopTampering();
  await until(
    async () => (await diskStates()).every((disk) => disk === 'ok'),
    'the disk is healthy again',
    30_000,
  );
  await cluster.untilReady(stalled);
  await load.stop();
  expect(load.failures).toEqual([]);
  expect(await load.compare(connectTo(cluster.member(stalled).clientAddress))).toEqual(
    NO_DISCREPANCIES,
  );
}, 90_000);

function connectTo(endpoint: string): ReturnType<typeof connect> {
  const client = connect(endpoint, { learnMembers: false });
  onTestFinished(() => client.close());
  return client;
}
