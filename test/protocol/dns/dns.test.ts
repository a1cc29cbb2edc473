/**
 * Tests that a DNS query for a service name returns the currently registered instances, over both
 * UDP and TCP.
 */
import { once } from 'node:events';
import { connect as dial } from 'node:net';
import { type Answer, type Packet, type RecordType, streamDecode, streamEncode } from 'dns-packet';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { connect } from '../../support/client.js';
import { buildQuery, createDnsClient, untilServing } from '../../support/protocols/dns/ask.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

let harness: Harness;
let roll: ReturnType<typeof connect>;
let port: number;
let ask: ReturnType<typeof createDnsClient>;
beforeAll(async () => {
  const settings = { namespace: undefined, zone: 'Example.Internal', ttl: '3s' };
  harness = await Harness.start({
    extraListeners: [
      (context) => startDnsServer({ ...context, settings, enabledProtocols: ['dns', 'consul'] }),
    ],
  });
  roll = connect(harness.address);
  const { address } = harness.member.protocolServers[1]!;
  port = Number(address.split(':')[1]);
  ask = createDnsClient(address);
  await untilServing(address, 'example.internal');
});
afterAll(async () => {
  await roll.close();
  await harness.stop();
});

const dataOf = ({ answers }: Packet) =>
  answers!.map((answer) => (answer as { data: unknown }).data);

test('DNS responses reflect each registration and deregistration from the next query on', async () => {
  expect(await ask('web.example.internal', 'A')).toMatchObject({
    rcode: 'NXDOMAIN',
    authorities: [{ type: 'SOA', name: 'example.internal', data: { minimum: 3 } }],
  });
  const a = await roll.register('web', { port: 81, address: '10.0.0.1' });
  const b = await roll.register('web', { port: 82, address: '10.0.0.2', weight: 50 });
  const told = await ask('_web._tcp.example.internal', 'SRV');
  expect(dataOf(told)).toMatchObject([
    { port: 81, weight: 25_600, target: '0a000001.addr.example.internal' },
    { port: 82, weight: 12_800, target: '0a000002.addr.example.internal' },
  ]);
  expect(told.answers!.map((answer: Answer) => (answer as { ttl: number }).ttl)).toEqual([3, 3]);
  expect(dataOf(await ask('0a000002.addr.example.internal', 'A'))).toEqual(['10.0.0.2']);
  await b.close();
  expect(dataOf(await ask('WEB.service.consul', 'A'))).toEqual(['10.0.0.1']);
  expect(await ask('web.example.internal', 'AAAA')).toMatchObject({
    rcode: 'NOERROR',
    answers: [],
  });
  await a.close();
  expect(await ask('web.example.internal', 'A')).toMatchObject({ rcode: 'NXDOMAIN' });
  expect(await ask('web.elsewhere', 'A')).toMatchObject({ rcode: 'REFUSED' });
});

test.each([
  ['my_web_app', '10.0.2.1'],
  ['my-batch-job', '10.0.2.2'],
])('the service %s resolves with any mix of hyphens and underscores', async (service, address) => {
  const registration = await roll.register(service, { port: 80, address });
  const [a, b, c] = service.split(/[-_]/);
  for (const name of [`${a}-${b}-${c}`, `${a}_${b}_${c}`, `${a}-${b}_${c}`, `${a}_${b}-${c}`])
    expect(dataOf(await ask(`${name}.example.internal`, 'A')), name).toEqual([address]);
  await registration.close();
});

test('a response too large for UDP sets the TC flag, and is complete over TCP with pipelined queries', async () => {
  const all = await Promise.all(
    Array.from({ length: 40 }, (_, i) =>
      roll.register('many', { port: 80, address: `10.0.1.${i}` }, { id: `${i}` }),
    ),
  );
  const cut = await ask('many.example.internal', 'A');
  expect(cut).toMatchObject({ flag_tc: true });
  expect(cut.answers!.length).toBeGreaterThan(20);
  const socket = dial(port, '127.0.0.1');
  const asked = ['A', 'SRV', 'TXT'].map((type) =>
    streamEncode(buildQuery('many.example.internal', type as RecordType)),
  );
  const bytes = Buffer.concat(asked);
  socket.write(bytes.subarray(0, 50));
  // The first response proves that the member has read the first chunk, which ends in the middle of
  // the second query.
  await once(socket, 'readable');
  socket.end(bytes.subarray(50));
  let rest = Buffer.concat((await socket.toArray()) as Buffer[]);
  const counts: number[] = [];
  while (rest.length > 0) {
    counts.push(streamDecode(rest).answers!.length);
    rest = rest.subarray(2 + rest.readUInt16BE(0));
  }
  expect(counts).toEqual([40, 40, 0]);
  await Promise.all(all.map((one) => one.close()));
});

test('closes a TCP connection that sends a malformed query, and keeps serving other clients', async () => {
  const socket = dial(port, '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\n\r\n');
  await once(socket, 'close');
  expect(await ask('example.internal', 'NS')).toMatchObject({
    answers: [{ type: 'NS', data: 'ns.addr.example.internal' }],
  });
});
