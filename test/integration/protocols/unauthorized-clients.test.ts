/**
 * Tests that an unauthorized client that can reach a port cannot take connection slots, memory or
 * time from other clients, and learns no names. Uses real members that enforce RBAC, with floods of
 * connections and calls next to legitimate clients.
 */

import { once } from 'node:events';
import { type ClientHttp2Stream, connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { Client, credentials, status } from '@grpc/grpc-js';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { HTTP_CONNECTIONS_MAX } from '../../../src/protocols/http/limits.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { mentioning } from '../../support/assertions/errors.js';
import { createProtocolContext } from '../../support/protocols/fake-member.js';
import { callOn, eventually, Harness } from '../../support/protocols/grpc/harness.js';

const bearerHeaders = (token: string) => ({ authorization: `Bearer ${token}` });

let harness: Harness;
let ownerHeaders: Record<string, string>;

async function start(options: { readonly maxConnections?: number } = {}): Promise<void> {
  harness = await Harness.start(options);
  onTestFinished(() => harness.stop());
  await eventually(() => harness.member.service.clusterVersion >= 8);
  ownerHeaders = bearerHeaders((await harness.readDataFile('owner.token')).trim());
}

const setRule = (rule: object) =>
  harness.call(services.Access.SetRule, { rule, allowUnauthenticatedPeers: true }, ownerHeaders);

async function enforce(): Promise<void> {
  await setRule({ kind: 'holder', name: 'cert:ann', roles: ['admin'] });
  await setRule({ kind: 'mode', mode: 'enforce' });
}

function dial(address: string): Socket {
  const [host, port] = address.split(':');
  const socket = connect(Number(port), host).on('error', () => {});
  onTestFinished(() => void socket.destroy());
  return socket.resume();
}

function createClient(): Client {
  const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_retries': 0 };
  const client = new Client(harness.address, credentials.createInsecure(), options);
  onTestFinished(() => client.close());
  return client;
}

/** Sends the given number of gRPC reflection requests on a connection that reads no responses. */
function sendUnreadReflectionRequests(count: number): ClientHttp2Stream {
  const session = connectHttp2(`http://${harness.address}`);
  onTestFinished(() => session.destroy());
  session.on('error', () => {});
  const stream = session.request({
    ':method': 'POST',
    ':path': '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  stream.on('error', () => {});
  // file_by_filename = "rollcall/v1/catalog.proto"
  const name = Buffer.from('rollcall/v1/catalog.proto');
  const request = Buffer.concat([Buffer.of(0, 0, 0, 0, name.length + 2, 0x1a, name.length), name]);
  stream.write(Buffer.concat(Array.from({ length: count }, () => request)));
  return stream;
}

describe('the client port', () => {
  test('a client port full of idle connections still accepts new callers and keeps active connections', async () => {
    await start({ maxConnections: 20 });
    await harness.call(services.Cluster.Status, {});
    const flood = Array.from({ length: 60 }, () => dial(harness.address));
    await Promise.all(flood.map((socket) => once(socket, 'connect')));
    const { connections } = harness.member.service;
    await eventually(() => connections.opened > 60);
    for (let i = 0; i < 3; i++) await callOn(createClient(), services.Cluster.Status, {});
    expect(connections.current).toBeLessThanOrEqual(20);
    const { opened } = connections;
    await harness.call(services.Cluster.Status, {});
    expect(connections.opened).toBe(opened);
  });

  test('a client without a role cannot open a watch, a subscription or a session stream', async () => {
    await start();
    await enforce();
    for (const [method, request] of [
      [services.Tree.Watch, { path: '/' }],
      [services.Catalog.Subscribe, { service: 'web' }],
    ] as const) {
      const stream = harness.openServerStream(
        method as typeof services.Tree.Watch,
        request as object,
      );
      expect(await stream.end()).toMatchObject({ code: status.PERMISSION_DENIED });
    }
    const sessionStream = harness.stream();
    expect(await sessionStream.items.end()).toMatchObject({ code: status.PERMISSION_DENIED });
  });

  test('unauthorized clients that hold large unfinished requests open get RESOURCE_EXHAUSTED, while an authorized client can still send a large request', async () => {
    await start();
    await enforce();
    const rejectedStatuses: unknown[] = [];
    // Each of these connections sends less unfinished request data than an authorized client would
    // be allowed, so only the smaller limit for unauthorized clients can reject it.
    for (let i = 0; i < 2; i++) {
      const session = connectHttp2(`http://${harness.address}`, { maxSessionMemory: 1_000 });
      onTestFinished(() => session.destroy());
      session.on('error', () => {});
      for (let calls = 0; calls < 40; calls++) {
        const call = session.request({
          ':method': 'POST',
          ':path': services.Tree.Set.path,
          'content-type': 'application/grpc',
          te: 'trailers',
        });
        call.on('error', () => {}).resume();
        call.on('response', (responseHeaders) =>
          rejectedStatuses.push(responseHeaders['grpc-status']),
        );
        // Send a large request except for its last bytes.
        call.write(Buffer.concat([Buffer.of(0, 0, 0x17, 0, 0), Buffer.alloc(0x160000)]));
      }
    }
    await eventually(() => rejectedStatuses.length > 30);
    expect(new Set(rejectedStatuses)).toEqual(new Set([String(status.RESOURCE_EXHAUSTED)]));
    const data = Buffer.alloc(1_000_000);
    await harness.call(services.Tree.Create, { path: '/long', data }, ownerHeaders);
  });

  test('20,000 reflection requests whose responses are never read use bounded memory', async () => {
    await start();
    const rssBefore = process.memoryUsage().rss;
    sendUnreadReflectionRequests(20_000);
    await harness.call(services.Cluster.Status, {});
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    expect(process.memoryUsage().rss - rssBefore).toBeLessThan(100 * 1024 * 1024);
  });

  test('the limit on unread gRPC reflection responses is still enforced after earlier clients disconnect without reading theirs', async () => {
    await start();
    const { connections } = harness.member.service;
    await harness.call(services.Cluster.Status, {});
    for (let i = 0; i < 5; i++) {
      const { session } = sendUnreadReflectionRequests(100);
      await eventually(() => connections.current === 2);
      await harness.call(services.Cluster.Status, {});
      session!.destroy();
      await eventually(() => connections.current === 1);
    }
    const stream = sendUnreadReflectionRequests(400);
    await eventually(() => connections.current === 2);
    await harness.call(services.Cluster.Status, {});
    const trailers = once(stream, 'trailers');
    stream.end().resume();
    expect((await trailers)[0]).toMatchObject({ 'grpc-status': `${status.RESOURCE_EXHAUSTED}` });
  });
});

describe('the metrics and health port', () => {
  let address: string;
  beforeEach(() => start());

  async function startListener(isMetricsOpen = false): Promise<void> {
    const { service, metrics } = harness.member;
    const listener = await startHttpServer(
      createProtocolContext(service, { metrics, registry: metrics.registry, isMetricsOpen }),
    );
    onTestFinished(() => listener.close(0));
    address = listener.address;
  }

  const get = (path: string, headers = {}) => fetch(`http://${address}${path}`, { headers });

  test('the health port responds to liveness probes while it is full of idle connections', async () => {
    await startListener();
    const flood = Array.from({ length: 2 * HTTP_CONNECTIONS_MAX }, () => dial(address));
    await Promise.all(flood.map((socket) => once(socket, 'connect')));
    expect((await get('/livez')).status).toBe(200);
  });

  test('/metrics requires permission to read the catalog once RBAC is enforced', async () => {
    await startListener();
    expect((await get('/metrics')).status).toBe(200);
    await enforce();
    const deniedResponse = await get('/metrics');
    expect([deniedResponse.status, deniedResponse.headers.get('www-authenticate')]).toEqual([
      401,
      'Bearer realm="rollcall_metrics"',
    ]);
    expect(await deniedResponse.text()).toEqual(mentioning('read *', 'authorization: Bearer'));
    expect((await get('/absent')).status).toBe(401);
    expect((await get('/metrics', bearerHeaders('rct_web.nonsense'))).status).toBe(401);
    await setRule({ kind: 'holder', name: 'ip:127.0.0.1', roles: ['caller'] });
    expect((await get('/metrics')).status).toBe(200);
    for (const path of ['/livez', '/readyz']) expect((await get(path)).status).toBe(200);
  });

  test('the metrics port ignores X-Forwarded-For and similar headers for authorization', async () => {
    await startListener();
    await enforce();
    await setRule({ kind: 'holder', name: 'ip:10.0.0.9', roles: ['admin'] });
    const forgedHeaders = {
      'x-forwarded-for': '10.0.0.9',
      forwarded: 'for=10.0.0.9',
      'x-real-ip': '10.0.0.9',
    };
    expect((await get('/metrics', forgedHeaders)).status).toBe(401);
  });

  test('/metrics needs no credentials when the operator has made metrics public', async () => {
    await startListener(true);
    await enforce();
    expect((await get('/metrics')).status).toBe(200);
  });
});
