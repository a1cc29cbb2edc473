/**
 * Helpers that corrupt the files of a stopped member, and that copy and restore its data directory.
 */
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const SECTOR_BYTES = 512;

export function listMatchingFiles(dir: string, name: RegExp): string[] {
  const files = readdirSync(dir).filter((file) => name.test(file));
  return files.sort().map((file) => join(dir, file));
}

/** Returns the paths of the log segments, oldest first. */
export const listLogSegments = (dataDir: string): string[] =>
  listMatchingFiles(dataDir, /^log-.*\.wal$/);

/** Returns the directory of the most recent checkpoint. */
export function findLatestStateDir(dataDir: string): string {
  const dir = listMatchingFiles(dataDir, /^state-\d+$/).at(-1);
  if (dir === undefined) throw new Error('the data directory has no state directory');
  return dir;
}

export function editFile(file: string, change: (bytes: Buffer) => void): void {
  const bytes = readFileSync(file);
  change(bytes);
  writeFileSync(file, bytes);
}

/** Returns the length of the data without its trailing zero bytes. */
export function usedBytes(bytes: Uint8Array): number {
  return bytes.findLastIndex((byte) => byte !== 0) + 1;
}

export const readUsedBytes = (file: string): number => usedBytes(readFileSync(file));

/** Flips one bit in a non-zero byte, at the given fraction of the file's used length. */
export function flipBit(file: string, fraction = 0.5): void {
  editFile(file, (bytes) => {
    const from = Math.floor(usedBytes(bytes) * fraction);
    const offset = bytes.findIndex((byte, i) => byte !== 0 && i >= from);
    bytes[offset]! ^= 4;
  });
}

/** Flips one bit in the byte that is `distance` bytes before the end of the file. */
export function flipBitBeforeEnd(file: string, distance: number): void {
  editFile(file, (bytes) => {
    bytes[bytes.length - distance]! ^= 4;
  });
}

export function truncateFile(file: string, length: number): void {
  truncateSync(file, length);
}

/**
 * Copies a directory and returns a function that restores it from the copy. The files in `except`
 * are not restored and keep their latest content.
 */
export function snapshotDirectory(dir: string, ...except: readonly string[]): () => void {
  const copy = `${dir}-copy`;
  rmSync(copy, { recursive: true, force: true });
  cpSync(dir, copy, { recursive: true });
  return () => {
    const preservedFiles = except.map(
      (file) => [join(dir, file), readFileSync(join(dir, file))] as const,
    );
    rmSync(dir, { recursive: true });
    cpSync(copy, dir, { recursive: true });
    for (const [file, bytes] of preservedFiles) writeFileSync(file, bytes);
  };
}

const MAGIC = Buffer.from('RCLF');

/** Returns the offsets at which the frames of a log segment start. */
export function findFrameOffsets(bytes: Buffer): number[] {
  const offsets: number[] = [];
  for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
    if (bytes.subarray(offset, offset + MAGIC.length).equals(MAGIC)) offsets.push(offset);
  }
  return offsets;
}
