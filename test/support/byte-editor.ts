/**
 * Helpers that corrupt the files of a stopped member, and that copy and restore its data directory.
 */
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const SECTOR_BYTES = 512;

export function filesOf(folder: string, name: RegExp): string[] {
  const found = readdirSync(folder).filter((file) => name.test(file));
  return found.sort().map((file) => join(folder, file));
}

/** Returns the paths of the log segments, oldest first. */
export const segmentsOf = (dataDir: string): string[] => filesOf(dataDir, /^log-.*\.wal$/);

/** Returns the directory of the most recent checkpoint. */
export function stateOf(dataDir: string): string {
  const folder = filesOf(dataDir, /^state-\d+$/).at(-1);
  if (folder === undefined) throw new Error('the data directory has no state directory');
  return folder;
}

export function edit(file: string, change: (bytes: Buffer) => void): void {
  const bytes = readFileSync(file);
  change(bytes);
  writeFileSync(file, bytes);
}

/** Returns the length of the data without its trailing zero bytes. */
export function usedBytes(bytes: Uint8Array): number {
  return bytes.findLastIndex((byte) => byte !== 0) + 1;
}

export const usedBytesOf = (file: string): number => usedBytes(readFileSync(file));

/** Flips one bit in a non-zero byte, at the given fraction of the file's used length. */
export function flipBit(file: string, share = 0.5): void {
  edit(file, (bytes) => {
    const from = Math.floor(usedBytes(bytes) * share);
    const at = bytes.findIndex((byte, i) => byte !== 0 && i >= from);
    bytes[at]! ^= 4;
  });
}

/** Flips one bit in the byte that is `distance` bytes before the end of the file. */
export function flipBitBeforeEnd(file: string, distance: number): void {
  edit(file, (bytes) => {
    bytes[bytes.length - distance]! ^= 4;
  });
}

export function cut(file: string, length: number): void {
  truncateSync(file, length);
}

/**
 * Copies a directory and returns a function that restores it from the copy. The files in `except`
 * are not restored and keep their latest content.
 */
export function keepCopy(folder: string, ...except: readonly string[]): () => void {
  const copy = `${folder}-copy`;
  rmSync(copy, { recursive: true, force: true });
  cpSync(folder, copy, { recursive: true });
  return () => {
    const kept = except.map(
      (file) => [join(folder, file), readFileSync(join(folder, file))] as const,
    );
    rmSync(folder, { recursive: true });
    cpSync(copy, folder, { recursive: true });
    for (const [file, bytes] of kept) writeFileSync(file, bytes);
  };
}

const MAGIC = Buffer.from('RCLF');

/** Returns the offsets at which the frames of a log segment start. */
export function framesOf(bytes: Buffer): number[] {
  const found: number[] = [];
  for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
    if (bytes.subarray(at, at + MAGIC.length).equals(MAGIC)) found.push(at);
  }
  return found;
}
