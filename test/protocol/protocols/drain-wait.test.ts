/** Tests that a draining instance waits for the polling clients of its own namespace, and why. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';
import { EUREKA_PROPAGATION_MS } from '../../../src/common/model/limits.js';
import { NAMESPACE_HEADER } from '../../../src/common/rpc/service-definitions.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startZooKeeperServer } from '../../../src/protocols/zookeeper/server.js';
import { connect } from '../../support/client/connect.js';
import { startEurekaMember } from '../../support/protocols/eureka.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { children, ZooKeeperWireClient } from '../../support/protocols/zookeeper/wire-client.js';

const NAMESPACES = ['default', 'blue', 'green'];
const POLL_INTERVAL_MS = 3_000;

test.each(['default', 'blue'])(
  'a client that polls in %s delays drains only there',
  async (polled) => {
    const harness = await Harness.start({ extraListeners: [startHttpServer] });
    onTestFinished(() => harness.stop());
    const request = (namespace: string, apiPath: string, options: RequestInit = {}) =>
      fetch(`http://${harness.member.protocolServers[1]!.address}/api/v1${apiPath}`, {
        ...options,
        headers: { [NAMESPACE_HEADER]: namespace },
      }).then((response) => response.json() as Promise<{ drainWaitMs: number }>);
    await using admin = connect(harness.address);
    for (const name of NAMESPACES.slice(1)) await admin.admin.createNamespace(name);
    await request(polled, '/services/web');
    await harness.time.advance(POLL_INTERVAL_MS);
    await request(polled, '/services/web');

    for (const namespace of NAMESPACES) {
      await using client = connect(harness.address, { namespace });
      const registration = await client.register('web', { address: '10.0.0.1', port: 1 });
      await registration.setState('DRAINING');
      const body = JSON.stringify({ port: 2, state: 'DRAINING' });
      const waitsMs = [
        registration.drainWaitMs,
        (await client.admin.service('web')).drainWaitMs,
        (await request(namespace, '/services/web/instances/b?ttl=60s', { method: 'PUT', body }))
          .drainWaitMs,
      ];
      const isDelayed = waitsMs.map((ms) => ms >= POLL_INTERVAL_MS);
      expect(isDelayed, namespace).toEqual(waitsMs.map(() => namespace === polled));
    }
  },
);

test.each(['apps', 'apps/delta', 'apps/WEB', 'vips/web', 'svips/web'])(
  "a drain waits for Eureka's clients of /%s, however many share an address",
  async (path) => {
    const { client, address } = await startEurekaMember();
    const registration = await client.register('web', { address: '10.0.0.1', port: 1 });
    for (let i = 0; i < 2; i++) await (await fetch(`http://${address}/eureka/${path}`)).text();
    await registration.setState('DRAINING');
    expect(registration.drainWaitMs).toBeGreaterThanOrEqual(EUREKA_PROPAGATION_MS);
  },
);

test("a drain waits for a Eureka client's default interval and for Spring's default cache", async () => {
  const { harness, client, address } = await startEurekaMember();
  for (const advanceMs of [30_000, 0]) {
    await (await fetch(`http://${address}/eureka/apps`)).text();
    await harness.time.advance(advanceMs);
  }
  await using server = connect(harness.address);
  const registration = await server.register('web', { address: '10.0.0.1', port: 1 });
  await registration.setState('DRAINING');
  expect(registration.drainWaitMs).toBeGreaterThanOrEqual(65_000);
  expect(await client.services()).toMatchObject([{ service: 'web', cutOffReader: undefined }]);
});

test("a drain waits for ZooKeeper's clients that list the service without a watch", async () => {
  const harness = await Harness.start({ extraListeners: [startZooKeeperServer] });
  onTestFinished(() => harness.stop());
  await using client = connect(harness.address);
  const registrations = await Promise.all(
    ['polled', 'watched', 'once'].map((name) =>
      client.register(name, { address: '10.0.0.1', port: 1 }, { static: true }),
    ),
  );
  const caller = await ZooKeeperWireClient.begin(harness.member.protocolServers[1]!.address);
  onTestFinished(() => caller.close());
  for (const advanceMs of [POLL_INTERVAL_MS, 0]) {
    await caller.pipeline([children('/services/polled'), children('/services/watched', true)]);
    await harness.time.advance(advanceMs);
  }
  await caller.do(...children('/services/once'));
  for (const registration of registrations) await registration.setState('DRAINING');
  const isDelayed = registrations.map(({ drainWaitMs }) => drainWaitMs >= POLL_INTERVAL_MS);
  expect(isDelayed).toEqual([true, false, false]);
});

/** Runs a command in this process, and returns what it prints on both streams. */
async function runCommand(endpoint: string, command: string): Promise<string> {
  const args = ['--endpoints', endpoint, ...command.split(' ')];
  using stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await (await createProgram(args)).parseAsync(args, { from: 'user' });
  return [...stdout.mock.calls, ...stderr.mock.calls].map(([text]) => text).join('');
}

async function startWithService() {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const client = connect(harness.address, { inspectOnly: undefined });
  onTestFinished(() => client.close());
  await client.register('web', { address: '10.0.0.1', port: 1 }, { id: 'a', static: true });
  return { harness, client, run: (command: string) => runCommand(harness.address, command) };
}

test('a drain waits for an SDK client that polls beside a faster one, and names it', async () => {
  const { harness, client, run } = await startWithService();
  await using fast = connect(harness.address, { inspectOnly: undefined });
  for (let ms = 0; ms <= POLL_INTERVAL_MS; ms += 200) {
    await fast.instances('web');
    if (ms % POLL_INTERVAL_MS === 0) await client.instances('web');
    await harness.time.advance(200);
  }
  expect((await client.admin.service('web')).drainWaitMs).toBeGreaterThanOrEqual(POLL_INTERVAL_MS);
  for (const command of ['drain web/a --dry-run --force', 'services subscribers web'])
    expect(await run(command)).toContain('gRPC client at 127.0.0.1');
});

test('status names a poller that the wait cuts off, until its hint is followed', async () => {
  const { harness, client, run } = await startWithService();
  for (const advanceMs of [35_000, 0]) {
    await client.instances('web');
    await harness.time.advance(advanceMs);
  }
  const pattern =
    /^pollers +web: gRPC client at 127.0.0.1 sees a drain after \d+s, but servers wait 20s; .*`rollcall (.+)`$/m;
  const output = await run('status');
  expect(output).toMatch(pattern);
  expect(JSON.parse(await run('status -o json')).cutOffReaders).toMatchObject([
    { service: 'web', reader: 'gRPC client at 127.0.0.1', drainWaitMs: 20_000 },
  ]);
  await run(pattern.exec(output)![1]!);
  expect(await run('status')).not.toContain('pollers');
});

test('the CLI and a client with inspectOnly delay no drain', async () => {
  const { harness, client, run } = await startWithService();
  await using dashboard = connect(harness.address, { inspectOnly: true });
  for (const advanceMs of [POLL_INTERVAL_MS, 0]) {
    await dashboard.instances('web');
    await run('instances web');
    await harness.time.advance(advanceMs);
  }
  expect(await client.admin.service('web')).toMatchObject({ drainWaitMs: 250, drainWaitCause: '' });
});

test('a draining server is given the shortest wait that the service sets', async () => {
  const { client, run } = await startWithService();
  await run('services set web --min-drain-wait 40s');
  const registration = await client.register(
    'web',
    { address: '10.0.0.2', port: 1 },
    { static: true },
  );
  await registration.setState('DRAINING');
  expect(registration.drainWaitMs).toBe(40_000);
  expect(await run('services show web')).toMatch(/drain wait +40s.*minDrainWaitMs/);
  await run('services set web --min-drain-wait 0');
  expect((await client.admin.service('web')).settings.fields).toEqual({});
});
