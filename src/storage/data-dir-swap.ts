/**
 * Puts new data in the place of a member's former, within one directory: where a disk is mounted on it, it can neither be
 * renamed nor replaced. The former data stay, in a folder of it.
 *
 * Invariant: whatever interrupts this, a member that starts there finds all of the old or all of the new. One rename decides,
 * that of `next-…`; whoever opens the directory completes what follows from it.
 */
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../lib/fs/atomic-write.js';
import { PRIVATE_FOLDER } from '../lib/fs/directories.js';
import { lockDirectory } from './lock.js';

/** Whole, while the former data are moved away. */
const NEXT = 'next-';
/** On its way into its place: the former data are away. */
const ARRIVING = 'arriving-';
const BEFORE = 'before-';
/** Where somebody works who has not decided yet. */
export const SCRATCH = 'unfinished-';

const DATA = /^(?:identity|log|state|current-state|quarantine|damaged|owner)[-.]/;

/** Whether a member keeps what is called so in its directory. All else is its operator's, and stays where it is. */
export function isData(name: string): boolean {
  return DATA.test(name);
}

/** What may stand in a directory that counts as empty: a new file system has its own folder, too. */
export function isNoContent(name: string): boolean {
  return name === 'lock' || name === 'lost+found' || /^(?:before|unfinished)-/.test(name);
}

/**
 * The directory must be locked. `made`: on the same file system. `stamp`: of now. Answers the folder of the former data, when
 * there were some.
 */
export async function replaceData(
  directory: string,
  made: string,
  stamp: string,
): Promise<string | undefined> {
  await rename(made, join(directory, `${NEXT}${stamp}`));
  await syncDirectory(directory);
  return complete(directory);
}

/** What was interrupted there is completed or removed. The directory must be locked. */
export async function settleDirectory(directory: string): Promise<void> {
  const names = await readdir(directory);
  for (const name of names.filter((each) => each.startsWith(SCRATCH)))
    await rm(join(directory, name), { recursive: true });
  await complete(directory);
}

/** For whoever reads a directory on which no member runs. */
export async function settleUnlocked(directory: string): Promise<void> {
  const names = await readdir(directory).catch(() => []);
  if (!names.some((name) => name.startsWith(NEXT)) && arrivingIn(names) === undefined) return;
  const lock = await lockDirectory(directory);
  await complete(directory).finally(() => lock.release());
}

async function complete(directory: string): Promise<string | undefined> {
  const names = await readdir(directory);
  const next = names.find((name) => name.startsWith(NEXT));
  const stamp = next?.slice(NEXT.length) ?? arrivingIn(names)?.slice(ARRIVING.length);
  if (stamp === undefined) return undefined;
  const [arriving, before] = [ARRIVING, BEFORE].map((kind) => join(directory, `${kind}${stamp}`));
  if (next !== undefined) {
    await moveData(directory, before!);
    await rename(join(directory, next), arriving!);
  }
  await moveData(arriving!, directory);
  await rm(arriving!, { recursive: true });
  return (await readdir(directory)).includes(`${BEFORE}${stamp}`) ? before : undefined;
}

function arrivingIn(names: readonly string[]): string | undefined {
  return names.find((name) => name.startsWith(ARRIVING));
}

/** Both directories are on disk when it resolves. */
async function moveData(from: string, to: string): Promise<void> {
  const names = (await readdir(from)).filter(isData);
  if (names.length > 0) await mkdir(to, { recursive: true, mode: PRIVATE_FOLDER });
  for (const name of names) await rename(join(from, name), join(to, name));
  if (names.length > 0) await syncDirectory(to);
  await syncDirectory(from);
}
