/** Tests DNS on the agent. The conformance matrix covers its routing. */
import { once } from 'node:events';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type RecordType, type StringAnswer, streamDecode, streamEncode } from 'dns-packet';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { startDns } from '../../../src/agent/apis/dns.js';
import type { Client } from '../../../src/client/index.js';
import { startAgentApis } from '../../support/agent/apis.js';
import { errorWith } from '../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { buildQuery, createDnsClient } from '../../support/protocols/dns/query.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

type Agent = Awaited<ReturnType<typeof startAgentApis>>;

let cluster: TestCluster;
let client: Client;
let agent: Agent;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
  await client.register('Order_API', { address: '10.0.0.1', port: 80 });
  await client.register('Order_API', { address: '10.0.0.2', port: 80 }, { tags: { canary: '' } });
  agent = await startAgentApis(cluster.endpoints);
});

afterAll(async () => {
  await agent.close();
  await cluster.close();
});

/** Returns the sorted data of the answers, or the error code. */
async function resolve({ at }: Agent, name: string, type: RecordType = 'A') {
  const { rcode, answers } = await createDnsClient(at.dns)(name, type);
  return rcode === 'NOERROR' ? (answers as StringAnswer[]).map(({ data }) => data).sort() : rcode;
}

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 10 });

test.each([
  ['Order_API.rollcall.internal', ['10.0.0.1', '10.0.0.2']],
  ['order-api.ROLLCALL.internal', ['10.0.0.1', '10.0.0.2']],
  ['ORDER-API.service.consul', ['10.0.0.1', '10.0.0.2']],
  ['canary.order-api.service.dc1.consul', ['10.0.0.2']],
  ['0a000001.addr.dc1.consul', ['10.0.0.1']],
  ['ns.addr.rollcall.internal', ['127.0.0.1']],
  ['none.rollcall.internal', 'NXDOMAIN'],
  ['none.order-api.rollcall.internal', 'NXDOMAIN'],
  ['order-api.service.dc2.consul', 'SERVFAIL'],
  ['example.com', 'REFUSED'],
])('a query for %s returns %j', async (name, expected) => {
  await poll(() => resolve(agent, name)).toEqual(expected);
});

test('a query over TCP is answered', async () => {
  await poll(() => resolve(agent, 'order-api.rollcall.internal')).toHaveLength(2);
  const socket = connectTcp(Number(agent.at.dns.split(':')[1]), '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  socket.write(streamEncode(buildQuery('_order-api._tcp.rollcall.internal', 'SRV')));
  const [response] = await once(socket, 'data');
  expect(streamDecode(response).answers).toMatchObject([
    { data: { port: 80 } },
    { data: { port: 80 } },
  ]);
});

test('a name resolves after its service registers, and no longer after it deregisters', async () => {
  await poll(() => resolve(agent, 'new.rollcall.internal')).toBe('NXDOMAIN');
  const registration = await client.register('new', { address: '10.0.0.3', port: 80 });
  await poll(() => resolve(agent, 'new.rollcall.internal')).toEqual(['10.0.0.3']);
  await client.deregister('new', registration.instance.id);
  await poll(() => resolve(agent, 'new.rollcall.internal')).toBe('NXDOMAIN');
});

test('queries for a subscribed service send no request to the cluster', async () => {
  await using ownAgent = await startAgentApis(cluster.endpoints);
  await poll(() => resolve(ownAgent, 'order-api.rollcall.internal')).toHaveLength(2);
  using readNames = vi.spyOn(ownAgent.options.catalog, 'readServiceNames');
  expect(await resolve(ownAgent, 'order-api.rollcall.internal')).toHaveLength(2);
  expect(readNames).not.toHaveBeenCalled();
});

test('while the cluster is down, also after a restart, cached names resolve and others fail with SERVFAIL', async () => {
  const cacheDir = await mkdtemp(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rm(cacheDir, { recursive: true }));
  await using ownCluster = await startTestCluster({ members: 1 });
  const owner = ownCluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
  await owner.register('DB', { address: '10.0.0.1', port: 80 }, { tags: { role: 'primary' } });
  await owner.register('unused', { address: '10.0.0.2', port: 80 });
  const expectOutage = async (target: Agent) => {
    await poll(() => resolve(target, 'none.rollcall.internal')).toBe('SERVFAIL');
    await poll(() => resolve(target, 'primary.db.service.consul')).toEqual(['10.0.0.1']);
    expect(await resolve(target, 'unused.rollcall.internal')).toBe('SERVFAIL');
  };
  await using first = await startAgentApis(ownCluster.endpoints, { cacheDir });
  await poll(() => resolve(first, 'db.rollcall.internal')).toEqual(['10.0.0.1']);
  await poll(() => resolve(first, 'none.rollcall.internal')).toBe('NXDOMAIN');
  await ownCluster.kill('r1');
  await expectOutage(first);
  await first.close();
  const findFiles = async () =>
    (await readdir(cacheDir, { recursive: true })).filter((name) => name.endsWith('.instances'));
  await poll(findFiles).toContainEqual(expect.stringMatching(/\bdb\./));
  await writeFile(
    join(cacheDir, (await findFiles())[0]!, '..', 'none.0123456789abcdef.instances'),
    'damaged',
  );

  await using second = await startAgentApis(ownCluster.endpoints, { cacheDir });
  expect(await resolve(second, 'none.rollcall.internal')).toBe('SERVFAIL');
  await expectOutage(second);
  await ownCluster.restart('r1');
  await poll(() => resolve(second, 'none.rollcall.internal')).toBe('NXDOMAIN');
});

test('the listener rejects an address that is not loopback', async () => {
  await expect(startDns(agent.context, { ...agent.options, listen: '0.0.0.0:0' })).rejects.toEqual(
    errorWith('INVALID_ARGUMENT'),
  );
});
