/**
 * Goal: a client that opens many streams on one connection and reads none of them costs a member one bound,
 * not one for each stream; and once it reads, every stream goes on.
 */
import { EventEmitter } from 'node:events';
import { type ClientHttp2Session, connect } from 'node:http2';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Outlet } from '../../../src/doors/grpc/outlet.js';
import { roomOf } from '../../../src/doors/grpc/wire/unsent-room.js';
import { codec, services } from '../../../src/rpc/definitions.js';
import {
  ATTACHMENT_UNSENT_BYTES_MAX,
  CONNECTION_UNSENT_BYTES_MAX,
} from '../../../src/types/limits.js';
import { SharedCount } from '../../../src/types/shares.js';
import { eventually, Harness } from '../../support/doors/grpc/harness.js';

class HeldCall extends EventEmitter {
  readonly connection: object;
  written = 0;
  #untaken: (() => void)[] = [];

  constructor(connection: object) {
    super();
    this.connection = connection;
  }

  write({ length }: Buffer, taken: () => void): boolean {
    this.written += length;
    this.#untaken.push(taken);
    return false;
  }

  take(): void {
    for (const taken of this.#untaken.splice(0)) taken();
  }

  end(): void {}
}

const PIECE = Buffer.alloc(ATTACHMENT_UNSENT_BYTES_MAX / 4);

/** Writes as much as it may, and again whenever it is told. */
function writer(session: object) {
  const call = new HeldCall(session);
  const write = () => {
    while (outlet.hasRoom() && call.written < 8 * ATTACHMENT_UNSENT_BYTES_MAX) outlet.write(PIECE);
  };
  const outlet = new Outlet(call, write);
  return { call, write };
}

const total = (all: readonly { call: HeldCall }[]) =>
  all.reduce((sum, { call }) => sum + call.written, 0);

test('streams of one connection share what it may owe, and all go on when it is taken', () => {
  const session = {};
  const all = Array.from({ length: 100 }, () => writer(session));
  for (const { write } of all) write();
  expect(total(all)).toBeLessThanOrEqual(CONNECTION_UNSENT_BYTES_MAX + PIECE.length);
  const other = writer({});
  other.write();
  expect(other.call.written).toBeGreaterThan(ATTACHMENT_UNSENT_BYTES_MAX);
  for (let round = 0; round < 100; round++) for (const { call } of all) call.take();
  expect(total(all)).toBe(100 * 8 * ATTACHMENT_UNSENT_BYTES_MAX);
});

test('what a closed stream owed is free for the others', () => {
  const session = {};
  const all = Array.from({ length: 40 }, () => writer(session));
  for (const { write } of all) write();
  const hungry = all.find(({ call }) => call.written === 0)!;
  for (const { call } of all) if (call.written > 0) call.emit('close');
  expect(hungry.call.written).toBeGreaterThan(0);
});

test('many connections that nobody reads get little each, and whoever reads still gets all', () => {
  const all = new SharedCount(20 * ATTACHMENT_UNSENT_BYTES_MAX);
  const connect = () => {
    const connection = {};
    roomOf(connection, all);
    return writer(connection);
  };
  const unread = Array.from({ length: 200 }, connect);
  for (const { write } of unread) write();
  // Whoever has nothing always gets one.
  expect(all.used).toBeLessThanOrEqual(all.limit + unread.length * PIECE.length);
  const { call, write } = connect();
  write();
  for (let round = 0; round < 100; round++) call.take();
  expect(call.written).toBe(8 * ATTACHMENT_UNSENT_BYTES_MAX);
  for (const each of unread) each.call.emit('close');
  expect(all.used).toBe(0);
});

test('many connections of one holder leave others their room, whatever they do not read', () => {
  const all = new SharedCount(20 * ATTACHMENT_UNSENT_BYTES_MAX);
  const connect = (holder: string) => {
    const connection = {};
    roomOf(connection, all).belongTo(holder);
    return writer(connection);
  };
  const greedy = Array.from({ length: 20 }, () => connect('token:greedy'));
  for (let round = 0; round < 20; round++) for (const { write } of greedy) write();
  // A connection that is owed nothing always gets one.
  expect(all.used).toBeLessThanOrEqual(0.8 * all.limit + greedy.length * PIECE.length);
  const { call, write } = connect('token:ann');
  write();
  expect(call.written).toBeGreaterThan(ATTACHMENT_UNSENT_BYTES_MAX);
});

let harness: Harness;
let session: ClientHttp2Session;
beforeAll(async () => {
  harness = await Harness.start({ keepalive: { everyMs: 400, timeoutMs: 60_000 } });
  session = connect(`http://${harness.address}`);
  session.on('error', () => {});
});
afterAll(async () => {
  session.destroy();
  await harness.stop();
});

function watch(path: string) {
  return ask('/rollcall.v1.Tree/Watch', codec('WatchRequest').encode({ path }));
}

/** Nobody reads the answer before there is a listener for it. */
function ask(method: string, body: Buffer) {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(body.length, 1);
  const headers = { 'content-type': 'application/grpc+proto', te: 'trailers' };
  const call = session.request({
    ':path': method,
    ':method': 'POST',
    ...headers,
  });
  call.on('error', () => {});
  call.end(Buffer.concat([head, body]));
  return call;
}

test('a crowd of unread watches on one connection is told everything once it reads', async () => {
  await harness.call(services.Tree.Create, { path: '/large' });
  const calls = Array.from({ length: 60 }, () => watch('/large'));
  await eventually(() => harness.member.service.status().watches === 60);
  const last = Buffer.alloc(300_000, 'z');
  for (const fill of ['x', 'y'])
    await harness.call(services.Tree.Set, { path: '/large', data: Buffer.alloc(300_000, fill) });
  await harness.call(services.Tree.Set, { path: '/large', data: last });
  let whole = 0;
  const end = last.subarray(0, 1_000);
  for (const call of calls) {
    let isWhole = false;
    call.on('data', (bytes: Buffer) => {
      if (!isWhole && bytes.includes(end)) whole++;
      isWhole ||= bytes.includes(end);
    });
  }
  await eventually(() => whole === 60);
});

/** Of this process, where the member runs too. */
function heldBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().arrayBuffers;
}

test('unary answers that nobody reads cost a bound, changes go on beside them, and each comes once it is read', async () => {
  const data = Buffer.alloc(1_000_000, 'x');
  await harness.call(services.Tree.Create, { path: '/heavy', data });
  const before = heldBytes();
  const get = codec('GetRequest').encode({ path: '/heavy' });
  const calls = Array.from({ length: 100 }, () => ask('/rollcall.v1.Tree/Get', get));
  await new Promise((resolve) => calls[0]!.once('response', resolve));
  // Whoever comes over the same connection after them is answered: by then they have been looked at.
  const create = codec('CreateRequest').encode({ path: '/beside' });
  for (let i = 0; i < 20; i++) {
    const change = ask('/rollcall.v1.Tree/Create', create);
    await new Promise((resolve) => change.once('end', resolve).resume());
  }
  expect(heldBytes() - before).toBeLessThan(6 * CONNECTION_UNSENT_BYTES_MAX);
  const lengths = await Promise.all(
    calls.map(async (call) => {
      let length = 0;
      for await (const piece of call) length += (piece as Buffer).length;
      return length;
    }),
  );
  expect(Math.min(...lengths)).toBeGreaterThan(data.length);
});

test('where unread answers are more than a member keeps, who reads nothing is sent away, and nobody else', async () => {
  const { unread } = harness.member.service.connections;
  await harness.call(services.Tree.Create, { path: '/big', data: Buffer.alloc(900_000, 'x') });
  const idle = connect(`http://${harness.address}`);
  await new Promise((resolve) => idle.once('connect', resolve));
  ask('/rollcall.v1.Tree/Get', codec('GetRequest').encode({ path: '/big' }));
  await eventually(() => unread.used > 0);
  unread.used += unread.limit;
  await eventually(() => session.destroyed);
  unread.used -= unread.limit;
  await eventually(() => unread.used === 0);
  expect(idle.destroyed).toBe(false);
  idle.destroy();
});
