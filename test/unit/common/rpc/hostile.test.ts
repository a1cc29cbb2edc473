import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Messages } from '../../../../src/common/gen/index.js';
import { listMessageTypes } from '../../../../src/common/rpc/protobuf-schema.js';
import { codec, schema } from '../../../../src/common/rpc/service-definitions.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';

const MESSAGE_NAMES = listMessageTypes(schema().root).map((type) => type.name as keyof Messages);

describe('decoding malicious protobuf input', () => {
  it('decoding random bytes gives a message or an error, and never reads beyond the input', async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom(...MESSAGE_NAMES),
        fc.uint8Array({ maxLength: 200 }),
        fc.uint8Array({ maxLength: 20 }),
        (name, bytes, trailingBytes) => {
          const joined = Buffer.concat([bytes, trailingBytes]);
          expect(tryDecode(name, joined.subarray(0, bytes.length))).toEqual(tryDecode(name, bytes));
        },
      ),
      { numRuns: propertyRuns(3000) },
    );
  });

  it('rejects a protobuf message that is truncated inside a field', () => {
    const bytes = codec('Node').encode({ path: '/abc', data: Buffer.from('xyz') });
    const boundaries = new Set([0, 6, bytes.length]);
    for (let length = 0; length <= bytes.length; length++) {
      const decode = () => codec('Node').decode(bytes.subarray(0, length));
      if (boundaries.has(length)) expect(decode).not.toThrow();
      else expect(decode).toThrow();
    }
  });

  it('rejects a protobuf string with invalid UTF-8, but accepts a real U+FFFD', () => {
    const loneSurrogate = Buffer.from([0x0a, 0x03, 0xed, 0xa0, 0x80]);
    const overlong = Buffer.from([0x0a, 0x02, 0xc0, 0xaf]);
    expect(() => codec('GetRequest').decode(loneSurrogate)).toThrow('UTF-8');
    expect(() => codec('GetRequest').decode(overlong)).toThrow('UTF-8');
    const replacementCharBytes = codec('GetRequest').encode({ path: '/�' });
    expect(codec('GetRequest').decode(replacementCharBytes).path).toBe('/�');
  });

  it('rejects a protobuf string that extends past the end of its enclosing message', () => {
    const inner = Buffer.from([0x0a, 0x05, 0x61, 0x62]);
    const outer = Buffer.concat([Buffer.from([0x0a, inner.length]), inner, Buffer.from('cdefgh')]);
    expect(() => codec('GetResponse').decode(outer)).toThrowErrorMatchingInlineSnapshot(
      `[RangeError: field length 5 extends past the end of the message]`,
    );
  });

  it('rejects a known protobuf field that has the wrong wire type', () => {
    const decode = (name: keyof Messages, ...bytes: number[]) =>
      codec(name).decode(Uint8Array.from(bytes));
    // Plain protobufjs would read the number as a string length and decode the path "/ab".
    expect(() =>
      decode('GetRequest', 0x08, 3, 0x2f, 0x61, 0x62),
    ).toThrowErrorMatchingInlineSnapshot(`[RangeError: field 1 has unexpected wire type 0]`);
    expect(() => decode('GetRequest', 0x18, 0x00, 0x12, 0x00)).toThrowErrorMatchingInlineSnapshot(
      `[RangeError: a numeric field was encoded as length-delimited]`,
    );
    expect(() => decode('GetResponse', 0x08, 0x00)).toThrowErrorMatchingInlineSnapshot(
      `[RangeError: field 1 has unexpected wire type 0]`,
    );
    expect(() => decode('GetRequest', 0x00, 0x01)).toThrowErrorMatchingInlineSnapshot(
      `[RangeError: invalid field number 0 at offset 1]`,
    );
    expect(decode('InstanceFilter', 0x1a, 2, 1, 2)).toMatchObject({ states: [1, 2] });
    expect(decode('InstanceFilter', 0x18, 1, 0x18, 2)).toMatchObject({ states: [1, 2] });
  });

  it('decodes packed doubles, and rejects a truncated one', () => {
    const bytes = codec('DiagnoseResponse').encode({ writesMs: [0.5, 12.25] });
    expect(codec('DiagnoseResponse').decode(bytes).writesMs).toEqual([0.5, 12.25]);
    const truncated = Buffer.from(bytes.subarray(0, bytes.length - 4));
    truncated[truncated.indexOf(16)] = 12;
    expect(() => codec('DiagnoseResponse').decode(truncated)).toThrowErrorMatchingInlineSnapshot(
      `[RangeError: fixed-size number extends past the end of the message]`,
    );
  });

  it('rejects a value that overflows a 32-bit field instead of truncating it', () => {
    const decodeVersion = (...varintBytes: number[]) =>
      codec('SetRequest').decode(Buffer.from([0x18, ...varintBytes]));
    expect(decodeVersion(0xff, 0xff, 0xff, 0xff, 0x0f).version).toBe(2 ** 32 - 1);
    expect(() => decodeVersion(0x80, 0x80, 0x80, 0x80, 0x10)).toThrow('2^32');
    expect(() => decodeVersion(...Array(9).fill(0xff), 0x01)).toThrow('2^32');
    expect(() => decodeVersion(...Array(20).fill(0x80), 0x01)).toThrow('2^32');
  });

  it('skips unknown protobuf fields from a later version', () => {
    const withUnknownFields = Buffer.from([
      0x0a, 1, 0x2f, 0x78, 5, 0xfa, 6, 2, 1, 1, 0xfd, 6, 1, 2, 3, 4,
    ]);
    expect(codec('GetRequest').decode(withUnknownFields).path).toBe('/');
  });

  it('rejects unknown protobuf groups that are nested too deeply', () => {
    const groups = Buffer.alloc(100_000, (15 << 3) | 3);
    expect(() => codec('GetRequest').decode(groups)).toThrow();
  });
});

function tryDecode(name: keyof Messages, bytes: Uint8Array): unknown {
  try {
    return { message: JSON.stringify(codec(name).decode(bytes)) };
  } catch (error) {
    expect(error).toBeInstanceOf(Error);
    return { failed: true };
  }
}
