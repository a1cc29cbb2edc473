import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ByteWriter } from '../../../../src/common/codec/byte-buffer.js';
import { encodeOutcome } from '../../../../src/common/codec/command-outcome.js';
import type { Outcome } from '../../../../src/common/model/command-outcome.js';
import { anyOutcome } from '../../../support/codec/command-arbitraries.js';
import { decodeOutcome } from '../../../support/codec/decoders.js';

function encodeToBytes(outcome: Outcome): Uint8Array {
  const writer = new ByteWriter();
  encodeOutcome(outcome, writer);
  return writer.finish().slice();
}

it('any command outcome round-trips through encoding and decoding', async () => {
  await fc.assert(
    fc.property(anyOutcome, (outcome) => {
      expect(decodeOutcome(encodeToBytes(outcome))).toEqual(outcome);
    }),
  );
});

it('rejects an encoded outcome that is truncated or has trailing bytes', async () => {
  await fc.assert(
    fc.property(anyOutcome, fc.nat(), (outcome, offset) => {
      const bytes = encodeToBytes(outcome);
      expect(decodeOutcome(bytes.subarray(0, offset % bytes.length))).toBeUndefined();
      expect(decodeOutcome(new Uint8Array([...bytes, 0]))).toBeUndefined();
    }),
  );
});

it('decoding random bytes as an outcome never throws', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => void decodeOutcome(bytes)),
  );
});
