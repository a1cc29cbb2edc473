/**
 * Loads and validates TLS credentials: a certificate, its private key and the trusted CAs.
 * Validation is needed because Node.js silently accepts most misconfigurations, and then every
 * handshake fails.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { Secret } from '../../lib/secret.js';
import { invalidArgument, isRollcallError } from '../../model/errors.js';
import { CREDENTIAL_FILE_BYTES_MAX } from '../limits.js';
import {
  type MemberIdentity,
  matchesMember,
  memberUri,
  parseMemberIdentities,
} from './uri-identity.js';

/** Paths of the PEM files with the TLS credentials. */
export interface CredentialFiles {
  /** The leaf certificate, followed by any intermediate certificates. */
  readonly cert: string;
  readonly key: string;
  /** The trusted root CAs, and any intermediate CAs. */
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
  /** Start of the certificate's validity period, in milliseconds since the Unix epoch. */
  readonly validFrom: number;
  /** The earliest expiry in the certificate chain, including the CA, in the same unit. */
  readonly expiresAt: number;
}

const PRIVATE_KEY_PATTERN =
  /-----BEGIN ([A-Z ]*)PRIVATE KEY-----[^-]+(?:-[^-]+)*-----END \1PRIVATE KEY-----/;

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
  return checkCredentials(await readCredentialFiles(files), { files, now, member });
}

/** Returns the contents of the credential files without validating them. */
export async function readCredentialFiles({
  cert,
  key,
  ca,
}: CredentialFiles): Promise<CredentialFiles> {
  const results = await Promise.allSettled([cert, key, ca].map(readSmallFile));
  const texts = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
  const [certText, keyText, caText] = texts;
  if (texts.length === results.length) return { cert: certText!, key: keyText!, ca: caText! };
  const errors = results.flatMap((result) =>
    result.status === 'rejected' ? result.reason.message : [],
  );
  throw invalidArgument(errors.map((text) => text.replace('INVALID_ARGUMENT: ', '')).join('; '));
}

/**
 * Reads a small text file. Throws INVALID_ARGUMENT if it is missing, too large or not a regular
 * file.
 */
export async function readSmallFile(path: string): Promise<string> {
  try {
    // Call stat before opening the file, because opening a pipe that has no writer would block
    // forever.
    const stats = await stat(path);
    if (!stats.isFile()) throw invalidArgument(`${path} is not a file`);
    if (stats.size > CREDENTIAL_FILE_BYTES_MAX)
      throw invalidArgument(
        `${path} is too large for a certificate or key file: ${stats.size} bytes`,
      );
    return await readFile(path, 'utf8');
  } catch (error) {
    if (isRollcallError(error)) throw error;
    const { code, message } = error as NodeJS.ErrnoException;
    throw invalidArgument(code === 'ENOENT' ? `${path} does not exist` : message);
  }
}

interface CredentialCheckOptions {
  /** Paths that the PEM strings were read from, used in error messages. */
  readonly files: CredentialFiles;
  readonly now: number;
  readonly member: MemberIdentity | undefined;
}

export function checkCredentials(
  texts: CredentialFiles,
  options: CredentialCheckOptions,
): Credentials {
  const { files, now, member } = options;
  const { chain, key } = parseKeyPair(texts, files);
  const [leaf] = chain;
  throwIfInvalid(files.cert, validateValidityPeriod(leaf, now));
  if (member !== undefined) checkMember(leaf, files.cert, member);
  const authorities = parseCertificates(texts.ca, files.ca);
  checkAuthorities(authorities, files.ca, now);
  const expiresAt = checkTrusted(chain, authorities, options);
  const pem = {
    cert: chain.map(String).join('\n'),
    key,
    ca: authorities.map(String).join('\n'),
  };
  checkOpenSslAccepts({ ...pem, key: key.reveal() }, files);
  return {
    ...pem,
    identities: parseMemberIdentities(leaf.subjectAltName),
    validFrom: Date.parse(leaf.validFrom),
    expiresAt,
  };
}

/**
 * Parses a PEM certificate chain and its private key, and checks that they match. `files` is used
 * in error messages.
 */
export function parseKeyPair(texts: Pick<CredentialFiles, 'cert' | 'key'>, files: typeof texts) {
  const chain = parseCertificates(texts.cert, files.cert);
  const key = parsePrivateKey(texts.key, files.key);
  checkKeyMatchesCertificate(chain, key, files);
  return { chain, key: new Secret(key.export({ type: 'pkcs8', format: 'pem' }).toString()) };
}

/**
 * Removes indentation and CR, which OpenSSL rejects. Text outside the blocks may be in any 8-bit
 * encoding, but a NUL means UTF-16 or DER, whose blocks would be skipped silently.
 */
function normalizePem(text: string, path: string): string {
  if (text.includes('\0'))
    throw invalidArgument(
      `${path} is not PEM text: save it as UTF-8, not as UTF-16 (which Windows PowerShell writes), ` +
        'or convert it from DER or PKCS #12 with `openssl`',
    );
  return text
    .split(/\r\n?|\n/)
    .map((line) => line.trim())
    .join('\n');
}

function parsePrivateKey(text: string, path: string): KeyObject {
  const [block, kind] = PRIVATE_KEY_PATTERN.exec(normalizePem(text, path)) ?? [];
  if (block === undefined)
    throw invalidArgument(
      `${path} contains no private key: expected PEM, -----BEGIN PRIVATE KEY-----`,
    );
  if (kind === 'ENCRYPTED ' || block.includes('Proc-Type: 4,ENCRYPTED'))
    throw invalidArgument(
      `${path} is encrypted with a passphrase: decrypt it with \`openssl pkey\``,
    );
  try {
    return createPrivateKey(block);
  } catch {
    throw invalidArgument(`${path}: the private key is corrupt`);
  }
}

function checkKeyMatchesCertificate(
  chain: readonly X509Certificate[],
  key: KeyObject,
  files: Pick<CredentialFiles, 'cert' | 'key'>,
): void {
  const index = chain.findIndex((certificate) => certificate.checkPrivateKey(key));
  if (index === 0) return;
  throw invalidArgument(
    index > 0
      ? `${files.cert}: the private key matches certificate ${index + 1} of the chain: put that certificate first`
      : `private key ${files.key} does not match ${files.cert}: use both files from the same renewal`,
  );
}

function checkMember(leaf: X509Certificate, path: string, member: MemberIdentity): void {
  const identities = parseMemberIdentities(leaf.subjectAltName);
  if (!matchesMember(identities, member)) {
    const foundNames = identities.map(memberUri).join(', ') || 'no member';
    throw invalidArgument(
      `${path} is a certificate for ${foundNames}: it must name ${memberUri(member)}`,
    );
  }
  throwIfInvalid(path, validateKeyUsage(leaf));
}

/**
 * Checks the CA bundle. One valid CA is enough, because an expired CA next to its successor is
 * normal during CA rotation.
 */
function checkAuthorities(
  authorities: readonly X509Certificate[],
  path: string,
  now: number,
): void {
  const nonCa = authorities.find(({ ca }) => !ca);
  if (nonCa !== undefined)
    throw invalidArgument(
      `${path}: ${formatSubject(nonCa)} is not a CA: this file must contain only CA certificates`,
    );
  const errors = authorities.map((authority) => validateValidityPeriod(authority, now));
  if (!errors.includes(undefined)) throwIfInvalid(path, errors[0]);
}

/**
 * Checks that the member's own certificate chains to a root in its CA file. All members share one
 * CA bundle, so a failure means that the bundle is wrong. Deploying it to all members would prevent
 * them from reconnecting to each other. Returns the earliest expiry in that chain.
 *
 * The chain is built as OpenSSL builds it: an issuer in the CA file has precedence, and all further
 * issuers must then be in that file too.
 */
function checkTrusted(
  [leaf, ...intermediates]: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  { files: { cert, ca }, now }: CredentialCheckOptions,
): number {
  const chain = [leaf!];
  for (;;) {
    const last = chain.at(-1)!;
    const isTrusted = authorities.includes(last);
    if (isTrusted && last.checkIssued(last)) return Math.min(...chain.map(getExpiry));
    const findIn = (candidates: readonly X509Certificate[]) =>
      findIssuer(
        last,
        candidates.filter((candidate) => !chain.includes(candidate)),
        now,
      );
    const issuer = findIn(authorities) ?? (isTrusted ? undefined : findIn(intermediates));
    if (issuer === undefined)
      throw invalidArgument(
        isTrusted
          ? `${ca} has the intermediate CA ${formatSubject(last)}, but not its issuer: peers with the same CA file would reject this member. ` +
              'Append the CAs above it, up to the root'
          : `${cert} is not signed by any CA in ${ca}: peers with the same CA file would reject this member. ` +
              'During CA rotation, the file must contain both the old and the new CA',
      );
    throwIfInvalid(
      `${authorities.includes(issuer) ? ca : cert}: ${formatSubject(issuer)}`,
      validateValidityPeriod(issuer, now),
    );
    chain.push(issuer);
  }
}

const getExpiry = ({ validTo }: X509Certificate): number => Date.parse(validTo);

/** A renewed CA can have the same key. Of several issuers, the valid one that expires last wins. */
function findIssuer(
  certificate: X509Certificate,
  candidates: readonly X509Certificate[],
  now: number,
): X509Certificate | undefined {
  const issuers = candidates
    .filter((it) => it.ca && certificate.checkIssued(it) && certificate.verify(it.publicKey))
    .sort((a, b) => getExpiry(b) - getExpiry(a));
  return issuers.find((it) => validateValidityPeriod(it, now) === undefined) ?? issuers[0];
}

function throwIfInvalid(path: string, validationError: string | undefined): void {
  if (validationError !== undefined) throw invalidArgument(`${path}: ${validationError}`);
}

/**
 * Lets OpenSSL make the final check. For example, it rejects keys that are too short for the
 * system's security settings.
 */
function checkOpenSslAccepts(pem: CredentialFiles, files: CredentialFiles): void {
  try {
    createSecureContext({ ...pem });
  } catch (error) {
    throw invalidArgument(
      `OpenSSL rejected ${files.cert} or ${files.ca}: ${(error as Error).message}`,
    );
  }
}

export const CERTIFICATE_PATTERN =
  /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^-]+-----END (?:X509 |TRUSTED )?CERTIFICATE-----/g;
/**
 * Extended key usages, by the OIDs that Node.js reports. Members need both, because they connect to
 * each other.
 */
const REQUIRED_KEY_USAGES = [
  ['1.3.6.1.5.5.7.3.1', 'serverAuth'],
  ['1.3.6.1.5.5.7.3.2', 'clientAuth'],
] as const;

/**
 * Parses all certificates in a PEM string; there must be at least one. Blocks are matched by
 * pattern, so files concatenated without a newline also work (Node.js would silently skip such
 * certificates). `path` is used in the INVALID_ARGUMENT error.
 */
export function parseCertificates(
  text: string,
  path: string,
): [X509Certificate, ...X509Certificate[]] {
  const blocks = normalizePem(text, path).match(CERTIFICATE_PATTERN) ?? [];
  const [firstCertificate, ...otherCertificates] = blocks.map((block, i) => {
    try {
      return new X509Certificate(block);
    } catch {
      throw invalidArgument(`${path}: certificate ${i + 1} of ${blocks.length} is corrupt`);
    }
  });
  if (firstCertificate !== undefined) return [firstCertificate, ...otherCertificates];
  throw invalidArgument(
    `${path} contains no certificate: expected PEM, -----BEGIN CERTIFICATE-----`,
  );
}

/**
 * Returns an error message if the certificate is expired or not yet valid at `now` (milliseconds
 * since the Unix epoch).
 */
export function validateValidityPeriod({ validFrom, validTo }: X509Certificate, now: number) {
  if (Date.parse(validTo) <= now) return `the certificate expired on ${validTo}: create a new one`;
  if (Date.parse(validFrom) <= now) return undefined;
  return `the certificate is not valid until ${validFrom}: check this machine's clock`;
}

/**
 * Returns an error message if a member certificate lacks serverAuth or clientAuth. A certificate
 * without extended key usage is valid for both.
 */
export function validateKeyUsage({ keyUsage }: X509Certificate): string | undefined {
  const missingUsages = REQUIRED_KEY_USAGES.filter(([id]) => keyUsage?.includes(id) === false);
  if (missingUsages.length === 0) return undefined;
  return `the certificate's extended key usage lacks ${missingUsages.map(([, name]) => name).join(' and ')}`;
}

/** Formats the certificate's subject on a single line. */
export function formatSubject({ subject }: X509Certificate): string {
  return subject?.replaceAll('\n', ', ') || 'no name';
}
