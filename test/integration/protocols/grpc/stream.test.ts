/** Tests the bidirectional gRPC session stream against a real member. */

import { Client, credentials, status } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { FailureOutcome, NodeKind, WatchScope } from '../../../../src/common/gen/index.js';
import { codec, services } from '../../../../src/common/rpc/service-definitions.js';
import { FIRST_REGISTRATION_AGE_MS_MAX } from '../../../../src/server/state/limits.js';
import {
  eventually,
  Harness,
  type SessionStream,
} from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

let secretCount = 0;
const newSecret = () => Buffer.alloc(16, ++secretCount);

async function openSession(stream: SessionStream, graceMs = 0, secret = newSecret()) {
  stream.send({ operations: [{ id: 1, open: { secret, timeoutMs: 60_000, graceMs } }] });
  return (await stream.response(1)).open!;
}

describe('a session stream', () => {
  it('a session stream responds to a batch in the order of its operations', async () => {
    const stream = harness.stream();
    await openSession(stream);
    const set = (id: number, seq: number) => ({ id, seq, set: { path: '/s1' } });
    stream.send({
      operations: [
        { id: 10, seq: 1, create: { path: '/s1' } },
        set(11, 2),
        { id: 12, get: { path: '/s1' } },
        set(13, 3),
      ],
    });
    const responses = [];
    for (let i = 0; i < 4; i++) {
      const item = await stream.items.next((message) => message.response !== undefined);
      responses.push(item.response!);
    }
    expect(responses.map(({ id }) => id)).toEqual([10, 11, 12, 13]);
    expect(responses[2]?.get?.node?.stat?.version).toBe(1);
    stream.end();
    await stream.items.end();
  });

  it('a session stream delivers a watch event before any response that reflects it', async () => {
    const stream = harness.stream();
    await openSession(stream);
    stream.send({ operations: [{ id: 2, watch: { path: '/s2', scope: WatchScope.SUBTREE } }] });
    await stream.response(2);
    const operations = [
      { id: 3, seq: 1, create: { path: '/s2', kind: NodeKind.EPHEMERAL, data: Buffer.from('x') } },
      { id: 4, get: { path: '/s2' } },
    ];
    stream.send({ operations });
    const seen: string[] = [];
    while (!seen.includes('read')) {
      const item = await stream.items.next();
      if (item.watch !== undefined) {
        expect(item.watch.id).toBe(2);
        const [event] = item.watch.response!.events!.events;
        expect(event?.node).toMatchObject({ path: '/s2', stat: { version: 0 } });
        expect(event?.cause).toBe('client');
        seen.push('event');
      }
      if (item.response?.id === 4) seen.push('read');
    }
    expect(seen).toEqual(['event', 'read']);
    stream.end();
  });

  it('a request resent on a new stream gets its original result, and the old stream gets MOVED', async () => {
    const secret = newSecret();
    const first = harness.stream();
    const { session } = await openSession(first, 0, secret);
    const create = { seq: 1, create: { path: '/s3-', sequential: true } };
    first.send({ operations: [{ id: 5, ...create }] });
    const created = (await first.response(5)).create!;
    const second = harness.stream();
    second.send({ operations: [{ id: 6, attach: { session, secret } }] });
    const attached = (await second.response(6)).open!;
    expect(attached.lastSeq).toBe(1);
    second.send({ operations: [{ id: 7, ...create }] });
    expect((await second.response(7)).create).toEqual(created);
    first.send({ operations: [{ id: 8, seq: 2, set: { path: created.path } }] });
    const movedError = (await first.response(8)).error!;
    expect(movedError.code).toBe('MOVED');
    expect(movedError.outcome).toBe(FailureOutcome.NOT_APPLIED);
    const { node } = await harness.call(services.Tree.Get, { path: created.path });
    expect(node?.stat?.version).toBe(0);
    first.end();
    second.end();
  });

  it('an invalid operation gets an error and consumes its seq, and the session stream continues', async () => {
    const stream = harness.stream();
    await openSession(stream);
    stream.send({
      operations: [
        { id: 21, seq: 1, create: { path: 'bad' } },
        { id: 22, seq: 2, create: { path: '/s4' } },
        { id: 23 },
        { id: 24, get: { path: '/s4', consistency: 9 } },
      ],
    });
    expect((await stream.response(23)).error?.code).toBe('INVALID_ARGUMENT');
    expect((await stream.response(24)).error?.code).toBe('INVALID_ARGUMENT');
    expect((await stream.response(21)).error?.code).toBe('INVALID_ARGUMENT');
    expect((await stream.response(22)).create?.path).toBe('/s4');
    stream.end();
  });

  it('a session stream rejects an operation whose id is already in flight', async () => {
    const stream = harness.stream();
    await openSession(stream);
    const operation = { id: 30, get: { path: '/' } };
    stream.send({ operations: [operation, operation] });
    expect((await stream.response(30)).error?.code).toBe('PROTOCOL');
    expect((await stream.response(30)).get).toBeDefined();
    stream.end();
  });

  it('an undecodable frame ends its own session stream, but no other', async () => {
    const healthyStream = harness.stream();
    const brokenStream = harness.stream();
    brokenStream.send(Buffer.from([0x0a, 0xff, 0xff]));
    const end = await brokenStream.items.end();
    expect(end?.code).toBe(status.INVALID_ARGUMENT);
    expect(end?.detail?.code).toBe('PROTOCOL');
    healthyStream.send({ operations: [{ id: 1, get: { path: '/' } }] });
    expect((await healthyStream.response(1)).get).toBeDefined();
    healthyStream.end();
  });

  it('a session stream acknowledges a heartbeat (touch) with its number', async () => {
    const stream = harness.stream();
    await openSession(stream);
    stream.send({ touch: 77 });
    expect((await stream.items.next((item) => item.touched !== undefined)).touched).toBe(77);
    stream.end();
  });

  it('a session stream that sets bookmark_on_touch gets bookmarks only with its heartbeat acknowledgements', async () => {
    const stream = harness.stream();
    await openSession(stream);
    const watch = { path: '/quiet', snapshot: true };
    stream.send({ operations: [{ id: 2, watch }], bookmarkOnTouch: true });
    await stream.items.next((item) => item.watch !== undefined);
    await harness.time.advance(2_000);
    stream.send({ touch: 1 });
    const takeNotice = () =>
      stream.items.next((item) => item.touched !== undefined || item.bookmark !== undefined);
    expect((await takeNotice()).touched).toBe(1);
    expect((await takeNotice()).bookmark).toBeGreaterThan(0);
    stream.end();
  });

  it('an instance registered on a session stream stays until the session is closed', async () => {
    const stream = harness.stream();
    await openSession(stream);
    const register = { service: 's5', id: 'i', port: 1, registeredAt: 5, tags: { a: 'b' } };
    stream.send({ operations: [{ id: 40, seq: 1, register }] });
    const { instance } = (await stream.response(40)).register!;
    expect(instance).toMatchObject({ id: 'i', registeredAt: 5, tags: { a: 'b' } });
    const { incarnation } = instance!;
    const update = { instance: { ...register, state: 3 }, incarnation };
    stream.send({ operations: [{ id: 41, seq: 2, updateInstance: update }] });
    await stream.response(41);
    stream.send({ operations: [{ id: 42, instances: { service: 's5' } }] });
    expect((await stream.response(42)).instances?.instances).toMatchObject([
      { state: 3, incarnation },
    ]);
    stream.send({ operations: [{ id: 43, seq: 3, close: {} }] });
    await stream.response(43);
    stream.send({ operations: [{ id: 44, instances: { service: 's5' } }] });
    expect((await stream.response(44)).instances?.instances).toEqual([]);
    stream.end();
  });

  it("a session's grace period starts only when the client closes its connection", async () => {
    const client = new Client(harness.address, credentials.createInsecure(), {
      'grpc.use_local_subchannel_pool': 1,
    });
    const stream = harness.stream(client);
    await openSession(stream, 250);
    stream.send({
      operations: [{ id: 50, seq: 1, create: { path: '/s6', kind: NodeKind.EPHEMERAL } }],
    });
    await stream.response(50);
    const exists = async () =>
      (await harness.call(services.Tree.Get, { path: '/s6' })).node !== undefined;
    await harness.time.advance(600);
    expect(await exists()).toBe(true);
    const closedAt = harness.time.nowMs();
    stream.cancel();
    client.close();
    for (let advancedMs = 0; await exists(); advancedMs += 50) {
      expect(advancedMs).toBeLessThan(5_000);
      await harness.time.advance(50);
    }
    expect(harness.time.nowMs() - closedAt).toBeGreaterThan(200);
  });

  it('no grace period starts for a client that announces its move to another member (G2)', async () => {
    const stream = harness.stream();
    await openSession(stream, 250);
    stream.send({
      operations: [{ id: 50, seq: 1, create: { path: '/moving', kind: NodeKind.EPHEMERAL } }],
    });
    await stream.response(50);
    stream.send({ leaving: true });
    stream.end();
    await stream.items.end();
    for (let advancedMs = 0; advancedMs < 1_500; advancedMs += 50) {
      await harness.time.advance(50);
      expect((await harness.call(services.Tree.Get, { path: '/moving' })).node).toBeDefined();
    }
  });

  it('a watch on a session stream delivers no events after unwatch', async () => {
    const stream = harness.stream();
    stream.send({ operations: [{ id: 60, watch: { path: '/s7', scope: WatchScope.SUBTREE } }] });
    await stream.response(60);
    stream.send({ operations: [{ id: 61, unwatch: 60 }] });
    await stream.response(61);
    stream.send({ operations: [{ id: 62, create: { path: '/s7' } }] });
    const seen: unknown[] = [];
    await stream.items.next((item) => {
      seen.push(item.watch);
      return item.response?.id === 62;
    });
    expect(seen.filter((watch) => watch !== undefined)).toEqual([]);
    stream.end();
  });

  it('a large watch snapshot is sent in several parts, and only the last is marked complete', async () => {
    await harness.call(services.Tree.Create, { path: '/big' });
    const data = Buffer.alloc(400_000);
    for (let i = 0; i < 8; i++) {
      await harness.call(services.Tree.Create, { path: `/big/${i}`, data });
    }
    const stream = harness.stream();
    stream.send({
      operations: [{ id: 70, watch: { path: '/big', scope: WatchScope.CHILDREN, snapshot: true } }],
    });
    let nodes = 0;
    let parts = 0;
    for (let isComplete = false; !isComplete;) {
      const item = await stream.items.next((message) => message.watch !== undefined);
      const snapshot = item.watch!.response!.snapshot!;
      nodes += snapshot.nodes.length;
      parts++;
      isComplete = snapshot.complete;
    }
    expect(nodes).toBe(8);
    expect(parts).toBeGreaterThan(2);
    stream.end();
  });

  it('a member releases the watches of session streams that clients cancel', async () => {
    await eventually(() => harness.member.service.status().watches === 0);
    const streams = Array.from({ length: 20 }, () => harness.stream());
    for (const stream of streams) {
      stream.send({
        operations: [{ id: 1, watch: { path: '/', scope: WatchScope.SUBTREE, snapshot: true } }],
      });
    }
    await Promise.all(streams.map((stream) => stream.response(1)));
    expect(harness.member.service.status().watches).toBe(20);
    for (const stream of streams) stream.cancel();
    await eventually(() => harness.member.service.status().watches === 0);
  });

  it('a session stream processes a frame with 1,000 operations in order', async () => {
    const stream = harness.stream();
    await openSession(stream);
    const operations = Array.from({ length: 1000 }, (_, i) => ({
      id: 100 + i,
      seq: i + 1,
      create: { path: `/many-${i}` },
    }));
    stream.send(codec('StreamRequest').encode({ operations }));
    for (let i = 0; i < 1000; i++) {
      const item = await stream.items.next((message) => message.response !== undefined);
      expect(item.response!.id).toBe(100 + i);
      expect(item.response!.create?.path).toBe(`/many-${i}`);
    }
    stream.end();
  });
});

it('an open that is read long after its connection was accepted registers nothing', async () => {
  const own = await Harness.start();
  onTestFinished(() => own.stop());
  const hasQuorum = () => own.member.service.status().hasQuorum;
  await eventually(hasQuorum);
  const open = async (id: string) => {
    const stream = own.stream();
    const register = { service: 'web', id, address: '10.0.0.1', port: 80 };
    stream.send({ operations: [{ id: 1, open: { secret: newSecret(), register } }] });
    return (await stream.response(1)).open!.lastSeq;
  };
  expect(await open('early')).toBe(1);
  await own.time.advance(FIRST_REGISTRATION_AGE_MS_MAX + 1);
  await eventually(hasQuorum);
  expect(await open('late')).toBe(0);
});
