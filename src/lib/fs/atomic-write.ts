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

const TAG_BYTES = 6;
const ROOT = 0;

/**
 * Writes a file atomically and resolves with the result of `write` once it is durable. `mode` is
 * the new file's permissions. If `write` or the file system fails, it rejects and the old file is
 * unchanged.
 */
export async function writeWhole<T>(
  path: string,
  mode: number,
  write: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const found = await maybe(stat(path));
  if (found?.isFile() === false) return await writeInto(path, write);
  const target = found === undefined ? await endOfLinks(path) : await realpath(path);
  const unfinished = `${target}.unfinished-${process.pid}-${randomBytes(TAG_BYTES).toString('hex')}`;
  try {
    const answer = await writeNew(unfinished, { mode, like: found }, write);
    await rename(unfinished, target);
    await syncDirectory(dirname(target));
    return answer;
  } catch (error) {
    await rm(unfinished, { force: true }).catch(() => {});
    throw error;
  }
}

/**
 * Writes to a device or pipe. Opens it without O_CREAT, which some systems reject, and does not
 * sync.
 */
async function writeInto<T>(path: string, write: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(path, constants.O_WRONLY);
  return await write(file).finally(() => file.close());
}

async function writeNew<T>(
  path: string,
  { mode, like }: { readonly mode: number; readonly like: Stats | undefined },
  write: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = await open(path, 'wx', mode);
  try {
    // Preserve the owner when root replaces the file, so that readers of the old file can read the
    // new one.
    if (like !== undefined && process.getuid?.() === ROOT) await file.chown(like.uid, like.gid);
    const answer = await write(file);
    await file.sync();
    return answer;
  } finally {
    await file.close();
  }
}

/**
 * Follows symlinks to the path at which the file would be created. The final target need not exist.
 */
async function endOfLinks(path: string): Promise<string> {
  const next = await readlink(path).catch(() => undefined);
  return next === undefined ? path : await endOfLinks(resolve(dirname(path), next));
}

/** Resolves to undefined if the operation fails with ENOENT. */
export async function maybe<T>(asked: Promise<T>): Promise<T | undefined> {
  return asked.catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
}

/**
 * Syncs a directory, which makes its entries (but not the file contents) survive a power failure.
 */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/**
 * Copies a directory recursively. `to` must not exist. Uses copy-on-write clones where the file
 * system supports them.
 */
export async function copyDirectory(
  from: string,
  to: string,
  isWanted: (name: string) => boolean = () => true,
): Promise<void> {
  await mkdir(to);
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)];
    if (!isWanted(entry.name)) continue;
    if (entry.isDirectory()) await copyDirectory(source, target);
    else if (entry.isFile()) await copyFile(source, target, constants.COPYFILE_FICLONE);
  }
}
