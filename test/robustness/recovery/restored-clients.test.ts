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
import type { Client } from '../../../src/client/index.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { startServer } from '../../support/integrations/http/support.js';
import { connectRaw } from '../../support/protocols/grpc/raw-stream.js';
import { Program } from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';

const ZOOKEEPER_WRITER = fileURLToPath(
  new URL('../../support/programs/zookeeper/writes.mjs', import.meta.url),
);
const INTERVAL_MS = 10;
/**
 * Number of new revisions, zxids or fencing tokens that each client must receive before the test
 * moves on to its next backup or restore step.
 */
const NUMBERS_MIN = 5;

/**
 * Repeats the operation until the test ends and collects its results. Failures, which occur while
 * the cluster is down, are ignored and retried.
 */
function collectContinuously(operation: () => Promise<number>): number[] {
  const issued: number[] = [];
  let isStopped = false;
  onTestFinished(() => {
    isStopped = true;
  });
  void (async () => {
    while (!isStopped) {
      await operation().then(
        (number) => issued.push(number),
        () => undefined,
      );
      await sleep(INTERVAL_MS);
    }
  })();
  return issued;
}

function createClient(endpoints: readonly string[]): Client {
  const newClient = connect(endpoints);
  onTestFinished(() => newClient.close());
  return newClient;
}

async function register(endpoints: readonly string[], name: string) {
  const server = await startServer(name);
  onTestFinished(() => server[Symbol.asyncDispose]());
  const serverAddress = { address: '127.0.0.1', port: server.port };
  const registration = await createClient(endpoints).register('web', serverAddress, { id: name });
  return { server, registration };
}

/**
 * Calls the `web` service in a loop through the SDK's service discovery. Records every call that
 * fails, and adds no retries of its own.
 */
async function callContinuously(endpoints: readonly string[]) {
  const view = await createClient(endpoints).discover('web').ready({ min: 2 });
  const failures: string[] = [];
  const calls = collectContinuously(async () => {
    try {
      const response = await view.run(async ({ url }) => (await fetch(url)).text());
      return response.length;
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
      const identity = (encoded: Buffer) => encoded;
      channel.makeUnaryRequest(
        path,
        identity,
        responseDeserialize,
        bytes,
        options(),
        (error, response) => (error ? reject(error) : resolve(Number(response!.revision))),
      );
    });
}

test('H14: across two restores of one backup, no revision, zxid or fencing token repeats and no service call fails', async () => {
  const cluster = await ProcessCluster.start({ zookeeper: true });
  const { endpoints, dir } = cluster;
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = endpoints;
  const { registration: stayingRegistration } = await register(endpoints, 'stays');
  const { server: leavingServer, registration } = await register(endpoints, 'goes');
  const { failures, calls, view } = await callContinuously(endpoints);
  const sdk = createClient(endpoints);
  await sdk.create('/grpc', '');
  const connectString = cluster.members.map((member) => `127.0.0.1:${member.zookeeperPort}`).join();
  const zookeeper = new Program([process.execPath, ZOOKEEPER_WRITER, connectString, '/zk'], dir);
  onTestFinished(() => zookeeper.kill());
  const issuedNumbers = {
    revision: collectContinuously(
      async () => (await sdk.create('/n-', '', { sequential: true })).revision,
    ),
    fencingToken: collectContinuously(() =>
      sdk.lock('/lock').run(async (held) => held.fencingToken),
    ),
    grpc: collectContinuously(setOverGrpc(cluster.member('r1').clientAddress)),
  };
  const getIssuedNumbers = () => {
    const zxid = zookeeper.lines.filter((line) => line !== 'expired').map(Number);
    return { ...issuedNumbers, zxid };
  };
  const waitForProgress = async (phase: string): Promise<void> => {
    const callsBefore = calls.length;
    const countsBefore = Object.entries(getIssuedNumbers()).map(
      ([name, { length }]) => [name, length] as const,
    );
    const hasMore = ([name, length]: (typeof countsBefore)[number]) =>
      getIssuedNumbers()[name as keyof typeof issuedNumbers].length >= length + NUMBERS_MIN;
    await until(
      () => countsBefore.every(hasMore),
      `every client receives new numbers ${phase}`,
      60_000,
    );
    await until(() => calls.length >= callsBefore + NUMBERS_MIN, `callers make new calls ${phase}`);
  };

  await waitForProgress('before the backup');
  const file = `${dir}/cluster.backup`;
  expect(await processes.run('backup', 'save', file)).toMatchObject({ code: 0 });
  // Make the backup outdated: it contains an instance that has since left, and lacks one that has
  // since joined.
  await registration.close();
  await register(endpoints, 'comes');
  await until(() => view.instances.length === 2, 'callers see the new instance list');
  await leavingServer[Symbol.asyncDispose]();
  await waitForProgress('after the backup');

  const incarnations = [stayingRegistration.instance!.incarnation];
  const { dataDir } = cluster.member('r1');
  for (const extraArgs of [['--replace', 'rollcall'], []]) {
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
      ...extraArgs,
    );
    expect(restored).toMatchObject({ code: 0 });
    cluster.start('r1');
    await cluster.untilReady('r1');
    // Clients switch to a different cluster only once it has half of their endpoints.
    if (extraArgs.length === 0) cluster.rejoinWithEmptyDisk('r2');
    await waitForProgress('after the restore');
    await until(
      () => stayingRegistration.state === 'REGISTERED',
      'the server has registered again',
    );
    incarnations.push(stayingRegistration.instance!.incarnation);
    expect(view.instances.map(({ id }) => id).sort()).toEqual(['comes', 'stays']);
  }

  for (const [name, sequence] of Object.entries({ ...getIssuedNumbers(), incarnations }))
    for (const [i, number] of sequence.entries())
      if (i > 0) expect(number, `${name} ${i}`).toBeGreaterThan(sequence[i - 1]!);
  const { zxid, ...otherNumbers } = getIssuedNumbers();
  const writes = [...zxid, ...otherNumbers.revision, ...otherNumbers.grpc];
  expect(new Set(writes).size).toBe(writes.length);
  expect(zookeeper.lines).toContain('expired');
  expect(failures).toEqual([]);
  recordMeasurement(
    'calls during two restores: total, failed',
    `${calls.length}, ${failures.length}`,
  );
}, 180_000);
