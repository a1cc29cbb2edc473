import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { frameMessage, MessageReader } from '../../../../src/common/rpc/grpc-framing.js';

const MAX_MESSAGE_BYTES = 300;

test('the gRPC message reader yields the same messages however the bytes are chunked', async () => {
  const message = fc
    .uint8Array({ maxLength: MAX_MESSAGE_BYTES })
    .map((bytes) => Buffer.from(bytes));
  const sizes = fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1 });
  await fc.assert(
    fc.property(fc.array(message, { maxLength: 8 }), sizes, (messages, chunkSizes) => {
      const bytes = Buffer.concat(messages.map(frameMessage));
      const reader = new MessageReader(MAX_MESSAGE_BYTES);
      const read: Buffer[] = [];
      for (let offset = 0, i = 0; offset < bytes.length; i++) {
        const end = offset + chunkSizes[i % chunkSizes.length]!;
        read.push(...reader.read(bytes.subarray(offset, end))!);
        offset = end;
      }
      expect(read).toEqual(messages);
    }),
  );
});

test('an oversized gRPC message is rejected from its length prefix, before its body arrives', () => {
  const header = frameMessage(Buffer.alloc(MAX_MESSAGE_BYTES + 1)).subarray(0, 5);
  expect(new MessageReader(MAX_MESSAGE_BYTES).read(header)).toBeUndefined();
  const chunkedReader = new MessageReader(MAX_MESSAGE_BYTES);
  expect(chunkedReader.read(header.subarray(0, 3))).toEqual([]);
  expect(chunkedReader.read(header.subarray(3))).toBeUndefined();
});
