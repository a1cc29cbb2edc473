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
    (stats) => stats.isDirectory(),
    () => false,
  );
}

export const PRIVATE_DIR_MODE = 0o700;
export const PRIVATE_FILE_MODE = 0o600;
/** The permission bits for the group and for other users. */
const GROUP_AND_OTHER_BITS = 0o077;
const PERMISSION_BITS = 0o7777;

/**
 * Removes group and other permissions from a directory and its direct entries; deeper files are
 * then unreachable. Entries owned by another user, such as the root of a mounted volume, are
 * skipped. Never rejects. Returns how many paths were restricted (`closed`), and how many remain
 * accessible because the file system ignored or rejected the change (`open`).
 */
export async function restrictToOwner(directory: string) {
  const names = await readdir(directory).catch(() => []);
  const counts = { closed: 0, open: 0 };
  for (const name of ['', ...names]) {
    const path = join(directory, name);
    if (!(await isAccessibleToOthers(path))) continue;
    if (await restrictPath(path)) counts.closed++;
    else counts.open++;
  }
  return counts;
}

async function isAccessibleToOthers(path: string): Promise<boolean> {
  const stats = await lstat(path).catch(() => undefined);
  if (stats === undefined || stats.isSymbolicLink()) return false;
  return stats.uid === process.geteuid?.() && (stats.mode & GROUP_AND_OTHER_BITS) !== 0;
}

async function restrictPath(path: string): Promise<boolean> {
  try {
    const { mode } = await lstat(path);
    await chmod(path, mode & PERMISSION_BITS & ~GROUP_AND_OTHER_BITS);
    return !(await isAccessibleToOthers(path));
  } catch {
    return false;
  }
}

const ROOT_UID = 0;

/**
 * Returns whether root owns the directory, as happens when an operator runs a command as root
 * instead of the service user.
 */
export async function isOwnedByRoot(directory: string): Promise<boolean> {
  return (await stat(directory)).uid === ROOT_UID;
}

/**
 * Gives a directory the same owner as `referencePath`, recursively unless `isShallow` is set. Does
 * nothing unless the process runs as root.
 */
export async function copyOwnership(
  referencePath: string,
  directory: string,
  { isAlone: isShallow = false } = {},
): Promise<void> {
  if (process.getuid?.() !== ROOT_UID) return;
  const { uid, gid } = await stat(referencePath);
  const names = isShallow ? [] : await readdir(directory, { recursive: true });
  for (const name of ['', ...names]) await chown(join(directory, name), uid, gid);
}
