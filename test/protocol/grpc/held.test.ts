/**
 * Tests stream-bound registrations, which last as long as their gRPC call: how they change state,
 * how they are deregistered, and the status with which the call ends.
 */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { connect as openSocket } from 'node:net';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { codec, services } from '../../../src/rpc/definitions.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const { Catalog, Sessions } = services;
const DRAINING = 3;
const REPLACED = 2;
const PLACE = { address: '10.0.0.1', port: 1 };
/** Timeouts long enough that no instance in these tests expires from missed heartbeats. */
const LASTING = { sessionTimeoutMs: 600_000, graceMs: 600_000 };

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

const hold = (service: string, more: object = {}) =>
  harness.openServerStream(Catalog.RegisterStream, { service, ...PLACE, ...LASTING, ...more });

async function instancesOf(service: string) {
  return (await harness.call(Catalog.Instances, { service })).instances;
}

async function departure(service: string) {
  const look = async () => (await harness.call(Catalog.Departures, { service })).departures[0];
  await harness.advanceUntil(async () => (await look()) !== undefined);
  return look();
}

test('a stream-bound registration is deregistered when its call is cancelled', async () => {
  const held = hold('cancelled');
  await held.next();
  held.cancel();
  expect(await departure('cancelled')).toMatchObject({ reason: 'closed' });
});

/**
 * Registers over a raw HTTP/2 connection and returns the socket, so that a test can cut the
 * connection without cancelling the call.
 */
async function holdRaw(service: string, headers: object = {}) {
  const [host, port] = harness.address.split(':');
  const socket = openSocket({ host: host!, port: Number(port) });
  const session = connect(`http://${harness.address}`, { createConnection: () => socket });
  session.on('error', () => {});
  const path = { ':path': Catalog.RegisterStream.path, ':method': 'POST', te: 'trailers' };
  const call = session.request({ ...path, 'content-type': 'application/grpc+proto', ...headers });
  call.on('error', () => {});
  const body = codec('RegisterStreamRequest').encode({
    service,
    ...PLACE,
    ...LASTING,
    graceMs: 250,
  });
  const head = Buffer.alloc(5);
  head.writeUInt32BE(body.length, 1);
  call.end(Buffer.concat([head, body]));
  await once(call, 'data');
  call.resume();
  return socket;
}

test('a stream-bound registration departs as "disconnected" after its grace period if the connection drops', async () => {
  const socket = await holdRaw('lost');
  socket.destroy();
  expect(await departure('lost')).toMatchObject({ reason: 'disconnected' });
});

test("a stream-bound registration is deregistered when its call's deadline passes", async () => {
  const socket = await holdRaw('late', { 'grpc-timeout': '30S' });
  await harness.time.advance(30_000);
  expect(await departure('late')).toMatchObject({ reason: 'closed' });
  socket.destroy();
});

test('setting a stream-bound registration to DRAINING updates the catalog and notifies its own call', async () => {
  const held = hold('drained');
  const { instance } = await held.next();
  const asked = { service: 'drained', id: instance!.id, state: DRAINING };
  const { revision } = await harness.call(Catalog.SetState, asked);
  expect(await held.next()).toMatchObject({ state: DRAINING, revision });
  expect(await instancesOf('drained')).toMatchObject([{ state: DRAINING, revision }]);
  held.cancel();
});

test('SetState fails with NO_NODE for an unknown registration and INVALID_ARGUMENT for an unknown state', async () => {
  const elsewhere = { service: 'drained', id: 'never', state: DRAINING };
  const missing = harness.call(Catalog.SetState, elsewhere);
  await expect(missing).rejects.toMatchObject({ detail: { code: 'NO_NODE' } });
  const unknown = harness.call(Catalog.SetState, { ...elsewhere, state: 9 });
  await expect(unknown).rejects.toMatchObject({ detail: { code: 'INVALID_ARGUMENT' } });
});

test('a registration stream ends with a non-retryable DEREGISTERED when an operator removes or revokes it', async () => {
  const act = { service: 'ended', actor: 'ann', reason: 'broken' };
  const held = hold('ended', { id: 'x' });
  await held.next();
  await harness.call(Catalog.Deregister, { ...act, id: 'x' });
  const ended = { code: status.ABORTED, detail: { code: 'DEREGISTERED', retryable: false } };
  expect(await held.end()).toMatchObject(ended);

  const revoked = hold('revoked', { label: 'revoked' });
  await revoked.next();
  const { sessions } = await harness.call(Sessions.List, {});
  const { session } = sessions.find(({ label }) => label === 'revoked')!;
  await harness.call(Sessions.Revoke, { session, actor: 'ann', reason: 'stuck' });
  expect(await revoked.end()).toMatchObject(ended);
});

test('a deregister override ends a registration stream and denies registering that id again', async () => {
  const held = hold('barred', { id: 'x' });
  await held.next();
  const order = { service: 'barred', id: 'x', actor: 'ann', reason: 'broken' };
  await harness.call(Catalog.SetOverride, { ...order, action: 'deregister' });
  expect(await held.end()).toMatchObject({ detail: { code: 'DEREGISTERED' } });
  const denied = { code: status.PERMISSION_DENIED, detail: { code: 'DENIED' } };
  expect(await hold('barred', { id: 'x' }).end()).toMatchObject(denied);
});

test('a registration stream reports the instance that took over its id, then ends with a final REPLACED', async () => {
  const held = hold('replaced', { id: 'x' });
  await held.next();
  const other = hold('replaced', { id: 'x', port: 2, takeover: true });
  expect(await held.next()).toMatchObject({ status: REPLACED, instance: { port: 2 } });
  const ended = { code: status.ABORTED, detail: { code: 'REPLACED', retryable: false } };
  expect(await held.end()).toMatchObject(ended);
  other.cancel();
});

test('a generated instance id that is in use gets a suffix, but an explicit one fails with ID_IN_USE', async () => {
  const other = { service: 'named', id: '10.0.0.1-1', address: '10.0.0.2', port: 1 };
  await harness.call(Catalog.Register, { ...other, static: true });
  const held = hold('named');
  expect((await held.next()).instance).toMatchObject({ id: '10.0.0.1-1-2', ...PLACE });
  const refused = hold('named', { id: '10.0.0.1-1' });
  expect(await refused.end()).toMatchObject({ detail: { code: 'ID_IN_USE' } });
  held.cancel();
});
