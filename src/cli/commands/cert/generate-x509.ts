/**
 * Generates X.509 certificates: a cluster's CA, and member and client certificates signed by it.
 * The profile is accepted by the TLS stacks of Node, Go, Java, Python and OpenSSL; each extension
 * is required by at least one of them.
 */
// This polyfill must be imported before the X.509 library.
import 'reflect-metadata';
import { createPrivateKey, KeyObject, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509';
import {
  type ClientIdentity,
  clientUri,
  type MemberIdentity,
  memberUri,
} from '../../../common/security/tls/uri-identity.js';

/** A certificate and its private key, both in PEM format. */
export interface CertKeyPair {
  readonly cert: string;
  readonly key: string;
}

export interface MemberCertOptions {
  readonly identity: MemberIdentity;
  /** Host names and IP addresses at which clients and peers connect to the member. */
  readonly hosts: readonly string[];
  readonly days: number;
}

const DAY_MS = 86_400_000;
/**
 * Certificates are backdated by this much, so that they are valid immediately despite clock skew.
 */
const BACKDATE_MS = 3_600_000;
/** ECDSA P-256, because the TLS stack bundled with gRPC rejects Ed25519. */
const KEY_ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const AUTHORITY_NAME = 'Rollcall CA';

export async function mintAuthority(cluster: string, days: number): Promise<CertKeyPair> {
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ O: [cluster] }, { CN: [AUTHORITY_NAME] }],
    keys,
    ...validityPeriod(days),
    extensions: [
      new BasicConstraintsExtension(true, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return toPemPair(certificate, keys.privateKey);
}

/**
 * Returns the cluster name in a CA certificate, or undefined if `mintAuthority` did not create it.
 */
export function readClusterName(authority: string): string | undefined {
  const { subjectName } = new X509Certificate(authority);
  const [name] = subjectName.getField('CN');
  return name === AUTHORITY_NAME ? subjectName.getField('O')[0] : undefined;
}

/**
 * Issues a member certificate that expires no later than its CA. Throws INVALID_ARGUMENT for an
 * invalid name.
 */
export function mintMember(
  authority: CertKeyPair,
  { identity, hosts, days }: MemberCertOptions,
): Promise<CertKeyPair> {
  const { cluster, member: name } = identity;
  const keyUsages = [ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth];
  return mintLeaf(authority, { cluster, name, uri: memberUri(identity), hosts, keyUsages, days });
}

/**
 * Issues a client certificate that expires no later than its CA. It is valid for client
 * authentication only, because some TLS clients would accept its common name as a server's host
 * name.
 */
export function mintClient(
  authority: CertKeyPair,
  { identity, days }: { readonly identity: ClientIdentity; readonly days: number },
): Promise<CertKeyPair> {
  const { cluster, client: name } = identity;
  const keyUsages = [ExtendedKeyUsage.clientAuth];
  return mintLeaf(authority, {
    cluster,
    name,
    uri: clientUri(identity),
    hosts: [],
    keyUsages,
    days,
  });
}

interface LeafCertOptions {
  readonly cluster: string;
  readonly name: string;
  readonly uri: string;
  readonly hosts: readonly string[];
  readonly keyUsages: readonly string[];
  readonly days: number;
}

async function mintLeaf(authority: CertKeyPair, options: LeafCertOptions): Promise<CertKeyPair> {
  const { cluster, name, uri, hosts, keyUsages, days } = options;
  const issuer = new X509Certificate(authority.cert);
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  const { notBefore, notAfter } = validityPeriod(days);
  const certificate = await X509CertificateGenerator.create({
    subject: [{ O: [cluster] }, { CN: [name] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await importSigningKey(authority.key),
    notBefore,
    notAfter: new Date(Math.min(notAfter.getTime(), issuer.notAfter.getTime())),
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([...keyUsages]),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      new SubjectAlternativeNameExtension([
        ...hosts.map((host) => ({ type: isIP(host) === 0 ? 'dns' : 'ip', value: host }) as const),
        { type: 'url', value: uri },
      ]),
    ],
  });
  return toPemPair(certificate, keys.privateKey);
}

function validityPeriod(days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - BACKDATE_MS), notAfter: new Date(now + days * DAY_MS) };
}

function importSigningKey(pem: string): Promise<webcrypto.CryptoKey> {
  const bytes = createPrivateKey(pem).export({ type: 'pkcs8', format: 'der' });
  return webcrypto.subtle.importKey('pkcs8', bytes, KEY_ALGORITHM, false, ['sign']);
}

function toPemPair(certificate: X509Certificate, key: webcrypto.CryptoKey): CertKeyPair {
  const pem = KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' });
  // The library omits the final newline. Add it, so that PEM files can be concatenated with `cat`.
  return { cert: `${certificate.toString('pem').trimEnd()}\n`, key: pem.toString() };
}
