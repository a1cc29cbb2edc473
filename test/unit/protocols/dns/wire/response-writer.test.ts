/**
 * Tests the DNS wire format against dns-packet in both directions, and checks that nothing else is
 * accepted as a query.
 */

import type { Packet, RecordType, SrvAnswer, StringAnswer, StringRecordType } from 'dns-packet';
import {
  AUTHORITATIVE_ANSWER,
  decode,
  encode,
  RECURSION_DESIRED,
  TRUNCATED_RESPONSE,
} from 'dns-packet';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { HEADER_BYTES, RCODE, TYPE } from '../../../../../src/protocols/dns/wire/codes.js';
import {
  type DnsQuestion,
  parseQuery,
} from '../../../../../src/protocols/dns/wire/query-parser.js';
import {
  type ReplyContent,
  writeReply,
} from '../../../../../src/protocols/dns/wire/record-encoder.js';
import {
  writeErrorResponse,
  writeResponse,
} from '../../../../../src/protocols/dns/wire/response-writer.js';
import { createSeededRandom } from '../../../../../src/testing/cluster.js';
import { propertyRuns } from '../../../../support/runner/property-runs.js';

const LABEL = fc.stringMatching(/^[A-Za-z0-9_=-]{1,63}$/);
const NAME = fc.array(LABEL, { minLength: 1, maxLength: 8 }).map((labels) => labels.join('.'));

function encodeQuery(name: string, type: RecordType, udpPayloadSize?: number): Buffer {
  const opt = { type: 'OPT', name: '.', udpPayloadSize, flags: 0, options: [] } as const;
  return encode({
    type: 'query',
    id: 7,
    flags: RECURSION_DESIRED,
    questions: [{ type, name }],
    additionals: udpPayloadSize === undefined ? [] : [opt as never],
  });
}

function read(message: Buffer): DnsQuestion {
  const question = parseQuery(message);
  if (question === undefined || 'rejection' in question)
    throw new Error('the query was not parsed');
  return question;
}

test('parses any query that dns-packet encodes', async () => {
  await fc.assert(
    fc.property(
      NAME,
      fc.constantFrom('A', 'AAAA', 'SRV'),
      fc.option(fc.integer({ min: 1, max: 65_535 })),
      (name, type, udpPayloadSize) => {
        fc.pre(name.length <= 253);
        const message = encodeQuery(name, type as RecordType, udpPayloadSize ?? undefined);
        expect(read(message)).toEqual({
          name: name.toLowerCase(),
          type: TYPE[type as keyof typeof TYPE],
          end: HEADER_BYTES + name.length + 2 + 4,
          hasEdns: udpPayloadSize !== null,
          udpPayloadBytes: Math.max(udpPayloadSize ?? 0, 512),
        });
      },
    ),
  );
});

test('a corrupted or random DNS query is never parsed past its end, and its error response stays small', async () => {
  const validQuery = encodeQuery('web.rollcall.internal', 'SRV', 1232);
  const mutated = fc
    .array(fc.tuple(fc.nat(validQuery.length - 1), fc.nat(255)), { maxLength: 6 })
    .map((changes) => {
      const bytes = Buffer.from(validQuery);
      for (const [offset, byte] of changes) bytes[offset] = byte;
      return bytes;
    });
  const truncated = fc.nat(validQuery.length).map((length) => validQuery.subarray(0, length));
  const randomBytes = fc.uint8Array({ maxLength: 600 }).map((bytes) => Buffer.from(bytes));
  await fc.assert(
    fc.property(fc.oneof(mutated, truncated, randomBytes), (message) => {
      const question = parseQuery(message);
      if (question === undefined) return;
      expect(question.end).toBeLessThanOrEqual(message.length);
      if (!('rejection' in question)) return;
      const errorResponse = writeErrorResponse(message, question);
      expect(errorResponse.length).toBeLessThanOrEqual(message.length + 11);
      expect(errorResponse.readUInt16BE(0)).toBe(message.readUInt16BE(0));
    }),
    { numRuns: propertyRuns(5_000) },
  );
});

const INVALID_QUERIES: readonly (readonly [
  string,
  (message: Buffer) => Buffer,
  number | undefined,
])[] = [
  ['a response, since answering it could cause a loop', (m) => withByte(m, 2, 0x80), undefined],
  ['a message shorter than a header', (m) => m.subarray(0, 11), undefined],
  ['an UPDATE message', (m) => withByte(m, 2, 5 << 3), RCODE.notImplemented],
  ['two questions', (m) => withByte(m, 5, 2), RCODE.malformed],
  ['no question', (m) => withByte(m, 5, 0), RCODE.malformed],
  [
    'a compression pointer to itself',
    (m) => withByte(withByte(m, 12, 0xc0), 13, 12),
    RCODE.malformed,
  ],
  ['a label that runs past the end', (m) => withByte(m, 12, 63), RCODE.malformed],
  ['a truncated question', (m) => m.subarray(0, -2), RCODE.malformed],
  ['bytes after the question', (m) => Buffer.concat([m, Buffer.of(0)]), RCODE.malformed],
  ['a missing additional record', (m) => withByte(m, 11, 1), RCODE.malformed],
  ['a query for a class other than IN', (m) => withByte(m, m.length - 1, 3), RCODE.refused],
  ['a zone transfer (AXFR)', (m) => withByte(m, m.length - 3, TYPE.AXFR), RCODE.refused],
  [
    'an incremental zone transfer (IXFR)',
    (m) => withByte(withByte(m, m.length - 3, TYPE.IXFR), 9, 1),
    RCODE.refused,
  ],
];

function withByte(message: Buffer, offset: number, byte: number): Buffer {
  const copy = Buffer.from(message);
  copy[offset] = byte;
  return copy;
}

test.each(INVALID_QUERIES)('the DNS parser rejects %s', (_, mutate, code) => {
  const message = mutate(encodeQuery('web.rollcall.internal', 'A'));
  const question = parseQuery(message);
  if (code === undefined) return expect(question).toBeUndefined();
  expect(question).toMatchObject({ rejection: code });
});

test('a query with a later EDNS version gets BADVERS with the supported version', () => {
  const message = encodeQuery('web', 'A', 1232);
  message[message.length - 5] = 1;
  const errorResponse = decode(writeErrorResponse(message, parseQuery(message) as never));
  expect(errorResponse.additionals).toMatchObject([
    { type: 'OPT', extendedRcode: 1, ednsVersion: 0 },
  ]);
});

const CONTENT: ReplyContent = {
  rcode: RCODE.ok,
  answers: [1, 2, 3].map((i) => ({
    data: { type: 'service', weight: 256 * i, port: 80 + i, target: `0a00000${i}.addr.r` },
  })),
  authority: [],
  additional: [1, 2, 3].map((i) => ({
    owner: `0a00000${i}.addr.r`,
    data: { type: 'address', address: [10, 0, 0, i] },
  })),
};

function buildResponse(
  message: Buffer,
  content: ReplyContent,
  bytesMax = 4096,
  random = createSeededRandom(1),
): Packet & { bytes: Buffer } {
  const question = read(message);
  const nameBytes = question.end - HEADER_BYTES - 4;
  const reply = writeReply(content, { nameBytes, bytesMax, ttl: 1 });
  const bytes = writeResponse(message, question, { reply, random });
  return { ...decode(bytes), bytes };
}

test('dns-packet decodes an encoded SRV response correctly', () => {
  const response = buildResponse(encodeQuery('_Web._tcp.r', 'SRV', 1232), CONTENT);
  expect(response.id).toBe(7);
  expect(response.flags! & AUTHORITATIVE_ANSWER).toBe(AUTHORITATIVE_ANSWER);
  expect(response.questions).toMatchObject([{ name: '_Web._tcp.r', type: 'SRV' }]);
  const answers = response.answers as SrvAnswer[];
  expect(answers.toSorted((a, b) => a.data.port - b.data.port)).toMatchObject(
    [1, 2, 3].map((i) => ({
      name: '_Web._tcp.r',
      type: 'SRV',
      ttl: 1,
      data: { priority: 1, weight: 256 * i, port: 80 + i, target: `0a00000${i}.addr.r` },
    })),
  );
  expect(response.additionals).toMatchObject([
    ...[1, 2, 3].map((i) => ({ name: `0a00000${i}.addr.r`, type: 'A', data: `10.0.0.${i}` })),
    { type: 'OPT' },
  ]);
});

test('SRV targets are not compressed, because Go would reject the whole response', () => {
  const { bytes } = buildResponse(encodeQuery('_web._tcp.r', 'SRV'), CONTENT);
  expect(bytes.includes(Buffer.from('\x080a000001\x04addr\x01r\x00', 'latin1'))).toBe(true);
});

test('an oversized DNS response drops whole records, additional ones first, and sets TC only if an answer is dropped', () => {
  const message = encodeQuery('_web._tcp.r', 'SRV');
  const fullSize = buildResponse(message, CONTENT).bytes.length + 11;
  let previousRecordCount = 6;
  for (let bytesMax = fullSize; bytesMax > 40; bytesMax -= 1) {
    const response = buildResponse(message, CONTENT, bytesMax);
    expect(response.bytes.length).toBeLessThanOrEqual(bytesMax);
    const [answers, additionalCount] = [response.answers!.length, response.additionals!.length];
    expect(Boolean(response.flags! & TRUNCATED_RESPONSE)).toBe(answers < 3);
    if (additionalCount > 0) expect(answers).toBe(3);
    expect(answers + additionalCount).toBeLessThanOrEqual(previousRecordCount);
    previousRecordCount = answers + additionalCount;
  }
  expect(previousRecordCount).toBe(0);
});

test.each([
  { kind: 'complete', bytesMax: 4_096, orders: ['123', '132', '213', '231', '312', '321'] },
  // HAProxy replaces its servers whenever a truncated response has other records.
  { kind: 'truncated', bytesMax: 12 + 11 + 11 + 16 + 28, orders: ['12', '21'] },
])('a $kind response has the same records in each order equally often', ({ bytesMax, orders }) => {
  const addresses = [
    [10, 0, 0, 1],
    [0xfd, ...Array(14).fill(0), 2],
    [10, 0, 0, 3],
  ];
  const answers = addresses.map((address) => ({ data: { type: 'address', address } as const }));
  const [message, random] = [encodeQuery('web.r', 'A', 1232), createSeededRandom(1)];
  const seen = Array.from({ length: 1_000 * orders.length }, () =>
    buildResponse(message, { ...CONTENT, answers }, bytesMax, random)
      .answers!.map((record) => (record as StringAnswer).data.slice(-1))
      .join(''),
  );
  expect([...new Set(seen)].sort()).toEqual(orders);
  for (const order of orders)
    expect(Math.abs(seen.filter((it) => it === order).length - 1_000)).toBeLessThan(100);
});

test('DNS record type numbers match those of dns-packet', () => {
  for (const [name, type] of Object.entries(TYPE)) {
    if (name === 'OPT') continue;
    expect(encodeQuery('a', name as StringRecordType).readUInt16BE(15)).toBe(type);
  }
});
