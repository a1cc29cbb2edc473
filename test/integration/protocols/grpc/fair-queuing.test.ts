/**
 * Tests fair queuing: however many requests one token sends to a member, other clients are served
 * round-robin instead of waiting behind the whole backlog.
 */
import { connect as dial } from 'node:http2';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import type { WatchResponse } from '../../../../src/common/gen/index.js';
import { codec, services } from '../../../../src/common/rpc/service-definitions.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { until } from '../../../support/fault-injection/drill.js';

const GREEDY_WATCHES = 2_000;

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect({ timeoutMs: 20_000 });
  const connect = async (name: string) => {
    const token = await client.admin.access.createToken(name, { roles: ['service'] });
    const channelOptions = { 'grpc.use_local_subchannel_pool': 1 };
    const caller = new Client(cluster.endpoints[0]!, credentials.createInsecure(), channelOptions);
    onTestFinished(() => caller.close());
    const metadata = new Metadata();
    metadata.set('authorization', `Bearer ${token}`);
    return { caller, metadata };
  };
  return { cluster, client, greedy: await connect('greedy'), ann: await connect('ann') };
}

type Caller = Awaited<ReturnType<typeof setUp>>['ann'];

interface WatchCounts {
  started: number;
  notified: number;
}

function watch(
  { caller, metadata }: Caller,
  path: string,
  counts: WatchCounts,
  onEvents = () => {},
): void {
  const { path: method, requestSerialize, responseDeserialize } = services.Tree.Watch;
  const callArgs = [
    method,
    requestSerialize,
    responseDeserialize,
    { path, snapshot: true },
    metadata,
  ] as const;
  const call = caller.makeServerStreamRequest(...callArgs);
  call.on('error', () => {});
  call.on('data', ({ snapshot, events }: WatchResponse) => {
    if (snapshot !== undefined) counts.started++;
    if (events === undefined) return;
    counts.notified++;
    onEvents();
  });
}

test('a client with one watch is notified before most watches of a client that has thousands', async () => {
  const { client, greedy, ann } = await setUp();
  await client.create('/seen', '');
  const greedyCounts = { started: 0, notified: 0 };
  const annCounts = { started: 0, notified: 0 };
  let greedyNotifiedFirst = 0;
  for (let i = 0; i < GREEDY_WATCHES; i++) watch(greedy, '/seen', greedyCounts);
  await until(
    async () => greedyCounts.started === GREEDY_WATCHES,
    'all watches of the greedy client have started',
  );
  watch(ann, '/seen', annCounts, () => {
    greedyNotifiedFirst = greedyCounts.notified;
  });
  await until(async () => annCounts.started === 1, 'the watch of the other client has started');
  await client.set('/seen', 'x');
  await until(async () => annCounts.notified === 1, 'the other client is notified');
  expect(greedyNotifiedFirst).toBeLessThan(GREEDY_WATCHES / 2);
  await until(async () => greedyCounts.notified === GREEDY_WATCHES, 'all watches are notified');
});

test('1,000 writes sent at once on a new connection are applied in order, although the first ones arrive before the client is authenticated', async () => {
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
  const values: number[] = [];
  client.watch('/last', { from: 'now' }).subscribe((event) => {
    if (event.type !== 'change') return;
    for (const { node } of event.changes) values.push(Number(node.data));
  });
  await Promise.all(Array.from({ length: 1_000 }, (_, i) => set(i)));
  await until(async () => values.includes(999), 'all writes are observed');
  expect(values).toEqual([...values].sort((a, b) => a - b));
});
