/**
 * Checks that requests are decoded as ZooKeeper 3.8 decodes them, or rejected with the same error
 * code. The expected codes come from a real server's responses to the same bytes, and requests of
 * every type are encoded by a test client.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  decodeConnect,
  decodeRequest,
} from '../../../../../src/protocols/zookeeper/jute/requests.js';
import {
  buffer,
  encodeConnectRequest,
  encodeRequest,
  flag,
  int,
  long,
  text,
  vector,
} from '../../../../support/jute.js';
import { anyAsked, anyConnect } from './arbitraries.js';

const XID = 7;
const OPEN = vector([Buffer.concat([int(31), text('world'), text('anyone')])]);
const ask = (opcode: number, ...fields: Buffer[]) =>
  decodeRequest(Buffer.concat([int(XID), int(opcode), ...fields]));
const create = (opcode: number, flags: number, ...more: Buffer[]) =>
  ask(opcode, text('/a'), text('x'), OPEN, int(flags), ...more);
const part = (opcode: number, ...fields: Buffer[]) =>
  Buffer.concat([int(opcode), flag(false), int(-1), ...fields]);
const END = Buffer.concat([int(-1), flag(true), int(-1)]);
const BAD_UTF8 = buffer(Buffer.from([0x2f, 0xff]));

/**
 * Decodes from a plain Uint8Array, because Node Buffers would not compare equal to the expected
 * values.
 */
const read = (...parts: Uint8Array[]) => decodeRequest(new Uint8Array(Buffer.concat(parts)));

describe('decoding ZooKeeper requests', () => {
  it('ZooKeeper requests of every type round-trip through encoding and decoding', () => {
    fc.assert(
      fc.property(anyAsked, (asked) => {
        expect(read(encodeRequest(asked))).toEqual(asked);
      }),
    );
  });

  it('trailing bytes that newer clients append to a request are ignored', () => {
    fc.assert(
      fc.property(anyAsked, fc.uint8Array({ maxLength: 20 }), (asked, more) => {
        expect(read(encodeRequest(asked), more)).toEqual(asked);
      }),
    );
  });

  it('a ZooKeeper request truncated at any offset is rejected', () => {
    fc.assert(
      fc.property(anyAsked, fc.nat(), (asked, at) => {
        const bytes = encodeRequest(asked);
        const length = at % (bytes.length + 1);
        const found = read(bytes.subarray(0, length));
        if (length === bytes.length) expect(found).toEqual(asked);
        else if (length < 8) expect(found).toBeUndefined();
        else expect(found).toEqual({ xid: asked.xid, opcode: asked.opcode, code: -5 });
      }),
    );
  });

  it('a create request with null data is decoded with empty data', () => {
    const read = ask(1, text('/a'), int(-1), OPEN, int(0));
    expect(read).toMatchObject({ request: { path: '/a', data: new Uint8Array(0) } });
  });

  it('invalid UTF-8 in a path is decoded to U+FFFD, which no node name contains', () => {
    expect(ask(4, BAD_UTF8, flag(false))).toMatchObject({ request: { path: '/\ufffd' } });
  });

  it.each([
    ['with an unknown opcode', ask(55), -6],
    ['to connect on an already open session', decodeRequest(encodeConnectRequest(connect())), -6],
    ['with a path of a negative length', ask(3, int(-2), flag(false)), -5],
    ['with a path that is null', ask(3, int(-1), flag(false)), -5],
    ['with a huge path length', ask(3, int(1e9), flag(false)), -5],
    ['to create a node with undefined flags', create(1, 9), -8],
    ['to create with negative flags', create(1, -1), -8],
    ['to create a ttl node without a ttl', create(1, 5), -8],
    ['to create a non-TTL node with a TTL', create(21, 0, long(5)), -8],
    ['to create a non-TTL node with a negative TTL', create(21, 0, long(-1)), -8],
    ['to create a ttl node with a ttl of 0', create(21, 5, long(0)), -8],
    ['to create a TTL node with too large a TTL', create(21, 5, long(2 ** 40)), -8],
    ['with a billion ACL entries', ask(1, text('/a'), text('x'), int(1e9), int(0)), -5],
    ['for a multi that contains a read', ask(14, part(4, text('/'), flag(false)), END), -5],
    ['for a multiRead that contains a write', ask(22, part(2, text('/'), int(0)), END), -5],
    ['for a multi without an end marker', ask(14), -5],
    ['to add a watch with an unknown mode', ask(106, text('/'), int(7)), -5],
    ['to remove watches of an unknown type', ask(18, text('/'), int(0)), -5],
    ['to set a billion watches', ask(101, long(0), int(1e9)), -5],
    ['for setWatches2 without its persistent watch lists', ask(105, long(0), int(0), int(0), int(0)), -5],
  ])('a request %s is rejected with the same code as in ZooKeeper', (_, read, code) => {
    expect(read).toMatchObject({ code });
    expect(read).not.toHaveProperty('request');
  });

  it('a negative ACL entry count is decoded as an empty list', () => {
    const read = ask(1, text('/a'), text('x'), int(-5), int(0));
    expect(read).toMatchObject({ request: { acl: [] } });
  });

  it('an invalid operation in a multi is marked individually, so that the others still get their results', () => {
    const fields = (flags: number) => [text('/a'), text('x'), OPEN, int(flags)];
    const read = ask(14, part(1, ...fields(7)), part(2, text('/a'), int(0)), END);
    expect(read).toMatchObject({
      request: { operations: [{ type: 'impossible' }, { type: 'delete' }] },
    });
  });

  it('a create in a multi returns a stat depending on the node kind, not on the opcode', () => {
    const fields = (flags: number) => [text('/a'), text('x'), OPEN, int(flags)];
    const read = ask(14, part(15, ...fields(0)), part(1, ...fields(4)), END);
    expect(read).toMatchObject({
      request: { operations: [{ withStat: false }, { nodeKind: 'container', withStat: true }] },
    });
  });
});

function connect(fields = {}) {
  const password = new Uint8Array(16);
  return {
    lastZxidSeen: 0,
    timeoutMs: 10_000,
    session: 0,
    password,
    isReadOnly: false,
    ...fields,
  };
}

describe('decoding the connect request', () => {
  it('a connect request round-trips with and without the optional read-only field', () => {
    fc.assert(
      fc.property(anyConnect, (request) => {
        const bytes = new Uint8Array(encodeConnectRequest(request));
        expect(decodeConnect(bytes)).toEqual(request);
      }),
    );
  });

  it('a truncated connect request fails to decode', () => {
    const bytes = encodeConnectRequest(connect({ isReadOnly: undefined }));
    for (let length = 0; length < bytes.length; length++)
      expect(decodeConnect(bytes.subarray(0, length)), String(length)).toBeUndefined();
  });

  it.each([-1, -(2 ** 62), 2 ** 62])('the out-of-range session ID %d in a connect request maps to an ID that no session has', (session) => {
    const read = decodeConnect(encodeConnectRequest(connect({ session })));
    expect(read).toMatchObject({ session: Number.MAX_SAFE_INTEGER });
  });

  it('a decoded connect request does not alias its input buffer', () => {
    const bytes = encodeConnectRequest(connect({ password: new Uint8Array(16).fill(1) }));
    const read = decodeConnect(bytes)!;
    bytes.fill(0);
    expect(read.password).toEqual(new Uint8Array(16).fill(1));
  });
});
