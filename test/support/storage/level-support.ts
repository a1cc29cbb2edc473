/** Builds LevelDB manifest records, for testing code that reads manifests. */
import { crc32c, maskCrc } from '../../../src/server/storage/level/verify-checksums.js';

export const [FULL, FIRST, MIDDLE, LAST] = [1, 2, 3, 4] as const;
const NEW_FILE = 7;
const HEADER_BYTES = 7;

/** Encodes one fragment of a LevelDB log record, with a valid checksum. */
export function encodeFragment(type: number, payload: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt16LE(payload.length, 4);
  header[6] = type;
  header.writeUInt32LE(maskCrc(crc32c(payload, crc32c(header.subarray(6)))));
  return Buffer.concat([header, payload]);
}

/**
 * Encodes a version edit that adds the tables numbered `from` up to `to`. Each table is 9 bytes
 * long, and its number takes two bytes.
 */
export function encodeAddedTables(from: number, to: number): Buffer {
  const numbers = Array.from({ length: to - from }, (_, i) => from + i);
  return Buffer.from(numbers.flatMap((n) => [NEW_FILE, 0, (n % 128) | 128, n >> 7, 9, 1, 1, 1, 2]));
}
