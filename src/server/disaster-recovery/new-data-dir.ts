/**
 * Creates a new data directory atomically. All staging happens inside it, because it may be a mount
 * point whose parent is not writable. On request, existing member data is moved to a subdirectory.
 */
import { existsSync, statSync } from 'node:fs';
import { mkdtemp, readdir, realpath, rm } from 'node:fs/promises';
import { dirname, join, resolve, sep } from 'node:path';
import { syncDirectory } from '../../lib/fs/atomic-write.js';
import {
  giveToOwnerOf,
  isOfRoot,
  makeDirectory,
  PRIVATE_FOLDER,
} from '../../lib/fs/directories.js';
import { RollcallError } from '../../model/errors.js';
import {
  isNoContent,
  replaceData,
  SCRATCH,
  settleDirectory,
  settleUnlocked,
} from '../../storage/data-dir-swap.js';
import { lockDirectory } from '../../storage/lock.js';
import { readFolder } from '../data-dir.js';

export interface NewFolder {
  /** Scratch directory for staging the new data. It is deleted afterwards. */
  readonly room: string;
  /**
   * Moves the staged data into place. If root created the data directory, it gets the owner of
   * `ownerSource`. Returns the path to which the previous data was moved, if there was any.
   */
  put(made: string, nowMs: number, like?: string): Promise<string | undefined>;
}

export interface NewFolderTerms {
  /** Directories that must not be modified, unless one of them is the new data directory itself. */
  readonly folders?: readonly string[];
  /**
   * Hint for the error if the directory already contains member data. If undefined, that data is
   * moved aside instead.
   */
  readonly taken: string | undefined;
}

/**
 * Runs `work` to populate the new data directory `out`. Rejects with INVALID_ARGUMENT if `out`
 * contains other files or is inside a protected directory, and with EBUSY if a member is running in
 * it.
 */
export async function inNewFolder<T>(
  out: string,
  terms: NewFolderTerms,
  work: (place: NewFolder) => Promise<T>,
): Promise<T> {
  await refuseFolder(out, terms);
  const isNew = !existsSync(out);
  await makeDirectory(out, PRIVATE_FOLDER);
  const hadLock = existsSync(join(out, 'lock'));
  const lock = await lockDirectory(out);
  let isPut = false;
  try {
    await settleDirectory(out);
    const room = await mkdtemp(join(out, SCRATCH));
    const put: NewFolder['put'] = async (made, nowMs, like) => {
      const owner = (await isOfRoot(out)) ? like : out;
      if (owner !== undefined) {
        await giveToOwnerOf(owner, made);
        await giveToOwnerOf(owner, join(out, 'lock'));
        await giveToOwnerOf(owner, out, { isAlone: true });
      }
      const stamp = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
      const before = await replaceData(out, made, stamp);
      isPut = true;
      await syncDirectory(dirname(out));
      return before;
    };
    return await work({ room, put }).finally(() => rm(room, { recursive: true, force: true }));
  } finally {
    await lock.release();
    if (!isPut && isNew) await rm(out, { recursive: true });
    // Remove the lock that we created: if root owns it, the member could not start.
    else if (!isPut && !hadLock) await rm(join(out, 'lock'), { recursive: true });
  }
}

async function refuseFolder(out: string, { folders = [], taken }: NewFolderTerms): Promise<void> {
  const refuse = (text: string, hint = 'specify a new directory'): never => {
    throw new RollcallError('INVALID_ARGUMENT', `${out} ${text}: ${hint}`);
  };
  if (existsSync(out)) {
    if (!statSync(out).isDirectory()) refuse('is a file');
    await settleUnlocked(out);
    const identity = await readFolder(out);
    if (identity !== undefined && taken !== undefined)
      refuse(`contains the data of ${identity.name ?? 'a member'}`, taken);
    const isEmpty = (await readdir(out)).every(isNoContent);
    if (identity === undefined && !isEmpty) refuse('is not empty');
  }
  // If the path does not exist yet, resolve symlinks through its nearest existing ancestor.
  let above = resolve(out);
  while (!existsSync(above)) above = dirname(above);
  const place = await realpath(above);
  for (const folder of folders.filter((each) => existsSync(each))) {
    const kept = await realpath(folder);
    const isItself = above === resolve(out) && place === kept;
    if (!isItself && `${place}${sep}`.startsWith(`${kept}${sep}`))
      refuse(`is inside ${folder}, which must not be modified`);
  }
}
