/**
 * Fuzz targets for the code that validates LevelDB's files before LevelDB opens them. Inputs get
 * valid checksums, which would otherwise reject nearly all of them.
 */
import { DecodeError } from '../../../src/common/codec/byte-buffer.js';
import {
  FOOTER_BYTES,
  iterateBlockHandles,
  Manifest,
  readFooter,
} from '../../../src/server/storage/level/verify-checksums.js';
import { encodeAddedTables, encodeFragment, FULL } from '../../support/storage/level-support.js';
import type { Target } from '../target.js';

const RECORD_BYTES_MAX = 0xffff;
const TABLE_BYTES = 1_000;

/**
 * A LevelDB index block with one entry that points to a data block, followed by its restart offset
 * and the restart count.
 */
const INDEX = Uint8Array.of(0, 1, 3, 97, 0, 128, 8, 0, 0, 0, 0, 1, 0, 0, 0);

function allowDecodeErrors(run: (input: Uint8Array) => void): (input: Uint8Array) => void {
  return (input) => {
    try {
      run(input);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  };
}

export const LEVEL: readonly Target[] = [
  {
    name: 'level-manifest',
    description: 'a version edit in the LevelDB manifest',
    seeds: [encodeAddedTables(128, 131)],
    run: allowDecodeErrors((input) =>
      new Manifest().add(encodeFragment(FULL, input.subarray(0, RECORD_BYTES_MAX))),
    ),
  },
  {
    name: 'level-index',
    description: 'the index block of a LevelDB table',
    seeds: [INDEX],
    run: allowDecodeErrors((input) => {
      if ([...iterateBlockHandles(input)].length > input.length)
        throw new Error('more blocks than bytes');
    }),
  },
  {
    name: 'level-footer',
    description: 'the footer of a LevelDB table, which has no checksum',
    seeds: [footer()],
    run: allowDecodeErrors((input) => {
      if (input.length !== FOOTER_BYTES) return;
      const { metaindex, index } = readFooter(input, TABLE_BYTES);
      if (metaindex.offset > index.offset || index.offset > TABLE_BYTES)
        throw new Error('a block offset is outside the table');
    }),
  },
];

function footer(): Uint8Array {
  const bytes = Buffer.alloc(FOOTER_BYTES);
  // Handles of two 95-byte blocks, each followed by a 5-byte trailer, ending at the footer.
  bytes.set([0xa0, 0x06, 95, 0x84, 0x07, 95]);
  bytes.writeUInt32LE(0x8b80fb57, 40);
  bytes.writeUInt32LE(0xdb477524, 44);
  readFooter(bytes, TABLE_BYTES);
  return bytes;
}
