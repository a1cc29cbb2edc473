/** Tests that the SDK and all parts of the agent use a stale list under the same conditions. */
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer, get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Agent } from '../../../src/agent/agent.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { AGENT_API_READERS, type Listeners } from '../../support/conformance/readers.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
import { describeMissingLoopbackRange } from '../../support/network/loopback.js';
import { freePorts } from '../../support/network/ports.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const [OLD, NEW] = ['127.1.0.1', '127.1.0.2'];

async function call(address: string): Promise<string> {
  const request = get(`http://${address}/`, { agent: false, headers: { host: 'web.localhost' } });
  return text((await once(request, 'response'))[0] as IncomingMessage);
}

function startAgent(endpoints: string, directory: string, fixedPort: number): Promise<Agent> {
  const servicesDir = join(directory, 'services');
  mkdirSync(servicesDir, { recursive: true, mode: 0o700 });
  writeFileSync(join(servicesDir, 'a.yaml'), `{service: web, listen: ${fixedPort}}`, {
    mode: 0o600,
  });
  const settings = {
    host: 'host1',
    address: '127.0.0.1',
    servicesDir,
    dataDir: join(directory, 'data'),
    sessionTimeoutMs: 60_000,
    allowsLocalRegistration: false,
    stickyHeader: 'x-user',
  };
  const ports = { proxy: 0, consul: 0, dns: 0, xds: 0, http: 0 };
  const clientOptions = { learnMembers: false };
  return Agent.start({ settings, endpoints, ports, clientOptions, logger: NOOP_LOGGER });
}

/** Starts an agent and an SDK client, and checks the first address that each kind of caller gets. */
async function expectFirst(expected: string, endpoint: string, directory: string): Promise<void> {
  const [fixedPort] = await freePorts(1);
  const agent = await startAgent(endpoint, directory, fixedPort!);
  onTestFinished(() => agent.close());
  await using client = connect(endpoint, { cacheDir: join(directory, 'sdk'), learnMembers: false });
  const callers: Record<string, () => Promise<string | undefined>> = {
    SDK: async () => (await client.discover('web').ready()).pick().address,
    proxy: () => call(agent.addresses.proxy!),
    'fixed port': () => call(`127.0.0.1:${fixedPort}`),
    'whole catalog': async () => {
      const response = await fetch(`http://${agent.addresses.http}/api/v1/prometheus`);
      return (await response.text()).match(/127\.1\.0\.\d/)?.[0];
    },
  };
  for (const reader of AGENT_API_READERS)
    callers[reader.name] = async () => {
      const view = await reader.open(agent.addresses as Listeners, 'web');
      // A stream cannot be read before its first message.
      const read = () => view.read(1);
      const first = reader.isStream
        ? vi.waitFor(read, { timeout: WAIT_TIMEOUT_MS, interval: 5 })
        : read();
      const endpoints = await first.finally(() => view.close?.());
      return endpoints.map(({ address }) => address).join();
    };
  const results = await Promise.all(
    Object.entries(callers).map(async ([name, read]) => [name, await read().catch(String)]),
  );
  expect(results.filter(([, address]) => address !== expected)).toEqual([]);
  await agent.close();
}

test('every caller uses the saved list if the cluster is silent, and not if it is only slow', async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const directory = temporaryDirectory();
  const upstream = createServer((request, response) => response.end(request.socket.localAddress));
  await once(upstream.listen(0, '0.0.0.0'), 'listening');
  onTestFinished(() => void upstream.close());
  const { port } = upstream.address() as AddressInfo;
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const link = await FaultProxy.start({ target: cluster.endpoints[0]! });
  onTestFinished(() => link.close());
  const client = cluster.connect();
  const first = await client.register('web', { address: OLD, port });
  await expectFirst(OLD, link.address, directory);
  await client.register('web', { address: NEW, port });
  await first.close();

  link.blackhole();
  await expectFirst(OLD, link.address, directory);
  link.heal();
  link.delay(50);
  await expectFirst(NEW, link.address, directory);
});
