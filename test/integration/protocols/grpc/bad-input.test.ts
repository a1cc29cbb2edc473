/**
 * Tests malformed and malicious gRPC input. The client gets an error that says what was wrong,
 * nothing unintended is stored, the member keeps serving, and its memory does not grow. Test codes
 * such as F1 refer to rows of the fault table.
 */
import { connect as connectHttp2 } from 'node:http2';
import { gzipSync } from 'node:zlib';
import { status } from '@grpc/grpc-js';
import { describe, expect, inject, it } from 'vitest';
import { REQUEST_BYTES_MAX } from '../../../../src/common/model/limits.js';
import type { Method } from '../../../../src/common/rpc/message-types.js';
import { internalServices, services } from '../../../../src/common/rpc/service-definitions.js';
import { createSeededRandom } from '../../../support/fault-injection/tcp-proxy.js';
import {
  expectErrorCodes,
  sendCompressed,
  useInvalidRequestSender,
} from '../../../support/protocols/grpc/invalid-requests.js';
import {
  bytesField as field,
  numberField as number,
} from '../../../support/protocols/grpc/protobuf.js';

const { Tree, Catalog } = services;
const thrower = useInvalidRequestSender();
const sendMessage = thrower.sendMessage.bind(thrower);
const sendRaw = thrower.sendRaw.bind(thrower);
const random = createSeededRandom(inject('seed'));
const randomBytes = (length: number): Buffer =>
  Buffer.from(Array.from({ length }, () => random() * 256));
const utf8 = (text: string): Buffer => Buffer.from(text, 'utf8');

/** Returns all methods that take a single request rather than a request stream. */
const listSingleRequestMethods = (): readonly Method<never, never>[] =>
  Object.values({ ...services, ...internalServices })
    .flatMap((service) => Object.values(service) as Method<never, never>[])
    .filter(({ requestStream }) => !requestStream);

describe('malformed gRPC requests', () => {
  it('F1: bytes that do not decode as the request type are rejected with PROTOCOL', async () => {
    const create = Tree.Create.requestSerialize({ path: '/f1', data: Buffer.alloc(50) });
    await expectErrorCodes([
      ['truncated string', sendRaw(Tree.Create, field(1, utf8('/f1')).subarray(0, 3)), 'PROTOCOL'],
      ['truncated data', sendRaw(Tree.Create, create.subarray(0, 20)), 'PROTOCOL'],
      ['a number instead of a string', sendRaw(Tree.Get, number(1, 3), utf8('/ab')), 'PROTOCOL'],
      [
        'a string instead of a number',
        sendRaw(Tree.Get, field(1, utf8('/')), field(3, utf8('7'))),
        'PROTOCOL',
      ],
      [
        'a string instead of a message',
        sendRaw(Tree.Transact, field(2, utf8('create'))),
        'PROTOCOL',
      ],
      ['a number instead of a message', sendRaw(Tree.Transact, number(1, 1)), 'PROTOCOL'],
      ['field 0', sendRaw(Tree.Get, number(0, 1)), 'PROTOCOL'],
      ['wire type 7', sendRaw(Tree.Get, Buffer.from([0x0f, 1])), 'PROTOCOL'],
      ['an unterminated varint', sendRaw(Tree.Get, Buffer.alloc(50, 0x80)), 'PROTOCOL'],
      ['an empty message', sendRaw(Tree.Get), 'INVALID_ARGUMENT'],
      [
        'a message of another type',
        sendRaw(Tree.Create, Catalog.Register.requestSerialize({ address: 'b' })),
        'PROTOCOL',
      ],
    ]);
  });

  it('F1: every method rejects an undecodable request with PROTOCOL', async () => {
    for (const method of listSingleRequestMethods())
      expect([method.path, await thrower.send(method, Buffer.of(0x0f, 1))]).toEqual([
        method.path,
        'PROTOCOL',
      ]);
  });

  it('F1: random bytes cause only client errors, never an internal error, in every method', async () => {
    // A few bytes can be a valid request, such as for a page at a revision of another cluster.
    const validRequestCodes = ['OK', 'NO_NODE', 'NO_SESSION', 'SESSION_EXPIRED', 'WRONG_CLUSTER'];
    const allowed = new Set(['PROTOCOL', 'INVALID_ARGUMENT', ...validRequestCodes]);
    for (const method of listSingleRequestMethods()) {
      const attempts = Array.from({ length: 12 }, (_, i) =>
        thrower.send(method, randomBytes(3 + i * 9)),
      );
      for (const resultCode of await Promise.all(attempts)) expect(allowed).toContain(resultCode);
    }
  });

  it('F2: an oversized message is rejected in both unary and streaming calls', async () => {
    const oversizedBody = Buffer.alloc(REQUEST_BYTES_MAX + 128 * 1024);
    await expectErrorCodes([
      ['unary', sendRaw(Tree.Create, oversizedBody), 'RESOURCE_EXHAUSTED'],
      ['8 MiB', sendRaw(Tree.Create, Buffer.alloc(8 * 1024 * 1024)), 'RESOURCE_EXHAUSTED'],
      ['streaming', sendRaw(Tree.Watch, oversizedBody), 'RESOURCE_EXHAUSTED'],
      ['a path', sendMessage(Tree.Create, { path: `/${'x'.repeat(5_000)}` }), 'INVALID_ARGUMENT'],
      [
        'a node',
        sendMessage(Tree.Create, { path: '/f2', data: Buffer.alloc(1_048_577) }),
        'TOO_LARGE',
      ],
    ]);
    const stream = thrower.harness.stream();
    stream.send(oversizedBody);
    expect((await stream.items.end())?.code).toBe(status.RESOURCE_EXHAUSTED);
  });

  it('F3: compressed messages are rejected without being decompressed', async () => {
    const bomb = gzipSync(Buffer.alloc(64 * 1024 * 1024));
    const session = connectHttp2(`http://${thrower.harness.address}`);
    const claiming = (encoding: string, body: Buffer) => sendCompressed(session, encoding, body);
    await expectErrorCodes([
      ['gzip', claiming('gzip', gzipSync(field(1, utf8('/kept')))), 'UNIMPLEMENTED'],
      ['deflate', claiming('deflate', bomb), 'UNIMPLEMENTED'],
      ['a gzip bomb', claiming('gzip', bomb), 'UNIMPLEMENTED'],
      ['corrupt gzip', claiming('gzip', randomBytes(500)), 'UNIMPLEMENTED'],
      ['an unknown encoding', claiming('zstd', bomb), 'UNIMPLEMENTED'],
      ['compressed flag with identity encoding', claiming('identity', bomb), 'INVALID_ARGUMENT'],
    ]);
    session.destroy();
  });

  it('F4: deeply nested messages and protobuf groups are rejected', async () => {
    let nestedMessage: Buffer = Buffer.alloc(0);
    for (let i = 0; i < 5_000; i++) nestedMessage = field(2, nestedMessage);
    const group = (n: number) => Buffer.alloc(n, (15 << 3) | 3);
    await expectErrorCodes([
      ['known fields', sendRaw(Tree.Transact, nestedMessage), 'INVALID_ARGUMENT'],
      ['unknown fields', sendRaw(Tree.Get, field(99, nestedMessage)), 'INVALID_ARGUMENT'],
      ['a group', sendRaw(Tree.Get, field(1, utf8('/kept')), group(1)), 'PROTOCOL'],
      ['100 000 groups', sendRaw(Tree.Get, group(100_000)), 'PROTOCOL'],
      ['a closed group', sendRaw(Tree.Get, group(1), Buffer.from([(15 << 3) | 4])), 'PROTOCOL'],
    ]);
  });

  it('F5: names such as __proto__ are stored as plain data or rejected, without prototype pollution', async () => {
    const instance = { service: 'f5', id: 'x', port: 1, static: true };
    const proto = Object.fromEntries([['__proto__', 'x']]);
    const names = ['__proto__', 'constructor', 'prototype', 'toString', 'hasOwnProperty'];
    for (const name of names) {
      await thrower.harness.call(Tree.Create, { path: `/${name}`, data: utf8(name) });
      const { node } = await thrower.harness.call(Tree.Get, { path: `/${name}` });
      expect([node?.path, node?.data.toString()]).toEqual([`/${name}`, name]);
      await thrower.harness.call(Catalog.Register, { ...instance, service: name, id: name });
      const { instances } = await thrower.harness.call(Catalog.Instances, { service: name });
      expect(instances.map(({ id }) => id)).toEqual([name]);
    }
    await expectErrorCodes([
      ['a tag', sendMessage(Catalog.Register, { ...instance, tags: proto }), 'INVALID_ARGUMENT'],
      ['a tag', sendMessage(Catalog.Register, { ...instance, tags: { constructor: 'x' } }), 'OK'],
      [
        'a port',
        sendMessage(Catalog.Register, {
          ...instance,
          ports: Object.fromEntries([['__proto__', 1]]),
        }),
        'INVALID_ARGUMENT',
      ],
      [
        'a field',
        sendMessage(Catalog.SetService, { service: 'f5', settings: { fields: proto } }),
        'INVALID_ARGUMENT',
      ],
      [
        'a filter',
        sendMessage(Catalog.Instances, { service: 'f5', filter: { tags: proto } }),
        'OK',
      ],
      [
        'a header',
        thrower.send(Tree.Get, field(1, utf8('/kept')), { __proto__x: '1', constructor: '2' }),
        'OK',
      ],
    ]);
    expect(({} as Record<string, unknown>).x).toBeUndefined();
    const { instances } = await thrower.harness.call(Catalog.Instances, { service: 'f5' });
    expect(Object.entries(instances[0]!.tags)).toEqual([['constructor', 'x']]);
  });

  it('F6: strings with invalid UTF-8 are rejected with PROTOCOL, and a BOM is an ordinary character', async () => {
    const path = (...bytes: number[]) => field(1, Buffer.from([0x2f, ...bytes]));
    const name = (...bytes: number[]) => [
      field(1, Buffer.from(bytes)),
      number(4, 1),
      number(13, 1),
    ];
    await expectErrorCodes([
      ['a lone byte', sendRaw(Tree.Create, path(0xc3, 0x28)), 'PROTOCOL'],
      ['a truncated sequence', sendRaw(Tree.Create, path(0xe2, 0x82)), 'PROTOCOL'],
      ['overlong', sendRaw(Tree.Create, path(0xc0, 0xaf)), 'PROTOCOL'],
      ['overlong NUL', sendRaw(Tree.Create, path(0xc0, 0x80)), 'PROTOCOL'],
      ['a lone surrogate', sendRaw(Tree.Create, path(0xed, 0xa0, 0x80)), 'PROTOCOL'],
      [
        'a pair of surrogates',
        sendRaw(Tree.Create, path(0xed, 0xa0, 0xbd, 0xed, 0xb8, 0x80)),
        'PROTOCOL',
      ],
      ['above U+10FFFF', sendRaw(Tree.Create, path(0xf4, 0x90, 0x80, 0x80)), 'PROTOCOL'],
      ['0xff', sendRaw(Tree.Create, path(0xff)), 'PROTOCOL'],
      ['in a name', sendRaw(Catalog.Register, ...name(0x61, 0xc0, 0xaf)), 'PROTOCOL'],
      ['in a tag', sendRaw(Catalog.Register, field(8, field(1, Buffer.from([0xff])))), 'PROTOCOL'],
      ['beyond the BMP', sendMessage(Tree.Create, { path: '/\u{1f600}' }), 'INVALID_ARGUMENT'],
      ['a BOM before a path', sendMessage(Tree.Create, { path: '\ufeff/f6' }), 'INVALID_ARGUMENT'],
    ]);
    const bom = '\ufeffweb';
    await thrower.harness.call(Catalog.Register, { service: bom, id: bom, port: 1, static: true });
    const { services: listedServices } = await thrower.harness.call(Catalog.Services, {
      after: 'web',
    });
    expect(listedServices.map(({ service }) => service)).toContain(bom);
    const plain = await thrower.harness.call(Catalog.Instances, { service: 'web' });
    expect(plain.instances).toEqual([]);
  });
});

describe('sustained malformed input', () => {
  it('a sustained stream of malformed requests does not grow the member’s memory', async () => {
    const bodies = [
      Buffer.alloc(REQUEST_BYTES_MAX + 128 * 1024),
      randomBytes(1024 * 1024),
      Buffer.alloc(512 * 1024, (15 << 3) | 3),
      field(1, Buffer.alloc(1024 * 1024, 0xc0)),
    ];
    const sendBatch = () => Promise.all(bodies.map((body) => sendRaw(Tree.Create, body)));
    for (let i = 0; i < 10; i++) await sendBatch();
    const rssBefore = process.memoryUsage().rss;
    for (let i = 0; i < 30; i++) await sendBatch();
    expect(process.memoryUsage().rss - rssBefore).toBeLessThan(96 * 1024 * 1024);
  });
});
