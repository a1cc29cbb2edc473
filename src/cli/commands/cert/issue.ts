/**
 * `rollcall cert init`, `cert member` and `cert client`: write the certificate and key files of a
 * CA and of the members and clients that it signs.
 */
import type { X509Certificate } from 'node:crypto';
import { rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeFileAtomic } from '../../../common/lib/fs/atomic-write.js';
import {
  makeDirectory,
  PRIVATE_DIR_MODE,
  PRIVATE_FILE_MODE,
} from '../../../common/lib/fs/directories.js';
import {
  parseCertificates,
  readCredentials,
  readSmallFile,
} from '../../../common/security/tls/credentials.js';
import { ANY_MEMBER, clientUri, memberUri } from '../../../common/security/tls/uri-identity.js';
import { Failure, UsageError } from '../../errors.js';
import { note, printLine } from '../../output.js';
import {
  type CertKeyPair,
  mintAuthority,
  mintClient,
  mintMember,
  readClusterName,
} from './generate-x509.js';

const CA_FILE_NAME = 'ca';
/** Always included in member certificates, for clients on the same machine. */
const LOOPBACK_HOSTS = ['localhost', '127.0.0.1', '::1'];

export interface InitFlags {
  readonly cluster: string;
  readonly dir: string;
  readonly days: number;
}

export async function initAuthority({ cluster, dir, days }: InitFlags): Promise<void> {
  memberUri({ cluster, member: ANY_MEMBER });
  const paths = certificatePaths(dir, CA_FILE_NAME);
  await writeNewPair(paths, await mintAuthority(cluster, days), dir);
  printLine(`${paths.cert}: CA certificate of cluster ${cluster}; its members must trust it`);
  printLine(
    `${paths.key}: keep it secret, it can issue member certificates; members do not need it`,
  );
}

export interface MemberFlags {
  readonly any?: true;
  readonly host?: readonly string[];
  readonly dir: string;
  readonly days: number;
  readonly renew?: true;
}

export async function issueMember(name: string | undefined, flags: MemberFlags): Promise<void> {
  const member = resolveMemberName(name, flags.any);
  const authority = await readAuthority(flags.dir);
  const identity = { cluster: authority.cluster, member };
  const paths = certificatePaths(flags.dir, member);
  const { host: extraHosts = [], renew, days } = flags;
  // Check the identity in the existing certificate even if --host is given, so that a renewal
  // cannot overwrite an unrelated certificate, such as the CA's in the same directory.
  const existingSans = renew && (await readSansForRenewal(paths, memberUri(identity)));
  const defaultHosts = existingSans
    ? existingSans.flatMap((name) => SAN_HOST_PATTERN.exec(name)?.[1] ?? [])
    : LOOPBACK_HOSTS;
  const hosts = extraHosts.length > 0 ? [...LOOPBACK_HOSTS, ...extraHosts] : defaultHosts;
  const pair = await mintMember(authority, { identity, hosts, days });
  const subjectLabel = member === ANY_MEMBER ? 'any member' : `member ${member}`;
  await saveCertificate(pair, paths, {
    ...flags,
    subjectLabel: `${subjectLabel} of cluster ${identity.cluster}`,
  });
  if (hosts.length === LOOPBACK_HOSTS.length)
    note('valid only for clients on the same machine: add other host names with --host');
}

export type ClientFlags = Pick<MemberFlags, 'dir' | 'days' | 'renew'>;

export async function issueClient(client: string, flags: ClientFlags): Promise<void> {
  const authority = await readAuthority(flags.dir);
  const identity = { cluster: authority.cluster, client };
  const paths = certificatePaths(flags.dir, client);
  if (flags.renew) await readSansForRenewal(paths, clientUri(identity));
  const pair = await mintClient(authority, { identity, days: flags.days });
  await saveCertificate(pair, paths, {
    ...flags,
    subjectLabel: `client ${client} of cluster ${identity.cluster}`,
  });
}

async function saveCertificate(
  pair: CertKeyPair,
  paths: CertKeyPair,
  { dir, renew, subjectLabel }: ClientFlags & { readonly subjectLabel: string },
): Promise<void> {
  if (renew) await replacePair(paths, pair);
  else await writeNewPair(paths, pair, dir);
  const [{ validTo }] = parseCertificates(pair.cert, paths.cert);
  printLine(`${paths.cert}, ${paths.key}: ${subjectLabel}, valid until ${validTo}`);
}

function resolveMemberName(name: string | undefined, any: true | undefined): string {
  if ((name === undefined) === (any === undefined))
    throw new UsageError(
      'specify either a member name or --any',
      'use a name for one member, or --any for all members',
    );
  if (name === ANY_MEMBER)
    throw new UsageError(
      `"${ANY_MEMBER}" is reserved for certificates that are valid for every member`,
      'use --any, or another name',
    );
  return name ?? ANY_MEMBER;
}

/**
 * Reads the CA's certificate, key and cluster name, and validates them like the credentials of a
 * member.
 */
async function readAuthority(dir: string): Promise<CertKeyPair & { readonly cluster: string }> {
  const paths = certificatePaths(dir, CA_FILE_NAME);
  const authority = await readCredentials({ ...paths, ca: paths.cert }, Date.now()).catch(
    (error) => {
      throw new Failure(
        error.message,
        'create a CA with `rollcall cert init`, or specify its directory with --dir',
      );
    },
  );
  const cluster = readClusterName(authority.cert);
  if (cluster !== undefined) return { ...authority, key: authority.key.reveal(), cluster };
  throw new Failure(
    `${paths.cert} was not created by \`rollcall cert init\``,
    'issue the certificate with the tools of that CA: members accept such certificates too',
  );
}

const SAN_HOST_PATTERN = /^(?:DNS|IP Address):(.+)$/;

/**
 * Returns the subject alternative names (SANs) of the certificate to renew. Throws if it belongs to
 * an identity other than `uri`.
 */
async function readSansForRenewal(
  { cert: path }: CertKeyPair,
  uri: string,
): Promise<readonly string[]> {
  const [existingCertificate]: [X509Certificate, ...unknown[]] = parseCertificates(
    await readSmallFile(path),
    path,
  );
  const names = existingCertificate.subjectAltName?.split(', ') ?? [];
  if (names.includes(`URI:${uri}`)) return names;
  throw new UsageError(
    `${path} was not issued to ${uri}`,
    'create a new certificate without --renew',
  );
}

const CERTIFICATE_MODE = 0o644;
const PERMISSION_BITS = 0o777;
const WORLD_PERMISSION_BITS = 0o007;

/** Returns the paths of a certificate and its key: NAME.crt and NAME.key in `dir`. */
function certificatePaths(dir: string, name: string): CertKeyPair {
  return { cert: join(dir, `${name}.crt`), key: join(dir, `${name}.key`) };
}

/** Writes a new certificate and key. If either file exists, throws and leaves both unchanged. */
async function writeNewPair(paths: CertKeyPair, pair: CertKeyPair, dir: string): Promise<void> {
  await makeDirectory(dir, PRIVATE_DIR_MODE);
  await writeExclusive(paths.key, pair.key, PRIVATE_FILE_MODE);
  await writeExclusive(paths.cert, pair.cert, CERTIFICATE_MODE).catch(async (error) => {
    await rm(paths.key);
    throw error;
  });
}

async function writeExclusive(path: string, text: string, mode: number): Promise<void> {
  await writeFile(path, text, { mode, flag: 'wx' }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error;
    throw new Failure(`${path} already exists`, 'move or delete it, or choose another --dir');
  });
}

/**
 * Replaces a certificate and its key on renewal. Each file is replaced atomically, because members
 * may be watching it.
 */
async function replacePair(paths: CertKeyPair, pair: CertKeyPair): Promise<void> {
  const modes = { cert: await readFileMode(paths.cert), key: await readFileMode(paths.key) };
  // Preserve group access to the key, which a member may rely on, but never make it world-readable.
  const keyMode = (modes.key ?? PRIVATE_FILE_MODE) & ~WORLD_PERMISSION_BITS;
  // Nest the writes so that the two renames happen back to back: the pair cannot be loaded while
  // certificate and key do not match.
  await writeFileAtomic(paths.cert, modes.cert ?? CERTIFICATE_MODE, async (cert) => {
    await cert.writeFile(pair.cert);
    await writeFileAtomic(paths.key, keyMode, (key) => key.writeFile(pair.key));
  });
}

/** Returns the permission bits of a file, or undefined if it does not exist. */
async function readFileMode(path: string): Promise<number | undefined> {
  return stat(path).then(
    ({ mode }) => mode & PERMISSION_BITS,
    () => undefined,
  );
}
