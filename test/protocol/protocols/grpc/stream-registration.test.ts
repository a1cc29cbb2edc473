/**
 * Tests stream-bound registrations, which last as long as their gRPC call: how they change state,
 * how they are deregistered, and the status with which the call ends.
 */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { connect as openSocket } from 'node:net';
import { Client, credentials, status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { InstanceState, RegistrationStatus } from '../../../../src/common/gen/index.js';
import { codec, services } from '../../../../src/common/rpc/service-definitions.js';
import { callOn, Harness, MessageQueue } from '../../../support/protocols/grpc/harness.js';

const { Catalog, Sessions } = services;
const DRAINING = 3;
const { REGISTERED, REPLACED } = RegistrationStatus;
const ENDPOINT = { address: '10.0.0.1', port: 1 };
/** Timeouts long enough that no instance in these tests expires from missed heartbeats. */
const LONG_TIMEOUTS = { sessionTimeoutMs: 600_000, graceMs: 600_000 };

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

const registerStream = (service: string, overrides: object = {}) =>
  harness.openServerStream(Catalog.RegisterStream, {
    service,
    ...ENDPOINT,
    ...LONG_TIMEOUTS,
    ...overrides,
  });

async function listInstances(service: string) {
  return (await harness.call(Catalog.Instances, { service })).instances;
}

async function waitForDeparture(service: string) {
  const readDeparture = async () =>
    (await harness.call(Catalog.Departures, { service })).departures[0];
  await harness.advanceUntil(async () => (await readDeparture()) !== undefined);
  return readDeparture();
}

test('a stream-bound registration is deregistered when its call is cancelled', async () => {
  const registration = registerStream('cancelled');
  await registration.next();
  registration.cancel();
  expect(await waitForDeparture('cancelled')).toMatchObject({ reason: 'closed' });
});

test('an abandoned stream with keep_on_cancel leaves the instance to the next one', async () => {
  const streams = [];
  for (const keepOnCancel of [false, true]) {
    streams.push(registerStream('moving', { keepOnCancel, graceMs: 250 }));
    await streams.at(-1)!.next();
  }
  const [before] = await listInstances('moving');
  for (const stream of streams) stream.cancel();
  // This call follows the cancellations on their connection.
  await listInstances('moving');
  await harness.time.advance(3_000);
  const next = registerStream('moving', { keepOnCancel: true });
  expect((await next.next()).instance).toMatchObject({ createRevision: before!.createRevision });
  await harness.call(Catalog.CloseRegistration, { service: 'moving', id: before!.id });
  expect(await listInstances('moving')).toEqual([]);
});

test('CloseRegistration responds once the instance and its session are gone', async () => {
  const registration = registerStream('closed', { label: 'closing' });
  const { id } = (await registration.next()).instance!;
  const other = registerStream('closed', { port: 2 });
  await other.next();
  await harness.call(Catalog.CloseRegistration, { service: 'closed', id });
  expect((await listInstances('closed')).map(({ port }) => port)).toEqual([2]);
  expect((await registration.end())?.detail?.code).toBe('DEREGISTERED');
  await harness.time.advance(5_000);
  expect(await listInstances('closed')).toHaveLength(1);
  expect(await getSessionTimeoutMs('closing')).toBeUndefined();
  expect(await waitForDeparture('closed')).toMatchObject({ id, reason: 'closed' });
  await expect(
    harness.call(Catalog.CloseRegistration, { service: 'closed', id }),
  ).rejects.toMatchObject({ code: status.NOT_FOUND });
  other.cancel();
});

test('the default ID has the host name and the worker, and falls back to the address', async () => {
  const requests = [
    { hostname: 'vm' },
    { hostname: 'vm', worker: '7' },
    { hostname: 'vm', address: '10.0.0.2' },
    { hostname: 'vm', worker: '7', id: 'own' },
  ];
  const ids = [];
  for (const request of requests) {
    const registration = registerStream('named', request);
    onTestFinished(() => registration.cancel());
    ids.push((await registration.next()).instance!.id);
  }
  expect(ids).toEqual(['vm-1', 'vm-1-7', '10.0.0.2-1', 'own']);
});

test.each([{ worker: 'a/b' }, { hostname: 'a/b' }, { address: '', routeAddress: 'vm' }])(
  'a registration with %o is rejected',
  async (request) => {
    expect((await registerStream('invalid', request).end())?.code).toBe(status.INVALID_ARGUMENT);
  },
);

test('without an address, the route address replaces the source of the call', async () => {
  const registration = registerStream('routed', { address: '', routeAddress: '10.0.0.9' });
  expect((await registration.next()).instance).toMatchObject({ address: '10.0.0.9' });
  registration.cancel();
});

/**
 * Registers over a raw HTTP/2 connection and returns the socket, so that a test can cut the
 * connection without cancelling the call.
 */
async function registerOverRawSocket(service: string, headers: object = {}, options: object = {}) {
  const [host, port] = harness.address.split(':');
  const socket = openSocket({ host: host!, port: Number(port) });
  const session = connect(`http://${harness.address}`, { createConnection: () => socket });
  session.on('error', () => {});
  const path = { ':path': Catalog.RegisterStream.path, ':method': 'POST', te: 'trailers' };
  const call = session.request({ ...path, 'content-type': 'application/grpc+proto', ...headers });
  call.on('error', () => {});
  const body = codec('RegisterStreamRequest').encode({
    service,
    ...ENDPOINT,
    ...LONG_TIMEOUTS,
    graceMs: 250,
    ...options,
  });
  const frameHeader = Buffer.alloc(5);
  frameHeader.writeUInt32BE(body.length, 1);
  call.end(Buffer.concat([frameHeader, body]));
  await once(call, 'data');
  call.resume();
  return socket;
}

test('an instance registered with RegisterStream is deregistered as "disconnected" after its grace period if the connection drops', async () => {
  const socket = await registerOverRawSocket('lost');
  socket.destroy();
  expect(await waitForDeparture('lost')).toMatchObject({ reason: 'disconnected' });
});

async function getSessionTimeoutMs(label: string) {
  const { sessions } = await harness.call(Sessions.List, {});
  return sessions.find((session) => session.label === label)?.timeoutMs;
}

test.each([
  { sessionTimeoutMs: 0, heartbeatIntervalMs: 0, expectedMs: 90_000 },
  { sessionTimeoutMs: 0, heartbeatIntervalMs: 1000, expectedMs: 10_000 },
  { sessionTimeoutMs: 0, heartbeatIntervalMs: 5000, expectedMs: 25_000 },
  { sessionTimeoutMs: 0, heartbeatIntervalMs: 60_000, expectedMs: 90_000 },
  { sessionTimeoutMs: 4000, heartbeatIntervalMs: 0, expectedMs: 4000 },
])(
  'with timeout $sessionTimeoutMs and heartbeat interval $heartbeatIntervalMs, a session outlasts a hung member by $expectedMs ms',
  async ({ expectedMs, ...options }) => {
    const label = `held-${options.sessionTimeoutMs}-${options.heartbeatIntervalMs}`;
    const registration = registerStream(label, { ...options, graceMs: 0, label });
    onTestFinished(() => registration.cancel());
    await registration.next(({ heartbeat }) => heartbeat === undefined);
    expect(await getSessionTimeoutMs(label)).toBe(expectedMs);
  },
);

test.each([
  { graceMs: 250, withinMs: 2000, reason: 'disconnected' },
  { graceMs: 0, withinMs: 12_000, reason: 'expired' },
])(
  'the long default timeout does not keep a dead client with a grace period of $graceMs ms listed',
  async ({ graceMs, withinMs, reason }) => {
    const label = `dead-${graceMs}`;
    const socket = await registerOverRawSocket(label, {}, { sessionTimeoutMs: 0, graceMs, label });
    socket.destroy();
    await expect.poll(() => getSessionTimeoutMs(label)).not.toBe(90_000);
    await harness.time.advance(withinMs);
    const { departures } = await harness.call(Catalog.Departures, { service: label });
    expect(departures).toMatchObject([{ reason }]);
  },
);

test("a stream-bound registration is deregistered when its call's deadline passes", async () => {
  const socket = await registerOverRawSocket('late', { 'grpc-timeout': '30S' });
  await harness.time.advance(30_000);
  expect(await waitForDeparture('late')).toMatchObject({ reason: 'closed' });
  socket.destroy();
});

test('setting a stream-bound registration to DRAINING updates the catalog and notifies its own call', async () => {
  const registration = registerStream('drained');
  const { instance } = await registration.next();
  const request = { service: 'drained', id: instance!.id, state: DRAINING };
  const { revision } = await harness.call(Catalog.SetState, request);
  expect(await registration.next()).toMatchObject({ state: DRAINING, revision });
  expect(await listInstances('drained')).toMatchObject([{ state: DRAINING, revision }]);
  registration.cancel();
});

test('SetState fails with NO_NODE for an unknown registration and INVALID_ARGUMENT for an unknown state', async () => {
  const unknownInstance = { service: 'drained', id: 'never', state: DRAINING };
  const missing = harness.call(Catalog.SetState, unknownInstance);
  await expect(missing).rejects.toMatchObject({ detail: { code: 'NO_NODE' } });
  const unknown = harness.call(Catalog.SetState, { ...unknownInstance, state: 9 });
  await expect(unknown).rejects.toMatchObject({ detail: { code: 'INVALID_ARGUMENT' } });
});

test('a registration stream ends with a non-retryable DEREGISTERED when an operator removes or revokes it', async () => {
  const deregistration = { service: 'ended', actor: 'ann', reason: 'broken' };
  const registration = registerStream('ended', { id: 'x' });
  await registration.next();
  await harness.call(Catalog.Deregister, { ...deregistration, id: 'x' });
  const expectedEnd = { code: status.ABORTED, detail: { code: 'DEREGISTERED', retryable: false } };
  expect(await registration.end()).toMatchObject(expectedEnd);

  const revoked = registerStream('revoked', { label: 'revoked' });
  await revoked.next();
  const { sessions } = await harness.call(Sessions.List, {});
  const { session } = sessions.find(({ label }) => label === 'revoked')!;
  await harness.call(Sessions.Revoke, { session, actor: 'ann', reason: 'stuck' });
  expect(await revoked.end()).toMatchObject(expectedEnd);
});

test("an operator's forced deregistration ends the registration stream and blocks that instance ID from registering again", async () => {
  const registration = registerStream('barred', { id: 'x' });
  await registration.next();
  const override = { service: 'barred', id: 'x', actor: 'ann', reason: 'broken' };
  await harness.call(Catalog.SetOverride, { ...override, action: 'block' });
  expect(await registration.end()).toMatchObject({ detail: { code: 'DEREGISTERED' } });
  const denied = { code: status.PERMISSION_DENIED, detail: { code: 'DENIED' } };
  expect(await registerStream('barred', { id: 'x' }).end()).toMatchObject(denied);
});

test('a registration stream reports the instance that took over its id, and returns when that has left', async () => {
  const registration = registerStream('replaced', { id: 'x' });
  await registration.next();
  const other = registerStream('replaced', { id: 'x', port: 2, takeover: true });
  expect(await registration.next()).toMatchObject({ status: REPLACED, instance: { port: 2 } });
  await other.next();
  await harness.call(Catalog.Deregister, { service: 'replaced', id: 'x' });
  expect(await registration.next(({ status }) => status === REGISTERED)).toMatchObject({
    instance: { id: 'x', port: 1 },
  });
  registration.cancel();
});

test('a stream that is reopened with if_free waits for a successor at the same address and port', async () => {
  const successor = registerStream('reopened', { id: 'x', weight: 2 });
  await successor.next();
  const { revision } = harness.member.service;
  const registration = registerStream('reopened', { id: 'x', weight: 1, ifFree: true });
  // The first attempt opens a session and registers.
  await harness.advanceUntil(async () => harness.member.service.revision >= revision + 2);
  expect(await listInstances('reopened')).toMatchObject([{ weight: 2 }]);
  successor.cancel();
  expect(await registration.next()).toMatchObject({ status: REGISTERED, instance: { weight: 1 } });
  registration.cancel();
});

test('the updates of a replaced stream do not change its successor', async () => {
  const instance = { service: 'twice', id: 'x' };
  const registration = registerStream('twice', instance);
  await registration.next();
  const ownConnection = { 'grpc.use_local_subchannel_pool': 1 };
  const other = new Client(harness.address, credentials.createInsecure(), ownConnection);
  onTestFinished(() => other.close());
  const { path, requestSerialize, responseDeserialize } = Catalog.RegisterStream;
  const request = { ...instance, ...ENDPOINT, ...LONG_TIMEOUTS };
  const call = other.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request);
  const successor = new MessageQueue(call as never);
  await Promise.all([successor.next(), registration.next()]);
  const drain = { ...instance, state: DRAINING };
  await expect(harness.call(Catalog.SetState, drain)).rejects.toMatchObject({
    code: status.UNAVAILABLE,
  });
  expect(await listInstances('twice')).toMatchObject([{ state: InstanceState.UP }]);
  await callOn(other, Catalog.SetState, drain);
  registration.cancel();
  successor.cancel();
});

test('a generated instance id that is in use gets a suffix, but an explicit one fails with ID_IN_USE', async () => {
  const other = { service: 'named', id: '10.0.0.1-1', address: '10.0.0.2', port: 1 };
  await harness.call(Catalog.Register, { ...other, static: true });
  const registration = registerStream('named');
  expect((await registration.next()).instance).toMatchObject({ id: '10.0.0.1-1-2', ...ENDPOINT });
  const conflicting = registerStream('named', { id: '10.0.0.1-1' });
  expect(await conflicting.end()).toMatchObject({ detail: { code: 'ID_IN_USE' } });
  registration.cancel();
});

test('a stream-bound registration whose session expires registers again with its latest check results', async () => {
  const { service } = harness.member;
  const attach = service.attach.bind(service);
  // The session of the first attempt gets no heartbeats.
  const spy = vi.spyOn(service, 'attach').mockImplementationOnce((options, sink) => {
    const attachment = attach(options, sink);
    const submit = attachment.submit.bind(attachment);
    attachment.submit = (requests) => submit(requests.filter(({ type }) => type !== 'touch'));
    return attachment;
  });
  onTestFinished(() => spy.mockRestore());
  const checks = ['db', 'disk'].map((id) => ({ id, status: 'passing' }));
  const timeouts = { sessionTimeoutMs: 10_000, graceMs: 0 };
  const registration = registerStream('checked', { id: 'x', checks, ...timeouts });
  onTestFinished(() => registration.cancel());
  const { incarnation } = (await registration.next()).instance!;
  const failing = { id: 'db', status: 'critical', output: 'unreachable' };
  await harness.call(Catalog.ReportCheck, { service: 'checked', id: 'x', check: failing });
  expect(await waitForDeparture('checked')).toMatchObject({ reason: 'expired' });
  await harness.advanceUntil(async () =>
    (await listInstances('checked')).some((instance) => instance.incarnation !== incarnation),
  );
  expect(await listInstances('checked')).toMatchObject([
    { state: InstanceState.DOWN, checks: [failing, checks[1]] },
  ]);
});

test.each([1, 2])(
  'a stream-bound registration whose session has expired waits for a successor at port %i',
  async (port) => {
    const name = `succeeded-${port}`;
    const { service } = harness.member;
    const attach = service.attach.bind(service);
    const heldAttempts: (() => void)[] = [];
    let attempts = 0;
    // The first attempt sends no heartbeats, and the second waits for the successor.
    const spy = vi.spyOn(service, 'attach').mockImplementation((options, sink) => {
      const attachment = attach(options, sink);
      const submit = attachment.submit.bind(attachment);
      attachment.submit = (requests) => {
        if (requests[0]?.type === 'openSession' && ++attempts === 2)
          return void heldAttempts.push(() => submit(requests));
        submit(requests.filter(({ type }) => type !== 'touch' || attempts > 1));
      };
      return attachment;
    });
    onTestFinished(() => spy.mockRestore());
    const timeouts = { sessionTimeoutMs: 10_000, graceMs: 0 };
    const registration = registerStream(name, { id: 'x', weight: 1, ...timeouts });
    onTestFinished(() => registration.cancel());
    await registration.next();
    await harness.advanceUntil(async () => heldAttempts.length > 0);
    expect(await registration.next()).toMatchObject({ instance: { suspect: true } });
    const successor = registerStream(name, { id: 'x', weight: 2, port });
    await successor.next();
    heldAttempts[0]!();
    expect(await registration.next()).toMatchObject({ status: REPLACED, instance: { weight: 2 } });
    successor.cancel();
    await harness.advanceUntil(async () => (await listInstances(name))[0]?.weight === 1);
  },
);
