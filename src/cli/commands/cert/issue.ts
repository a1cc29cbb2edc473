/**
 * `rollcall cert init`, `cert member` and `cert client`: write the certificate and key files of a
 * CA and of the members and clients that it signs.
 */
import type { X509Certificate } from 'node:crypto';
import { rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeWhole } from '../../../lib/fs/atomic-write.js';
import { makeDirectory, PRIVATE_FILE, PRIVATE_FOLDER } from '../../../lib/fs/directories.js';
import { certificatesIn, readCredentials, readText } from '../../../security/tls/credentials.js';
import { ANY, clientUri, memberUri } from '../../../security/tls/uri-identity.js';
import { Failure, UsageError } from '../../errors.js';
import { note, printLine } from '../../output.js';
import { clusterOf, mintAuthority, mintClient, mintMember, type Pair } from './mint.js';

const AUTHORITY = 'ca';
/** Always included in member certificates, for clients on the same machine. */
const LOOPBACK = ['localhost', '127.0.0.1', '::1'];

export interface InitFlags {
  readonly cluster: string;
  readonly dir: string;
  readonly days: number;
}

export async function initAuthority({ cluster, dir, days }: InitFlags): Promise<void> {
  memberUri({ cluster, member: ANY });
  const paths = pathsOf(dir, AUTHORITY);
  await writeNew(paths, await mintAuthority(cluster, days), dir);
  printLine(`${paths.cert}: CA certificate of cluster ${cluster}; its members must trust it`);
  printLine(`${paths.key}: keep it secret, it can issue member certificates; members do not need it`);
}

export interface MemberFlags {
  readonly any?: true;
  readonly host?: readonly string[];
  readonly dir: string;
  readonly days: number;
  readonly renew?: true;
}

export async function issueMember(name: string | undefined, flags: MemberFlags): Promise<void> {
  const member = chosenMember(name, flags.any);
  const authority = await readAuthority(flags.dir);
  const identity = { cluster: authority.cluster, member };
  const paths = pathsOf(flags.dir, member);
  const { host: given = [], renew, days } = flags;
  // Check the existing certificate even if --host replaces its names, so that a renewal cannot
  // overwrite another one, such as the CA in the same directory.
  const names = renew && (await namesToRenew(paths, memberUri(identity)));
  const kept = names ? names.flatMap((name) => HOST.exec(name)?.[1] ?? []) : LOOPBACK;
  const hosts = given.length > 0 ? [...LOOPBACK, ...given] : kept;
  const pair = await mintMember(authority, { identity, hosts, days });
  const who = member === ANY ? 'any member' : `member ${member}`;
  await write(pair, paths, { ...flags, who: `${who} of cluster ${identity.cluster}` });
  if (hosts.length === LOOPBACK.length)
    note('valid only for clients on the same machine: add other host names with --host');
}

export type ClientFlags = Pick<MemberFlags, 'dir' | 'days' | 'renew'>;

export async function issueClient(client: string, flags: ClientFlags): Promise<void> {
  const authority = await readAuthority(flags.dir);
  const identity = { cluster: authority.cluster, client };
  const paths = pathsOf(flags.dir, client);
  if (flags.renew) await namesToRenew(paths, clientUri(identity));
  const pair = await mintClient(authority, { identity, days: flags.days });
  await write(pair, paths, { ...flags, who: `client ${client} of cluster ${identity.cluster}` });
}

async function write(
  pair: Pair,
  paths: Pair,
  { dir, renew, who }: ClientFlags & { readonly who: string },
): Promise<void> {
  if (renew) await replace(paths, pair);
  else await writeNew(paths, pair, dir);
  const [{ validTo }] = certificatesIn(pair.cert, paths.cert);
  printLine(`${paths.cert}, ${paths.key}: ${who}, valid until ${validTo}`);
}

function chosenMember(name: string | undefined, any: true | undefined): string {
  if ((name === undefined) === (any === undefined))
    throw new UsageError('specify either a member name or --any', 'use a name for one member, or --any for all members');
  if (name === ANY)
    throw new UsageError(`"${ANY}" is reserved for certificates that are valid for every member`, 'use --any, or another name');
  return name ?? ANY;
}

/**
 * Reads the CA's certificate, key and cluster name, and validates them like the credentials of a
 * member.
 */
async function readAuthority(folder: string): Promise<Pair & { readonly cluster: string }> {
  const paths = pathsOf(folder, AUTHORITY);
  const authority = await readCredentials({ ...paths, ca: paths.cert }, Date.now()).catch(
    (error) => {
      throw new Failure(
        error.message,
        'create a CA with `rollcall cert init`, or specify its directory with --dir',
      );
    },
  );
  const cluster = clusterOf(authority.cert);
  if (cluster !== undefined) return { ...authority, key: authority.key.reveal(), cluster };
  throw new Failure(
    `${paths.cert} was not created by \`rollcall cert init\``,
    'issue the certificate with the tools of that CA: members accept such certificates too',
  );
}

const HOST = /^(?:DNS|IP Address):(.+)$/;

/**
 * Returns the subject alternative names (SANs) of the certificate to renew. Throws if it belongs to
 * an identity other than `uri`.
 */
async function namesToRenew({ cert: path }: Pair, uri: string): Promise<readonly string[]> {
  const [old]: [X509Certificate, ...unknown[]] = certificatesIn(await readText(path), path);
  const names = old.subjectAltName?.split(', ') ?? [];
  if (names.includes(`URI:${uri}`)) return names;
  throw new UsageError(`${path} was not issued to ${uri}`, 'create a new certificate without --renew');
}

const CERTIFICATE_MODE = 0o644;
const PERMISSIONS = 0o777;
const EVERYBODY = 0o007;

/**
 * Returns the paths of a certificate and its key: NAME.crt and NAME.key in one directory. New keys
 * are readable only by their owner. Only a renewal overwrites files, and it does so atomically
 * because members may be watching them.
 */
function pathsOf(folder: string, name: string): Pair {
  return { cert: join(folder, `${name}.crt`), key: join(folder, `${name}.key`) };
}

/** Writes a new certificate and key. If either file exists, throws and leaves both unchanged. */
async function writeNew(paths: Pair, pair: Pair, folder: string): Promise<void> {
  await makeDirectory(folder, PRIVATE_FOLDER);
  await writeOnce(paths.key, pair.key, PRIVATE_FILE);
  await writeOnce(paths.cert, pair.cert, CERTIFICATE_MODE).catch(async (error) => {
    await rm(paths.key);
    throw error;
  });
}

async function writeOnce(path: string, text: string, mode: number): Promise<void> {
  await writeFile(path, text, { mode, flag: 'wx' }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error;
    throw new Failure(`${path} already exists`, 'move or delete it, or choose another --dir');
  });
}

async function replace(paths: Pair, pair: Pair): Promise<void> {
  const modes = { cert: await modeOf(paths.cert), key: await modeOf(paths.key) };
  // Preserve group access to the key, which a member may rely on, but never make it world-readable.
  const keyMode = (modes.key ?? PRIVATE_FILE) & ~EVERYBODY;
  // Nest the writes so that the two renames happen back to back: the pair cannot be loaded while
  // certificate and key do not match.
  await writeWhole(paths.cert, modes.cert ?? CERTIFICATE_MODE, async (cert) => {
    await cert.writeFile(pair.cert);
    await writeWhole(paths.key, keyMode, (key) => key.writeFile(pair.key));
  });
}

/** Returns the permission bits of a file, or undefined if it does not exist. */
async function modeOf(path: string): Promise<number | undefined> {
  return stat(path).then(
    ({ mode }) => mode & PERMISSIONS,
    () => undefined,
  );
}
