/** Tests the heartbeats that a client can ask for on every long stream of the public API. */
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Heartbeat } from '../../../../src/common/gen/index.js';
import type { Method } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

const { Tree, Catalog } = services;
const HEARTBEAT = { heartbeat: { nextMessageBytes: 0 } };

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

interface Response {
  readonly heartbeat?: Heartbeat | undefined;
  readonly clusterEpoch?: string;
}

function open(method: object, request: object) {
  const stream = harness.openServerStream(method as Method<object, Response>, request);
  onTestFinished(() => stream.cancel());
  return stream;
}

const register = (service: string, options: object) =>
  open(Catalog.RegisterStream, { service, address: '10.0.0.1', port: 1, ...options });

const STREAMS = Object.values(services)
  .flatMap((methods) => Object.values(methods) as Method<object, Response>[])
  .filter(({ requestStream, responseStream }) => responseStream && !requestStream);

describe.each(STREAMS)('$path', (method) => {
  test('starts with a heartbeat if the request asks for heartbeats', async () => {
    expect(await open(method, { heartbeatIntervalMs: 1000 }).next()).toMatchObject(HEARTBEAT);
  });

  test('rejects an interval below the minimum', async () => {
    expect(await open(method, { heartbeatIntervalMs: 249 }).end()).toMatchObject({
      code: status.INVALID_ARGUMENT,
      details: expect.stringContaining('heartbeat_interval_ms is 249'),
    });
  });
});

test('an idle stream has a heartbeat in every interval, and none unless it asked', async () => {
  const [asking, silent] = [register('a', { heartbeatIntervalMs: 1000 }), register('b', {})];
  const first = await asking.next(({ heartbeat }) => heartbeat === undefined);
  expect(first.clusterEpoch).toMatch(/./);
  await silent.next();
  for (let i = 0; i < 3; i++) {
    await harness.time.advance(1100);
    await harness.call(Tree.Get, { path: '/' });
    expect(asking.received.splice(0)).toContainEqual(expect.objectContaining(HEARTBEAT));
  }
  expect(silent.received).toEqual([]);
});

test('a heartbeat announces the size of a large message', async () => {
  await harness.call(Tree.Create, { path: '/large', data: Buffer.alloc(100_000) });
  const request = { path: '/large', snapshot: true, heartbeatIntervalMs: 60_000 };
  const watch = harness.openServerStream(Tree.Watch, request);
  onTestFinished(() => watch.cancel());
  expect(await watch.next()).toMatchObject(HEARTBEAT);
  const { nextMessageBytes } = (await watch.next()).heartbeat!;
  expect((await watch.next()).snapshot?.nodes[0]?.node?.data).toHaveLength(100_000);
  expect(nextMessageBytes).toBeGreaterThan(100_000);
  expect(nextMessageBytes).toBeLessThan(100_500);
});

test('heartbeats do not queue up for a client that has stopped reading', async () => {
  await harness.call(Tree.Create, { path: '/unread' });
  const watch = harness.openServerStream(Tree.Watch, { path: '/unread', heartbeatIntervalMs: 250 });
  onTestFinished(() => watch.cancel());
  await watch.next(({ bookmark }) => bookmark !== undefined);
  watch.pause();
  // The client's library buffers sixteen messages before it stops reading.
  for (let i = 0; i < 20; i++)
    await harness.call(Tree.Set, { path: '/unread', data: Buffer.alloc(100_000) });
  await harness.time.advance(5000);
  const { revision } = await harness.call(Tree.Set, { path: '/unread' });
  watch.resume();
  await eventually(() => watch.received.some(({ events }) => events?.revision === revision));
  const periodic = watch.received.filter(({ heartbeat }) => heartbeat?.nextMessageBytes === 0);
  expect(periodic.length).toBeLessThan(10);
});
