/**
 * Crash-safe replacement of the contents of a member's data directory. The swap happens inside the
 * directory, because a mount point can be neither renamed nor replaced. The old data is kept in a
 * subdirectory.
 *
 * Invariant: after any interruption, a member that starts here sees either all of the old data or
 * all of the new data. The rename to `next-…` is the commit point; the next process to open the
 * directory finishes the remaining steps.
 */
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { renamePath, syncDirectory } from '../../common/lib/fs/atomic-write.js';
import { PRIVATE_DIR_MODE } from '../../common/lib/fs/directories.js';
import { lockDirectory } from './data-dir-lock.js';

/** Prefix of the subdirectory that holds the complete new data while the old data is moved out. */
const STAGED_PREFIX = 'next-';
/**
 * Prefix of the subdirectory whose files are being moved into the data directory. The old data has
 * already been moved out.
 */
const INSTALLING_PREFIX = 'arriving-';
/** Prefix of the subdirectory that keeps the old data after a swap. */
const OLD_DATA_PREFIX = 'before-';
/** Prefix of scratch directories, in which new data is prepared before the swap is committed. */
export const SCRATCH_PREFIX = 'unfinished-';

const DATA_FILE_PATTERN =
  /^(?:identity|log|state|current-state|quarantine|damaged|owner|issuer-keys|reader-lags)[-.]/;

/**
 * Returns true if `name` is a file that the member stores in its data directory. All other files
 * belong to the operator and are never moved.
 */
export function isMemberDataFile(name: string): boolean {
  return DATA_FILE_PATTERN.test(name);
}

/**
 * Returns true if a data directory that contains `name` still counts as empty. For example, a new
 * file system already contains `lost+found`.
 */
export function isIgnorableEntry(name: string): boolean {
  return name === 'lock' || name === 'lost+found' || /^(?:before|unfinished)-/.test(name);
}

/**
 * Replaces the member's data with the contents of `newDataDir`, which must be on the same file
 * system. The caller must hold the directory lock. `timestamp` is the current time, for use in
 * directory names. Returns the subdirectory that holds the old data, if there was any.
 */
export async function replaceData(
  directory: string,
  newDataDir: string,
  timestamp: string,
): Promise<string | undefined> {
  await renamePath(newDataDir, join(directory, `${STAGED_PREFIX}${timestamp}`));
  await syncDirectory(directory);
  return finishSwap(directory);
}

/**
 * Removes leftover scratch directories and finishes an interrupted swap. The caller must hold the
 * directory lock.
 */
export async function recoverInterruptedSwap(directory: string): Promise<void> {
  const names = await readdir(directory);
  for (const name of names.filter((entry) => entry.startsWith(SCRATCH_PREFIX)))
    await rm(join(directory, name), { recursive: true });
  await finishSwap(directory);
}

/**
 * Finishes an interrupted swap, if there is one, under a temporary lock. For tools that read a data
 * directory while no member runs on it.
 */
export async function lockAndFinishSwap(directory: string): Promise<void> {
  const names = await readdir(directory).catch(() => []);
  if (
    !names.some((name) => name.startsWith(STAGED_PREFIX)) &&
    findInstallingDir(names) === undefined
  )
    return;
  const lock = await lockDirectory(directory);
  await finishSwap(directory).finally(() => lock.release());
}

async function finishSwap(directory: string): Promise<string | undefined> {
  const names = await readdir(directory);
  const stagedName = names.find((name) => name.startsWith(STAGED_PREFIX));
  const timestamp =
    stagedName?.slice(STAGED_PREFIX.length) ??
    findInstallingDir(names)?.slice(INSTALLING_PREFIX.length);
  if (timestamp === undefined) return undefined;
  const [installingDir, oldDataDir] = [INSTALLING_PREFIX, OLD_DATA_PREFIX].map((prefix) =>
    join(directory, `${prefix}${timestamp}`),
  );
  if (stagedName !== undefined) {
    await moveData(directory, oldDataDir!);
    await renamePath(join(directory, stagedName), installingDir!);
  }
  await moveData(installingDir!, directory);
  await rm(installingDir!, { recursive: true });
  return (await readdir(directory)).includes(`${OLD_DATA_PREFIX}${timestamp}`)
    ? oldDataDir
    : undefined;
}

function findInstallingDir(names: readonly string[]): string | undefined {
  return names.find((name) => name.startsWith(INSTALLING_PREFIX));
}

/**
 * Moves the member's data files between two directories. Both directories are fsynced when the
 * promise resolves.
 */
async function moveData(sourceDir: string, targetDir: string): Promise<void> {
  const names = (await readdir(sourceDir)).filter(isMemberDataFile);
  if (names.length > 0) await mkdir(targetDir, { recursive: true, mode: PRIVATE_DIR_MODE });
  for (const name of names) await renamePath(join(sourceDir, name), join(targetDir, name));
  if (names.length > 0) await syncDirectory(targetDir);
  await syncDirectory(sourceDir);
}
