/**
 * Tests that a client that stays connected across restores is never issued the same revision, zxid
 * or fencing token twice, and that callers keep calling. The cluster continues after its backup, is
 * killed, and is restored twice from that backup while SDK, ZooKeeper and gRPC clients keep
 * running.
 */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { type Client, connect } from '../../../src/client/index.js';
import { services } from '../../../src/rpc/definitions.js';
import { TestCluster } from '../../support/cluster.js';
import { recordMeasurement, until } from '../../support/drill.js';
import { startServer } from '../../support/integrations/http/support.js';
import { Program } from '../../support/languages.js';
import { Processes } from '../../support/processes.js';
import { connectRaw } from '../../support/raw-stream.js';

const ZOOKEEPER = fileURLToPath(
  new URL('../../support/programs/zookeeper/writes.mjs', import.meta.url),
);
const PACE_MS = 10;
/**
 * Minimum number of revisions, zxids and fencing tokens that each client must receive between two
 * faults.
 */
const NUMBERS_MIN = 5;

/**
 * Repeats the operation until the test ends and collects its results. Failures, which occur while
 * the cluster is down, are ignored and retried.
 */
function keep(act: () => Promise<number>): number[] {
  const numbers: number[] = [];
  let isOver = false;
  onTestFinished(() => {
    isOver = true;
  });
  void (async () => {
    while (!isOver) {
      await act().then(
        (number) => numbers.push(number),
        () => undefined,
      );
      await sleep(PACE_MS);
    }
  })();
  return numbers;
}

function client(endpoints: readonly string[]): Client {
  const made = connect(endpoints);
  onTestFinished(() => made.close());
  return made;
}

async function register(endpoints: readonly string[], name: string) {
  const server = await startServer(name);
  onTestFinished(() => server[Symbol.asyncDispose]());
  const place = { address: '127.0.0.1', port: server.port };
  const registration = await client(endpoints).register('web', place, { id: name });
  return { server, registration };
}

/**
 * Calls the service continuously through a discovery. Every failed call is recorded, and none is
 * repeated.
 */
async function callAll(endpoints: readonly string[]) {
  const view = await client(endpoints).discover('web').ready({ min: 2 });
  const failures: string[] = [];
  const calls = keep(async () => {
    try {
      const answer = await view.run(async ({ url }) => (await fetch(url)).text());
      return answer.length;
    } catch (error) {
      failures.push(String(error));
      throw error;
    }
  });
  return { view, calls, failures };
}

function setOverGrpc(address: string): () => Promise<number> {
  const { path, requestSerialize, responseDeserialize } = services.Tree.Set;
  const bytes = requestSerialize({ path: '/grpc', data: new Uint8Array(1) });
  const channel = connectRaw(address);
  const options = () => ({ deadline: Date.now() + 1_000 });
  return () =>
    new Promise((resolve, reject) => {
      const same = (encoded: Buffer) => encoded;
      channel.makeUnaryRequest(
        path,
        same,
        responseDeserialize,
        bytes,
        options(),
        (error, answer) => (error ? reject(error) : resolve(Number(answer!.revision))),
      );
    });
}

test('H14: across two restores of one backup, no revision, zxid or fencing token repeats and no service call fails', async () => {
  const cluster = await TestCluster.start({ zookeeper: true });
  const { endpoints, dir } = cluster;
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = endpoints;
  const { registration: stays } = await register(endpoints, 'stays');
  const { server: goes, registration } = await register(endpoints, 'goes');
  const { failures, calls, view } = await callAll(endpoints);
  const sdk = client(endpoints);
  await sdk.create('/grpc', '');
  const connectString = cluster.members.map((each) => `127.0.0.1:${each.zookeeperPort}`).join();
  const zookeeper = new Program([process.execPath, ZOOKEEPER, connectString, '/zk'], dir);
  onTestFinished(() => zookeeper.kill());
  const given = {
    revision: keep(async () => (await sdk.create('/n-', '', { sequential: true })).revision),
    fencingToken: keep(() => sdk.lock('/lock').run(async (held) => held.fencingToken)),
    grpc: keep(setOverGrpc(cluster.member('r1').clientAddress)),
  };
  const numbers = () => {
    const zxid = zookeeper.lines.filter((line) => line !== 'expired').map(Number);
    return { ...given, zxid };
  };
  const untilMore = async (what: string): Promise<void> => {
    const called = calls.length;
    const before = Object.entries(numbers()).map(([name, { length }]) => [name, length] as const);
    const hasMore = ([name, length]: (typeof before)[number]) =>
      numbers()[name as keyof typeof given].length >= length + NUMBERS_MIN;
    await until(() => before.every(hasMore), `every client receives new numbers ${what}`, 60_000);
    await until(() => calls.length >= called + NUMBERS_MIN, `callers make new calls ${what}`);
  };

  await untilMore('before the backup');
  const file = `${dir}/roll.backup`;
  expect(await processes.run('backup', 'save', file)).toMatchObject({ code: 0 });
  // Make the backup outdated: it contains an instance that has since left, and lacks one that has
  // since joined.
  await registration.close();
  await register(endpoints, 'comes');
  await until(() => view.instances.length === 2, 'callers see the new instance list');
  await goes[Symbol.asyncDispose]();
  await untilMore('after the backup');

  const incarnations = [stays.instance!.incarnation];
  const { dataDir } = cluster.member('r1');
  for (const more of [[], ['--replace', 'rollcall']]) {
    await cluster.killAll();
    rmSync(dataDir, { recursive: true });
    const restored = await processes.run(
      'backup',
      'restore',
      file,
      '--to',
      dataDir,
      '--name',
      'r1',
      ...more,
    );
    expect(restored).toMatchObject({ code: 0 });
    cluster.start('r1');
    await cluster.untilReady('r1');
    await untilMore('after the restore');
    await until(() => stays.state === 'REGISTERED', 'the server has registered again');
    incarnations.push(stays.instance!.incarnation);
    expect(view.instances.map(({ id }) => id).sort()).toEqual(['comes', 'stays']);
  }

  for (const [name, all] of Object.entries({ ...numbers(), incarnations }))
    for (const [i, number] of all.entries())
      if (i > 0) expect(number, `${name} ${i}`).toBeGreaterThan(all[i - 1]!);
  const { zxid, ...others } = numbers();
  const writes = [...zxid, ...others.revision, ...others.grpc];
  expect(new Set(writes).size).toBe(writes.length);
  expect(zookeeper.lines).toContain('expired');
  expect(failures).toEqual([]);
  recordMeasurement(
    'calls during two restores: total, failed',
    `${calls.length}, ${failures.length}`,
  );
}, 180_000);
