/** Makes a directory and those above it, and tells when that cannot be done. */
import { chmod, chown, lstat, mkdir, readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';

/**
 * Step by step: `mkdir` of Node with `recursive` never ends where a file system has no room for new
 * directories and says that nothing is there, as /proc does.
 */
export async function makeDirectory(path: string, mode?: number): Promise<void> {
  if (await isDirectory(path)) return;
  const parent = dirname(path);
  if (parent !== path) await makeDirectory(parent, mode);
  await mkdir(path, { mode }).catch(async (error) => {
    // Another process may have been faster.
    if (!(await isDirectory(path))) throw error;
  });
}

async function isDirectory(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  );
}

export const PRIVATE_FOLDER = 0o700;
export const PRIVATE_FILE = 0o600;
/** Of a mode: what its group and all others may do. */
const OTHERS = 0o077;
const PERMISSIONS = 0o7777;

/**
 * Takes a directory and what stands in it from all users of the machine but the one whose process this is. What belongs
 * to somebody else stays as it is: the root of a mounted volume often does. Never rejects. What lies deeper is behind a
 * directory that was closed. Answers how many, itself counted, were open to others and are not any more, and how many still
 * are, since the file system keeps no permissions or takes none now.
 */
export async function closeToOthers(directory: string) {
  const names = await readdir(directory).catch(() => []);
  const found = { closed: 0, open: 0 };
  for (const name of ['', ...names]) {
    const path = join(directory, name);
    if (!(await isOpen(path))) continue;
    if (await closeOne(path)) found.closed++;
    else found.open++;
  }
  return found;
}

async function isOpen(path: string): Promise<boolean> {
  const found = await lstat(path).catch(() => undefined);
  if (found === undefined || found.isSymbolicLink()) return false;
  return found.uid === process.geteuid?.() && (found.mode & OTHERS) !== 0;
}

async function closeOne(path: string): Promise<boolean> {
  try {
    const { mode } = await lstat(path);
    await chmod(path, mode & PERMISSIONS & ~OTHERS);
    return !(await isOpen(path));
  } catch {
    return false;
  }
}

const ROOT = 0;

/** For commands that operators run as root in place of a service's own user. */
export async function isOfRoot(directory: string): Promise<boolean> {
  return (await stat(directory)).uid === ROOT;
}

/**
 * The directory becomes that of whoever owns `like`, with all that is in it unless `isAlone`. Only root can do that: from
 * anybody else it stays his own.
 */
export async function giveToOwnerOf(
  like: string,
  directory: string,
  { isAlone = false } = {},
): Promise<void> {
  if (process.getuid?.() !== ROOT) return;
  const { uid, gid } = await stat(like);
  const names = isAlone ? [] : await readdir(directory, { recursive: true });
  for (const name of ['', ...names]) await chown(join(directory, name), uid, gid);
}
