/**
 * Atomic file writes: after a power failure, the path has either the complete old content or the
 * complete new content. Symlinks are preserved and their target is replaced. Non-regular files,
 * such as devices and pipes, are written in place.
 */
import { randomBytes } from 'node:crypto';
import { constants, type Stats } from 'node:fs';
import {
  copyFile,
  type FileHandle,
  mkdir,
  open,
  readdir,
  readlink,
  realpath,
  rename,
  rm,
  stat,
} from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const TEMP_SUFFIX_BYTES = 6;
/** The errors for an owner that this process may not set, or that its user namespace lacks. */
const CHOWN_REJECTIONS = ['EPERM', 'EINVAL', 'ENOTSUP', 'ERR_ACCESS_DENIED'];
/**
 * Node.js's `--permission` forbids `fsync`. Files are then opened with O_SYNC, which has the same
 * effect. Directories cannot be synced, so a power failure may bring back the old file.
 */
const MAY_SYNC = process.permission === undefined;
const NEW_FILE_FLAGS =
  constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | (MAY_SYNC ? 0 : constants.O_SYNC);
const IS_WINDOWS = process.platform === 'win32';
/** The errors with which Windows reports that a file is open in another process. */
const SHARING_VIOLATIONS = ['EPERM', 'EACCES', 'EBUSY'];
const RENAME_RETRY_MS = 50;
const RENAME_ATTEMPTS_MAX = IS_WINDOWS ? 40 : 1;

/**
 * Writes a file atomically and resolves with the result of `write` once it is durable. `mode` is
 * the new file's permissions. If `write` or the file system fails, it rejects and the old file is
 * unchanged.
 */
export async function writeFileAtomic<T>(
  path: string,
  mode: number,
  write: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const existingStats = await ignoreNotFound(stat(path));
  if (existingStats?.isFile() === false) return await writeInPlace(path, write);
  const target =
    existingStats === undefined ? await resolveDanglingLink(path) : await realpath(path);
  const tempPath = `${target}.unfinished-${process.pid}-${randomBytes(TEMP_SUFFIX_BYTES).toString('hex')}`;
  try {
    const result = await writeNewFile(tempPath, { mode, ownerStats: existingStats }, write);
    await renamePath(tempPath, target);
    if (MAY_SYNC) await syncDirectory(dirname(target));
    return result;
  } catch (error) {
    await rm(tempPath, { force: true }).catch(() => {});
    throw error;
  }
}

/** Removes a file, if it exists, as durably as `writeFileAtomic` writes one. */
export async function removeFileDurably(path: string): Promise<void> {
  await rm(path, { force: true });
  if (MAY_SYNC) await syncDirectory(dirname(path));
}

/**
 * Renames a file or directory, and replaces a file at `to`. Windows refuses that while a reader or a
 * virus scanner has either one open, so it is retried there for two seconds.
 */
export async function renamePath(from: string, to: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await rename(from, to);
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (attempt === RENAME_ATTEMPTS_MAX || !SHARING_VIOLATIONS.includes(code)) throw error;
      await sleep(RENAME_RETRY_MS);
    }
  }
}

/**
 * Writes to a device or pipe. Opens it without O_CREAT, which some systems reject, and does not
 * sync.
 */
async function writeInPlace<T>(path: string, write: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(path, constants.O_WRONLY);
  return await write(file).finally(() => file.close());
}

async function writeNewFile<T>(
  path: string,
  { mode, ownerStats }: { readonly mode: number; readonly ownerStats: Stats | undefined },
  write: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = await open(path, NEW_FILE_FLAGS, mode);
  try {
    if (ownerStats !== undefined) await copyOwner(file, ownerStats);
    const result = await write(file);
    if (MAY_SYNC) await file.sync();
    return result;
  } finally {
    await file.close();
  }
}

/**
 * Sets the group and the owner, so that readers of the old file can read the new one. They are set
 * separately, because only root may set the owner, and any member of the group may set that.
 */
async function copyOwner(file: FileHandle, { uid, gid }: Stats): Promise<void> {
  const ignoreRejection = (error: NodeJS.ErrnoException) => {
    if (!CHOWN_REJECTIONS.includes(error.code ?? '')) throw error;
  };
  await file.chown(-1, gid).catch(ignoreRejection);
  await file.chown(uid, -1).catch(ignoreRejection);
}

/**
 * Follows symlinks to the path at which the file would be created. The final target need not exist.
 */
async function resolveDanglingLink(path: string): Promise<string> {
  const linkTarget = await readlink(path).catch(() => undefined);
  return linkTarget === undefined
    ? path
    : await resolveDanglingLink(resolve(dirname(path), linkTarget));
}

/** Resolves to undefined if the operation fails with ENOENT. */
export async function ignoreNotFound<T>(operation: Promise<T>): Promise<T | undefined> {
  return operation.catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
}

/**
 * Syncs a directory, which makes its entries (but not the file contents) survive a power failure.
 * Does nothing on Windows, which rejects it with EPERM.
 */
export async function syncDirectory(path: string): Promise<void> {
  if (IS_WINDOWS) return;
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/**
 * Copies a directory recursively. The target must not exist. Uses copy-on-write clones where the
 * file system supports them.
 */
export async function copyDirectory(
  sourceDir: string,
  targetDir: string,
  shouldCopy: (name: string) => boolean = () => true,
): Promise<void> {
  await mkdir(targetDir);
  for (const entry of await readdir(sourceDir, { withFileTypes: true })) {
    const [source, target] = [join(sourceDir, entry.name), join(targetDir, entry.name)];
    if (!shouldCopy(entry.name)) continue;
    if (entry.isDirectory()) await copyDirectory(source, target);
    else if (entry.isFile()) await copyFile(source, target, constants.COPYFILE_FICLONE);
  }
}
