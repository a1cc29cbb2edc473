/**
 * Creates a new data directory atomically. All staging happens inside it, because it may be a mount
 * point whose parent is not writable. On request, existing member data is moved to a subdirectory.
 */
import { existsSync, statSync } from 'node:fs';
import { mkdtemp, readdir, realpath, rm } from 'node:fs/promises';
import { dirname, join, resolve, sep } from 'node:path';
import { syncDirectory } from '../../../common/lib/fs/atomic-write.js';
import {
  copyOwnership,
  isOwnedByRoot,
  makeDirectory,
  PRIVATE_DIR_MODE,
} from '../../../common/lib/fs/directories.js';
import { isRollcallError, RollcallError } from '../../../common/model/errors.js';
import { lockDirectory } from '../../storage/data-dir-lock.js';
import {
  isIgnorableEntry,
  lockAndFinishSwap,
  recoverInterruptedSwap,
  replaceData,
  SCRATCH_PREFIX,
} from '../../storage/data-dir-swap.js';
import { readDataDirIdentity } from '../data-dir.js';

export interface NewDataDir {
  /** Scratch directory for staging the new data. It is deleted afterwards. */
  readonly scratchDir: string;
  /**
   * Moves the staged data into the data directory. If root owns the data directory, its ownership
   * is changed to match the path `ownerSource`. Returns the path to which the previous data was
   * moved, if there was any.
   */
  commit(stagedDir: string, nowMs: number, ownerSource?: string): Promise<string | undefined>;
}

export interface NewDataDirOptions {
  /** Directories that must not be modified, unless one of them is the new data directory itself. */
  readonly protectedDirs?: readonly string[];
  /**
   * Advice to append to the error that is thrown when the directory already contains member data.
   * If undefined, the existing data is moved to a subdirectory and no error is thrown.
   */
  readonly existingDataHint: string | undefined;
}

/**
 * Runs `work` to populate a new data directory. Rejects with INVALID_ARGUMENT if `outputDir`
 * contains other files or is inside a protected directory, and with EBUSY if a member is running in
 * it.
 */
export async function withNewDataDir<T>(
  outputDir: string,
  options: NewDataDirOptions,
  work: (dataDir: NewDataDir) => Promise<T>,
): Promise<T> {
  await validateOutputDir(outputDir, options);
  const isNew = !existsSync(outputDir);
  await makeDirectory(outputDir, PRIVATE_DIR_MODE);
  const hadLock = existsSync(join(outputDir, 'lock'));
  const lock = await lockDirectory(outputDir);
  let isCommitted = false;
  try {
    await recoverInterruptedSwap(outputDir);
    const scratchDir = await mkdtemp(join(outputDir, SCRATCH_PREFIX));
    const commit: NewDataDir['commit'] = async (stagedDir, nowMs, ownerSource) => {
      const owner = (await isOwnedByRoot(outputDir)) ? ownerSource : outputDir;
      if (owner !== undefined) {
        await copyOwnership(owner, stagedDir);
        await copyOwnership(owner, join(outputDir, 'lock'));
        await copyOwnership(owner, outputDir, { isAlone: true });
      }
      const stamp = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
      const oldDataDir = await replaceData(outputDir, stagedDir, stamp);
      isCommitted = true;
      await syncDirectory(dirname(outputDir));
      return oldDataDir;
    };
    return await work({ scratchDir, commit }).finally(() =>
      rm(scratchDir, { recursive: true, force: true }),
    );
  } finally {
    await lock.release();
    if (!isCommitted && isNew) await rm(outputDir, { recursive: true });
    // Remove the lock that we created: if root owns it, the member could not start.
    else if (!isCommitted && !hadLock) await rm(join(outputDir, 'lock'), { recursive: true });
  }
}

async function validateOutputDir(
  outputDir: string,
  { protectedDirs = [], existingDataHint }: NewDataDirOptions,
): Promise<void> {
  const fail = (text: string, hint = 'specify a new directory'): never => {
    throw new RollcallError('INVALID_ARGUMENT', `${outputDir} ${text}: ${hint}`);
  };
  if (existsSync(outputDir)) {
    if (!statSync(outputDir).isDirectory()) fail('is a file');
    await lockAndFinishSwap(outputDir);
    const identity = await readDataDirIdentity(outputDir).catch((error) => {
      // Data that this build cannot read is still a member's, and can be moved aside.
      if (!isRollcallError(error, 'OLDER_VERSION')) throw error;
      return { name: 'a member of an older build' };
    });
    if (identity !== undefined && existingDataHint !== undefined)
      fail(`contains the data of ${identity.name ?? 'a member'}`, existingDataHint);
    const isEmpty = (await readdir(outputDir)).every(isIgnorableEntry);
    if (identity === undefined && !isEmpty) fail('is not empty');
  }
  // If the path does not exist yet, resolve symlinks through its nearest existing ancestor.
  let existingAncestor = resolve(outputDir);
  // On Windows even the root, a drive, may not exist.
  while (!existsSync(existingAncestor) && existingAncestor !== dirname(existingAncestor))
    existingAncestor = dirname(existingAncestor);
  const realAncestor = await realpath(existingAncestor);
  for (const dir of protectedDirs.filter((candidate) => existsSync(candidate))) {
    const protectedPath = await realpath(dir);
    const isSameDir = existingAncestor === resolve(outputDir) && realAncestor === protectedPath;
    if (!isSameDir && `${realAncestor}${sep}`.startsWith(`${protectedPath}${sep}`))
      fail(`is inside ${dir}, which must not be modified`);
  }
}
