/**
 * Tests the peer message codec: every message round-trips, and malicious bytes neither throw nor
 * cause work or allocation out of proportion to their size.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  decodeHello,
  decodePeerMessages,
  encodeHello,
  estimateBytes,
} from '../../../../src/common/codec/peer-messages.js';
import { asClusterId, asIndex, asMemberId, asTerm } from '../../../../src/common/model/id-types.js';
import type { PeerHello } from '../../../../src/common/model/peer-messages.js';
import {
  anyForward,
  anyPeerMessage,
  encodePeerMessages,
} from '../../../support/codec/peer-arbitraries.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';

function withLength(body: readonly number[]): Uint8Array {
  const bytes = Uint8Array.from([0, 0, 0, 0, ...body]);
  new DataView(bytes.buffer).setUint32(0, body.length, true);
  return bytes;
}

const concat = (parts: readonly Uint8Array[]) => new Uint8Array(Buffer.concat(parts));

describe('peer messages', () => {
  it('several peer messages in one payload round-trip through encoding and decoding', async () => {
    await fc.assert(
      fc.property(fc.array(anyPeerMessage(), { maxLength: 8 }), (messages) => {
        expect(decodePeerMessages(encodePeerMessages(messages))).toEqual(messages);
      }),
    );
  });

  it('encoded peer messages can be concatenated', async () => {
    await fc.assert(
      fc.property(anyPeerMessage(), anyPeerMessage(), (firstMessage, secondMessage) => {
        const joined = Buffer.concat([
          encodePeerMessages([firstMessage]),
          encodePeerMessages([secondMessage]),
        ]);
        expect(decodePeerMessages(new Uint8Array(joined))).toEqual([firstMessage, secondMessage]);
      }),
    );
  });

  it('rejects a truncated peer message', async () => {
    await fc.assert(
      fc.property(anyPeerMessage(), fc.nat(), (message, offset) => {
        const bytes = encodePeerMessages([message]);
        const truncated = bytes.subarray(0, 1 + (offset % (bytes.length - 1)));
        expect(decodePeerMessages(truncated)).toBeUndefined();
      }),
    );
  });

  it('decoding peer messages never throws on random or corrupted bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        decodePeerMessages(bytes);
        decodeHello(bytes);
      }),
      { numRuns: propertyRuns(2_000) },
    );
    await fc.assert(
      fc.property(anyPeerMessage(), fc.nat(), fc.nat(255), (message, offset, byte) => {
        const bytes = encodePeerMessages([message]).slice();
        bytes[offset % bytes.length] = byte;
        decodePeerMessages(bytes);
      }),
      { numRuns: propertyRuns(500) },
    );
  });

  it.each([
    ['a message without a type', []],
    ['a Raft message without a type', [0]],
    ['a message without its fields', [6]],
    ['a forward that claims more entries than it has bytes', [1, 1, 1, 200, 1]],
    ['an entry longer than the payload', [1, 1, 1, 1, 50, 0]],
    ['a report that claims a million attachments', [3, 1, 0xc0, 0x84, 0x3d]],
    ['a reply with an invalid accepted flag', [2, 1, 1, 2]],
    ['a request number past the safe integers', [1, 1, ...Array(7).fill(0xff), 0x0f, 1, 0]],
  ])('the peer message decoder rejects %s', (_reason, bytes) => {
    expect(decodePeerMessages(withLength(bytes))).toBeUndefined();
  });

  it('the decoder skips fields that a later release has appended to any message', async () => {
    const anyExtended = fc.tuple(anyPeerMessage(), fc.uint8Array({ minLength: 1 }));
    await fc.assert(
      fc.property(fc.array(anyExtended, { minLength: 1, maxLength: 4 }), (extended) => {
        const parts = extended.map(([message, fields]) =>
          withLength([...encodePeerMessages([message]).subarray(4), ...fields]),
        );
        expect(decodePeerMessages(concat(parts))).toEqual(extended.map(([message]) => message));
      }),
    );
  });

  it('the decoder skips a message or Raft message of an unknown type, and keeps its neighbors', async () => {
    const anyType = fc.integer({ min: 100, max: 255 });
    const anyPrefix = anyType.chain((type) => fc.constantFrom([type], [0, type]));
    await fc.assert(
      fc.property(anyPeerMessage(), anyPrefix, fc.uint8Array(), (message, prefix, fields) => {
        const known = encodePeerMessages([message]);
        const payload = concat([known, withLength([...prefix, ...fields]), known]);
        expect(decodePeerMessages(payload)).toEqual([message, message]);
      }),
    );
  });

  it('a message that lacks fields does not read them from the next message', () => {
    const heartbeatReply = encodePeerMessages([
      { type: 'checkHeartbeatsReply', number: 1, refused: [] },
    ]);
    const shortened = withLength([...heartbeatReply.subarray(4, -1)]);
    expect(decodePeerMessages(concat([shortened, heartbeatReply]))).toBeUndefined();
  });

  it('the entries of a decoded forward message are a view on the input, not a copy', () => {
    const bytes = encodePeerMessages([
      {
        type: 'forward',
        sentAt: { boot: 1, ms: 0 },
        timeoutsMs: [5_000],
        usesSeq: [false],
        boot: 1,
        first: 1,
        batch: { count: 1, offsets: Uint32Array.of(0, 3), bytes: Uint8Array.of(1, 2, 3) },
      },
    ]);
    const [message] = decodePeerMessages(bytes)!;
    expect(message?.type === 'forward' && message.batch.bytes.buffer === bytes.buffer).toBe(true);
  });

  it('the size estimate of a peer message that forwards writes is at most 8 bytes below its encoded size', async () => {
    await fc.assert(
      fc.property(anyForward(), (message) => {
        expect(estimateBytes(message)).toBeGreaterThanOrEqual(
          encodePeerMessages([message]).length - 8,
        );
      }),
    );
  });
});

describe('the peer hello message', () => {
  const hello: PeerHello = {
    clusterEpoch: { clusterId: asClusterId('c'.repeat(32)), generation: 2, nonce: 'ab' },
    memberId: asMemberId('a'.repeat(16)),
    name: 'alpha',
    minProtocolVersion: 1,
    maxProtocolVersion: 1,
    proof: 'd'.repeat(64),
  };

  it('a peer hello round-trips with and without its optional fields', () => {
    expect(decodeHello(encodeHello(hello))).toEqual(hello);
    const helloWithoutCluster = { ...hello, clusterEpoch: undefined };
    expect(decodeHello(encodeHello(helloWithoutCluster))).toEqual(helloWithoutCluster);
    const helloResponse = { ...hello, remembered: { term: asTerm(300), index: asIndex(0) } };
    expect(decodeHello(encodeHello(helloResponse))).toEqual(helloResponse);
    const helloWithClusterName = { ...hello, cluster: 'staging' };
    expect(decodeHello(encodeHello(helloWithClusterName))).toEqual(helloWithClusterName);
    const removedResponse = {
      ...helloResponse,
      remembered: { ...helloResponse.remembered, isRemoved: true },
    };
    expect(decodeHello(encodeHello(removedResponse))).toEqual(removedResponse);
  });

  it('decoding a peer hello ignores fields appended by a later version', () => {
    for (const sent of [hello, { ...hello, cluster: 'staging' }])
      expect(decodeHello(Uint8Array.from([...encodeHello(sent), 1, 2, 3]))).toEqual(sent);
  });

  it('rejects a truncated peer hello message', () => {
    const bytes = encodeHello(hello);
    for (let length = 0; length < bytes.length; length++)
      expect(decodeHello(bytes.subarray(0, length))).toBeUndefined();
  });

  it('rejects a peer hello with an empty member ID', () => {
    expect(decodeHello(encodeHello({ ...hello, memberId: asMemberId('') }))).toBeUndefined();
  });
});
