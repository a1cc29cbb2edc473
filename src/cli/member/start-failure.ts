/**
 * Converts member startup errors to CLI failures that name the cause and the flag or action that
 * fixes it. Unknown errors are passed through unchanged.
 */

import { accessSync, constants, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { makeDirectory, PRIVATE_DIR_MODE } from '../../common/lib/fs/directories.js';
import { isRollcallError, toErrorMessage } from '../../common/model/errors.js';
import { EXIT, Exit, Failure, findCause } from '../errors.js';
import type { MemberOptions } from './config/settings.js';

type StartupOptions = Pick<MemberOptions, 'protocols' | 'dataDir'>;

/**
 * Matches the text of a Node.js listen or bind error. The text is used because the error arrives
 * wrapped in various ways.
 */
const LISTEN_ERROR = /\b(?:listen|bind) E[A-Z]+/;

export function toStartFailure(error: unknown, options: StartupOptions): unknown {
  const message = toErrorMessage(error);
  const text = `${message} ${getCauseMessage(error)}`;
  if (LISTEN_ERROR.test(text)) return toListenFailure(text, options);
  const code = getErrorCode(error) ?? '';
  switch (code) {
    case 'ENOSPC':
    case 'EROFS':
      return createFailure(`${options.dataDir}: ${message}`, findCause(code, message)!.hint);
    case 'EBUSY':
      return createFailure(
        message,
        'stop it, or give this member a directory of its own with --data-dir',
      );
    case 'EACCES':
    case 'EPERM':
    case 'ENOENT':
    case 'ENOTDIR':
      return createFailure(
        message,
        `check that this user has write permission for ${options.dataDir}`,
      );
    case 'NEWER_VERSION':
      return createFailure(
        message,
        `run a newer version of Rollcall on ${options.dataDir}; the directory was not modified`,
      );
    case 'INVALID_ARGUMENT':
      return new Exit(
        EXIT.usage,
        message,
        'fix the settings: `rollcall config check` takes the same flags and shows the source of each setting',
      );
    case 'REMOVED':
      return barredExit(
        message,
        `to rejoin the cluster: empty ${options.dataDir} and start the member with --join; if an operator removed it, ` +
          'first add its name with `rollcall members add`',
      );
    case 'WRONG_MEMBER':
    case 'WRONG_CLUSTER':
      return barredExit(
        message,
        `if ${options.dataDir} is not its directory, name that with --data-dir`,
      );
    // Add no hint to the errors that the cluster returns to a joining member, because their
    // messages already include one.
    case 'ID_IN_USE':
    case 'DENIED':
    case 'OVERLOADED':
      return createFailure(message, '');
    default:
      return error;
  }
}

function createFailure(message: string, hint: string): Exit {
  return new Failure(message, hint);
}

/** Creates a failure whose exit code tells supervisors not to restart the member. */
function barredExit(message: string, hint: string): Exit {
  return new Exit(EXIT.cannotRestart, message, hint);
}

function getErrorCode(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  // LevelDB errors contain the OS error text but not the error code.
  if (error.message.includes('No space left on device')) return 'ENOSPC';
  if (error.message.includes('Read-only file system')) return 'EROFS';
  return isRollcallError(error) ? error.code : (error as NodeJS.ErrnoException).code;
}

function getCauseMessage(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  return cause instanceof Error ? cause.message : '';
}

function toListenFailure(text: string, options: StartupOptions): Exit {
  const listener = Object.values(options.protocols).find(({ listen }) => text.includes(listen));
  const { name, listen: address } = listener ?? { name: 'client', listen: 'the address' };
  const flag = `--${name}-port`;
  if (text.includes('EADDRINUSE')) {
    const hint = `stop the process that listens on it, or choose another port with ${flag}`;
    return createFailure(`${address} is in use`, hint);
  }
  if (text.includes('EACCES')) {
    return createFailure(
      `cannot listen on ${address}: permission denied`,
      `choose a port above 1023 with ${flag}`,
    );
  }
  return createFailure(
    `cannot listen on ${address}: ${LISTEN_ERROR.exec(text)![0]}`,
    'pass an address of this machine with --listen',
  );
}

const DATA_DIR_HINT = 'set --data-dir to a directory that this user can write to';

/** Creates the data directory if it does not exist, and resolves with its absolute path. */
export async function openDataDir(path: string): Promise<string> {
  const dir = resolve(path);
  const failure = checkWritablePath(dir) ?? (await tryCreateDirectory(dir));
  if (failure !== undefined) throw failure;
  return dir;
}

async function tryCreateDirectory(dir: string): Promise<Exit | undefined> {
  try {
    await makeDirectory(dir, PRIVATE_DIR_MODE);
    return undefined;
  } catch (error) {
    const { errno, code = '', message } = error as NodeJS.ErrnoException;
    const [, reason] = getSystemErrorMap().get(errno ?? 0) ?? ['', message];
    return dataDirFailure(code, `cannot create ${dir}: ${reason}`);
  }
}

/** Returns the reason why the path cannot be used as a data directory, or undefined if it can. */
export function validateDataDir(path: string): string | undefined {
  return checkWritablePath(path)?.message;
}

function checkWritablePath(path: string): Exit | undefined {
  for (let currentPath = path; ; currentPath = dirname(currentPath)) {
    const isDir = isDirectory(currentPath);
    if (isDir === undefined && currentPath !== dirname(currentPath)) continue;
    if (isDir !== true) return dataDirFailure('ENOTDIR', `${currentPath} is not a directory`);
    const code = getWriteErrorCode(currentPath);
    if (code === undefined) return undefined;
    const isReadOnly = code === 'EROFS';
    return dataDirFailure(
      code,
      `${currentPath} ${isReadOnly ? 'is on a read-only file system' : 'is not writable by this user'}`,
    );
  }
}

/**
 * Error codes that affect the whole disk, so that choosing another directory on it does not help.
 */
const DISK_ERROR_CODES: ReadonlySet<string> = new Set(['EROFS', 'ENOSPC']);

function dataDirFailure(code: string, text: string): Exit {
  const cause = DISK_ERROR_CODES.has(code) ? findCause(code, text) : undefined;
  return new Failure(text, cause?.hint ?? DATA_DIR_HINT);
}

/**
 * Returns whether the path is a directory. Returns undefined if the path does not exist or a parent
 * is not a directory; the caller then checks the parent.
 */
function isDirectory(path: string): boolean | undefined {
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
function getWriteErrorCode(path: string): string | undefined {
  try {
    accessSync(path, constants.W_OK | constants.X_OK);
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? 'EACCES';
  }
}
