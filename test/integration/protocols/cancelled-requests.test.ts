/** Tests that a member and an agent retain nothing of a connection whose client has left. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { setImmediate as yieldToIo } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parseHostPort } from '../../../src/common/lib/net/address.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startAgentApis } from '../../support/agent/apis.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { collectGarbage } from '../../support/runner/garbage-collection.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const instance = createServer((request, response) => request.url === '/hang' || response.end('ok'));
let harness: Harness;
let agent: Awaited<ReturnType<typeof startAgentApis>>;

beforeAll(async () => {
  const extraListeners = [startHttpServer, startConsulServer, startEurekaServer, startDnsServer];
  harness = await Harness.start({ extraListeners });
  agent = await startAgentApis([harness.address]);
  await once(instance.listen(0, '127.0.0.1'), 'listening');
  const { address, port } = instance.address() as AddressInfo;
  await agent.context.client.register('web', { address, port }, { static: true });
  await agent.context.client.put('/large', 'x'.repeat(200_000));
});

afterAll(async () => {
  instance.close().closeAllConnections();
  await agent.close();
  await harness.stop();
});

const get = (path: string, headers = '') =>
  `GET ${path} HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n`;
const put = (path: string, body: string, length = body.length) =>
  `PUT ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${length}\r\n\r\n${body}`;
const viaProxy = (path: string, headers?: string) =>
  get(path, headers).replace('localhost', 'web.localhost');

const REST = [
  get('/api/v1/services'),
  get('/api/v1/services/web?after=999999&wait=5m'),
  get('/api/v1/services/web?watch=true'),
  get('/api/v1/nodes/large'),
  get('/api/v1/nodes/large?watch=true'),
  get('/api/v1/nodes/large').repeat(3),
  get('/metrics'),
  put('/api/v1/nodes/a', 'whole'),
  put('/api/v1/nodes/a', 'part', 100),
];
const CONSUL = [
  get('/v1/health/service/web'),
  get('/v1/kv/missing?index=1&wait=5m'),
  put('/v1/kv/a', 'whole'),
  put('/v1/kv/a', 'part', 100),
];
const PROXY = [
  viaProxy('/'),
  viaProxy('/hang'),
  viaProxy('/hang').repeat(3),
  viaProxy('/hang', 'connection: upgrade\r\nupgrade: websocket\r\n'),
  `CONNECT web.localhost:443 HTTP/1.1\r\n\r\n`,
];
const DNS_QUERY = '\0\x1b\0\x01\0\0\0\x01\0\0\0\0\0\0\x03web\x05local\0\0\x01\0\x01';

const getMemberAddress = (index: number) => harness.member.protocolServers[index]!.address;

test.each([
  ["a member's REST API", () => getMemberAddress(1), REST],
  ["a member's Consul API", () => getMemberAddress(2), CONSUL],
  ["a member's Eureka API", () => getMemberAddress(3), [get('/eureka/apps')]],
  ["a member's DNS server", () => getMemberAddress(4), [DNS_QUERY.repeat(50)]],
  ["an agent's REST API", () => agent.at.http, REST],
  ["an agent's Consul API", () => agent.at.consul, CONSUL],
  ["an agent's proxy", () => agent.at.proxy, PROXY],
])('%s frees the socket of a request that is cancelled at any moment', async (_, at, requests) => {
  const { host, port } = parseHostPort(at())!;
  const accepted: [request: string, socket: WeakRef<Socket>][] = [];
  let onAccepted = (_socket: Socket): void => {};
  const onSocket = (message: unknown): void => {
    const { socket } = message as { socket: Socket };
    if (socket.localPort === port) onAccepted(socket);
  };
  subscribe('net.server.socket', onSocket);
  onTestFinished(() => void unsubscribe('net.server.socket', onSocket));
  for (const request of requests)
    for (const cancel of ['destroy', 'resetAndDestroy'] as const)
      for (const iterations of [0, 1, 2, 3, 5, 10]) {
        const client = connect(port, host).on('error', () => {});
        const name = `${request.split(' HTTP')[0]}, ${cancel} after ${iterations}`;
        const isAccepted = new Promise((resolve) => {
          onAccepted = (socket) => resolve(accepted.push([name, new WeakRef(socket)]));
        });
        await Promise.all([isAccepted, once(client, 'connect')]);
        client.write(request);
        for (let i = 0; i < iterations; i++) await yieldToIo();
        client[cancel]();
      }
  const listRetained = async () => {
    await yieldToIo();
    collectGarbage();
    return accepted.filter(([, socket]) => socket.deref() !== undefined).map(([name]) => name);
  };
  await expect.poll(listRetained, { timeout: WAIT_TIMEOUT_MS, interval: 200 }).toEqual([]);
});
