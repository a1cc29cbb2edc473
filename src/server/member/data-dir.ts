/**
 * Checks the identity stored in a data directory against the member's configuration. The cluster's
 * agreed membership takes precedence, so changing the list of initial members later has no effect.
 */

import { createHash, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatToken } from '../../common/codec/api-token.js';
import type { Logger } from '../../common/lib/environment.js';
import { renamePath } from '../../common/lib/fs/atomic-write.js';
import { PRIVATE_FILE_MODE, restrictToOwner } from '../../common/lib/fs/directories.js';
import { OWNER_TOKEN } from '../../common/model/access.js';
import { RollcallError } from '../../common/model/errors.js';
import { createFileDisk } from '../storage/file-disk.js';
import { type Identity, readIdentity } from '../storage/member-identity.js';
import { describeDifference, type InitialMember } from '../transport/bootstrap.js';

export type { InitialMember } from '../transport/bootstrap.js';

export interface ConfiguredMembership {
  readonly initialMembers: readonly InitialMember[];
  /** Peer addresses of existing members through which a new member joins. */
  readonly joinVia?: readonly string[] | undefined;
}

/**
 * Reads the member identity of a data directory. Returns undefined if no member has used it.
 * Rejects with CORRUPT if the identity is unreadable.
 */
export async function readDataDirIdentity(dataDir: string): Promise<Identity | undefined> {
  return existsSync(dataDir) ? readIdentity(createFileDisk(dataDir)) : undefined;
}

/** Returns a WRONG_MEMBER error if the data directory belongs to a member with another name. */
export function validateDataDirOwner(
  { name: owner }: Identity,
  name: string,
): RollcallError | undefined {
  if (owner === undefined || owner === name) return undefined;
  return new RollcallError(
    'WRONG_MEMBER',
    `the data directory belongs to member ${owner}, but this member is named ${name}`,
  );
}

/**
 * Returns a warning if the configured initial members differ from those that the cluster was
 * bootstrapped with, otherwise undefined.
 */
export function describeIgnoredInitialMembers(
  { initialConfiguration, clusterEpoch }: Identity,
  { initialMembers: listedMembers, joinVia = [] }: ConfiguredMembership,
): string | undefined {
  // Ignore listed members that are also join addresses: they joined later and are expected to be
  // missing from the original list.
  const isOriginalMember = (member: InitialMember) =>
    initialConfiguration.voters.some((voter) => voter.name === member.name);
  const initialMembers = listedMembers.filter(
    (member) => isOriginalMember(member) || !joinVia.includes(member.peerAddress),
  );
  const canCompare = initialMembers.length > 0 && initialConfiguration.voters.length > 0;
  if (clusterEpoch === undefined || !canCompare) return undefined;
  // Compare only member names, by substituting the configured addresses. An address change is not
  // ignored and needs no warning: members announce their own address and probe the configured ones.
  const originalMembers = initialConfiguration.voters.map(
    (voter) => initialMembers.find((member) => member.name === voter.name) ?? voter,
  );
  const difference = describeDifference(initialMembers, originalMembers);
  if (difference === undefined) return undefined;
  return `initial-members is ignored because the cluster was bootstrapped with other members: ${difference} (remote list: the cluster's)`;
}

export const OWNER_TOKEN_FILE = 'owner.token';
const SECRET_BYTES = 32;

/**
 * Writes the owner token, which grants full access to any user who can read the data directory. It
 * is the emergency access for locked-out operators. It is regenerated on every start, and is valid
 * only on this member and from its own machine.
 *
 * Returns the hash of its secret as 64 hex digits, or undefined if it cannot be written, in which
 * case the member runs without one.
 */
export async function writeOwnerToken(
  dataDir: string,
  logger: Pick<Logger, 'warn'>,
): Promise<string | undefined> {
  const secret = randomBytes(SECRET_BYTES).toString('base64url');
  const path = join(dataDir, OWNER_TOKEN_FILE);
  // Write a new file and rename it, because an existing file may be readable by other users.
  const tempPath = `${path}.new`;
  try {
    await writeFile(tempPath, `${formatToken(OWNER_TOKEN, secret)}\n`, { mode: PRIVATE_FILE_MODE });
    await renamePath(tempPath, path);
    return createHash('sha256').update(secret).digest('hex');
  } catch (error) {
    logger.warn(
      { event: 'owner_token.write_failed', error: (error as Error).message },
      `cannot write ${OWNER_TOKEN_FILE}: the owner token is unavailable`,
    );
    await rm(tempPath, { force: true }).catch(() => {});
    return undefined;
  }
}

/**
 * Removes other users' access to the data directory, because it stores values and password hashes
 * unencrypted. Permissions left open by an earlier build, a restored copy or another umask are
 * fixed and logged once. Never rejects.
 */
export async function restrictDataDirPermissions(
  dataDir: string,
  logger: Pick<Logger, 'info' | 'warn'>,
): Promise<void> {
  const { closed, open } = await restrictToOwner(dataDir);
  if (closed > 0)
    logger.info(
      { dataDir, closed },
      'the data directory was accessible to other users; its permissions are now restricted',
    );
  if (open > 0)
    logger.warn(
      { event: 'data_dir.insecure_permissions', dataDir, open },
      'other users of this machine can read the data directory: its file system does not support permissions',
    );
}
