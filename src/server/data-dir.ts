/**
 * What a data directory knows of its member, held against a configuration: whose it is, and who the members are.
 * The cluster goes by what it agreed on; a list of initial members that was changed later changes nothing.
 */

import { createHash, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { tokenText } from '../codec/token.js';
import type { Logger } from '../lib/environment.js';
import { closeToOthers, PRIVATE_FILE } from '../lib/fs/directories.js';
import { OWNER_TOKEN } from '../model/access.js';
import { RollcallError } from '../model/errors.js';
import { createFileDisk } from '../storage/file-disk.js';
import { type Identity, readIdentity } from '../storage/identity.js';
import { describeDifference, type InitialMember } from '../transport/bootstrap.js';

export type { InitialMember } from '../transport/bootstrap.js';

export interface Configured {
  readonly initialMembers: readonly InitialMember[];
  /** Addresses of members, through which newcomers join. */
  readonly joinVia?: readonly string[] | undefined;
}

/** Undefined when nobody has started there. Rejects with CORRUPT when that cannot be told. */
export async function readFolder(dataDir: string): Promise<Identity | undefined> {
  return existsSync(dataDir) ? readIdentity(createFileDisk(dataDir)) : undefined;
}

/** WRONG_MEMBER, when the directory is another member's. */
export function ownerProblem({ name: owner }: Identity, name: string): RollcallError | undefined {
  if (owner === undefined || owner === name) return undefined;
  return new RollcallError(
    'WRONG_MEMBER',
    `the data directory is that of member ${owner}, and this member is called ${name}`,
  );
}

/** Why the initial members are not the ones that count; undefined when they are. */
export function ignoredMembers(
  { founders, history }: Identity,
  { initialMembers: listed, joinVia = [] }: Configured,
): string | undefined {
  // Who is new and joins is no founder, and is there all the same.
  const hasFounded = (member: InitialMember) =>
    founders.voters.some((one) => one.name === member.name);
  const initialMembers = listed.filter(
    (member) => hasFounded(member) || !joinVia.includes(member.peerAddress),
  );
  const isStated = initialMembers.length > 0 && founders.voters.length > 0;
  if (history === undefined || !isStated) return undefined;
  // Addresses are not ignored: the others are told its own, and who is missing is looked for at theirs.
  const founded = founders.voters.map(
    (one) => initialMembers.find((member) => member.name === one.name) ?? one,
  );
  const difference = describeDifference(initialMembers, founded);
  if (difference === undefined) return undefined;
  return `initial-members is ignored, since the cluster was founded with others: ${difference} (there: in the cluster)`;
}

const FILE = 'owner.token';
const SECRET_BYTES = 32;

/**
 * A token that lets whoever may read the data directory do everything: the way back in when nobody else can. It is
 * made anew at each start, and good at this member alone, from its own machine.
 *
 * Answers the hash of its secret, 64 hex digits. Undefined where there is no room for it: a member serves without
 * one.
 */
export async function writeOwnerToken(
  dataDir: string,
  logger: Pick<Logger, 'warn'>,
): Promise<string | undefined> {
  const secret = randomBytes(SECRET_BYTES).toString('base64url');
  const path = join(dataDir, FILE);
  // A file that stands there may be open to others.
  const fresh = `${path}.new`;
  try {
    await writeFile(fresh, `${tokenText(OWNER_TOKEN, secret)}\n`, { mode: PRIVATE_FILE });
    await rename(fresh, path);
    return createHash('sha256').update(secret).digest('hex');
  } catch (error) {
    logger.warn(
      { event: 'owner_token.write_failed', error: (error as Error).message },
      `${FILE} cannot be written: nobody is let in by it`,
    );
    await rm(fresh, { force: true }).catch(() => {});
    return undefined;
  }
}

/**
 * Values, and hashes of passwords, stand in a data directory in clear: a member keeps other users of its machine out
 * of it. What an earlier build, a restored copy or another umask left open is closed, and said once. Never rejects.
 */
export async function keepPrivate(
  dataDir: string,
  logger: Pick<Logger, 'info' | 'warn'>,
): Promise<void> {
  const { closed, open } = await closeToOthers(dataDir);
  if (closed > 0)
    logger.info({ dataDir, closed }, 'the data directory was open to other users, and is closed');
  if (open > 0)
    logger.warn(
      { event: 'data_dir.insecure_permissions', dataDir, open },
      'other users of this machine can read the data directory: its file system keeps no permissions',
    );
}
