/**
 * Exclusive lock that allows only one process per data directory. It reuses the fcntl lock that
 * LevelDB holds on an open database. The kernel releases that lock however the process exits, so it
 * can never be stale. The holder's PID is stored next to it only for the error message.
 */
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Level } from 'level';
import { makeDirectory, PRIVATE_DIR_MODE } from '../../common/lib/fs/directories.js';

const LOCK_FILE = 'LOCK';
const PID_FILE = 'holder';

export interface DirectoryLock {
  release(): Promise<void>;
}

/**
 * Locks a data directory. Rejects with the holder's PID if another process, or this one, already
 * holds the lock.
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const path = join(directory, 'lock');
  await makeDirectory(path, PRIVATE_DIR_MODE);
  const database = await openOrRecreate(path).catch((error) => throwLockError(directory, error));
  await writeFile(join(path, PID_FILE), `${process.pid}\n`);
  return { release: () => database.close() };
}

/**
 * Opens the lock database, and recreates it if it is corrupt. The database is empty, so corruption
 * (after a power loss, for example) must not prevent the member from starting. This is safe because
 * LevelDB reads the database only while it holds the lock, and the LOCK file is never removed.
 */
async function openOrRecreate(path: string): Promise<Level> {
  try {
    return await openDatabase(path);
  } catch (error) {
    if (getCauseCode(error) === 'LEVEL_LOCKED') throw error;
    const files = (await readdir(path)).filter((name) => name !== LOCK_FILE);
    for (const name of files) await rm(join(path, name), { recursive: true, force: true });
    return openDatabase(path);
  }
}

async function openDatabase(path: string): Promise<Level> {
  // Import LevelDB lazily, so that members with in-memory state never load it.
  const { Level } = await import('level');
  const database = new Level(path);
  await database.open();
  return database;
}

function getCauseCode(error: unknown): unknown {
  return ((error as Error).cause as NodeJS.ErrnoException | undefined)?.code;
}

async function throwLockError(directory: string, error: unknown): Promise<never> {
  if (getCauseCode(error) !== 'LEVEL_LOCKED') {
    const { message } = ((error as Error).cause ?? error) as Error;
    throw new Error(`cannot lock ${directory}: ${message}`, { cause: error });
  }
  const pid = await readFile(join(directory, 'lock', PID_FILE), 'utf8').catch(() => 'unknown');
  const busyError = new Error(`${directory} is in use by process ${pid.trim()}`, { cause: error });
  throw Object.assign(busyError, { code: 'EBUSY' });
}
