/**
 * Makes certificates: a CA for a cluster, and those of its members and clients. Their profile is what the TLS stacks of Node, Go,
 * Java, Python and OpenSSL all accept; each extension is there because one of them refuses without it.
 */
// The library below needs it first.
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
} from '../../../security/tls/uri-identity.js';

/** PEM texts. */
export interface Pair {
  readonly cert: string;
  readonly key: string;
}

export interface MemberTerms {
  readonly identity: MemberIdentity;
  /** Names and IP addresses that the member is dialled by. */
  readonly hosts: readonly string[];
  readonly days: number;
}

const DAY_MS = 86_400_000;
/** Clocks differ, and a new certificate is used at once. */
const BACKDATED_MS = 3_600_000;
/** Ed25519 is refused by gRPC's own TLS stack. */
const KEYS = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const AUTHORITY_NAME = 'Rollcall CA';

export async function mintAuthority(cluster: string, days: number): Promise<Pair> {
  const keys = await webcrypto.subtle.generateKey(KEYS, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ O: [cluster] }, { CN: [AUTHORITY_NAME] }],
    keys,
    ...datesOf(days),
    extensions: [
      new BasicConstraintsExtension(true, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return pairOf(certificate, keys.privateKey);
}

/** The cluster that `mintAuthority` made it for; undefined: it is of other making. */
export function clusterOf(authority: string): string | undefined {
  const { subjectName } = new X509Certificate(authority);
  const [name] = subjectName.getField('CN');
  return name === AUTHORITY_NAME ? subjectName.getField('O')[0] : undefined;
}

/** Ends no later than its CA. Throws INVALID_ARGUMENT for a name against the rules. */
export function mintMember(authority: Pair, { identity, hosts, days }: MemberTerms): Promise<Pair> {
  const { cluster, member: name } = identity;
  const uses = [ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth];
  return mint(authority, { cluster, name, uri: memberUri(identity), hosts, uses, days });
}

/** As `mintMember`. Good for no server: some clients take its name for that of a host. */
export function mintClient(
  authority: Pair,
  { identity, days }: { readonly identity: ClientIdentity; readonly days: number },
): Promise<Pair> {
  const { cluster, client: name } = identity;
  const uses = [ExtendedKeyUsage.clientAuth];
  return mint(authority, { cluster, name, uri: clientUri(identity), hosts: [], uses, days });
}

interface Terms {
  readonly cluster: string;
  readonly name: string;
  readonly uri: string;
  readonly hosts: readonly string[];
  readonly uses: readonly string[];
  readonly days: number;
}

async function mint(authority: Pair, terms: Terms): Promise<Pair> {
  const { cluster, name, uri, hosts, uses, days } = terms;
  const issuer = new X509Certificate(authority.cert);
  const keys = await webcrypto.subtle.generateKey(KEYS, true, ['sign', 'verify']);
  const { notBefore, notAfter } = datesOf(days);
  const certificate = await X509CertificateGenerator.create({
    subject: [{ O: [cluster] }, { CN: [name] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await signingKeyOf(authority.key),
    notBefore,
    notAfter: notAfter < issuer.notAfter ? notAfter : issuer.notAfter,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([...uses]),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      new SubjectAlternativeNameExtension([
        ...hosts.map((host) => ({ type: isIP(host) === 0 ? 'dns' : 'ip', value: host }) as const),
        { type: 'url', value: uri },
      ]),
    ],
  });
  return pairOf(certificate, keys.privateKey);
}

function datesOf(days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - BACKDATED_MS), notAfter: new Date(now + days * DAY_MS) };
}

function signingKeyOf(pem: string): Promise<webcrypto.CryptoKey> {
  const bytes = createPrivateKey(pem).export({ type: 'pkcs8', format: 'der' });
  return webcrypto.subtle.importKey('pkcs8', bytes, KEYS, false, ['sign']);
}

function pairOf(certificate: X509Certificate, key: webcrypto.CryptoKey): Pair {
  const pem = KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' });
  // The library ends it without a newline, and files are put together with `cat`.
  return { cert: `${certificate.toString('pem').trimEnd()}\n`, key: pem.toString() };
}
