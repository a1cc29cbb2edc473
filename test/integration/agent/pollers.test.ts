/** Tests that a draining instance waits for the clients that poll an agent. */
import { expect, onTestFinished, test } from 'vitest';
import { startDns } from '../../../src/agent/apis/dns.js';
import type { InternalClient } from '../../../src/client/api/internal.js';
import type { Client, ClientOptions } from '../../../src/client/index.js';
import { DRAIN_WAIT_MS_MAX, DRAIN_WAIT_MS_MIN } from '../../../src/common/model/limits.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startAgentCatalog } from '../../support/agent/catalog.js';
import { createLag } from '../../support/builders/lag.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { createDnsClient } from '../../support/protocols/dns/query.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

interface Addresses {
  readonly consul: string;
  readonly dns: string;
}

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 20 });

async function getStatus({ consul }: Addresses, path: string, token = ''): Promise<number> {
  const response = await fetch(`http://${consul}${path}`, { headers: { 'x-consul-token': token } });
  await response.arrayBuffer();
  return response.status;
}

const lookUpConsul = (at: Addresses, service: string) =>
  poll(() => getStatus(at, `/v1/health/service/${service}`)).toBe(200);

const lookUpDns = ({ dns }: Addresses, service: string) =>
  poll(async () => (await createDnsClient(dns)(`${service}.rollcall.internal`, 'A')).rcode).toBe(
    'NOERROR',
  );

async function startAgent(endpoints: string | readonly string[], options?: ClientOptions) {
  const { context, catalog, time, address, close } = await startAgentCatalog(endpoints, options);
  onTestFinished(close);
  const dns = await startDns(context, { listen: '127.0.0.1:0', catalog });
  onTestFinished(() => dns.close(0));
  return { time, client: context.client, consul: address, dns: dns.address };
}

async function startMember(services: readonly string[]) {
  const harness = await Harness.start({ extraListeners: [startConsulServer, startDnsServer] });
  await eventually(() => harness.member.service.clusterVersion >= 7);
  const token = (await harness.readDataFile('owner.token')).trim();
  const owner = connect(harness.address, { token, timeoutMs: WAIT_TIMEOUT_MS });
  onTestFinished(async () => {
    await owner.close();
    await harness.stop();
  });
  for (const service of services) await register(owner, service);
  const [, consul, dns] = harness.member.protocolServers.map(({ address }) => address);
  return { owner, time: harness.time, grpc: harness.address, consul: consul!, dns: dns! };
}

const register = (client: Client, service: string) =>
  client.register(service, { address: '10.0.0.2', port: 80 }, { id: 'a', static: true });

async function getDrainWaitMs(client: Client, service: string): Promise<number> {
  const registration = await register(client, service);
  await registration.setState('DRAINING');
  return registration.drainWaitMs;
}

test.each([
  ['DNS', 5_000, lookUpDns],
  ['DNS', 21_000, lookUpDns],
  ['Consul', 5_000, lookUpConsul],
  ['Consul', 21_000, lookUpConsul],
])(
  'a %s caller that polls every %i ms causes the same drain wait on an agent as on a member',
  async (_protocol, intervalMs, lookUp) => {
    const member = await startMember(['direct', 'indirect', 'unused']);
    const agent = await startAgent(member.grpc);
    for (const [service, server] of [
      ['direct', member],
      ['indirect', agent],
    ] as const) {
      const startMs = server.time.nowMs();
      await lookUp(server, service);
      await server.time.advance(intervalMs);
      await lookUp(server, service);
      // The clocks also run in real time, which adds to the interval.
      const elapsedMs = Math.ceil(server.time.nowMs() - startMs);
      const getWaitMs = () => getDrainWaitMs(member.owner, service);
      const toWaitMs = (ms: number) => Math.min(ms + DRAIN_WAIT_MS_MIN, DRAIN_WAIT_MS_MAX);
      await poll(getWaitMs).toBeGreaterThanOrEqual(toWaitMs(intervalMs));
      expect(await getWaitMs()).toBeLessThanOrEqual(toWaitMs(elapsedMs));
    }
    expect(await getDrainWaitMs(member.owner, 'unused')).toBe(DRAIN_WAIT_MS_MIN);
  },
);

test('a caller that polls the whole catalog on an agent delays the drain of every service', async () => {
  const member = await startMember(['web']);
  const agent = await startAgent(member.grpc);
  await poll(() => getStatus(agent, '/v1/catalog/services')).toBe(200);
  await agent.time.advance(21_000);
  expect(await getStatus(agent, '/v1/catalog/services')).toBe(200);
  await poll(() => getDrainWaitMs(member.owner, 'web')).toBe(DRAIN_WAIT_MS_MAX);
});

test('blocking queries, denied reads and reports without the read permission delay no drain', async () => {
  const member = await startMember(['web', 'db', 'blocked', 'secret']);
  const { access } = member.owner.admin;
  await access.setRole('web-reader', ['read web']);
  await access.setRole('agent-reader', ['read web', 'read db', 'read blocked']);
  const token = await access.createToken('app', { roles: ['web-reader'] });
  const agentToken = await access.createToken('agent', { roles: ['agent-reader'] });
  await access.setRoles('cert:ann', ['admin']);
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const agent = await startAgent(member.grpc, { token: agentToken });
  for (const service of ['secret', undefined]) agent.client.reportLag(createLag({ service }));
  for (const advanceMs of [21_000, 0]) {
    await poll(() => getStatus(agent, '/v1/health/service/db', token)).toBe(403);
    await poll(() => getStatus(agent, '/v1/health/service/blocked?index=1&wait=1ms')).toBe(200);
    await poll(() => getStatus(agent, '/v1/health/service/web', token)).toBe(200);
    await agent.time.advance(advanceMs);
  }
  // The poll of `web` is the last one, so the member has received the others before it.
  await poll(() => getDrainWaitMs(member.owner, 'web')).toBe(DRAIN_WAIT_MS_MAX);
  for (const service of ['db', 'blocked', 'secret'])
    expect(await getDrainWaitMs(member.owner, service), service).toBe(DRAIN_WAIT_MS_MIN);
  await using reader = connect(member.grpc, { token });
  const findReader = async (client: Client) =>
    (await client.services()).find(({ service }) => service === 'web')?.cutOffReader?.reader;
  expect(await findReader(member.owner)).toContain('Consul client at 127.0.0.1');
  expect(await findReader(reader)).toBe('');
});

test('the drain wait survives the loss of each member, without another poll', async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const client = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
  await register(client, 'web');
  const agent = await startAgent(cluster.endpoints);
  await lookUpConsul(agent, 'web');
  await agent.time.advance(21_000);
  await lookUpConsul(agent, 'web');
  await poll(() => getDrainWaitMs(client, 'web')).toBe(DRAIN_WAIT_MS_MAX);
  for (const { name } of cluster.members) {
    await cluster.restart(name);
    await cluster.leader();
    await poll(() => getDrainWaitMs(client, 'web')).toBe(DRAIN_WAIT_MS_MAX);
  }
});

test('the drain wait survives a rolling restart while the poller sends nothing', async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const clients = cluster.endpoints.map((endpoint) =>
    connect(endpoint, { timeoutMs: WAIT_TIMEOUT_MS }),
  );
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
  const expectDrainWait = async () => {
    for (const client of clients) await poll(() => getDrainWaitMs(client, 'web')).toBe(10_000);
  };
  const poller = cluster.connect() as InternalClient;
  await register(poller, 'web');
  poller.reportLag(createLag({ lagMs: 10_000 }));
  await expectDrainWait();
  await poller.close();
  for (const { name } of cluster.members) {
    await cluster.restart(name);
    await cluster.leader();
    await expectDrainWait();
  }
});

test("a caching reader's whole lag reaches every member", async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const poller = cluster.connect() as InternalClient;
  await register(poller, 'web');
  poller.reportLag(createLag({ lagMs: 67_000, isCaching: true }));
  for (const endpoint of cluster.endpoints) {
    await using client = connect(endpoint, { timeoutMs: WAIT_TIMEOUT_MS });
    await poll(() => getDrainWaitMs(client, 'web')).toBe(67_000);
  }
});

test('the drain wait survives a restart of the only member, without another poll', async () => {
  let harness = await Harness.start();
  onTestFinished(() => harness.stop());
  {
    await using poller = connect(harness.address, { inspectOnly: undefined });
    await register(poller, 'web');
    for (const advanceMs of [8_000, 0]) {
      await poller.instances('web');
      await harness.time.advance(advanceMs);
    }
  }
  harness = await harness.restart();
  await using client = connect(harness.address, { timeoutMs: WAIT_TIMEOUT_MS });
  expect(await getDrainWaitMs(client, 'web')).toBeGreaterThan(8_000);
});
