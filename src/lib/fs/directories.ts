/** Helpers for creating directories and managing their permissions and ownership. */
import { chmod, chown, lstat, mkdir, readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';

/**
 * Creates a directory and its parents one level at a time. Node's recursive `mkdir` loops forever
 * on file systems such as /proc, which report ENOENT when they cannot create a directory.
 */
export async function makeDirectory(path: string, mode?: number): Promise<void> {
  if (await isDirectory(path)) return;
  const parent = dirname(path);
  if (parent !== path) await makeDirectory(parent, mode);
  await mkdir(path, { mode }).catch(async (error) => {
    // Another process may have created it concurrently.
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
/** The permission bits for the group and for other users. */
const OTHERS = 0o077;
const PERMISSIONS = 0o7777;

/**
 * Removes group and other permissions from a directory and its direct entries; deeper files are
 * then unreachable. Entries owned by another user, such as the root of a mounted volume, are
 * skipped. Never rejects. Returns how many paths were restricted (`closed`), and how many remain
 * accessible because the file system ignored or rejected the change (`open`).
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

/**
 * Returns whether root owns the directory, as happens when an operator runs a command as root
 * instead of the service user.
 */
export async function isOfRoot(directory: string): Promise<boolean> {
  return (await stat(directory)).uid === ROOT;
}

/**
 * Gives a directory the same owner as `referencePath`, recursively unless `isShallow` is set. Does
 * nothing unless the process runs as root.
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
