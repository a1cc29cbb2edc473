/**
 * Tests the encoding of checkpoint rows (the key-value records of a state snapshot). Rows
 * round-trip, and their keys sort so that a row is loaded after the rows it refers to, such as its
 * parent node.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  decodeNodeSummary,
  decodeRow,
  type Row,
  type StateRow,
} from '../../../../src/common/codec/checkpoint-row.js';
import { asMemberId, asRevision, asSessionId } from '../../../../src/common/model/id-types.js';
import { comparePaths, isWithin } from '../../../../src/common/model/path.js';
import { anyPath } from '../../../support/codec/command-arbitraries.js';
import { anyNodeRow, anyRow, encodeRow } from '../../../support/codec/row-arbitraries.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';

describe('checkpoint row encoding', () => {
  it('any checkpoint row round-trips through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anyRow, (row) => {
        expect(decodeRow(encodeRow(row))).toEqual(row);
      }),
    );
  });

  it('decoding a truncated or corrupted checkpoint row never throws', async () => {
    await fc.assert(
      fc.property(anyRow, fc.nat(), fc.nat(255), (row, offset, byte) => {
        const { key, value } = encodeRow(row);
        expect(decodeRow({ key, value: value.subarray(0, offset % value.length) })).toBeUndefined();
        const corrupted = value.slice();
        corrupted[offset % value.length] = byte;
        decodeRow({ key, value: corrupted });
        decodeRow({ key: key.subarray(0, offset % key.length), value });
      }),
    );
  });

  it('decoding random bytes as a checkpoint row never throws', async () => {
    const bytes = fc.uint8Array({ maxLength: 60 });
    await fc.assert(fc.property(bytes, bytes, (key, value) => void decodeRow({ key, value })));
  });
});

describe('partial decoding of a node row', () => {
  const linksFromFullDecode = ({ key, value }: Row) => {
    const row = decodeRow({ key, value });
    if (row?.table !== 'node') return undefined;
    const { path, stat, acl, data } = row;
    return { path, kind: stat.kind, owner: stat.owner, acl, dataLength: data.length };
  };

  it('decoding only the summary of a stored node (path, kind, owner, ACL, data length) agrees with a full decode, even on corrupt input', async () => {
    const anyNode = anyPath.chain(anyNodeRow).map(encodeRow);
    await fc.assert(
      fc.property(anyNode, fc.nat(), fc.nat(255), ({ key, value }, offset, byte) => {
        expect(decodeNodeSummary({ key, value })).toEqual(linksFromFullDecode({ key, value }));
        const corrupted = value.slice();
        corrupted[offset % value.length] = byte;
        const invalidValues = [
          corrupted,
          value.subarray(0, offset % value.length),
          new Uint8Array([...value, 0]),
        ];
        for (const invalidValue of invalidValues)
          expect(decodeNodeSummary({ key, value: invalidValue })).toEqual(
            linksFromFullDecode({ key, value: invalidValue }),
          );
      }),
      { numRuns: propertyRuns(500) },
    );
  });
});

describe('checkpoint key order', () => {
  const key = (row: StateRow) => Buffer.from(encodeRow(row).key);

  it('the checkpoint key of a node sorts before the keys of its descendants', async () => {
    await fc.assert(
      fc.property(anyPath, anyPath, fc.gen(), (a, b, generate) => {
        const [x, y] = [generate(anyNodeRow, a), generate(anyNodeRow, b)];
        if (a !== b && isWithin(b, a)) expect(Buffer.compare(key(x), key(y))).toBeLessThan(0);
        expect(Buffer.compare(key(x), key(y)) === 0).toBe(comparePaths(a, b) === 0);
      }),
    );
  });

  it('session keys sort by ID and before all node keys', async () => {
    const session = (id: number): StateRow => ({
      table: 'session',
      id: asSessionId(id),
      secretHash: new Uint8Array(32),
      epoch: 1,
      timeoutMs: 1,
      graceMs: 0,
      detached: false,
      lastSeq: 0,
      lastRevision: asRevision(0),
      label: '',
      openedTime: 0,
      member: asMemberId('00000000000000aa'),
      namespace: '',
      quotaKey: '',
      identities: [],
      window: [],
    });
    const ids = [1, 255, 256, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1];
    const keys = [
      ...ids.map((id) => key(session(id))),
      key((await fc.sample(anyNodeRow('/'), 1))[0]!),
    ];
    expect([...keys].sort(Buffer.compare)).toEqual(keys);
  });
});
