import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ByteReader, ByteWriter } from '../../../../src/common/codec/byte-buffer.js';
import {
  decodeConfiguration,
  encodeConfiguration,
  encodeLogBatch,
  encodeLogBatchHeader,
} from '../../../../src/common/codec/log-batch.js';
import { MAX_SUPPORTED_VERSION } from '../../../../src/common/model/cluster-version.js';
import { asIndex, asTerm } from '../../../../src/common/model/id-types.js';
import type { LogBatch } from '../../../../src/common/model/raft-log.js';
import { anyConfiguration, anyLogBatch } from '../../../support/codec/arbitraries.js';
import { decodeLogBatch } from '../../../support/codec/decoders.js';

function encodeToBytes(logBatch: LogBatch): Uint8Array {
  const writer = new ByteWriter();
  encodeLogBatch(logBatch, writer);
  return writer.finish().slice();
}

describe('log batch encoding', () => {
  it('any log batch round-trips through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anyLogBatch(), (logBatch) => {
        const reader = new ByteReader(encodeToBytes(logBatch));
        expect(decodeLogBatch(reader)).toEqual(logBatch);
        expect(reader.remaining).toBe(0);
      }),
    );
  });

  it('decoding a log batch consumes only its own bytes', async () => {
    await fc.assert(
      fc.property(anyLogBatch(), anyLogBatch(), (a, b) => {
        const reader = new ByteReader(Buffer.concat([encodeToBytes(a), encodeToBytes(b)]));
        expect(decodeLogBatch(reader)).toMatchObject({ first: a.first, count: a.count });
        expect(decodeLogBatch(reader)).toMatchObject({ first: b.first, count: b.count });
      }),
    );
  });

  it('an encoded log batch is its header followed by its entry buffer', async () => {
    await fc.assert(
      fc.property(anyLogBatch(), (logBatch) => {
        const header = new ByteWriter();
        encodeLogBatchHeader(logBatch, header);
        expect(Buffer.concat([header.finish(), logBatch.bytes])).toEqual(
          Buffer.from(encodeToBytes(logBatch)),
        );
      }),
    );
  });

  it('a decoded log batch is a view on the input, not a copy', () => {
    const bytes = encodeToBytes(makeLogBatch(['one', 'two']));
    expect(decodeLogBatch(new ByteReader(bytes))?.bytes.buffer).toBe(bytes.buffer);
  });

  it('a log batch truncated at any offset fails to decode', () => {
    const bytes = encodeToBytes(makeLogBatch(['one', 'two', 'three']));
    for (let end = 0; end < bytes.length; end++) {
      expect(decodeLogBatch(new ByteReader(bytes, 0, end))).toBeUndefined();
    }
  });

  it('decoding a corrupted log batch never throws, and any result satisfies the invariants', async () => {
    await fc.assert(
      fc.property(anyLogBatch(), fc.nat(), fc.nat({ max: 255 }), (logBatch, offset, value) => {
        const bytes = encodeToBytes(logBatch);
        bytes[offset % bytes.length] = value;
        const decoded = decodeLogBatch(new ByteReader(bytes));
        if (decoded !== undefined) expectValidBatch(decoded);
      }),
    );
  });

  it.each([
    ['term 0', { term: asTerm(0) }],
    ['first index 0', { first: asIndex(0) }],
    ['no entries', { count: 0, offsets: Uint32Array.of(0), bytes: new Uint8Array() }],
    ['indexes beyond the safe integer range', { first: asIndex(Number.MAX_SAFE_INTEGER) }],
    ['two no-op entries', { kind: 'noop' as const }],
    ['a no-op with a payload', { kind: 'noop' as const, ...packEntries(['x']) }],
    ['an invalid configuration entry', { kind: 'configuration' as const, ...packEntries(['x']) }],
  ])('rejects a log batch with %s', (_, invalidFields) => {
    expect(
      decodeLogBatch(
        new ByteReader(encodeToBytes({ ...makeLogBatch(['a', 'b']), ...invalidFields })),
      ),
    ).toBeUndefined();
  });
});

describe('Raft configuration encoding', () => {
  it('a Raft configuration from a newer version is preserved as opaque bytes', () => {
    const undecoded = { version: MAX_SUPPORTED_VERSION + 1, bytes: Uint8Array.of(1, 2, 3) };
    const bytes = encodeConfiguration({ voters: [], learners: [], undecoded });
    expect(decodeConfiguration(bytes)).toEqual({ voters: [], learners: [], undecoded });
    const knownVersionPayload = { version: MAX_SUPPORTED_VERSION, bytes: Uint8Array.of(1) };
    expect(
      decodeConfiguration(
        encodeConfiguration({ voters: [], learners: [], undecoded: knownVersionPayload }),
      ),
    ).toBeUndefined();
  });

  it('any Raft configuration round-trips through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anyConfiguration(), (configuration) => {
        expect(decodeConfiguration(encodeConfiguration(configuration))).toEqual(configuration);
      }),
    );
  });

  it('rejects a Raft configuration with a duplicate member or trailing bytes', () => {
    const member = { id: 'a' as never, name: 'a', peerAddress: 'h:1' };
    const duplicateMemberBytes = encodeConfiguration({ voters: [member], learners: [member] });
    expect(decodeConfiguration(duplicateMemberBytes)).toBeUndefined();
    const validBytes = encodeConfiguration({ voters: [member], learners: [] });
    expect(decodeConfiguration(Buffer.concat([validBytes, Buffer.of(0)]))).toBeUndefined();
  });
});

function packEntries(entries: string[]): Pick<LogBatch, 'count' | 'offsets' | 'bytes'> {
  const offsets = new Uint32Array(entries.length + 1);
  entries.forEach((entry, i) => {
    offsets[i + 1] = offsets[i]! + entry.length;
  });
  return { count: entries.length, offsets, bytes: new TextEncoder().encode(entries.join('')) };
}

function makeLogBatch(entries: string[]): LogBatch {
  return {
    kind: 'command',
    term: asTerm(3),
    first: asIndex(7),
    time: 1_700_000_000_000,
    ...packEntries(entries),
  };
}

function expectValidBatch(logBatch: LogBatch): void {
  expect(logBatch.count).toBeGreaterThanOrEqual(1);
  expect(logBatch.offsets.length).toBe(logBatch.count + 1);
  expect(logBatch.offsets[0]).toBe(0);
  for (let i = 0; i < logBatch.count; i++) {
    expect(logBatch.offsets[i + 1]).toBeGreaterThanOrEqual(logBatch.offsets[i]!);
  }
  expect(logBatch.offsets[logBatch.count]).toBe(logBatch.bytes.length);
}
