/** Tests that queries share responses within a bound, and that each still gets its own result. */
import { get, type IncomingMessage } from 'node:http';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { PERMISSIONS_ALL } from '../../../../src/common/model/node.js';
import { LongPollLimiter } from '../../../../src/protocols/http-common/request-limits.js';
import { startAgentApis } from '../../../support/agent/apis.js';
import { connect } from '../../../support/client/connect.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { KvClient } from '../../../support/protocols/consul/kv.js';
import { eventually } from '../../../support/protocols/grpc/harness.js';

/** The size of the response for `large/`, which exceeds the kernel's buffers. */
const LARGE_BYTES = 8_000_000;

let consul: ConsulHarness;
let agent: Awaited<ReturnType<typeof startAgentApis>>;
let admin: ReturnType<typeof connect>;
let root: KvClient;
const tokens = { a: '', b: '', narrow: '' };

const range = (length: number) => Array.from({ length }, (_, i) => i);
const getBudget = () => consul.harness.member.service.connections.sendBufferBudget;

beforeAll(async () => {
  consul = await ConsulHarness.start({ time: systemTime });
  const token = await consul.client.admin.access.createToken('admin', { roles: ['admin'] });
  admin = connect(consul.harness.address, { token });
  root = new KvClient(new URL(consul.base).host, { 'x-consul-token': token });
  const { access } = admin.admin;
  for (const name of ['a', 'b', 'narrow'] as const) {
    await access.setRole(name, [name === 'narrow' ? 'read /kv/app' : 'read /kv']);
    tokens[name] = await access.createToken(name, { roles: [name] });
  }
  await admin.admin.createNamespace('staging');
  await access.setMode('enforce', { allowUnauthenticatedPeers: true, allowDeregistrations: true });
  agent = await startAgentApis([consul.harness.address], { token });
  for (const i of range(12)) await root.put(`large/same-start-${i}`, Buffer.alloc(500_000));
});
afterAll(async () => {
  await agent.close();
  await admin.close();
  await consul.stop();
});

/** Resolves with a response whose body is not read. */
function stall(target: string, token: string): Promise<IncomingMessage> {
  return new Promise((resolve) => {
    const headers = { 'x-consul-token': token };
    const request = get(`${consul.base}/v1/kv/${target}`, { headers }, resolve);
    onTestFinished(() => void request.on('error', () => {}).destroy());
  });
}

test('slow clients with equal permissions hold one body, although other keys change', async () => {
  const responses = [];
  for (const i of range(6)) {
    await root.put('other', `${i}`);
    responses.push(await stall('large/?recurse', i % 2 ? tokens.a : tokens.b));
  }
  expect(Math.round(getBudget().used / LARGE_BYTES)).toBe(1);
  for (const response of responses) response.destroy();
  await eventually(() => getBudget().used === 0);
});

function limitFreeBytes(bytes: number): void {
  const budget = getBudget();
  budget.add(undefined, budget.limit - bytes);
  onTestFinished(() => {
    budget.add(undefined, bytes - budget.limit);
  });
}

test('a client with too many different responses waits, and another is served', async () => {
  limitFreeBytes(3.5 * LARGE_BYTES);
  const order: string[] = [];
  const held = [await stall('large/?recurse', tokens.a), await stall('large/s?recurse', tokens.a)];
  const third = stall('large/sa?recurse', tokens.a).then(({ statusCode }) =>
    order.push(`a ${statusCode}`),
  );
  const other = await stall('large/sam?recurse', tokens.b);
  order.push(`b ${other.statusCode}`);
  for (const response of [...held, other]) response.destroy();
  await third;
  expect(order).toEqual(['b 200', 'a 200']);
});

test('a burst of different responses beyond the send buffer is served in full', async () => {
  await eventually(() => getBudget().used === 0);
  const tags = Object.fromEntries(range(16).map((i) => [`route${i}`, 'x'.repeat(1_000)]));
  for (const i of range(10))
    await admin.register('burst', { address: '10.0.0.1', port: i + 1, tags });
  limitFreeBytes(3_000_000);
  const headers = {
    'x-consul-token': await admin.admin.access.createToken('burst', { roles: ['admin'] }),
  };
  const read = (path: string, body?: object) =>
    fetch(`${consul.base}/v1/${path}`, {
      headers,
      ...(body && { method: 'PUT', body: JSON.stringify(body) }),
    }).then((response) => response.json());
  const key = (i: number) => `large/same-start-${i + 2}`;
  const entries = [{ Value: Buffer.alloc(500_000).toString('base64') }];
  await Promise.all(
    range(8).flatMap((i) => [
      expect(read(`kv/${key(i)}?recurse`)).resolves.toMatchObject(entries),
      expect(read(`kv/${key(i)}`)).resolves.toMatchObject(entries),
      expect(read('txn', [{ KV: { Verb: 'get', Key: key(i) } }])).resolves.toMatchObject({
        Results: [{ KV: entries[0] }],
      }),
      expect(read(`health/service/burst?filter=Service.Port!=${i + 1}`)).resolves.toHaveLength(9),
    ]),
  );
});

describe.each(['member', 'agent'])('through the %s', (via) => {
  const as = (token: string) =>
    new KvClient(via === 'agent' ? agent.at.consul : new URL(consul.base).host, {
      'x-consul-token': token,
    });

  test('concurrent identical queries each see the writes that preceded them', async () => {
    const writeAndRead = async (i: number) => {
      for (const flags of range(8)) {
        await root.put(`${via}/${i}?flags=${flags}`, Buffer.alloc(10_000));
        const { body } = await as(tokens.a).get(`${via}/?recurse`);
        expect(body.find(({ Key }: { Key: string }) => Key === `${via}/${i}`).Flags).toBe(flags);
      }
    };
    await Promise.all(range(8).map(writeAndRead));
  });

  test('identical blocking queries return the change after the first has left', async () => {
    await root.put('watched/key', 'old');
    const target = `watched/?recurse&index=${(await root.get('watched/?recurse')).index}`;
    const acquire = vi.spyOn(LongPollLimiter.prototype, 'acquire');
    onTestFinished(() => acquire.mockRestore());
    const base = via === 'agent' ? `http://${agent.at.consul}` : consul.base;
    const first = get(`${base}/v1/kv/${target}`, { headers: { 'x-consul-token': tokens.a } });
    const forwardedCount = via === 'agent' ? 1 : 0;
    await eventually(() => acquire.mock.calls.length === 1 + forwardedCount);
    const others = range(5).map(() => as(tokens.a).get(target));
    await eventually(() => acquire.mock.calls.length >= 6 + forwardedCount);
    first.on('error', () => {}).destroy();
    await root.get('watched/key');
    expect(acquire).toHaveBeenCalledTimes(6 + forwardedCount);
    await root.put('watched/key', 'new');
    for (const { body } of await Promise.all(others)) expect(body[0].Value).toBe(btoa('new'));
  });

  test('concurrent queries of one prefix each get what their grants and ACLs allow', async () => {
    for (const key of ['app/x', 'app2']) await root.put(key, 'x');
    const list = async (prefix: string) => {
      const reads = Object.values(tokens).map((token) => as(token).get(`${prefix}?keys`));
      const responses = await Promise.all([...reads, root.get(`${prefix}?keys&ns=staging`)]);
      return responses.map(({ status, body }) => (status === 200 ? body.join() : status));
    };
    expect(await list('app')).toEqual(['app/x,app2', 'app/x,app2', 'app/x', 404]);
    expect(await list('ap')).toEqual(['app/x,app2', 'app/x,app2', 403, 404]);
    await admin.setAcl('/kv/app2', [{ scheme: 'token', id: 'a', permissions: PERMISSIONS_ALL }]);
    expect(await list('app')).toEqual(['app/x,app2', 'app/x', 'app/x', 404]);
    await root.delete('app2');
  });
});
