/**
 * Replays, in real time, the requests that Kratos 3.0.0, go-zero 1.11.0 and Armeria 1.35.0 sent to
 * Consul 1.7.3 with their default settings. The frameworks' Consul modules are not run here.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, type TestContext, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { KvClient } from '../../support/protocols/consul/kv.js';

const TEST_TIMEOUT_MS = 120_000;
/** Longer than the 20 s TTL of Kratos and go-zero. */
const LIFETIME_MS = 24_000;
const ADDRESS = '127.0.0.1';

let consul: KvClient;
let closeCluster: () => Promise<void>;

beforeAll(async () => {
  const cluster = await ProcessCluster.start({
    members: 1,
    consul: true,
    flags: ['--consul-checks', '127.0.0.0/8'],
    onEnd: (close) => {
      closeCluster = close;
    },
  });
  consul = new KvClient(`${ADDRESS}:${cluster.members[0]!.consulPort}`);
}, TEST_TIMEOUT_MS);
afterAll(() => closeCluster());

async function send(method: string, path: string, body?: object) {
  const response = await consul.send(method, `/v1/${path}`, body && JSON.stringify(body));
  if (response.status !== 200)
    throw new Error(`${method} ${path} returned ${response.status}: ${response.bytes}`);
  return response.body;
}

const listPassing = (name: string) => send('GET', `health/service/${name}?passing=1`);
const untilPassing = (name: string) =>
  until(async () => (await listPassing(name)).length === 1, `${name} is passing`);

/** Starts the target of a check. Like Armeria's health check service, it accepts HEAD. */
async function startTarget(context: TestContext): Promise<number> {
  const server = createServer(({ method }, response) => {
    response.writeHead(method === 'HEAD' ? 200 : 405).end();
  });
  await once(server.listen(0, ADDRESS), 'listening');
  context.onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Sends heartbeats for longer than the TTL, and expects the instance to be passing throughout. */
async function expectToOutliveTtl(
  { expect }: TestContext,
  name: string,
  heartbeat: { readonly checkId: string; readonly intervalMs: number },
): Promise<void> {
  const startedAt = performance.now();
  for (let sent = 1; performance.now() - startedAt < LIFETIME_MS; await sleep(100)) {
    if (performance.now() - startedAt >= sent * heartbeat.intervalMs) {
      await send('PUT', `agent/check/update/${heartbeat.checkId}`, { Status: 'passing' });
      sent++;
    }
    expect(await listPassing(name)).toHaveLength(1);
  }
}

test.concurrent(
  'Kratos registers a TCP and a TTL check, its caller gets the gRPC endpoint, and it deregisters',
  async (context) => {
    const port = await startTarget(context);
    const id = '2675c1f4-015d-11f2-b2d1-fa3571454e51';
    const checkId = `service:${id}`;
    const grpc = { Address: `grpc://${ADDRESS}:${port}`, Port: port };
    const expiry = { DeregisterCriticalServiceAfter: '600s' };
    await send('PUT', 'agent/service/register', {
      ID: id,
      Name: 'kratos',
      Tags: ['version=v1'],
      Port: port,
      Address: ADDRESS,
      TaggedAddresses: { grpc },
      Check: null,
      Checks: [
        { Interval: '10s', Timeout: '5s', TCP: `${ADDRESS}:${port}`, ...expiry },
        { CheckID: checkId, TTL: '20s', ...expiry },
      ],
    });
    await send('PUT', `agent/check/update/${checkId}`, { Status: 'passing', Output: 'pass' });
    await untilPassing('kratos');

    context
      .expect(await send('GET', 'health/service/kratos?passing=1&wait=55000ms'))
      .toMatchObject([{ Service: { ID: id, Tags: ['version=v1'], TaggedAddresses: { grpc } } }]);
    await expectToOutliveTtl(context, 'kratos', { checkId, intervalMs: 10_000 });

    await send('PUT', `agent/service/deregister/${id}`);
    context.expect(await send('GET', 'health/service/kratos')).toEqual([]);
  },
  TEST_TIMEOUT_MS,
);

test.concurrent(
  'go-zero registers its check twice, is still listed after its TTL, and deregisters',
  async (context) => {
    const id = `add.rpc-${ADDRESS}-8080`;
    const check = { TTL: '20s', Status: 'passing', DeregisterCriticalServiceAfter: '60s' };
    await send('PUT', 'agent/service/register', {
      ID: id,
      Name: 'add.rpc',
      Tags: ['tag', 'rpc'],
      Port: 8080,
      Address: ADDRESS,
      Meta: { Protocol: 'grpc' },
      Check: null,
      Checks: [{ CheckID: id, ...check }],
    });
    await send('PUT', 'agent/check/register', { ID: id, Name: 'add.rpc', ServiceID: id, ...check });

    // go-zero waits 19 s, which leaves too little margin on a busy machine.
    await expectToOutliveTtl(context, 'add.rpc', { checkId: id, intervalMs: 15_000 });
    const query = 'health/service/add.rpc?near=_agent&wait=14000ms';
    context
      .expect(await send('GET', query))
      .toMatchObject([{ Service: { Address: ADDRESS, Port: 8080 } }]);

    await send('PUT', `agent/service/deregister/${id}`);
    context.expect(await send('GET', query)).toEqual([]);
  },
  TEST_TIMEOUT_MS,
);

test.concurrent(
  'Armeria registers a HEAD check that passes, is listed in the catalog, and deregisters',
  async (context) => {
    const port = await startTarget(context);
    const id = 'armeria.582e02e64bd86cae';
    await send('PUT', 'agent/service/register', {
      ID: id,
      Name: 'armeria',
      Address: ADDRESS,
      Port: port,
      Check: {
        Interval: '10000ms',
        GRPCUseTLS: false,
        HTTP: `http://${ADDRESS}:${port}/health`,
        Method: 'HEAD',
        Timeout: '10s',
        OutputMaxSize: 4096,
        TLSSkipVerify: false,
      },
      Tags: [],
    });
    await untilPassing('armeria');
    context
      .expect(await send('GET', 'catalog/service/armeria'))
      .toMatchObject([{ ServiceAddress: ADDRESS, ServicePort: port }]);

    await send('PUT', `agent/service/deregister/${id}`);
    context.expect(await send('GET', 'catalog/service/armeria')).toEqual([]);
  },
  TEST_TIMEOUT_MS,
);
