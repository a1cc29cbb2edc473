/**
 * Writes the file that somebody has named: what stands there is the old one or the new one, whole, whenever power goes. A
 * link stays, and what it leads to is replaced. What is no file, such as a device or a pipe, is written into, never replaced.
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
 * Resolves to the answer of `write` once all is durable. `mode`: of the file from then on. Rejects as `write` and the file
 * system do; what stood there has stayed then.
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

/** No other flag: some systems refuse one that would also create it, and a device has nothing to sync. */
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
    // Whoever reads the old one must be able to read this one, also when root has renewed it.
    if (like !== undefined && process.getuid?.() === ROOT) await file.chown(like.uid, like.gid);
    const answer = await write(file);
    await file.sync();
    return answer;
  } finally {
    await file.close();
  }
}

/** Where a file would arise: a link may lead to nothing yet. */
async function endOfLinks(path: string): Promise<string> {
  const next = await readlink(path).catch(() => undefined);
  return next === undefined ? path : await endOfLinks(resolve(dirname(path), next));
}

/** undefined: there is no such file. */
export async function maybe<T>(asked: Promise<T>): Promise<T | undefined> {
  return asked.catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
}

/** Names in a directory survive a loss of power once it is synced, whatever became of the files. */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/**
 * Copies a directory with all that is in it. `to` must not exist yet. Costs no room where the file system can share what
 * is equal.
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
