/**
 * Finds the cluster's endpoints when none are given. It tries the environment, then a local
 * cluster's endpoint file in the current directory or an ancestor, then the default port on
 * localhost. This file does not import gRPC.
 *
 * An ancestor directory such as /tmp may belong to anyone. As in git and ssh, a file is trusted
 * only if no other user can write to it.
 */
import { lstatSync, readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join, sep } from 'node:path';
import type { TlsOptions } from './types.js';

const ENDPOINT_DEFAULT = '127.0.0.1:8655';
const CONFIG_DIR = '.rollcall';
const WRITABLE_BY_OTHERS = 0o022;

/**
 * Returns the endpoints as comma-separated HOST:PORT values. `warn` is called with the reason if an
 * endpoint file is not trusted.
 */
export function findEndpoints(warn?: (reason: string) => void): string {
  return findConfiguredEndpoints(warn) ?? ENDPOINT_DEFAULT;
}

/** Like `findEndpoints`, but without the default. */
export function findConfiguredEndpoints(
  warn: (reason: string) => void = () => {},
): string | undefined {
  const envEndpoints = process.env.ROLLCALL_ENDPOINTS;
  if (envEndpoints !== undefined && envEndpoints.trim() !== '') return envEndpoints;
  return findEndpointFile(process.cwd(), warn);
}

function findEndpointFile(startDir: string, warn: (reason: string) => void): string | undefined {
  for (let directory = startDir; ; directory = dirname(directory)) {
    const configDir = join(directory, CONFIG_DIR);
    const file = join(configDir, 'endpoint');
    const content = readText(file);
    if (content !== undefined && content.trim() !== '') {
      const distrustReason =
        process.platform === 'win32'
          ? checkLocation(directory, startDir)
          : (checkOwnership(configDir) ?? checkOwnership(file));
      if (distrustReason === undefined) return content;
      warn(
        `ignored ${file}: ${distrustReason}. To use its endpoints anyway, set ROLLCALL_ENDPOINTS`,
      );
    }
    if (dirname(directory) === directory) return undefined;
  }
}

/** Returns the content of a file, or undefined if it cannot be read. */
export function readText(path: string): string | undefined {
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
function checkOwnership(path: string): string | undefined {
  const trustedUids = getTrustedUids();
  const { uid, mode } = statSync(path);
  const foreignUid = [lstatSync(path).uid, uid].find((ownerUid) => !trustedUids.includes(ownerUid));
  if (foreignUid !== undefined) return `${path} belongs to another user (uid ${foreignUid})`;
  return (mode & WRITABLE_BY_OTHERS) === 0 ? undefined : `${path} is writable by other users`;
}

/**
 * Replaces `checkOwnership` on Windows, where Node.js cannot read access lists and any user may
 * create a directory in the root of a drive. It trusts the current directory and the user's profile.
 */
function checkLocation(directory: string, startDir: string): string | undefined {
  const isInProfile = (directory + sep)
    .toLowerCase()
    .startsWith(join(homedir(), sep).toLowerCase());
  if (directory === startDir || isInProfile) return undefined;
  return `it is outside ${homedir()}, and its owner cannot be verified on Windows`;
}

/** Returns the trusted UIDs: the current user, root, and the invoking user under sudo. */
function getTrustedUids(): readonly number[] {
  const uid = process.getuid?.() ?? 0;
  const invokingUid = uid === 0 ? Number(process.env.SUDO_UID ?? 0) : uid;
  return [uid, 0, invokingUid];
}

/** Special CA value that selects Node.js's default trust store instead of a file. */
export const DEFAULT_CA = 'default';

/**
 * Reads TLS options from ROLLCALL_CA, ROLLCALL_CERT and ROLLCALL_KEY, each a PEM file path or PEM
 * text. Returns undefined if none is set.
 */
export function findTls(
  env: Readonly<Record<string, string | undefined>> = process.env,
): TlsOptions | undefined {
  const { ROLLCALL_CA: ca, ROLLCALL_CERT: certificate, ROLLCALL_KEY: key } = env;
  if (!ca && !certificate && !key) return undefined;
  const customCa = ca === DEFAULT_CA ? undefined : ca;
  return {
    ca: customCa || undefined,
    certificate: certificate || undefined,
    key: key || undefined,
  };
}
