/**
 * Crash-safe replacement of the contents of a member's data directory. The swap happens inside the
 * directory, because a mount point can be neither renamed nor replaced. The old data is kept in a
 * subdirectory.
 *
 * Invariant: after any interruption, a member that starts here sees either all of the old data or
 * all of the new data. The rename to `next-…` is the commit point; the next process to open the
 * directory finishes the remaining steps.
 */
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../lib/fs/atomic-write.js';
import { PRIVATE_FOLDER } from '../lib/fs/directories.js';
import { lockDirectory } from './lock.js';

/** Prefix of the subdirectory that holds the complete new data while the old data is moved out. */
const NEXT = 'next-';
/**
 * Prefix of the subdirectory whose files are being moved into the data directory. The old data has
 * already been moved out.
 */
const ARRIVING = 'arriving-';
/** Prefix of the subdirectory that keeps the old data after a swap. */
const BEFORE = 'before-';
/** Prefix of scratch directories, in which new data is prepared before the swap is committed. */
export const SCRATCH = 'unfinished-';

const DATA = /^(?:identity|log|state|current-state|quarantine|damaged|owner)[-.]/;

/**
 * Returns true if `name` is a file that the member stores in its data directory. All other files
 * belong to the operator and are never moved.
 */
export function isData(name: string): boolean {
  return DATA.test(name);
}

/**
 * Returns true if a data directory that contains `name` still counts as empty. For example, a new
 * file system already contains `lost+found`.
 */
export function isNoContent(name: string): boolean {
  return name === 'lock' || name === 'lost+found' || /^(?:before|unfinished)-/.test(name);
}

/**
 * Replaces the member's data with the contents of `newDataDir`, which must be on the same file
 * system. The caller must hold the directory lock. `timestamp` is the current time, for use in
 * directory names. Returns the subdirectory that holds the old data, if there was any.
 */
export async function replaceData(
  directory: string,
  made: string,
  stamp: string,
): Promise<string | undefined> {
  await rename(made, join(directory, `${NEXT}${stamp}`));
  await syncDirectory(directory);
  return complete(directory);
}

/**
 * Removes leftover scratch directories and finishes an interrupted swap. The caller must hold the
 * directory lock.
 */
export async function settleDirectory(directory: string): Promise<void> {
  const names = await readdir(directory);
  for (const name of names.filter((each) => each.startsWith(SCRATCH)))
    await rm(join(directory, name), { recursive: true });
  await complete(directory);
}

/**
 * Finishes an interrupted swap, if there is one, under a temporary lock. For tools that read a data
 * directory while no member runs on it.
 */
export async function settleUnlocked(directory: string): Promise<void> {
  const names = await readdir(directory).catch(() => []);
  if (!names.some((name) => name.startsWith(NEXT)) && arrivingIn(names) === undefined) return;
  const lock = await lockDirectory(directory);
  await complete(directory).finally(() => lock.release());
}

async function complete(directory: string): Promise<string | undefined> {
  const names = await readdir(directory);
  const next = names.find((name) => name.startsWith(NEXT));
  const stamp = next?.slice(NEXT.length) ?? arrivingIn(names)?.slice(ARRIVING.length);
  if (stamp === undefined) return undefined;
  const [arriving, before] = [ARRIVING, BEFORE].map((kind) => join(directory, `${kind}${stamp}`));
  if (next !== undefined) {
    await moveData(directory, before!);
    await rename(join(directory, next), arriving!);
  }
  await moveData(arriving!, directory);
  await rm(arriving!, { recursive: true });
  return (await readdir(directory)).includes(`${BEFORE}${stamp}`) ? before : undefined;
}

function arrivingIn(names: readonly string[]): string | undefined {
  return names.find((name) => name.startsWith(ARRIVING));
}

/**
 * Moves the member's data files between two directories. Both directories are fsynced when the
 * promise resolves.
 */
async function moveData(from: string, to: string): Promise<void> {
  const names = (await readdir(from)).filter(isData);
  if (names.length > 0) await mkdir(to, { recursive: true, mode: PRIVATE_FOLDER });
  for (const name of names) await rename(join(from, name), join(to, name));
  if (names.length > 0) await syncDirectory(to);
  await syncDirectory(from);
}
