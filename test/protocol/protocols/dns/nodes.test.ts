/** Tests that `NAME.node.consul` resolves the nodes that Consul's HTTP API lists for the same client. */
import type { StringAnswer } from 'dns-packet';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Agent } from '../../../../src/agent/agent.js';
import { startConsulServer } from '../../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../../src/protocols/dns/server.js';
import { connect } from '../../../support/client/connect.js';
import { until } from '../../../support/fault-injection/drill.js';
import { createDnsClient, untilServing } from '../../../support/protocols/dns/query.js';
import { Harness, NOOP_LOGGER } from '../../../support/protocols/grpc/harness.js';
import { temporaryDirectory } from '../../../support/runner/temporary-directory.js';

const NODES = ['m1', 'web1.example.com', 'db1', 'spare', '10.0.0.3', 'none'];

let harness: Harness;
let client: ReturnType<typeof connect>;
let at: { readonly consul: string; readonly dns: string };

beforeAll(async () => {
  harness = await Harness.start({
    name: 'm1',
    clientAddress: '10.0.9.9:2',
    extraListeners: [
      startConsulServer,
      (context) => startDnsServer({ ...context, enabledProtocols: ['dns', 'consul'] }),
    ],
  });
  const [, consul, dns] = harness.member.protocolServers;
  at = { consul: consul!.address, dns: dns!.address };
  const bootstrapClient = connect(harness.address);
  const token = await bootstrapClient.admin.access.createToken('ann', { roles: ['admin'] });
  await bootstrapClient.close();
  client = connect(harness.address, { token });
  const register = (service: string, address: string, host?: string) =>
    client.register(service, { port: 80, address }, { static: true, ...(host && { host }) });
  await register('web', '10.0.0.1', 'Web1.example.com');
  await register('db', '10.0.0.2', 'db1');
  await register('db', '10.0.0.3');
  await harness.advanceUntil(() => harness.member.service.clusterVersion >= 8);
  await untilServing(at.dns);
});
afterAll(async () => {
  await client.close();
  await harness.stop();
});

/** Returns the data of the answers, or the response code if there are none. */
async function resolve(name: string, dns = at.dns): Promise<string> {
  const { rcode, answers } = await createDnsClient(dns)(`${name}.consul`, 'A');
  return (answers as StringAnswer[]).map(({ data }) => data).join() || rcode;
}

/** Checks that DNS and the HTTP API agree, and returns the nodes that resolve. */
async function listResolvedNodes({ consul, dns } = at): Promise<string[]> {
  const response = await fetch(`http://${consul}/v1/catalog/nodes`);
  const nodes = response.ok ? ((await response.json()) as { Node: string; Address: string }[]) : [];
  const listed = new Map(nodes.map(({ Node, Address }) => [Node.toLowerCase(), Address]));
  for (const node of NODES)
    expect(await resolve(`${node}.node`, dns), node).toBe(
      listed.get(node) ?? (response.ok ? 'NXDOMAIN' : 'REFUSED'),
    );
  return NODES.filter((node) => listed.has(node));
}

test('members, agents and the hosts of instances resolve, on a member and on an agent', async () => {
  const settings = {
    host: 'spare',
    address: '10.0.0.4',
    servicesDir: undefined,
    dataDir: temporaryDirectory(),
    sessionTimeoutMs: 60_000,
    allowsLocalRegistration: false,
    stickyHeader: 'x-user',
  };
  const ports = { consul: 0, dns: 0 };
  const agent = await Agent.start({
    settings,
    endpoints: harness.address,
    ports,
    logger: NOOP_LOGGER,
  });
  onTestFinished(() => agent.close());
  await until(
    async () => (await client.admin.hosts({ recordsOnly: true })).length > 0,
    'the host is announced',
  );
  for (const listeners of [at, agent.addresses as typeof at])
    expect(await listResolvedNodes(listeners)).toEqual(NODES.slice(0, -1));
});

test.each([
  ['DB1.node.dc1', '10.0.0.2'],
  ['db1.node.dc2', 'SERVFAIL'],
  ['node', 'NOERROR'],
  ['node.dc1', 'NOERROR'],
  ['db1.service', 'NXDOMAIN'],
  ['db.node', 'NXDOMAIN'],
])('%s.consul gets %s', async (name, expected) => {
  expect(await resolve(name)).toBe(expected);
});

test('a node with a host name never has the address of the client that registered it', async () => {
  const register = async (body: object) => {
    const options = {
      method: 'PUT',
      body: JSON.stringify({ Node: 'ext', Address: 'a.example', ...body }),
    };
    expect((await fetch(`http://${at.consul}/v1/catalog/register`, options)).status).toBe(200);
  };
  await register({});
  expect(await resolve('ext.node')).toBe('NOERROR');
  await register({ Service: { Service: 'search', Port: 80 } });
  expect(await resolve('ext.node')).toBe('a.example');
});

test('node queries do not make drains wait, as polls of the catalog do', async () => {
  using record = vi.spyOn(harness.member.service.drainWaits, 'record');
  const hasPolled = () => record.mock.calls.some(([{ freshness }]) => freshness.type === 'poll');
  for (let i = 0; i < 3; i++) await resolve('db1.node');
  expect(hasPolled()).toBe(false);
  for (let i = 0; i < 3; i++) await (await fetch(`http://${at.consul}/v1/catalog/nodes`)).text();
  expect(hasPolled()).toBe(true);
});

test('a client resolves only the nodes that the HTTP API lists for it', async () => {
  const { access } = client.admin;
  await access.setMode('enforce', { allowUnauthenticatedPeers: true, allowDeregistrations: true });
  expect(await listResolvedNodes()).toEqual([]);
  await access.setRole('proxies', ['read gone']);
  await access.setRoles('ip:127.0.0.0/8', ['proxies']);
  expect(await listResolvedNodes()).toEqual([]);
  await access.setRole('proxies', ['read web']);
  expect(await listResolvedNodes()).toEqual(['m1', 'web1.example.com']);
  await access.setRole('proxies', ['read *']);
  expect(await listResolvedNodes()).toEqual(NODES.slice(0, -1));
});
