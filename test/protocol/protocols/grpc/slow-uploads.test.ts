/** Tests a member that receives a large request slowly. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { fromErrorDetail } from '../../../../src/common/rpc/error-conversion.js';
import { frameMessage, MessageReader } from '../../../../src/common/rpc/grpc-framing.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

const { Stream, Touch } = services.Sessions;
const HEADERS = { ':method': 'POST', 'content-type': 'application/grpc' };

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

function openStream() {
  const session = connect(`http://${harness.address}`);
  onTestFinished(() => session.destroy());
  const stream = session.request({ ...HEADERS, ':path': Stream.path });
  const reader = new MessageReader(2 ** 22);
  const items = [];
  stream.on('data', (chunk) => {
    for (const bytes of reader.read(chunk)) items.push(...Stream.responseDeserialize(bytes).items);
  });
  /** Resolves once the member has read the bytes. */
  const send = async (bytes) => {
    await new Promise((resolve) => stream.write(bytes, resolve));
    await new Promise((resolve) => session.ping(resolve));
  };
  const getResponse = async (id) => {
    const find = () => items.find(({ response }) => response?.id === id)?.response;
    await harness.advanceUntil(() => find() !== undefined);
    return find();
  };
  return { session, items, send, getResponse };
}

const encode = (operation) => frameMessage(Stream.requestSerialize({ operations: [operation] }));

/** Sends a create in three parts, a second apart. */
async function createSlowly(path, fields) {
  const { items, send, getResponse } = openStream();
  await send(encode({ id: 1, get: { path: '/' } }));
  await getResponse(1);
  const frame = encode({ id: 2, create: { path, data: Buffer.alloc(3_000) }, ...fields });
  for (const [start, end] of [[0, 1_000], [1_000, 2_000], [2_000]]) {
    if (start > 0) await harness.time.advance(1_000);
    await send(frame.subarray(start, end));
  }
  return { response: await getResponse(2), items };
}

test('the member reports the progress of an upload, and its end', async () => {
  const { response, items } = await createSlowly('/reported', {});
  expect(response.create.path).toBe('/reported');
  const ages = items.flatMap(({ receivingMs }) => receivingMs ?? []);
  expect(ages).toHaveLength(2);
  expect(ages[0]).toBeGreaterThanOrEqual(1_000);
  expect(ages[1]).toBeGreaterThanOrEqual(ages[0] + 1_000);
});

test('a write whose caller has given up during the upload is not applied', async () => {
  const { response } = await createSlowly('/late', { proposalTimeoutMs: 1_500 });
  expect(fromErrorDetail(response.error)).toMatchObject({
    code: 'TIMEOUT',
    outcome: 'not-applied',
  });
});

test('a write whose caller waits for the upload is applied', async () => {
  const fields = { proposalTimeoutMs: 1_500, excludesUpload: true };
  const { response } = await createSlowly('/awaited', fields);
  expect(response.create.path).toBe('/awaited');
});

test('a touch in a call of its own keeps the session alive during an upload, on any connection', async () => {
  const { send, getResponse } = openStream();
  const secret = Buffer.alloc(16, 1);
  await send(encode({ id: 1, open: { secret, timeoutMs: 2_000 } }));
  await getResponse(1);
  const frame = encode({ id: 2, seq: 1, create: { path: '/kept', data: Buffer.alloc(3_000) } });
  await send(frame.subarray(0, 1_000));
  for (let touch = 1; touch <= 5; touch++) {
    const responses = [];
    const call = harness.call(Touch, { secret, touch }).finally(() => responses.push(touch));
    await Promise.all([call, harness.advanceUntil(() => responses.length > 0)]);
    await harness.time.advance(1_000);
  }
  const otherSecret = harness.call(Touch, { secret: Buffer.alloc(16, 2), touch: 6 });
  await expect(otherSecret).rejects.toMatchObject({ detail: { code: 'NO_SESSION' } });
  await send(frame.subarray(1_000));
  expect((await getResponse(2)).create.path).toBe('/kept');
});

test('the window grows for a large request, and not before', async () => {
  const { session, send, getResponse } = openStream();
  await once(session, 'remoteSettings');
  await send(encode({ id: 1, get: { path: '/' } }));
  await getResponse(1);
  expect(session.remoteSettings.initialWindowSize).toBe(65_535);
  await send(encode({ id: 2, create: { path: '/large', data: Buffer.alloc(1_000_000) } }));
  await eventually(() => session.remoteSettings.initialWindowSize > 65_535);
});
