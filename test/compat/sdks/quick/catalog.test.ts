/** The conformance of every SDK in registering, discovering and calling instances. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { RequestListener, ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { expect } from 'vitest';
import { isAssignedToNewVersion } from '../../../../src/common/catalog/traffic-split.js';
import { freePorts } from '../../../support/network/ports.js';
import { eventually, type Fields, type Handle } from '../../../support/sdks/program.js';
import { listen, type Scenario, useSharedCluster } from '../../../support/sdks/shared-cluster.js';
import { createAuthority } from '../../../support/security/certificates.js';

const scenario = useSharedCluster();

const list = async ({ client, service }: Scenario) => (await client.instances(service)).instances;
const untilStates = (it: Scenario, states: string[]) =>
  eventually(async () => expect((await list(it)).map(({ state }) => state)).toEqual(states));

function add({ client, service }: Scenario, id: string, port: number, fields: object = {}) {
  const options = { id, static: true, signals: false, ...fields };
  return client.register(service, { address: '127.0.0.1', port }, options);
}

/** Registers a server that by default responds with its ID. */
async function addServer(it: Scenario, id: string, fields = {}, handler?: RequestListener) {
  const port = await listen(it.context, handler ?? ((_, response) => response.end(id)));
  return add(it, id, port, fields);
}

const discover = ({ program, service }: Scenario) => program.open('discover', { service });
const call = async (view: Handle, args: Fields): Promise<Fields[]> =>
  (await view.call('call', args)).responses;
const count = (responses: Fields[], id: string) => responses.filter((it) => it.body === id).length;

scenario('a server gets the default ID and address, and serves through its drain', async (it) => {
  const { program, client, service } = it;
  await client.admin.setService(service, { fields: { minDrainWaitMs: '1500' } });
  const fields = { tags: { version: '7' }, weight: 30 };
  const registration = await program.open('register', { service, ...fields });
  const { port, url } = registration.result;
  const expected = { ...fields, id: `${hostname()}-${port}`, address: '127.0.0.1', state: 'UP' };
  expect(registration.result).toMatchObject(expected);
  expect(await list(it)).toMatchObject([{ ...expected, url: `http://127.0.0.1:${port}` }]);
  const states: string[] = [];
  await using view = await client.discover(service).ready();
  view.subscribe(({ instances }) => states.push(instances[0]?.state ?? 'gone'));
  const startedMs = performance.now();
  const closing = registration.call('close');
  const isServing = () =>
    fetch(url, { headers: { connection: 'close' } }).then(
      (response) => response.text().then(() => true),
      () => false,
    );
  await eventually(async () => expect(await isServing()).toBe(false));
  expect(performance.now() - startedMs).toBeGreaterThan(1_500);
  await closing;
  await eventually(async () =>
    expect(await client.admin.departures(service)).toMatchObject([{ reason: 'closed' }]),
  );
  await eventually(() => expect(states).toContain('gone'));
  expect(states).toContain('DRAINING');
});

scenario('readiness and reported checks decide the state', async (it) => {
  const { program, service } = it;
  const checks = [{ id: 'db', status: 'passing' }];
  const registration = await program.open('register', { service, starting: true, checks });
  expect(await list(it)).toMatchObject([{ state: 'STARTING', checks }]);
  await registration.call('setReady');
  await untilStates(it, ['UP']);
  await registration.call('reportCheck', { checkId: 'db', status: 'critical', output: 'gone' });
  await untilStates(it, ['DOWN']);
  expect(await list(it)).toMatchObject([{ checks: [{ id: 'db', output: 'gone' }] }]);
  await registration.call('reportCheck', { checkId: 'db', status: 'warning' });
  await untilStates(it, ['UP']);
});

scenario('an instance is STARTING until its probe passes, and DOWN when that fails', async (it) => {
  const registration = await it.program.open('register', { service: it.service, probe: false });
  expect(await list(it)).toMatchObject([{ state: 'STARTING' }]);
  for (const passing of [true, false, true]) {
    await registration.call('setProbe', { passing });
    await untilStates(it, [passing ? 'UP' : 'DOWN']);
  }
});

scenario(
  'an ID is not stolen, is regained after a takeover, and stays deregistered',
  async (it) => {
    const { program, client, service } = it;
    const own = { service, instanceId: 'a', port: 1 };
    const holder = await client.register(service, 2, { id: 'a', signals: false });
    expect(await program.fail('register', own)).toMatchObject({ code: 'ID_IN_USE' });
    await holder.close();
    const registration = await program.open('register', own);
    const successor = await client.register(service, 3, {
      id: 'a',
      takeover: true,
      signals: false,
    });
    expect(await list(it)).toMatchObject([{ port: 3 }]);
    await successor.close();
    await eventually(async () => expect(await list(it)).toMatchObject([{ id: 'a', port: 1 }]));
    await client.deregister(service, 'a', { actor: 'ann' });
    expect(await registration.until('ended')).toMatchObject({ code: 'DEREGISTERED' });
    expect(await list(it)).toEqual([]);
  },
);

scenario('a watch delivers joins, changes and leaves in order', async (it) => {
  const { program, client, service } = it;
  await add(it, 'first', 1);
  const watch = await program.open('watchInstances', { service });
  expect(await watch.until('snapshot')).toMatchObject({ instances: [{ id: 'first', port: 1 }] });
  const expected: string[] = [];
  for (const id of ['a', 'b', 'c', 'd', 'e']) {
    await (await add(it, id, 2)).set({ weight: 0 });
    await client.deregister(service, id, { actor: 'ann' });
    expected.push(`join ${id} 100`, `change ${id} 0`, `leave ${id} 0`);
  }
  const describe = ({ event, instance }: Fields) => `${event} ${instance.id} ${instance.weight}`;
  await eventually(() =>
    expect(watch.filter('join', 'change', 'leave').map(describe)).toEqual(expected),
  );
  await watch.call('close');
});

scenario('a view starts empty, and follows the instances that match its filter', async (it) => {
  const { program, client, service } = it;
  const view = await program.open('discover', { service, tags: { color: 'red' } });
  const untilListed = (instances: object[]) =>
    eventually(async () =>
      expect(await view.call('instances')).toMatchObject({ instances, stale: false }),
    );
  await untilListed([]);
  expect(await call(view, {})).toEqual([{ error: 'NO_INSTANCE' }]);
  await addServer(it, 'blue', { tags: { color: 'blue' } });
  await addServer(it, 'red', { tags: { color: 'red' } });
  await untilListed([{ id: 'red' }]);
  expect(await call(view, {})).toEqual([{ status: 200, body: 'red' }]);
  await client.deregister(service, 'red', { actor: 'ann' });
  await untilListed([]);
});

scenario('calls follow the weights, and skip instances that are not UP', async (it) => {
  await addServer(it, 'large', { weight: 400 });
  await addServer(it, 'small');
  await addServer(it, 'draining', { state: 'DRAINING' });
  await addServer(it, 'zero', { weight: 0 });
  const responses = await call(await discover(it), { count: 300 });
  expect(count(responses, 'large') + count(responses, 'small')).toBe(300);
  // The expected count is 60, with a standard deviation of 7.
  expect(count(responses, 'small')).toBeGreaterThan(24);
  expect(count(responses, 'small')).toBeLessThan(100);
});

scenario('a call moves on only if nothing was sent, or if it is idempotent', async (it) => {
  const brokenMethods: string[] = [];
  await add(it, 'closed', (await freePorts(1))[0]!);
  await addServer(it, 'good');
  expect(count(await call(await discover(it), { method: 'POST', count: 30 }), 'good')).toBe(30);
  await it.client.deregister(it.service, 'closed', { actor: 'ann' });
  await addServer(it, 'broken', { weight: 10_000 }, ({ method, socket }) => {
    brokenMethods.push(method!);
    socket.destroy();
  });
  // Each view is new, so that it has no reason to avoid the broken server.
  const callAnew = async (method: string) => (await call(await discover(it), { method }))[0]!;
  for (const method of ['GET', 'PUT'])
    while (!brokenMethods.includes(method)) expect((await callAnew(method)).body).toBe('good');
  for (;;) {
    const response = await callAnew('POST');
    const wasBroken = brokenMethods.includes('POST');
    expect(response.error !== undefined).toBe(wasBroken);
    if (wasBroken) break;
  }
});

scenario('a 5xx is returned without a retry, and its instance is then avoided', async (it) => {
  let failures = 0;
  await addServer(it, 'good');
  await addServer(it, 'failing', {}, (_, response) => {
    failures++;
    response.writeHead(503).end('failing');
  });
  const responses = await call(await discover(it), { count: 400 });
  expect([count(responses, 'failing'), count(responses, 'good')]).toEqual([
    failures,
    400 - failures,
  ]);
  // Without a preference it would get 200, and with two independent draws about 105.
  expect(failures).toBeLessThan(155);
});

scenario('a busy instance gets fewer calls, and its drain sees the active one', async (it) => {
  const { client, service } = it;
  const slow = Promise.withResolvers<ServerResponse>();
  await addServer(it, 'busy', {}, ({ url }, response) =>
    url === '/slow' ? slow.resolve(response) : response.end('busy'),
  );
  const view = await discover(it);
  const slowCall = call(view, { path: '/slow' });
  const response = await slow.promise;
  await addServer(it, 'idle');
  await eventually(async () => expect((await view.call('instances')).instances).toHaveLength(2));
  expect(count(await call(view, { count: 300 }), 'busy')).toBeLessThan(115);
  await client.admin.drain(service, 'busy');
  const untilActive = (requests: number) =>
    eventually(async () =>
      expect(await client.countActiveRequests([{ service, id: 'busy' }], {})).toMatchObject({
        requests,
      }),
    );
  await untilActive(1);
  response.end('done');
  expect(await slowCall).toEqual([{ status: 200, body: 'done' }]);
  await untilActive(0);
});

scenario('a key has the same side in every language, and rollouts see the calls', async (it) => {
  const { program, client, service } = it;
  await addServer(it, 'old', { tags: { version: '7' } });
  await addServer(it, 'new', { tags: { version: '8' } }, ({ url }, response) =>
    response.writeHead(Number(url!.slice(1)) || 200).end('new'),
  );
  const { release } = await client.admin.setSplit(service, { version: 'version=8', weight: 30 });
  const keys = Array.from({ length: 120 }, (_, i) => `${'aé€😀'.slice(0, i % 4)}user-${i}`);
  keys.push('😀');
  const sides = keys.map((key) => (isAssignedToNewVersion(release.split!, key) ? 'new' : 'old'));
  const view = await discover(it);
  expect((await call(view, { keys })).map(({ body }) => body)).toEqual(sides);
  const unpinned = count(await call(view, { count: 200 }), 'new');
  expect(unpinned).toBeGreaterThan(27);
  expect(unpinned).toBeLessThan(95);
  const key = keys[sides.indexOf('new')];
  await call(view, { key, path: '/404', count: 2 });
  await call(view, { key, path: '/500' });
  await program.end();
  const requests = sides.filter((side) => side === 'new').length + unpinned + 3;
  await eventually(async () => {
    const { instances, reports } = await client.traffic(service);
    expect(instances.toSorted((a, b) => a.id.localeCompare(b.id))).toMatchObject([
      { id: 'new', requests, failures: 1, clientErrors: 2, medianMs: expect.any(Number) },
      { id: 'old', requests: 324 - requests, failures: 0 },
    ]);
    expect(reports).toMatchObject([{ new: { requests }, old: { requests: 324 - requests } }]);
  });
});

scenario('calls use the named port, HTTPS and the base path of an instance', async (it) => {
  const { program, service, context } = it;
  const authority = createAuthority('test');
  const directory = mkdtempSync(join(tmpdir(), 'rollcall-ca-'));
  context.onTestFinished(() => rmSync(directory, { recursive: true }));
  const ca = join(directory, 'ca.crt');
  writeFileSync(ca, authority.certificate);
  const { certificate: cert, key } = authority.issue('localhost');
  const echo: RequestListener = ({ headers, url }, response) => response.end(headers.host! + url);
  const port = await listen(context, createHttpsServer({ cert, key }, echo));
  await program.call('register', { service, port, protocol: 'https', basePath: '/shop' });
  const view = await discover(it);
  expect(await call(view, { path: '/a%2Fb?q=1', ca })).toEqual([
    { status: 200, body: `127.0.0.1:${port}/shop/a%2Fb?q=1` },
  ]);
  expect(await call(await discover(it), {})).toEqual([{ error: expect.any(String) }]);
  const ports = { admin: await listen(context, echo) };
  const named = { ...it, service: `${service}-named` };
  await program.call('register', { service: named.service, ports });
  expect(await call(await discover(named), { portName: 'admin' })).toEqual([
    { status: 200, body: `127.0.0.1:${ports.admin}/` },
  ]);
});

scenario(
  'a gRPC channel spreads its calls over the live instances, and reports them',
  async (it) => {
    const { program, client, service, context } = it;
    const calls = { a: 0, b: 0 };
    const pass = (bytes: Buffer) => bytes;
    const method = {
      path: '/grpc.health.v1.Health/Check',
      requestDeserialize: pass,
      responseSerialize: pass,
    };
    for (const id of ['a', 'b'] as const) {
      const server = new Server();
      const check = (_: unknown, respond: (error: null, bytes: Buffer) => void) => {
        calls[id]++;
        respond(null, Buffer.from([8, 1]));
      };
      server.addService({ check: method } as never, { check });
      const bind = promisify(server.bindAsync.bind(server));
      const port = await bind('127.0.0.1:0', ServerCredentials.createInsecure());
      context.onTestFinished(() => server.forceShutdown());
      await add(it, id, port, { protocol: 'grpc' });
    }
    await add(it, 'closed', (await freePorts(1))[0]!, { protocol: 'grpc' });
    // A round can end before its second connection is ready.
    let fewest = 0;
    for (let round = 0; round < 5 && fewest <= 20; round++) {
      const before = { ...calls };
      expect(await program.call('grpcCall', { service, count: 200 })).toEqual({ failures: 0 });
      fewest = Math.min(calls.a - before.a, calls.b - before.b);
    }
    expect(fewest).toBeGreaterThan(20);
    await program.end();
    await eventually(async () => {
      const { instances } = await client.traffic(service);
      expect(instances.find(({ id }) => id === 'a')).toMatchObject({ requests: calls.a });
    });
  },
  'python',
);
