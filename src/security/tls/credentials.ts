/**
 * Loads and validates TLS credentials: a certificate, its private key and the trusted CAs.
 * Validation is needed because Node.js silently accepts most misconfigurations, and then every
 * handshake fails.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { Secret } from '../../lib/secret.js';
import { invalid, isRollcallError } from '../../model/errors.js';
import { CREDENTIAL_FILE_BYTES_MAX } from '../../model/limits.js';
import { identitiesOf, type MemberIdentity, memberUri, proves } from './uri-identity.js';

/** Paths of the PEM files with the TLS credentials. */
export interface CredentialFiles {
  /** The leaf certificate, followed by any intermediate certificates. */
  readonly cert: string;
  readonly key: string;
  /** The trusted CAs. Any certificate signed by one of them is trusted. */
  readonly ca: string;
}

/**
 * Validated TLS credentials: PEM strings for node:tls, plus the certificate's identities and
 * validity period.
 */
export interface Credentials {
  readonly cert: string;
  readonly key: Secret;
  readonly ca: string;
  readonly identities: readonly MemberIdentity[];
  /** Start and end of the certificate's validity period, in milliseconds since the Unix epoch. */
  readonly beginsAt: number;
  readonly expiresAt: number;
}

const KEY = /-----BEGIN ([A-Z ]*)PRIVATE KEY-----[^-]+(?:-[^-]+)*-----END \1PRIVATE KEY-----/;

/**
 * Reads and validates TLS credentials. `now` is in milliseconds since the Unix epoch. If `member`
 * is given, the certificate must identify that member. Throws INVALID_ARGUMENT with the offending
 * file and a hint.
 */
export async function readCredentials(
  files: CredentialFiles,
  now: number,
  member?: MemberIdentity,
): Promise<Credentials> {
  return checkCredentials(await readFiles(files), { files, now, member });
}

/** Returns the contents of the credential files without validating them. */
export async function readFiles({ cert, key, ca }: CredentialFiles): Promise<CredentialFiles> {
  const read = await Promise.allSettled([cert, key, ca].map(readText));
  const texts = read.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
  const [certText, keyText, caText] = texts;
  if (texts.length === read.length) return { cert: certText!, key: keyText!, ca: caText! };
  const problems = read.flatMap((one) => (one.status === 'rejected' ? one.reason.message : []));
  throw invalid(problems.map((text) => text.replace('INVALID_ARGUMENT: ', '')).join('; '));
}

/**
 * Reads a small text file. Throws INVALID_ARGUMENT if it is missing, too large or not a regular
 * file.
 */
export async function readText(path: string): Promise<string> {
  try {
    // Call stat before opening the file, because opening a pipe that has no writer would block
    // forever.
    const found = await stat(path);
    if (!found.isFile()) throw invalid(`${path} is not a file`);
    if (found.size > CREDENTIAL_FILE_BYTES_MAX)
      throw invalid(`${path} is too large for a certificate or key file: ${found.size} bytes`);
    return await readFile(path, 'utf8');
  } catch (error) {
    if (isRollcallError(error)) throw error;
    const { code, message } = error as NodeJS.ErrnoException;
    throw invalid(code === 'ENOENT' ? `${path} does not exist` : message);
  }
}

interface Terms {
  /** Paths that the PEM strings were read from, used in error messages. */
  readonly files: CredentialFiles;
  readonly now: number;
  readonly member: MemberIdentity | undefined;
}

export function checkCredentials(texts: CredentialFiles, terms: Terms): Credentials {
  const { files, now, member } = terms;
  const { chain, key } = pairIn(texts, files);
  const [own] = chain;
  throwProblem(files.cert, datesProblem(own, now));
  if (member !== undefined) checkMember(own, files.cert, member);
  const authorities = certificatesIn(texts.ca, files.ca);
  checkAuthorities(authorities, files.ca, now);
  checkTrusted(chain, authorities, files);
  const pem = {
    cert: chain.map(String).join('\n'),
    key,
    ca: authorities.map(String).join('\n'),
  };
  checkUse({ ...pem, key: key.reveal() }, files);
  return {
    ...pem,
    identities: identitiesOf(own.subjectAltName),
    beginsAt: Date.parse(own.validFrom),
    expiresAt: Date.parse(own.validTo),
  };
}

/**
 * Parses a PEM certificate chain and its private key, and checks that they match. `files` is used
 * in error messages.
 */
export function pairIn(texts: Pick<CredentialFiles, 'cert' | 'key'>, files: typeof texts) {
  const chain = certificatesIn(texts.cert, files.cert);
  const key = keyIn(texts.key, files.key);
  checkFit(chain, key, files);
  return { chain, key: new Secret(key.export({ type: 'pkcs8', format: 'pem' }).toString()) };
}

function keyIn(text: string, path: string): KeyObject {
  const [block, kind] = KEY.exec(text) ?? [];
  if (block === undefined)
    throw invalid(`${path} contains no private key: expected PEM, -----BEGIN PRIVATE KEY-----`);
  if (kind === 'ENCRYPTED ' || block.includes('Proc-Type: 4,ENCRYPTED'))
    throw invalid(`${path} is encrypted with a passphrase: decrypt it with \`openssl pkey\``);
  try {
    return createPrivateKey(block);
  } catch {
    throw invalid(`${path}: the private key is corrupt`);
  }
}

function checkFit(
  chain: readonly X509Certificate[],
  key: KeyObject,
  files: Pick<CredentialFiles, 'cert' | 'key'>,
): void {
  const place = chain.findIndex((certificate) => certificate.checkPrivateKey(key));
  if (place === 0) return;
  throw invalid(
    place > 0
      ? `${files.cert}: the private key matches certificate ${place + 1} of the chain: put that certificate first`
      : `private key ${files.key} does not match ${files.cert}: use both files from the same renewal`,
  );
}

function checkMember(own: X509Certificate, path: string, member: MemberIdentity): void {
  const identities = identitiesOf(own.subjectAltName);
  if (!proves(identities, member)) {
    const found = identities.map(memberUri).join(', ') || 'no member';
    throw invalid(`${path} is a certificate for ${found}: it must name ${memberUri(member)}`);
  }
  throwProblem(path, purposeProblem(own));
}

/**
 * Checks the CA bundle. One valid CA is enough, because an expired CA next to its successor is
 * normal during CA rotation.
 */
function checkAuthorities(all: readonly X509Certificate[], path: string, now: number): void {
  const other = all.find(({ ca }) => !ca);
  if (other !== undefined)
    throw invalid(`${path}: ${subjectOf(other)} is not a CA: this file must contain only CA certificates`);
  const problems = all.map((authority) => datesProblem(authority, now));
  if (!problems.includes(undefined)) throwProblem(path, problems[0]);
}

/**
 * Checks that the certificate chains to one of the trusted CAs. All members share one CA bundle, so
 * a member that would not trust itself has the wrong file. If that file were deployed to all
 * members at once, no peer connection could be reestablished.
 */
function checkTrusted(
  [own, ...between]: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  { cert, ca }: CredentialFiles,
): void {
  let last = own!;
  // Each iteration follows one intermediate certificate up the chain.
  for (let step = 0; step <= between.length; step++) {
    const isSigner = (by: X509Certificate) => last.checkIssued(by) && last.verify(by.publicKey);
    if (authorities.some(isSigner)) return;
    last = between.find(isSigner) ?? last;
  }
  throw invalid(
    `${cert} is not signed by any CA in ${ca}: peers with the same CA file would reject this member. ` + 'During CA rotation, the file must contain both the old and the new CA',
  );
}

function throwProblem(path: string, problem: string | undefined): void {
  if (problem !== undefined) throw invalid(`${path}: ${problem}`);
}

/**
 * Lets OpenSSL make the final check. For example, it rejects keys that are too short for the
 * system's security settings.
 */
function checkUse(pem: CredentialFiles, files: CredentialFiles): void {
  try {
    createSecureContext({ ...pem });
  } catch (error) {
    throw invalid(`OpenSSL rejected ${files.cert} or ${files.ca}: ${(error as Error).message}`);
  }
}

const BLOCK =
  /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^-]+-----END (?:X509 |TRUSTED )?CERTIFICATE-----/g;
/**
 * Extended key usages, by the OIDs that Node.js reports. Members need both, because they connect to
 * each other.
 */
const PURPOSES = [
  ['1.3.6.1.5.5.7.3.1', 'serverAuth'],
  ['1.3.6.1.5.5.7.3.2', 'clientAuth'],
] as const;

/**
 * Parses all certificates in a PEM string; there must be at least one. Blocks are matched by
 * pattern, so files concatenated without a newline also work (Node.js would silently skip such
 * certificates). `path` is used in the INVALID_ARGUMENT error.
 */
export function certificatesIn(
  text: string,
  path: string,
): [X509Certificate, ...X509Certificate[]] {
  const blocks = text.match(BLOCK) ?? [];
  const [first, ...others] = blocks.map((block, i) => {
    try {
      return new X509Certificate(block);
    } catch {
      throw invalid(`${path}: certificate ${i + 1} of ${blocks.length} is corrupt`);
    }
  });
  if (first !== undefined) return [first, ...others];
  throw invalid(`${path} contains no certificate: expected PEM, -----BEGIN CERTIFICATE-----`);
}

/**
 * Returns an error message if the certificate is expired or not yet valid at `now` (milliseconds
 * since the Unix epoch).
 */
export function datesProblem({ validFrom, validTo }: X509Certificate, now: number) {
  if (Date.parse(validTo) <= now) return `the certificate expired on ${validTo}: create a new one`;
  if (Date.parse(validFrom) <= now) return undefined;
  return `the certificate is not valid until ${validFrom}: check this machine's clock`;
}

/**
 * Returns an error message if a member certificate lacks serverAuth or clientAuth. A certificate
 * without extended key usage is valid for both.
 */
export function purposeProblem({ keyUsage }: X509Certificate): string | undefined {
  const missing = PURPOSES.filter(([id]) => keyUsage?.includes(id) === false);
  if (missing.length === 0) return undefined;
  return `the certificate's extended key usage lacks ${missing.map(([, name]) => name).join(' and ')}`;
}

/** Formats the certificate's subject on a single line. */
export function subjectOf({ subject }: X509Certificate): string {
  return subject?.replaceAll('\n', ', ') || 'no name';
}
