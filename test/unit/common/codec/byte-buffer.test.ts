import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type ByteReader,
  ByteWriter,
  decodeWith,
  ByteReader as Reader,
} from '../../../../src/common/codec/byte-buffer.js';

function writeToBytes(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter(1);
  write(writer);
  return writer.finish();
}

const readVarint = (reader: ByteReader) => reader.varint();
const readText = (reader: ByteReader) => reader.text();

describe('ByteWriter and ByteReader', () => {
  it('every integer below 2^53 round-trips through a varint', async () => {
    const edges = Array.from({ length: 53 }, (_, i) => [2 ** i - 1, 2 ** i, 2 ** i + 1]).flat();
    for (const value of [...edges, Number.MAX_SAFE_INTEGER]) {
      expect(
        decodeWith(
          writeToBytes((w) => w.varint(value)),
          readVarint,
        ),
      ).toBe(value);
    }
    await fc.assert(
      fc.property(fc.maxSafeNat(), (value) => {
        expect(
          decodeWith(
            writeToBytes((w) => w.varint(value)),
            readVarint,
          ),
        ).toBe(value);
      }),
    );
  });

  it.each([
    ['that is truncated', [0x80]],
    ['with a redundant trailing byte', [0x80, 0x00]],
    ['of 2^53', [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10]],
    ['that never terminates', [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]],
  ])('the reader rejects a varint %s', (_, bytes) => {
    expect(decodeWith(Uint8Array.from(bytes), readVarint)).toBeUndefined();
  });

  it.each([-1, 0.5, Number.NaN, 2 ** 53])(
    'the writer throws when asked to write %d as a varint',
    (value) => {
      expect(() => writeToBytes((w) => w.varint(value))).toThrow();
    },
  );

  it('any text round-trips through the writer and reader, including a leading BOM', async () => {
    const textArbitrary = fc.string({ unit: 'grapheme', maxLength: 100 });
    await fc.assert(
      fc.property(textArbitrary, (text) => {
        expect(
          decodeWith(
            writeToBytes((w) => w.text(text)),
            readText,
          ),
        ).toBe(text);
      }),
    );
    expect(
      decodeWith(
        writeToBytes((w) => w.text('\ufeffx')),
        readText,
      ),
    ).toBe('\ufeffx');
    expect(
      decodeWith(
        writeToBytes((w) => w.text('é'.repeat(32))),
        readText,
      ),
    ).toBe('é'.repeat(32));
  });

  it.each([
    ['overlong', [0xc0, 0x80]],
    ['a surrogate', [0xed, 0xa0, 0x80]],
    ['truncated', [0xe2, 0x82]],
    ['a stray continuation byte', [0x80]],
  ])('the reader rejects UTF-8 text that is %s', (_, bytes) => {
    expect(decodeWith(Uint8Array.from([bytes.length, ...bytes]), readText)).toBeUndefined();
  });

  it('fixed-width numbers, booleans and byte blocks round-trip through the writer and reader', () => {
    const bytes = writeToBytes((w) => {
      w.u8(200);
      w.u32(0xfffffffe);
      w.f64(-0.25);
      w.bool(true);
      w.block(Uint8Array.of(1, 2, 3));
    });
    const values = decodeWith(bytes, (r) => [r.u8(), r.u32(), r.f64(), r.bool(), [...r.block()]]);
    expect(values).toEqual([200, 0xfffffffe, -0.25, true, [1, 2, 3]]);
  });

  it('the reader rejects a boolean that is neither 0 nor 1', () => {
    expect(decodeWith(Uint8Array.of(2), (r) => r.bool())).toBeUndefined();
  });

  it('the reader rejects a count or block larger than the remaining input or the given limit', () => {
    expect(decodeWith(Uint8Array.of(5, 0, 0), (r) => r.count())).toBeUndefined();
    expect(decodeWith(Uint8Array.of(5, 0, 0), (r) => r.block())).toBeUndefined();
    expect(decodeWith(Uint8Array.of(2, 0, 0), (r) => r.block(1))).toBeUndefined();
  });

  it('the reader throws instead of reading past its end offset', () => {
    const reader = new Reader(Uint8Array.of(1, 2, 3, 4), 1, 3);
    expect([reader.u8(), reader.u8()]).toEqual([2, 3]);
    expect(() => reader.u8()).toThrow();
  });

  it('decodeWith rethrows errors that are not decode errors', () => {
    const throwTypeError = () => {
      throw new TypeError('bug');
    };
    expect(() => decodeWith(new Uint8Array(), throwTypeError)).toThrow(TypeError);
  });
});
