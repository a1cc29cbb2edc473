/**
 * Where a new data directory is made: there as a whole or not at all. All work is done within it, since nobody may write
 * beside a disk that is mounted there. What a member kept there before is set aside in it, if that was wanted.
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
  /** For what is made there. It goes in the end. */
  readonly room: string;
  /**
   * What was made in the room becomes the data of the folder. `like`: whose owner it gets where root made the folder. Answers
   * where the former data are now, if there were any.
   */
  put(made: string, nowMs: number, like?: string): Promise<string | undefined>;
}

export interface NewFolderTerms {
  /** These stay as they are, but for the new folder itself if it is one of them. */
  readonly folders?: readonly string[];
  /** What helps where a member has kept its data there; undefined: they are to be set aside. */
  readonly taken: string | undefined;
}

/**
 * Rejects with INVALID_ARGUMENT when something else is in `out`, or it lies in one of the folders; with EBUSY while a member
 * runs there.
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
    // Made by root it would keep the member out.
    else if (!isPut && !hadLock) await rm(join(out, 'lock'), { recursive: true });
  }
}

async function refuseFolder(out: string, { folders = [], taken }: NewFolderTerms): Promise<void> {
  const refuse = (text: string, hint = 'name a new folder'): never => {
    throw new RollcallError('INVALID_ARGUMENT', `${out} ${text}: ${hint}`);
  };
  if (existsSync(out)) {
    if (!statSync(out).isDirectory()) refuse('is a file');
    await settleUnlocked(out);
    const identity = await readFolder(out);
    if (identity !== undefined && taken !== undefined)
      refuse(`holds the data of ${identity.name ?? 'a member'}`, taken);
    const isEmpty = (await readdir(out)).every(isNoContent);
    if (identity === undefined && !isEmpty) refuse('is not empty');
  }
  // What is not there yet lies where the last folder of its path lies.
  let above = resolve(out);
  while (!existsSync(above)) above = dirname(above);
  const place = await realpath(above);
  for (const folder of folders.filter((each) => existsSync(each))) {
    const kept = await realpath(folder);
    const isItself = above === resolve(out) && place === kept;
    if (!isItself && `${place}${sep}`.startsWith(`${kept}${sep}`))
      refuse(`lies in ${folder}, which is to stay as it is`);
  }
}
