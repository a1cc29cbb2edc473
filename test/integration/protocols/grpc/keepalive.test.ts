/** Tests HTTP/2 keepalive, and which kinds of connection loss start a session's grace period. */

import { once } from 'node:events';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { Worker } from 'node:worker_threads';
import { Client, credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { NodeKind } from '../../../../src/common/gen/index.js';
import { frameMessage } from '../../../../src/common/rpc/grpc-framing.js';
import { codec, services } from '../../../../src/common/rpc/service-definitions.js';
import { stallAtPing } from '../../../support/fault-injection/stall-at-ping.js';
import { FaultProxy } from '../../../support/fault-injection/tcp-proxy.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
let proxy: FaultProxy;
beforeAll(async () => {
  harness = await Harness.start({ keepalive: { everyMs: 200, timeoutMs: 200 } });
  proxy = await FaultProxy.start({ target: harness.address });
});
afterAll(async () => {
  await proxy.close();
  await harness.stop();
});

/** Opens a session with a grace period and an ephemeral node, through the proxy. */
async function connect(path: string) {
  const client = new Client(proxy.address, credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
  });
  const stream = harness.stream(client);
  const secret = Buffer.from(path.padEnd(16));
  stream.send({ operations: [{ id: 1, open: { secret, timeoutMs: 10_000, graceMs: 250 } }] });
  await stream.response(1);
  stream.send({
    operations: [
      { id: 2, seq: 1, create: { path, kind: NodeKind.EPHEMERAL } },
      { id: 3, watch: { path } },
    ],
  });
  await stream.response(2);
  return client;
}

const exists = async (path: string) =>
  (await harness.call(services.Tree.Get, { path })).node !== undefined;

it('a connection that misses keepalive pings is dropped without starting the session’s grace period', async () => {
  const client = await connect('/silent');
  expect(harness.member.service.status().watches).toBe(1);
  proxy.blackhole();
  await eventually(() => harness.member.service.status().watches === 0);
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  expect(await exists('/silent')).toBe(true);
  client.close();
  proxy.heal();
});

it('the session of a RegisterStream gets the usual timeout once its client misses keepalive pings', async () => {
  const session = connectHttp2(`http://${proxy.address}`).on('error', () => {});
  onTestFinished(() => {
    session.destroy();
    proxy.heal();
  });
  const { path, requestSerialize } = services.Catalog.RegisterStream;
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' };
  const call = session.request(headers).on('error', () => {});
  call.end(frameMessage(requestSerialize({ service: 'unplugged', port: 1, label: 'unplugged' })));
  await once(call, 'data');
  const getTimeoutMs = async () =>
    (await harness.call(services.Sessions.List, {})).sessions.find(
      ({ label }) => label === 'unplugged',
    )?.timeoutMs;
  expect(await getTimeoutMs()).toBe(90_000);
  proxy.blackhole();
  await expect.poll(getTimeoutMs, { timeout: 10_000 }).toBe(10_000);
});

it('a connection keeps its open call after a GOAWAY, until it misses keepalive pings', async () => {
  const session = connectHttp2(`http://${proxy.address}`).on('error', () => {});
  onTestFinished(() => {
    session.destroy();
    proxy.heal();
  });
  const { path, requestSerialize } = services.Sessions.Stream;
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' };
  const call = session.request(headers).on('error', () => {});
  call.write(frameMessage(requestSerialize({ operations: [{ id: 1, watch: { path: '/a' } }] })));
  call.resume();
  await eventually(() => harness.member.service.status().watches === 1);
  session.close();
  // The member asks for a second acknowledgement only after it has received the first.
  let settingsCount = 0;
  session.on('remoteSettings', () => settingsCount++);
  await eventually(() => settingsCount >= 3 || call.closed);
  expect(call.closed).toBe(false);
  proxy.blackhole();
  await eventually(() => harness.member.service.status().watches === 0);
});

it('a member whose own event loop stalls does not drop idle connections for a missed ping', async () => {
  const idleClientSource = `
    const { parentPort, workerData } = require('node:worker_threads');
    const session = require('node:http2').connect(workerData);
    session.on('error', () => {}).on('close', () => parentPort.postMessage('closed'));
    session.on('connect', () => parentPort.postMessage(session.socket.localPort));
  `;
  const workerData = `http://${harness.address}`;
  const client = new Worker(idleClientSource, { eval: true, workerData });
  onTestFinished(async () => void (await client.terminate()));
  const [port] = await once(client, 'message');
  const messages: string[] = [];
  client.on('message', (text: string) => messages.push(text));
  await stallAtPing(harness.address, 600, port);
  await new Promise((resolve) => setTimeout(resolve, 100));
  expect(messages).toEqual([]);
});

it('closing a connection starts the session’s grace period', async () => {
  const client = await connect('/closed');
  proxy.closeConnections();
  while (await exists('/closed'));
  client.close();
});

it('a client that ends its streams without an error starts the grace period of each of its sessions', async () => {
  const session = connectHttp2(`http://${harness.address}`);
  session.on('error', () => {});
  for (const id of ['a', 'b', 'c']) {
    const call = session.request({
      ':path': '/rollcall.v1.Catalog/RegisterStream',
      ':method': 'POST',
      'content-type': 'application/grpc+proto',
      te: 'trailers',
    });
    call.on('error', () => {});
    call.resume();
    const request = { service: 'g', id, port: 1, sessionTimeoutMs: 60_000, graceMs: 250 };
    const body = codec('RegisterStreamRequest').encode(request);
    const head = Buffer.alloc(5);
    head.writeUInt32BE(body.length, 1);
    call.end(Buffer.concat([head, body]));
  }
  // Count only instances that are not flagged as suspect. When three instances are lost at once,
  // the cluster keeps them listed, flagged as possibly still alive.
  const countLiveInstances = async () => {
    const { instances } = await harness.call(services.Catalog.Instances, { service: 'g' });
    return instances.filter(({ suspect }) => !suspect).length;
  };
  while ((await countLiveInstances()) < 3);
  session.destroy();
  while ((await countLiveInstances()) > 0);
});

it('the member sends keepalive pings only on idle connections', async () => {
  const countPings = async (sendTraffic: (session: ClientHttp2Session) => void) => {
    const session = connectHttp2(`http://${harness.address}`);
    let count = 0;
    session.on('ping', () => count++);
    const trafficTimer = setInterval(() => sendTraffic(session), 20);
    await new Promise((resolve) => setTimeout(resolve, 700));
    clearInterval(trafficTimer);
    session.destroy();
    return count;
  };
  const [idlePings, activePings] = await Promise.all([
    countPings(() => {}),
    countPings((session) => void session.ping(() => {})),
  ]);
  expect(idlePings).toBeGreaterThan(1);
  expect(activePings).toBe(0);
});

it('a connection without calls is pinged less often than one with an open call', async () => {
  const pingOrder: string[] = [];
  const openConnection = async (name: string, path: string, body: Buffer) => {
    const session = connectHttp2(`http://${harness.address}`);
    onTestFinished(() => session.destroy());
    session.on('ping', () => pingOrder.push(name));
    const headers = { ':path': path, ':method': 'POST', 'content-type': 'application/grpc+proto' };
    const call = session.request(headers).on('error', () => {});
    call.end(frameMessage(body));
    await once(call, 'data');
  };
  await openConnection(
    'watching',
    services.Tree.Watch.path,
    codec('WatchRequest').encode({ path: '/' }),
  );
  await openConnection('spare', services.Cluster.Status.path, Buffer.alloc(0));
  pingOrder.length = 0;
  await eventually(() => pingOrder.includes('spare'));
  expect(pingOrder.indexOf('spare')).toBeGreaterThanOrEqual(2);
});
