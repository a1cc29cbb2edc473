/** Decides whether a service file may define commands, which run as the agent's user. */

import type { Stats } from 'node:fs';
import { lstat, readlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { inlineCommand } from '../../common/lib/shell-quote.js';

const WRITABLE_BY_OTHERS = 0o022;
const STICKY = 0o1000;
/** Maximum number of symbolic links in one path, as in Linux. */
const SYMLINKS_MAX = 40;

/**
 * Returns why a user other than root and the agent's own could have chosen the content of the file,
 * or undefined if none could. It examines every directory and symbolic link on the way to the file.
 * `opened` describes the file that was read, which the path must still lead to.
 */
export async function findUntrustedWriter(
  path: string,
  opened: Stats,
): Promise<string | undefined> {
  const uid = process.geteuid?.();
  if (uid === undefined)
    return 'its permissions cannot be verified on Windows: use an HTTP, TCP or gRPC check';
  const names = resolve(path).split('/');
  let current = '/';
  let stats = await lstat(current);
  for (let links = 0; names.length > 0;) {
    const next = join(current, names.shift()!);
    const nextStats = await lstat(next);
    // In a sticky directory such as /tmp, others can add files but not replace a subdirectory.
    const isProtected = (stats.mode & STICKY) !== 0 && nextStats.isDirectory();
    const reason = findOtherOwner(current, stats, uid) ?? findOtherOwner(next, nextStats, uid);
    if (reason !== undefined) return reason;
    if (!isProtected && isWritableByOthers(stats)) return describeMode(current, stats);
    if (nextStats.isSymbolicLink()) {
      if (++links > SYMLINKS_MAX) return `${path} has too many symbolic links`;
      const target = await readlink(next);
      names.unshift(...target.split('/'));
      if (target.startsWith('/')) [current, stats] = ['/', await lstat('/')];
    } else [current, stats] = [next, nextStats];
  }
  if (stats.dev !== opened.dev || stats.ino !== opened.ino)
    return `${path} was replaced while it was read`;
  const reason = findOtherOwner(current, opened, uid);
  return reason ?? (isWritableByOthers(opened) ? describeMode(current, opened) : undefined);
}

function findOtherOwner(path: string, { uid }: Stats, ownUid: number): string | undefined {
  return uid === 0 || uid === ownUid ? undefined : `${path} belongs to user ${uid}`;
}

function isWritableByOthers({ mode }: Stats): boolean {
  return (mode & WRITABLE_BY_OTHERS) !== 0;
}

function describeMode(path: string, { mode }: Stats): string {
  return `${path} has mode ${(mode & 0o7777).toString(8)} (run ${inlineCommand`chmod go-w ${path}`})`;
}
