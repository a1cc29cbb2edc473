/**
 * Converts member startup errors to CLI failures that name the cause and the flag or action that
 * fixes it. Unknown errors are passed through unchanged.
 */

import { accessSync, constants, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { makeDirectory, PRIVATE_FOLDER } from '../../lib/fs/directories.js';
import { isRollcallError } from '../../model/errors.js';
import { causeOf, EXIT, Exit, Failure } from '../errors.js';
import type { MemberOptions } from './config/settings.js';

type Places = Pick<MemberOptions, 'doors' | 'dataDir'>;

/**
 * Matches the text of a Node.js listen or bind error. The text is used because the error arrives
 * wrapped in various ways.
 */
const LISTENING = /\b(?:listen|bind) E[A-Z]+/;

export function startFailure(error: unknown, places: Places): unknown {
  const message = error instanceof Error ? error.message : String(error);
  const text = `${message} ${causeText(error)}`;
  if (LISTENING.test(text)) return listenFailure(text, places);
  const code = codeOf(error) ?? '';
  switch (code) {
    case 'ENOSPC':
    case 'EROFS':
      return failure(`${places.dataDir}: ${message}`, causeOf(code, message)!.hint);
    case 'EBUSY':
      return failure(
        message,
        'stop it, or give this member a directory of its own with --data-dir',
      );
    case 'EACCES':
    case 'EPERM':
    case 'ENOENT':
    case 'ENOTDIR':
      return failure(message, `check that this user has write permission for ${places.dataDir}`);
    case 'NEWER_VERSION':
      return failure(
        message,
        `run a newer version of Rollcall on ${places.dataDir}; the directory was not modified`,
      );
    case 'INVALID_ARGUMENT':
      return new Exit(
        EXIT.usage,
        message,
        'fix the settings: `rollcall config check` takes the same flags and shows the source of each setting',
      );
    case 'REMOVED':
      return barred(
        message,
        `to rejoin the cluster: empty ${places.dataDir} and start the member with --join; if an operator removed it, ` + 'first add its name with `rollcall members add`',
      );
    case 'WRONG_MEMBER':
    case 'WRONG_CLUSTER':
      return barred(
        message,
        `if ${places.dataDir} is not its directory, name that with --data-dir`,
      );
    // The cluster returns these errors to a joining member, and their messages already include a
    // hint.
    case 'ID_IN_USE':
    case 'DENIED':
    case 'OVERLOADED':
      return failure(message, '');
    default:
      return error;
  }
}

function failure(message: string, hint: string): Exit {
  return new Failure(message, hint);
}

/** Creates a failure whose exit code tells supervisors not to restart the member. */
function barred(message: string, hint: string): Exit {
  return new Exit(EXIT.barred, message, hint);
}

function codeOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  // LevelDB errors contain the OS error text but not the error code.
  if (error.message.includes('No space left on device')) return 'ENOSPC';
  if (error.message.includes('Read-only file system')) return 'EROFS';
  return isRollcallError(error) ? error.code : (error as NodeJS.ErrnoException).code;
}

function causeText(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  return cause instanceof Error ? cause.message : '';
}

function listenFailure(text: string, places: Places): Exit {
  const found = Object.values(places.doors).find(({ listen }) => text.includes(listen));
  const { name, listen: address } = found ?? { name: 'client', listen: 'the address' };
  const flag = `--${name}-port`;
  if (text.includes('EADDRINUSE')) {
    const hint = `stop the process that listens on it, or choose another port with ${flag}`;
    return failure(`${address} is in use`, hint);
  }
  if (text.includes('EACCES')) {
    return failure(
      `cannot listen on ${address}: permission denied`,
      `choose a port above 1023 with ${flag}`,
    );
  }
  return failure(
    `cannot listen on ${address}: ${LISTENING.exec(text)![0]}`,
    'pass an address of this machine with --listen',
  );
}

const NAME_ANOTHER = 'name a folder with --data-dir that this user may write to';

/** Creates the data directory if it does not exist, and resolves with its absolute path. */
export async function openDataDir(path: string): Promise<string> {
  const folder = resolve(path);
  const failure = failureAt(folder) ?? (await makingFailure(folder));
  if (failure !== undefined) throw failure;
  return folder;
}

async function makingFailure(folder: string): Promise<Exit | undefined> {
  try {
    await makeDirectory(folder, PRIVATE_FOLDER);
    return undefined;
  } catch (error) {
    const { errno, code = '', message } = error as NodeJS.ErrnoException;
    const [, reason] = getSystemErrorMap().get(errno ?? 0) ?? ['', message];
    return because(code, `cannot create ${folder}: ${reason}`);
  }
}

/** Returns the reason why the path cannot be used as a data directory, or undefined if it can. */
export function dataDirProblem(path: string): string | undefined {
  return failureAt(path)?.message;
}

function failureAt(path: string): Exit | undefined {
  for (let at = path; ; at = dirname(at)) {
    const isFolder = folderAt(at);
    if (isFolder === undefined && at !== dirname(at)) continue;
    if (isFolder !== true) return because('ENOTDIR', `${at} is not a directory`);
    const code = writingProblem(at);
    if (code === undefined) return undefined;
    const isDisk = code === 'EROFS';
    return because(
      code,
      `${at} ${isDisk ? 'is on a read-only file system' : 'is not writable by this user'}`,
    );
  }
}

/**
 * Error codes that affect the whole disk, so that choosing another directory on it does not help.
 */
const FAULTS_OF_DISKS: ReadonlySet<string> = new Set(['EROFS', 'ENOSPC']);

function because(code: string, text: string): Exit {
  const cause = FAULTS_OF_DISKS.has(code) ? causeOf(code, text) : undefined;
  return new Failure(text, cause?.hint ?? NAME_ANOTHER);
}

/**
 * Returns whether the path is a directory. Returns undefined if the path does not exist or a parent
 * is not a directory; the caller then checks the parent.
 */
function folderAt(path: string): boolean | undefined {
  try {
    return statSync(path).isDirectory();
  } catch {
    return undefined;
  }
}

/**
 * Returns the OS error code if this user cannot write to the directory, or undefined if it is
 * writable.
 */
function writingProblem(path: string): string | undefined {
  try {
    accessSync(path, constants.W_OK | constants.X_OK);
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? 'EACCES';
  }
}
