import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ByteWriter } from '../../../../src/common/codec/byte-buffer.js';
import { encodeMessage } from '../../../../src/common/codec/peer-messages.js';
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';
import { anyRaftMessage } from '../../../support/codec/arbitraries.js';
import { decodeMessage } from '../../../support/codec/decoders.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';

function encodeToBytes(message: RaftMessage): Uint8Array {
  const writer = new ByteWriter();
  encodeMessage(message, writer);
  return writer.finish().slice();
}

describe('Raft message encoding', () => {
  it('any Raft message round-trips through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anyRaftMessage(), (message) => {
        expect(decodeMessage(encodeToBytes(message))).toEqual(message);
      }),
      { numRuns: propertyRuns(500) },
    );
  });

  it('rejects a Raft message that is truncated or has trailing bytes', async () => {
    await fc.assert(
      fc.property(anyRaftMessage(), fc.nat(), (message, truncateAt) => {
        const bytes = encodeToBytes(message);
        expect(decodeMessage(bytes.subarray(0, truncateAt % bytes.length))).toBeUndefined();
        expect(decodeMessage(Buffer.concat([bytes, Buffer.of(0)]))).toBeUndefined();
      }),
    );
  });

  it('decoding a corrupted Raft message never throws, and any result re-encodes to the same bytes', async () => {
    await fc.assert(
      fc.property(anyRaftMessage(), fc.array(fc.tuple(fc.nat(), fc.nat(255))), (message, edits) => {
        const bytes = encodeToBytes(message);
        for (const [offset, value] of edits) bytes[offset % bytes.length] = value;
        const decoded = decodeMessage(bytes);
        if (decoded !== undefined) expect(encodeToBytes(decoded)).toEqual(bytes);
      }),
      { numRuns: propertyRuns(500) },
    );
  });

  it('decoding random bytes as a Raft message never throws', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        decodeMessage(bytes);
      }),
      { numRuns: propertyRuns(1000) },
    );
  });
});
