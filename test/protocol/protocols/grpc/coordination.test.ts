/** Tests the streams on which a plain gRPC client holds locks and takes part in groups. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import {
  HoldKind,
  type HoldRequest,
  type KeyToken,
  type ParticipateRequest,
} from '../../../../src/common/gen/index.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { connect } from '../../../support/client/connect.js';
import { eventually, Harness, openDuplexStream } from '../../../support/protocols/grpc/harness.js';

const { Hold, Participate } = services.Coordination;

let harness: Harness;
let sdk: Client;
let pathCount = 0;
beforeAll(async () => {
  harness = await Harness.start();
  sdk = connect(harness.address, { learnMembers: false });
});
afterAll(async () => {
  await sdk.close();
  await harness.stop();
});

const createPath = () => `/coordination/p${pathCount++}`;
const createLease = (timeoutMs = 600_000) => ({ secret: randomBytes(16), renewal: 1, timeoutMs });
const listKeys = (orders: readonly KeyToken[] = []) => orders.map(({ key }) => key).sort();
const getCode = async (stream: { end(): Promise<{ detail?: { code: string } } | undefined> }) =>
  (await stream.end())?.detail?.code;

function hold(path: string, request: Outgoing<HoldRequest> = {}) {
  const stream = openDuplexStream(harness.client, Hold, { path, lease: createLease(), ...request });
  onTestFinished(() => stream.cancel());
  return stream;
}

function participate(path: string, keys: string[], request: Outgoing<ParticipateRequest> = {}) {
  const first = { path, lease: createLease(), keys: { offer: { keys } }, ...request };
  const stream = openDuplexStream(harness.client, Participate, first);
  onTestFinished(() => stream.cancel());
  const nextOrders = async (kind: 'start' | 'stop' | 'lost') =>
    (await stream.next((it) => (it.keys?.[kind].length ?? 0) > 0)).keys![kind];
  return Object.assign(stream, { nextOrders });
}

describe('Hold', () => {
  test('takes turns with the SDK in one queue, with increasing tokens', async () => {
    const path = createPath();
    const first = hold(path, { lease: { ...createLease(), label: 'python' } });
    const held = await first.next();
    expect(held).toMatchObject({ isHolding: true, lease: { renewal: 1, durationMs: 570_000 } });
    expect(String((await sdk.get(held.node))!.data)).toBe('python');
    const acquiring = sdk.lock(path).acquire();
    await expect.poll(async () => (await sdk.list(path)).nodes, { interval: 5 }).toHaveLength(2);
    const last = hold(path);
    expect((await last.next()).isHolding).toBe(false);
    first.send({ lease: { leave: true } });
    expect(await first.end()).toBeUndefined();
    const lock = await acquiring;
    expect([lock.fencingToken > held.fencingToken, last.received]).toEqual([true, []]);
    await lock.release();
    expect((await last.next(({ isHolding }) => isHolding)).fencingToken).toBeGreaterThan(
      lock.fencingToken,
    );
  });

  test('a semaphore admits its limit, and the SDK sees the leader of an election', async () => {
    const path = createPath();
    const permits = [];
    for (let i = 0; i < 3; i++) {
      permits.push(hold(path, { kind: HoldKind.SEMAPHORE, limit: 2 }));
      expect((await permits[i]!.next()).isHolding).toBe(i < 2);
    }
    permits[1]!.send({ lease: { leave: true } });
    expect((await permits[2]!.next()).isHolding).toBe(true);
    const election = createPath();
    await hold(election, { kind: HoldKind.ELECTION, value: Buffer.from('10.0.0.7') }).next();
    expect(String((await sdk.election(election).leader())?.value)).toBe('10.0.0.7');
  });

  test('a new stream with the same secret keeps the place, and can give it up at once', async () => {
    const [path, lease] = [createPath(), createLease()];
    const old = hold(path, { lease });
    const { fencingToken } = await old.next();
    const waiter = hold(path);
    await waiter.next();
    const again = hold(path, { lease: { ...lease, renewal: 7 } });
    expect(await again.next()).toMatchObject({
      isHolding: true,
      fencingToken,
      lease: { renewal: 7 },
    });
    expect(await getCode(old)).toBe('UNAVAILABLE');
    again.halfClose();
    expect([await getCode(again), waiter.received]).toEqual(['ABORTED', []]);
    const leaving = hold(path, { lease: { ...lease, leave: true } });
    leaving.halfClose();
    expect(await leaving.end()).toBeUndefined();
    expect((await waiter.next()).isHolding).toBe(true);
  });

  test('only renewals keep the place, and it outlasts the last lease', async () => {
    const path = createPath();
    const holder = hold(path, { lease: createLease(2_000) });
    await holder.next();
    const waiter = hold(path);
    await waiter.next();
    await harness.time.advance(1_500);
    const sentAtMs = harness.time.nowMs();
    holder.send({ lease: { renewal: 2 } });
    await harness.advanceUntil(() => holder.received.length > 0);
    const { lease } = await holder.next();
    expect(lease).toEqual({ renewal: 2, durationMs: 1_900 });
    await harness.advanceUntil(() => waiter.received.length > 0);
    expect(harness.time.nowMs()).toBeGreaterThan(sentAtMs + lease!.durationMs);
    expect([await getCode(holder), waiter.received[0]!.isHolding]).toEqual([
      'SESSION_EXPIRED',
      true,
    ]);
  });

  test('a stream ends if its node is deleted, or its secret is that of another place', async () => {
    const [path, lease] = [createPath(), createLease()];
    await hold(path, { lease }).next();
    expect(await getCode(hold(createPath(), { lease }))).toBe('NO_NODE');
    const waiter = hold(path);
    await sdk.delete((await waiter.next()).node);
    expect(await getCode(waiter)).toBe('NO_NODE');
  });

  test("a waiter behind Curator's contender takes a name for which Curator does not wait", async () => {
    const path = createPath();
    const first = hold(path);
    await first.next();
    await using session = await sdk.session();
    await session.create(`${path}/_c_0-lock-`, '', { sequential: true });
    const waiter = hold(path);
    expect((await waiter.next()).node).toBe(`${path}/lock-0000000001__lock__0000000003`);
    first.send({ lease: { leave: true } });
    await first.end();
    expect(waiter.received).toEqual([]);
    await session.close();
    expect((await waiter.next()).isHolding).toBe(true);
  });

  test('heartbeats arrive before the lease, and carry none', async () => {
    const stream = hold(createPath(), { heartbeatIntervalMs: 60_000 });
    expect(await stream.next()).toMatchObject({ heartbeat: {}, lease: undefined });
    expect((await stream.next()).clusterEpoch).toMatch(/./);
  });

  test.each<Outgoing<HoldRequest>>([
    { path: '/' },
    { path: 'relative' },
    { lease: undefined },
    { lease: { secret: Buffer.alloc(16) } },
    { lease: { secret: Buffer.alloc(3), renewal: 1 } },
    { lease: { ...createLease(), timeoutMs: 1 } },
    { kind: HoldKind.SEMAPHORE },
    { kind: HoldKind.SEMAPHORE, limit: 1_001 },
    { limit: 2 },
    { kind: 9 },
    { sequential: true },
    { kind: HoldKind.NODE, path: '/' },
    { kind: HoldKind.NODE, path: '/a/' },
    { kind: HoldKind.NODE, limit: 2 },
    { heartbeatIntervalMs: 1 },
  ])('an invalid first message is rejected (%#)', async (request) => {
    expect(await getCode(hold(createPath(), request))).toBe('INVALID_ARGUMENT');
  });
});

describe('Hold of a plain node', () => {
  const kind = HoldKind.NODE;

  test('the node has persistent parents, excludes a second owner, and ends with its place', async () => {
    const parent = createPath();
    const path = `${parent}/a`;
    const owner = hold(path, { kind });
    expect(await owner.next()).toMatchObject({ node: path, isHolding: true });
    expect(await sdk.get(path)).toMatchObject({ stat: { kind: 'ephemeral', dataLength: 0 } });
    expect((await sdk.get(parent))!.stat.kind).toBe('persistent');
    expect(await getCode(hold(path, { kind }))).toBe('NODE_EXISTS');
    await sdk.set(path, 'changed');
    owner.send({ lease: { leave: true } });
    expect(await owner.end()).toBeUndefined();
    expect(await sdk.get(path)).toBeUndefined();
  });

  test.each(['w-', ''])('sequential nodes named "%s…" wait for nothing', async (name) => {
    const [parent, lease] = [createPath(), createLease()];
    const request = { kind, sequential: true, value: Buffer.from('me') };
    await hold(`${parent}/${name}`, request).next();
    const second = await hold(`${parent}/${name}`, { ...request, lease }).next();
    expect(second).toMatchObject({ node: `${parent}/${name}0000000001`, isHolding: true });
    expect(String((await sdk.get(second.node))!.data)).toBe('me');
    const { node, fencingToken } = await hold(`${parent}/${name}`, { ...request, lease }).next();
    expect([node, fencingToken]).toEqual([second.node, second.fencingToken]);
  });

  test('the stream ends if the node is replaced at one revision', async () => {
    const path = createPath();
    const owner = hold(path, { kind });
    await owner.next();
    await using session = await sdk.session();
    await session.transact((t) => t.delete(path).createEphemeral(path));
    expect(await getCode(owner)).toBe('NO_NODE');
  });
});

describe('Participate', () => {
  test('a key moves to a worker of the SDK only after its stop is confirmed', async () => {
    const [path, keys] = [createPath(), ['a/b', 'ü']];
    const plain = participate(path, keys);
    expect(await plain.next()).toMatchObject({
      participant: 'participant-seq-0000000000',
      lease: { renewal: 1 },
      keys: { isComplete: true },
    });
    expect(listKeys(await plain.nextOrders('start'))).toEqual(keys);
    const started: KeyToken[] = [];
    await using group = sdk.group(path);
    void group.share(keys, ({ key, fencingToken }) => started.push({ key, fencingToken }));
    const [{ key, fencingToken }] = (await plain.nextOrders('stop')) as [KeyToken];
    plain.send({ keys: { stopped: [{ key, fencingToken: fencingToken + 1 }], sequence: 1 } });
    await plain.next((it) => it.keys?.applied === 1);
    expect(started).toEqual([]);
    plain.send({ keys: { stopped: [{ key, fencingToken }] } });
    await eventually(() => started.length === 1);
    expect([started[0]!.key, started[0]!.fencingToken > fencingToken]).toEqual([key, true]);
    plain.send({ lease: { leave: true } });
    await eventually(() => started.length === 2);
  });

  test('a disconnected participant keeps its keys, gets no others, and finds them again', async () => {
    const [path, lease] = [createPath(), createLease()];
    const first = participate(path, ['a', 'b'], { lease });
    const owned = await first.nextOrders('start');
    first.cancel();
    const listOffers = async () =>
      (await sdk.list(path, { recursive: true })).nodes.filter((node) =>
        /shares\/\w+\/./.test(node.path),
      );
    await expect.poll(listOffers, { interval: 5 }).toEqual([]);
    const other = participate(path, ['a', 'b', 'c', 'd']);
    expect(listKeys(await other.nextOrders('start'))).toEqual(['c', 'd']);
    const again = participate(path, ['a', 'c', 'd'], { lease });
    const { isComplete, start, stop } = (await again.next()).keys!;
    expect([isComplete, listKeys(start), listKeys(stop)]).toEqual([true, ['a'], ['b']]);
    expect([...start, ...stop]).toEqual(expect.arrayContaining([...owned]));
  });

  test('the writes for a silent participant do not keep its session alive', async () => {
    const path = createPath();
    const leaver = participate(path, ['a']);
    await leaver.nextOrders('start');
    const silent = participate(path, ['a'], { lease: createLease(4_000) });
    await silent.next();
    const startMs = harness.time.nowMs();
    await harness.time.advance(1_500);
    leaver.send({ lease: { leave: true } });
    await silent.nextOrders('start');
    await harness.advanceUntil(() => silent.failure !== undefined);
    expect(harness.time.nowMs() - startMs).toBeLessThan(5_400);
  });

  test('a deleted key is lost, and is offered again with a new token once that is confirmed', async () => {
    const path = createPath();
    const plain = participate(path, ['a']);
    const [started] = await plain.nextOrders('start');
    await sdk.delete(`${path}/keys/a`);
    const stopped = await plain.nextOrders('lost');
    plain.send({ keys: { stopped } });
    const [restarted] = await plain.nextOrders('start');
    expect([stopped, restarted!.fencingToken > started!.fencingToken]).toEqual([[started], true]);
  });

  test('stuck and failing keys are recorded until they are released', async () => {
    const path = createPath();
    const plain = participate(path, ['a', 'b']);
    await plain.nextOrders('start');
    const failing = { keys: [{ key: 'b', error: 'x'.repeat(300) }] };
    plain.send({ keys: { offer: { keys: ['b'] }, failing } });
    const stopped = await plain.nextOrders('stop');
    const read = async () =>
      String((await sdk.get(`${path}/problems/participant-seq-0000000000`))?.data);
    await harness.time.advance(10_000);
    await harness.advanceUntil(async () => (await read()).includes('["a"]'));
    expect(JSON.parse(await read()).failing).toEqual([{ key: 'b', error: `${'x'.repeat(253)}…` }]);
    plain.send({ keys: { stopped, failing: {} } });
    await harness.advanceUntil(async () => (await read()) === 'undefined');
  });

  test('a stuck key stays recorded while a new stream of its participant times it again', async () => {
    const path = createPath();
    const lease = createLease();
    const first = participate(path, ['a', 'b'], { lease });
    await first.nextOrders('start');
    first.send({ keys: { offer: { keys: ['b'] } } });
    await first.nextOrders('stop');
    const read = () => sdk.get(`${path}/problems/participant-seq-0000000000`);
    await harness.time.advance(10_000);
    await harness.advanceUntil(async () => (await read()) !== undefined);
    const recorded = await read();
    const second = participate(path, ['b'], { lease: { ...lease, renewal: 2 } });
    const stopped = await second.nextOrders('stop');
    await harness.time.advance(15_000);
    expect((await read())?.stat).toEqual(recorded!.stat);
    second.send({ keys: { stopped } });
    await harness.advanceUntil(async () => (await read()) === undefined);
  });

  test.each([[['']], [['x'.repeat(256)]], [Array.from({ length: 10_001 }, (_, i) => `${i}`)]])(
    'an invalid list ends the stream (%#)',
    async (keys) => {
      expect(await getCode(participate(createPath(), keys))).toBe('INVALID_ARGUMENT');
    },
  );
});
