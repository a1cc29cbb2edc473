/**
 * Checks that requests are decoded as ZooKeeper 3.8 decodes them, or rejected with the same error
 * code. The expected codes come from a real server's responses to the same bytes, and requests of
 * every type are encoded by a test client.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  decodeConnect,
  decodeRequest,
} from '../../../../../src/protocols/zookeeper/jute/request-decoder.js';
import {
  buffer,
  encodeConnectRequest,
  encodeRequest,
  flag,
  int,
  long,
  text,
  vector,
} from '../../../../support/protocols/zookeeper/jute.js';
import { anyConnect, anyRequestFrame } from './arbitraries.js';

const XID = 7;
const OPEN_ACL = vector([Buffer.concat([int(31), text('world'), text('anyone')])]);
const decodeWithFields = (opcode: number, ...fields: Buffer[]) =>
  decodeRequest(Buffer.concat([int(XID), int(opcode), ...fields]));
const decodeCreate = (opcode: number, flags: number, ...extraBytes: Buffer[]) =>
  decodeWithFields(opcode, text('/a'), text('x'), OPEN_ACL, int(flags), ...extraBytes);
const multiOperation = (opcode: number, ...fields: Buffer[]) =>
  Buffer.concat([int(opcode), flag(false), int(-1), ...fields]);
const MULTI_END = Buffer.concat([int(-1), flag(true), int(-1)]);
const BAD_UTF8 = buffer(Buffer.from([0x2f, 0xff]));

/**
 * Decodes from a plain Uint8Array, because Node Buffers would not compare equal to the expected
 * values.
 */
const decodeParts = (...parts: Uint8Array[]) => decodeRequest(new Uint8Array(Buffer.concat(parts)));

describe('decoding ZooKeeper requests', () => {
  it('ZooKeeper requests of every type round-trip through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anyRequestFrame, (original) => {
        expect(decodeParts(encodeRequest(original))).toEqual(original);
      }),
    );
  });

  it('trailing bytes that newer clients append to a request are ignored', async () => {
    await fc.assert(
      fc.property(anyRequestFrame, fc.uint8Array({ maxLength: 20 }), (original, extraBytes) => {
        expect(decodeParts(encodeRequest(original), extraBytes)).toEqual(original);
      }),
    );
  });

  it('a ZooKeeper request truncated at any offset is rejected', async () => {
    await fc.assert(
      fc.property(anyRequestFrame, fc.nat(), (original, cutAt) => {
        const bytes = encodeRequest(original);
        const length = cutAt % (bytes.length + 1);
        const decoded = decodeParts(bytes.subarray(0, length));
        if (length === bytes.length) expect(decoded).toEqual(original);
        else if (length < 8) expect(decoded).toBeUndefined();
        else expect(decoded).toEqual({ xid: original.xid, opcode: original.opcode, code: -5 });
      }),
    );
  });

  it('a create request with null data is decoded with empty data', () => {
    const decoded = decodeWithFields(1, text('/a'), int(-1), OPEN_ACL, int(0));
    expect(decoded).toMatchObject({ request: { path: '/a', data: new Uint8Array(0) } });
  });

  it('invalid UTF-8 in a path is decoded to U+FFFD, which no node name contains', () => {
    expect(decodeWithFields(4, BAD_UTF8, flag(false))).toMatchObject({
      request: { path: '/\ufffd' },
    });
  });

  it.each([
    ['with an unknown opcode', decodeWithFields(55), -6],
    [
      'to connect on an already open session',
      decodeRequest(encodeConnectRequest(makeConnectRequest())),
      -6,
    ],
    ['with a path of a negative length', decodeWithFields(3, int(-2), flag(false)), -5],
    ['with a path that is null', decodeWithFields(3, int(-1), flag(false)), -5],
    ['with a huge path length', decodeWithFields(3, int(1e9), flag(false)), -5],
    ['to create a node with undefined flags', decodeCreate(1, 9), -8],
    ['to create with negative flags', decodeCreate(1, -1), -8],
    ['to create a ttl node without a ttl', decodeCreate(1, 5), -8],
    ['to create a non-TTL node with a TTL', decodeCreate(21, 0, long(5)), -8],
    ['to create a non-TTL node with a negative TTL', decodeCreate(21, 0, long(-1)), -8],
    ['to create a ttl node with a ttl of 0', decodeCreate(21, 5, long(0)), -8],
    ['to create a TTL node with too large a TTL', decodeCreate(21, 5, long(2 ** 40)), -8],
    [
      'with a billion ACL entries',
      decodeWithFields(1, text('/a'), text('x'), int(1e9), int(0)),
      -5,
    ],
    [
      'for a multi that contains a read',
      decodeWithFields(14, multiOperation(4, text('/'), flag(false)), MULTI_END),
      -5,
    ],
    [
      'for a multiRead that contains a write',
      decodeWithFields(22, multiOperation(2, text('/'), int(0)), MULTI_END),
      -5,
    ],
    ['for a multi without an end marker', decodeWithFields(14), -5],
    ['to add a watch with an unknown mode', decodeWithFields(106, text('/'), int(7)), -5],
    ['to remove watches of an unknown type', decodeWithFields(18, text('/'), int(0)), -5],
    ['to set a billion watches', decodeWithFields(101, long(0), int(1e9)), -5],
    [
      'for setWatches2 without its persistent watch lists',
      decodeWithFields(105, long(0), int(0), int(0), int(0)),
      -5,
    ],
  ])('a request %s is rejected with the same code as in ZooKeeper', (_, decoded, code) => {
    expect(decoded).toMatchObject({ code });
    expect(decoded).not.toHaveProperty('request');
  });

  it('a negative ACL entry count is decoded as an empty list', () => {
    const decoded = decodeWithFields(1, text('/a'), text('x'), int(-5), int(0));
    expect(decoded).toMatchObject({ request: { acl: [] } });
  });

  it('an invalid operation in a multi is marked individually, so that the others still get their results', () => {
    const fields = (flags: number) => [text('/a'), text('x'), OPEN_ACL, int(flags)];
    const decoded = decodeWithFields(
      14,
      multiOperation(1, ...fields(7)),
      multiOperation(2, text('/a'), int(0)),
      MULTI_END,
    );
    expect(decoded).toMatchObject({
      request: { operations: [{ type: 'impossible' }, { type: 'delete' }] },
    });
  });

  it('a create in a multi returns a stat depending on the node kind, not on the opcode', () => {
    const fields = (flags: number) => [text('/a'), text('x'), OPEN_ACL, int(flags)];
    const decoded = decodeWithFields(
      14,
      multiOperation(15, ...fields(0)),
      multiOperation(1, ...fields(4)),
      MULTI_END,
    );
    expect(decoded).toMatchObject({
      request: { operations: [{ withStat: false }, { nodeKind: 'container', withStat: true }] },
    });
  });
});

function makeConnectRequest(fields = {}) {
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
  it('a connect request round-trips with and without the optional read-only field', async () => {
    await fc.assert(
      fc.property(anyConnect, (request) => {
        const bytes = new Uint8Array(encodeConnectRequest(request));
        expect(decodeConnect(bytes)).toEqual(request);
      }),
    );
  });

  it('a truncated connect request fails to decode', () => {
    const bytes = encodeConnectRequest(makeConnectRequest({ isReadOnly: undefined }));
    for (let length = 0; length < bytes.length; length++)
      expect(decodeConnect(bytes.subarray(0, length)), String(length)).toBeUndefined();
  });

  it.each([-1, -(2 ** 62), 2 ** 62])(
    'the out-of-range session ID %d in a connect request maps to an ID that no session has',
    (session) => {
      const decoded = decodeConnect(encodeConnectRequest(makeConnectRequest({ session })));
      expect(decoded).toMatchObject({ session: Number.MAX_SAFE_INTEGER });
    },
  );

  it('a decoded connect request does not alias its input buffer', () => {
    const bytes = encodeConnectRequest(
      makeConnectRequest({ password: new Uint8Array(16).fill(1) }),
    );
    const decoded = decodeConnect(bytes)!;
    bytes.fill(0);
    expect(decoded.password).toEqual(new Uint8Array(16).fill(1));
  });
});
