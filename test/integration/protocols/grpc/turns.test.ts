/**
 * Tests fair queuing: however many requests one token sends to a member, other clients are served
 * round-robin instead of waiting behind the whole backlog.
 */
import { connect as dial } from 'node:http2';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import type { WatchResponse } from '../../../../src/gen/index.js';
import { codec, services } from '../../../../src/rpc/definitions.js';
import { startTestCluster } from '../../../../src/testing/index.js';
import { until } from '../../../support/drill.js';

const MANY = 2_000;

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect({ timeoutMs: 20_000 });
  const connect = async (name: string) => {
    const token = await client.admin.access.createToken(name, { roles: ['service'] });
    const own = { 'grpc.use_local_subchannel_pool': 1 };
    const caller = new Client(cluster.endpoints[0]!, credentials.createInsecure(), own);
    onTestFinished(() => caller.close());
    const metadata = new Metadata();
    metadata.set('authorization', `Bearer ${token}`);
    return { caller, metadata };
  };
  return { cluster, client, greedy: await connect('greedy'), ann: await connect('ann') };
}

type Caller = Awaited<ReturnType<typeof setUp>>['ann'];

interface Told {
  begun: number;
  told: number;
}

function watch({ caller, metadata }: Caller, path: string, told: Told, hear = () => {}): void {
  const { path: method, requestSerialize, responseDeserialize } = services.Tree.Watch;
  const asked = [
    method,
    requestSerialize,
    responseDeserialize,
    { path, snapshot: true },
    metadata,
  ] as const;
  const call = caller.makeServerStreamRequest(...asked);
  call.on('error', () => {});
  call.on('data', ({ snapshot, events }: WatchResponse) => {
    if (snapshot !== undefined) told.begun++;
    if (events === undefined) return;
    told.told++;
    hear();
  });
}

test('a client with one watch is notified before most watches of a client that has thousands', async () => {
  const { client, greedy, ann } = await setUp();
  await client.create('/seen', '');
  const ofGreedy = { begun: 0, told: 0 };
  const ofAnn = { begun: 0, told: 0 };
  let before = 0;
  for (let i = 0; i < MANY; i++) watch(greedy, '/seen', ofGreedy);
  await until(async () => ofGreedy.begun === MANY, 'all watches of the greedy client have started');
  watch(ann, '/seen', ofAnn, () => {
    before = ofGreedy.told;
  });
  await until(async () => ofAnn.begun === 1, 'the watch of the other client has started');
  await client.set('/seen', 'x');
  await until(async () => ofAnn.told === 1, 'the other client is notified');
  expect(before).toBeLessThan(MANY / 2);
  await until(async () => ofGreedy.told === MANY, 'all watches are notified');
});

test('calls on a new connection keep their order while the member determines its quota key', async () => {
  const { cluster, client } = await setUp();
  await client.create('/last', '');
  const token = await client.admin.access.createToken('ben', { roles: ['service'] });
  const connection = dial(`http://${cluster.endpoints[0]!}`);
  onTestFinished(() => connection.destroy());
  const headers = { 'content-type': 'application/grpc', authorization: `Bearer ${token}` };
  const set = (i: number) => {
    const body = codec('SetRequest').encode({ path: '/last', data: Buffer.from(`${i}`) });
    const head = Buffer.alloc(5);
    head.writeUInt32BE(body.length, 1);
    const call = connection.request({
      ':method': 'POST',
      ':path': services.Tree.Set.path,
      ...headers,
    });
    call.end(Buffer.concat([head, body]));
    return new Promise((resolve) => call.on('end', resolve).resume());
  };
  const seen: number[] = [];
  client.watch('/last', { from: 'now' }).subscribe((event) => {
    if (event.type !== 'change') return;
    for (const { node } of event.changes) seen.push(Number(node.data));
  });
  await Promise.all(Array.from({ length: 1_000 }, (_, i) => set(i)));
  await until(async () => seen.includes(999), 'all writes are observed');
  expect(seen).toEqual([...seen].sort((a, b) => a - b));
});
