import fc from 'fast-check';
import { expect, test } from 'vitest';
import { frameMessage, MessageReader } from '../../../../src/protocols/grpc/wire/call.js';

const MAX = 300;

test('the gRPC message reader yields the same messages however the bytes are chunked', () => {
  const message = fc.uint8Array({ maxLength: MAX }).map((bytes) => Buffer.from(bytes));
  const sizes = fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1 });
  fc.assert(
    fc.property(fc.array(message, { maxLength: 8 }), sizes, (messages, lengths) => {
      const bytes = Buffer.concat(messages.map(frameMessage));
      const reader = new MessageReader(MAX);
      const read: Buffer[] = [];
      for (let at = 0, i = 0; at < bytes.length; i++) {
        const end = at + lengths[i % lengths.length]!;
        read.push(...reader.read(bytes.subarray(at, end))!);
        at = end;
      }
      expect(read).toEqual(messages);
    }),
  );
});

test('an oversized gRPC message is rejected from its length prefix, before its body arrives', () => {
  const head = frameMessage(Buffer.alloc(MAX + 1)).subarray(0, 5);
  expect(new MessageReader(MAX).read(head)).toBeUndefined();
  const cut = new MessageReader(MAX);
  expect(cut.read(head.subarray(0, 3))).toEqual([]);
  expect(cut.read(head.subarray(3))).toBeUndefined();
});
