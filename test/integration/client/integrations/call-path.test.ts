/** Tests streams, slow readers and missing instances, for each way of calling a service. */
import { once } from 'node:events';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import * as grpc from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { installResolver } from '../../../../src/client/integrations/grpc/index.js';
import { listen, serveHttp, startProxyFixture } from '../../../support/agent/proxy.js';
import { connect } from '../../../support/client/connect.js';
import { until } from '../../../support/fault-injection/drill.js';
import { createHttpCallers } from '../../../support/integrations/callers.js';
import { createCaller, startServer } from '../../../support/integrations/grpc/support.js';
import { freePorts } from '../../../support/network/ports.js';

function recordResults(view) {
  const results = [];
  view.watchCalls(({ result }) => results.push(result));
  return () => until(() => results.shift(), 'a result');
}

/** Serves a gRPC stream of as many messages as the request names, which never ends. */
async function startGrpcStreams(fixture, fields = {}) {
  const server = new grpc.Server();
  onTestFinished(() => server.forceShutdown());
  const handle = (call) => {
    for (let i = 0; i < Number(call.request); i++) call.write('x');
  };
  server.register('/test/Watch', handle, Buffer.from, String, 'serverStream');
  const port = await new Promise((resolve) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_, it) =>
      resolve(it),
    ),
  );
  await fixture.register('web', port);
  await fixture.client.admin.setService('web', { fields });
  const views = [];
  installResolver(fixture.client, { grpc, onView: (view) => views.push(view) });
  const client = new grpc.Client('rollcall:///web', grpc.credentials.createInsecure());
  onTestFinished(() => client.close());
  await new Promise((resolve) => client.waitForReady(Number.POSITIVE_INFINITY, resolve));
  const open = (count, options = {}) =>
    client
      .makeServerStreamRequest('/test/Watch', Buffer.from, String, String(count), options)
      .on('error', () => {});
  return { view: views[0], open };
}

test.each(['limits.maxRequests', 'limits.maxServiceRequests'])(
  '%s counts a request only until its response headers',
  async (limit) => {
    const fixture = await startProxyFixture();
    let hangingCount = 0;
    const port = await serveHttp(({ url }, response) =>
      url === '/hang' ? hangingCount++ : response.write('x'),
    );
    await fixture.register('web', port);
    await fixture.client.admin.setService('web', { fields: { [limit]: '2' } });
    const { view, callers } = await createHttpCallers(fixture);
    const streams = [];
    for (const send of Object.values(callers))
      for (let i = 0; i < 3; i++) streams.push(await send('/events'));
    expect(streams.filter(({ status }) => status !== 200)).toEqual([]);
    for (let i = 0; i < 3; i++)
      await new Promise((resolve, reject) =>
        view.run(({ url }) => fetch(url).then((it) => resolve(it) ?? it.text())).catch(reject),
      );
    // The policy still sees the streams. Three calls of `run` have returned theirs.
    expect(view.describe().instances[0].active).toBe(streams.length);
    for (let i = 0; i < 2; i++) callers.createFetch('/hang').catch(() => {});
    await until(() => hangingCount === 2, 'two requests without a response');
    expect(() => view.acquire()).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
  },
);

test('a gRPC stream counts toward the limits only until its response headers', async () => {
  const { open } = await startGrpcStreams(await startProxyFixture(), { 'limits.maxRequests': '2' });
  for (let i = 0; i < 3; i++) await once(open(1), 'metadata');
  for (let i = 0; i < 2; i++) open(0);
  await expect(once(open(1), 'metadata')).rejects.toMatchObject({ code: grpc.status.UNAVAILABLE });
});

test.each(['createFetch', 'fetch with a dispatcher', 'agent'])(
  '%s: a timeout counts against an instance only if the caller was waiting for it',
  async (kind) => {
    const fixture = await startProxyFixture();
    const port = await serveHttp(({ url }, response) => {
      if (url !== '/noHeaders') response.write(Buffer.alloc(/large/i.test(url) ? 2e7 : 1));
    });
    await fixture.register('web', port);
    const { view, callers } = await createHttpCallers(fixture);
    const nextResult = recordResults(view);
    const expected = {
      noHeaders: 'error',
      hangingBody: 'error',
      hangingLargeBody: 'error',
      unreadLargeBody: 'ok',
      slowlyReadLargeBody: 'ok',
      // A dispatcher cannot tell whether the caller is waiting for more of a small body.
      ...(!kind.endsWith('dispatcher') && { unreadStream: 'ok' }),
    };
    const actual = {};
    for (const name of Object.keys(expected)) {
      const isSlow = name.startsWith('slowly');
      const controller = new AbortController();
      const sent = callers[kind](`/${name}`, controller.signal);
      const read = async () => {
        let [bytes, sleeps] = [0, 0];
        for await (const chunk of (await sent).read()) {
          bytes += chunk.length;
          if (isSlow) await sleep(50);
          // A slow reader goes on until it has used most of the time, also on a busy machine.
          const hasSleptMost = ++sleeps >= 3 && 50 * sleeps > 0.6 * (performance.now() - startMs);
          if (isSlow ? hasSleptMost : name === 'hangingBody' || bytes === 2e7) onRead();
        }
      };
      let onRead = () => {};
      const startMs = performance.now();
      if (!name.startsWith('unread')) read().catch(() => {});
      if (isSlow || name.startsWith('hanging')) await new Promise((resolve) => (onRead = resolve));
      else if (name !== 'noHeaders') await sent;
      if (!isSlow) await sleep(100 + performance.now() - startMs);
      controller.abort(new DOMException('timed out', 'TimeoutError'));
      actual[name] = await nextResult();
    }
    expect(actual).toEqual(expected);
  },
);

test('a server that gives up on a caller that does not read has not failed', async () => {
  const fixture = await startProxyFixture();
  const responses = [];
  const port = await serveHttp((_, response) => {
    responses.push(response);
    response.write(Buffer.alloc(3e7));
  });
  await fixture.register('web', port);
  const { view, callers } = await createHttpCallers(fixture);
  const nextResult = recordResults(view);
  const kinds = ['createFetch', 'dispatcher', 'agent', 'proxy'];
  const unread = await Promise.all(kinds.map((kind) => callers[kind]('/')));
  await sleep(1_500);
  await fixture.time.advance(1_500);
  for (const { socket } of responses) socket.resetAndDestroy();
  for (const { read } of unread) await (async () => text(read()))().catch(() => {});
  for (const _ of kinds) expect(await nextResult()).toBe('ok');
});

test('the deadline of a gRPC stream counts against an instance only if the caller reads', async () => {
  const { view, open } = await startGrpcStreams(await startProxyFixture());
  const nextResult = recordResults(view);
  open(100, { deadline: Date.now() + 1_000 }).resume();
  open(100, { deadline: Date.now() + 1_200 });
  open(100, { deadline: Date.now() + 1_200 }).read();
  for (const expected of ['error', 'ok', 'ok']) expect(await nextResult()).toBe(expected);
});

test('each call that finds no instance is reported as failed, and the service is down', async () => {
  const fixture = await startProxyFixture();
  await (await fixture.register('web', 1)).close();
  const { view, callers } = await createHttpCallers(fixture);
  await until(() => view.state === 'CONFIRMED_EMPTY', 'an empty list');
  installResolver(fixture.context.client, { grpc });
  const grpcCaller = createCaller(grpc, 'rollcall:///web');
  onTestFinished(() => grpcCaller[Symbol.dispose]());
  const calls = [
    ...Object.values(callers),
    () => grpcCaller.fetchServerName(),
    () => view.acquire(),
  ];
  for (const call of calls)
    for (let i = 0; i < 10; i++) await (async () => call('/'))().catch(() => {});
  // Neither of these is a call that has failed for lack of an instance.
  expect(() => view.pick()).toThrow();
  expect(() => view.acquire({ attempt: 2 })).toThrow();
  expect(await fixture.client.services()).toMatchObject([{ reason: 'empty' }]);
  await fixture.context.client.close();
  await expect
    .poll(async () => (await fixture.client.traffic('web')).services)
    .toMatchObject([{ requests: 80, failures: 80 }]);
  await expect.poll(() => fixture.client.services()).toMatchObject([{ reason: 'none_up' }]);
});

/** Connects a client through a relay that can withhold all bytes, like a frozen process. */
async function connectThroughRelay({ cluster }) {
  const [host, port] = cluster.endpoints[0].split(':');
  let held: [net.Socket, Buffer][] | undefined;
  const relay = net.createServer((client) => {
    const member = net.connect(Number(port), host).on('error', () => {});
    client.on('close', () => member.destroy()).pipe(member);
    member.on('data', (data) => (held ? held.push([client, data]) : client.write(data)));
  });
  const client = connect(`127.0.0.1:${await listen(relay)}`, { tls: false, learnMembers: false });
  const thaw = () => {
    for (const [socket, data] of held ?? []) socket.write(data);
    held = undefined;
  };
  onTestFinished(() => thaw() ?? client.close());
  return { client, freeze: () => (held = []), thaw };
}

test('calls that would fail on an overdue list wait briefly for the current one', async () => {
  const fixture = await startProxyFixture();
  const { client, freeze, thaw } = await connectThroughRelay(fixture);
  Object.assign(fixture.context, { client });
  // There are more dead instances than attempts, and a new server takes the ID of one.
  const old = [];
  for (const [i, port] of (await freePorts(12)).entries())
    old.push(await fixture.register('web', port, { id: `web-${i}` }));
  old.push(await fixture.register('rpc', (await freePorts(1))[0]));
  const { view, callers } = await createHttpCallers(fixture);
  const empty = await client.discover('new').ready({ min: 0 });
  const neverDeployed = await client.discover('none').ready({ min: 0 });
  installResolver(client, { grpc });
  const grpcCaller = createCaller(grpc, 'rollcall:///rpc');
  onTestFinished(() => grpcCaller[Symbol.dispose]());
  await expect(grpcCaller.fetchServerName()).rejects.toThrow('No connection established');

  freeze();
  for (const registration of old) await registration.close();
  const port = await serveHttp((_, response) => response.end());
  await fixture.register('web', port, { id: 'web-0' });
  await fixture.register('new', port);
  const grpcServer = await startServer('new');
  onTestFinished(() => grpcServer.crash());
  await fixture.register('rpc', grpcServer.port);
  await until(() => view.state === 'STALE', 'an overdue list');

  // The wait ends, and later calls fail at once.
  const callNone = () => neverDeployed.run(async () => {}).catch(({ code }) => code);
  expect(await callNone()).toBe('NO_INSTANCE');
  expect(await Promise.race([callNone(), sleep(0)])).toBe('NO_INSTANCE');

  const results = Promise.all([
    ...Object.values(callers).map(async (send) => (await send('/')).status),
    empty.run(async ({ url }) => (await fetch(url)).status),
    grpcCaller.fetchServerName(),
  ]);
  setTimeout(thaw, 300);
  expect(await results).toEqual([...Array(7).fill(200), 'new']);
});
