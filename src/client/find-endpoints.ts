/**
 * Finds the cluster's endpoints when none are given. It tries the environment, then a local
 * cluster's endpoint file in the current directory or an ancestor, then the default port on
 * localhost. This file does not import gRPC.
 *
 * An ancestor directory such as /tmp may belong to anyone. As in git and ssh, a file is trusted
 * only if no other user can write to it.
 */
import { lstatSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { TlsOptions } from './types.js';

const ENDPOINT_DEFAULT = '127.0.0.1:8655';
const FOLDER = '.rollcall';
const WRITABLE_BY_OTHERS = 0o022;

/**
 * Returns the endpoints as comma-separated HOST:PORT values. `warn` is called with the reason if an
 * endpoint file is not trusted.
 */
export function findEndpoints(tell: (reason: string) => void = () => {}): string {
  const fromEnvironment = process.env.ROLLCALL_ENDPOINTS;
  if (fromEnvironment !== undefined && fromEnvironment.trim() !== '') return fromEnvironment;
  return findFile(process.cwd(), tell) ?? ENDPOINT_DEFAULT;
}

function findFile(start: string, tell: (reason: string) => void): string | undefined {
  for (let directory = start; ; directory = dirname(directory)) {
    const folder = join(directory, FOLDER);
    const file = join(folder, 'endpoint');
    const found = readText(file);
    if (found !== undefined && found.trim() !== '') {
      const doubt = doubtAbout(folder) ?? doubtAbout(file);
      if (doubt === undefined) return found;
      tell(`ignored ${file}: ${doubt}. To use its endpoints anyway, set ROLLCALL_ENDPOINTS`);
    }
    if (dirname(directory) === directory) return undefined;
  }
}

function readText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}

/**
 * Returns why a path is untrusted, or undefined if it is safe. For a symlink, both the link and its
 * target are checked, because either may belong to another user.
 */
function doubtAbout(path: string): string | undefined {
  const own = ownUsers();
  if (own === undefined) return undefined;
  const { uid, mode } = statSync(path);
  const stranger = [lstatSync(path).uid, uid].find((each) => !own.includes(each));
  if (stranger !== undefined) return `${path} belongs to another user (uid ${stranger})`;
  return (mode & WRITABLE_BY_OTHERS) === 0 ? undefined : `${path} is writable by other users`;
}

/**
 * Returns the trusted UIDs: the current user, root, and the invoking user under sudo. Returns
 * undefined on systems without UIDs.
 */
function ownUsers(): readonly number[] | undefined {
  const uid = process.getuid?.();
  if (uid === undefined) return undefined;
  const caller = uid === 0 ? Number(process.env.SUDO_UID ?? 0) : uid;
  return [uid, 0, caller];
}

/** Special CA value that selects Node.js's default trust store instead of a file. */
export const DEFAULT_CA = 'default';

/**
 * Reads TLS options from ROLLCALL_CA, ROLLCALL_CERT and ROLLCALL_KEY, each a PEM file path or PEM
 * text. Returns undefined if none is set.
 */
export function findTls(): TlsOptions | undefined {
  const { ROLLCALL_CA: ca, ROLLCALL_CERT: certificate, ROLLCALL_KEY: key } = process.env;
  if (!ca && !certificate && !key) return undefined;
  const trusted = ca === DEFAULT_CA ? undefined : ca;
  return { ca: trusted || undefined, certificate: certificate || undefined, key: key || undefined };
}
