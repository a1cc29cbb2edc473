/**
 * Fuzz targets for a member's on-disk data: a log segment, and the whole data directory. After any
 * corruption, the next start must succeed intact, enter quarantine, or fail with a reason, and must
 * never return data that was not stored.
 */

import { ByteWriter } from '../../../src/common/codec/byte-buffer.js';
import {
  FRAME_HEADER_BYTES,
  frameBytes,
  segmentName,
} from '../../../src/server/storage/log/segment.js';
import { scanSegment } from '../../../src/server/storage/log/segment-scan.js';
import {
  decodeOperations,
  writeOperation,
} from '../../../src/server/storage/log/wal-operations.js';
import { openMemoryStorage } from '../../../src/server/storage/open-storage.js';
import { MemoryDisk } from '../../../src/testing/memory-disk.js';
import { MemoryStateDatabases } from '../../../src/testing/memory-state-database.js';
import { LAST_INDEX, startMember, storeMember } from '../../support/storage/stored-member.js';
import {
  createRandom,
  formatEntries,
  makeBatch,
  makeHardState,
  newDisk,
  openTestWal,
  WAL_OPTIONS,
} from '../../support/storage/wal-support.js';
import { roundTrip, type Target } from '../target.js';

const SIZES = { segmentBytes: 2_048, allocateBytes: 1_024 };
const NUMBER = 1;
const ENTRIES = 6;

async function createSegment(): Promise<Uint8Array> {
  const disk = newDisk();
  const { log } = await openTestWal(disk, { allocateBytes: 512 });
  for (let index = 1; index <= ENTRIES; index += 2)
    await log.append({ runs: [makeBatch(index, 2)], hardState: makeHardState(index) });
  await log.close();
  return disk.contents(segmentName(NUMBER));
}

const SEGMENT = await createSegment();
const EXPECTED = { owner: WAL_OPTIONS, number: NUMBER };
const WRITTEN = new Set(Array.from({ length: ENTRIES }, (_, i) => `${i + 1}:1`));

const scan: Target = {
  name: 'segment',
  description: 'a log segment file',
  seeds: [SEGMENT],
  run: (input) => {
    const { operations, verdict } = scanSegment(input, EXPECTED);
    const runs = operations.flatMap((operation) =>
      operation.type === 'run' ? [operation.run] : [],
    );
    const unwritten = formatEntries(runs).find((entry) => !WRITTEN.has(entry));
    if (unwritten !== undefined)
      throw new Error(`the segment contains ${unwritten}, which was never written`);
    if (verdict.type === 'damaged' && verdict.reason === '')
      throw new Error('the segment is reported as damaged without a reason');
  },
};

const operations: Target = {
  name: 'log-operations',
  description: 'the payload of a log frame with a valid checksum',
  seeds: scanSegment(SEGMENT, EXPECTED).operations.map((operation) => operationBytes([operation])),
  run: roundTrip(decodeOperations, operationBytes),
};

function operationBytes(logOperations: Parameters<typeof writeOperation>[0][]): Uint8Array {
  const writer = new ByteWriter();
  for (const operation of logOperations) writeOperation(operation, writer);
  return writer.finish().slice();
}

/**
 * Creates a populated data directory. In the `start` target, the first input byte selects a file
 * and the rest replaces its content.
 */
async function createDataDir() {
  const disk = new MemoryDisk();
  const databases = new MemoryStateDatabases();
  const openStorage = () =>
    openMemoryStorage({ disk, databases, random: createRandom(1), ...SIZES });
  const stored = await storeMember(await openStorage(), { trim: true });
  return { disk, openStorage, stored, names: await disk.list() };
}

const FRESH = await createDataDir();

/** The offset of the payload's length in a frame header. See docs/internals/storage.md. */
const PAYLOAD_LENGTH_OFFSET = 16;

/**
 * Whether `bytes` are the segment `original` without its last frames. That is the segment as it was
 * earlier, so storage cannot detect the loss; the other members do (`detectLostWrites` in integrity.ts).
 * The padding of a frame is ignored, because it holds no data and has no checksum.
 */
function endsBetweenFrames(bytes: Uint8Array, original: Buffer): boolean {
  const magic = original.subarray(0, 4);
  const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
  for (let offset = 0; magic.equals(original.subarray(offset, offset + magic.length));) {
    if (offset >= used) return offset > 0;
    const payloadBytes = original.readUInt32LE(offset + PAYLOAD_LENGTH_OFFSET);
    const end = offset + FRAME_HEADER_BYTES + payloadBytes;
    if (!original.subarray(offset, end).equals(bytes.subarray(offset, end))) return false;
    offset += frameBytes(payloadBytes);
  }
  return false;
}

const start: Target = {
  name: 'start',
  description: 'the data directory of a starting member',
  seeds: FRESH.names.map((name, i) => Uint8Array.of(i, ...FRESH.disk.contents(name))),
  run: async (input) => {
    const { disk, openStorage, stored, names } = await createDataDir();
    const name = names[(input[0] ?? 0) % names.length]!;
    const isShorterLog = endsBetweenFrames(input.slice(1), Buffer.from(disk.contents(name)));
    disk.overwrite(name, input.slice(1));
    const { kind, reason, bad, index } = await startMember(openStorage, stored);
    if (bad !== undefined) throw new Error(`${kind}: ${bad}`);
    if (kind !== 'whole' && reason === '')
      throw new Error(`startup result is ${kind}, but no reason was given`);
    if (kind === 'whole' && index < LAST_INDEX && !isShorterLog && !reason.includes('torn'))
      throw new Error(`the log ends at index ${index}, but no data loss was reported`);
  },
};

export const DISKS: readonly Target[] = [scan, operations, start];
