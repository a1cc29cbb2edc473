/**
 * Tests the send budget. A client that opens many streams on one connection and reads none of them
 * uses one connection's buffer limit, not one limit per stream. Once it reads again, every stream
 * resumes.
 */
import { EventEmitter } from 'node:events';
import { expect, test } from 'vitest';
import { SharedBudget } from '../../../src/admission/fair-share.js';
import {
  ATTACHMENT_UNSENT_BYTES_MAX,
  CONNECTION_UNSENT_BYTES_MAX,
} from '../../../src/model/limits.js';
import { StreamWriter } from '../../../src/protocols/grpc/stream-writer.js';
import { getSendBudget } from '../../../src/protocols/grpc/wire/send-budget.js';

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

/**
 * Creates a stream that writes until it hits backpressure, and resumes whenever buffer space
 * becomes available.
 */
function writer(session: object) {
  const call = new HeldCall(session);
  const write = () => {
    while (outlet.hasCapacity() && call.written < 8 * ATTACHMENT_UNSENT_BYTES_MAX)
      outlet.write(PIECE);
  };
  const outlet = new StreamWriter(call, write);
  return { call, write };
}

const total = (all: readonly { call: HeldCall }[]) =>
  all.reduce((sum, { call }) => sum + call.written, 0);

test('the streams of one connection share its send buffer limit, and all resume once the client reads', () => {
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

test("closing a stream releases its share of the send buffer to the connection's other streams", () => {
  const session = {};
  const all = Array.from({ length: 40 }, () => writer(session));
  for (const { write } of all) write();
  const hungry = all.find(({ call }) => call.written === 0)!;
  for (const { call } of all) if (call.written > 0) call.emit('close');
  expect(hungry.call.written).toBeGreaterThan(0);
});

test('many slow connections each get a small share of the send budget, and a reading client gets everything', () => {
  const all = new SharedBudget(20 * ATTACHMENT_UNSENT_BYTES_MAX);
  const connect = () => {
    const connection = {};
    getSendBudget(connection, all);
    return writer(connection);
  };
  const unread = Array.from({ length: 200 }, connect);
  for (const { write } of unread) write();
  // A connection with an empty buffer may always write one chunk, even beyond the limit.
  expect(all.used).toBeLessThanOrEqual(all.limit + unread.length * PIECE.length);
  const { call, write } = connect();
  write();
  for (let round = 0; round < 100; round++) call.take();
  expect(call.written).toBe(8 * ATTACHMENT_UNSENT_BYTES_MAX);
  for (const each of unread) each.call.emit('close');
  expect(all.used).toBe(0);
});

test('the slow connections of one token use at most 80% of the send budget, leaving room for other clients', () => {
  const all = new SharedBudget(20 * ATTACHMENT_UNSENT_BYTES_MAX);
  const connect = (holder: string) => {
    const connection = {};
    getSendBudget(connection, all).assignQuotaKey(holder);
    return writer(connection);
  };
  const greedy = Array.from({ length: 20 }, () => connect('token:greedy'));
  for (let round = 0; round < 20; round++) for (const { write } of greedy) write();
  // A connection with an empty buffer may always write one chunk, even beyond the limit.
  expect(all.used).toBeLessThanOrEqual(0.8 * all.limit + greedy.length * PIECE.length);
  const { call, write } = connect('token:ann');
  write();
  expect(call.written).toBeGreaterThan(ATTACHMENT_UNSENT_BYTES_MAX);
});
