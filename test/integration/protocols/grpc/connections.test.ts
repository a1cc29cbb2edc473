/**
 * Tests that client connections are counted, and that connections beyond the limit are rejected
 * with an error that gives the reason.
 */
import { connect, type Socket } from 'node:net';
import { Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { afterEach, expect, test } from 'vitest';
import { codec, ERROR_TRAILER, services } from '../../../../src/common/rpc/service-definitions.js';
import { CONNECTIONS_REFUSED_AT_ONCE_MAX } from '../../../../src/protocols/grpc-common/limits.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function start(maxConnections: number): Promise<Harness> {
  const harness = await Harness.start({ maxConnections });
  cleanups.push(() => harness.stop());
  return harness;
}

/** Creates a client with its own connection. */
function createClient(harness: Harness): Client {
  const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_retries': 0 };
  const client = new Client(harness.address, credentials.createInsecure(), options);
  cleanups.push(() => client.close());
  return client;
}

function requestStatus(client: Client): Promise<ServiceError | undefined> {
  const { path, requestSerialize, responseDeserialize } = services.Cluster.Status;
  return new Promise((resolve) => {
    const deadline = { deadline: Date.now() + WAIT_TIMEOUT_MS };
    client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      {},
      new Metadata(),
      deadline,
      (error) => resolve(error ?? undefined),
    );
  });
}

const getConnectionStats = ({ member }: Harness) => member.service.connections;

test('a connection beyond the limit gets OVERLOADED with a retry delay, and existing connections keep working', async () => {
  const harness = await start(2);
  const [first, second, third] = [
    createClient(harness),
    createClient(harness),
    createClient(harness),
  ];
  expect(await requestStatus(first)).toBeUndefined();
  expect(await requestStatus(second)).toBeUndefined();
  const error = await requestStatus(third);
  expect(error?.code).toBe(status.RESOURCE_EXHAUSTED);
  const [bytes] = error!.metadata.get(ERROR_TRAILER);
  const detail = codec('ErrorDetail').decode(bytes as Buffer);
  expect(detail).toMatchObject({ code: 'OVERLOADED', retryAfterMs: 250 });
  expect(await requestStatus(first)).toBeUndefined();
  expect(getConnectionStats(harness)).toMatchObject({ current: 2, limit: 2, opened: 2 });
  expect(getConnectionStats(harness).refused).toBeGreaterThan(0);
  expect(harness.member.service.status().connections).toBe(2);
});

test('a new connection is accepted once a connection slot is freed', async () => {
  const harness = await start(1);
  const first = createClient(harness);
  expect(await requestStatus(first)).toBeUndefined();
  first.close();
  await eventually(() => getConnectionStats(harness).current === 0);
  expect(await requestStatus(createClient(harness))).toBeUndefined();
  expect(getConnectionStats(harness).opened).toBe(2);
});

test('connection traffic counters keep their totals after the connections close', async () => {
  const harness = await start(5);
  const client = createClient(harness);
  await requestStatus(client);
  const trafficWhileOpen = getConnectionStats(harness).traffic();
  expect(trafficWhileOpen.received).toBeGreaterThan(50);
  expect(trafficWhileOpen.sent).toBeGreaterThan(50);
  client.close();
  await eventually(() => getConnectionStats(harness).current === 0);
  const trafficAfterClose = getConnectionStats(harness).traffic();
  expect(trafficAfterClose.received).toBeGreaterThanOrEqual(trafficWhileOpen.received);
  expect(trafficAfterClose.sent).toBeGreaterThanOrEqual(trafficWhileOpen.sent);
});

test('a flood of idle connections beyond the limit is closed promptly without affecting other clients', async () => {
  const harness = await start(1);
  const client = createClient(harness);
  await requestStatus(client);
  const port = Number(harness.address.split(':')[1]);
  const count = 3 * CONNECTIONS_REFUSED_AT_ONCE_MAX;
  const sockets = Array.from({ length: count }, () => connect(port, '127.0.0.1'));
  cleanups.push(() => sockets.forEach((socket) => void socket.destroy()));
  let openCount = count;
  for (const socket of sockets) onSocketClose(socket, () => openCount--);
  await eventually(() => openCount <= CONNECTIONS_REFUSED_AT_ONCE_MAX);
  await eventually(() => openCount === 0);
  expect(await requestStatus(client)).toBeUndefined();
  expect(getConnectionStats(harness)).toMatchObject({ current: 1, opened: 1, refused: count });
});

function onSocketClose(socket: Socket, onClose: () => void): void {
  socket.on('error', () => {});
  socket.on('data', () => {});
  socket.once('close', onClose);
}
