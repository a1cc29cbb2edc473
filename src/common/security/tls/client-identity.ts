/**
 * Client certificate authentication: derives the identities that ACLs use from a client's
 * certificate, or reports why it is not trusted.
 */
import type { TLSSocket } from 'node:tls';
import { CONTROL_CHARACTER, validateText } from '../../codec/command-field-codecs.js';
import { describeClientCertificateError } from './error-messages.js';
import { parseClientIdentities } from './uri-identity.js';

export interface ClientCertificateIdentity {
  /**
   * "cert:NAME" for a client certificate of this cluster, and ZooKeeper-style "x509:SUBJECT" for
   * any certificate signed by a trusted CA.
   */
  readonly identities: readonly string[];
  /**
   * The reason why the certificate was rejected. Undefined if it is valid or the client presented
   * none.
   */
  readonly error?: string;
}

const ANONYMOUS: ClientCertificateIdentity = { identities: [] };

/**
 * Identifies the client after the TLS handshake. `cluster` is the cluster name that the operator
 * configured.
 */
export function identifyTlsClient(socket: TLSSocket, cluster: string): ClientCertificateIdentity {
  const peerCertificate = socket.getPeerX509Certificate();
  if (peerCertificate === undefined) return ANONYMOUS;
  const { validFrom: valid_from, validTo: valid_to, subjectAltName, raw } = peerCertificate;
  if (!socket.authorized)
    return {
      ...ANONYMOUS,
      error: describeClientCertificateError(socket.authorizationError, { valid_from, valid_to }),
    };
  const clusterClients = parseClientIdentities(subjectAltName).filter(
    (client) => client.cluster === cluster,
  );
  return {
    identities: [
      ...clusterClients.map(({ client }) => `cert:${client}`),
      ...subjectIdentities(raw),
    ],
  };
}

/**
 * Returns the "x509:SUBJECT" identity, or an empty list if the subject is empty, contains control
 * characters, or is too long for an ACL.
 */
function subjectIdentities(certificate: Buffer): string[] {
  try {
    const name = distinguishedName(certificate);
    const isWellFormed = name !== '' && !CONTROL_CHARACTER.test(name);
    const isUsable = isWellFormed && validateText('identity', `x509:${name}`) === undefined;
    return isUsable ? [`x509:${name}`] : [];
  } catch {
    // Parsing can fail, because OpenSSL accepts some certificates that violate DER.
    return [];
  }
}

/**
 * The code below formats a certificate subject the way ZooKeeper writes it in ACLs, which is Java's
 * variant of RFC 2253. It parses the DER bytes, because the strings that Node.js provides lose
 * information that Java prints.
 */

/**
 * Attribute names that Java prints, keyed by the hex-encoded OID. Other attributes are printed as
 * dotted OIDs.
 */
const ATTRIBUTE_NAMES: ReadonlyMap<string, string> = new Map([
  ['550403', 'CN'],
  ['550406', 'C'],
  ['550407', 'L'],
  ['550408', 'ST'],
  ['550409', 'STREET'],
  ['55040a', 'O'],
  ['55040b', 'OU'],
  ['0992268993f22c640119', 'DC'],
  ['0992268993f22c640101', 'UID'],
]);

/** Tags of the ASN.1 string types. */
const TEXT_TAGS: ReadonlySet<number> = new Set([12, 19, 20, 22, 27, 28, 30]);
/** Tag of the version field, which X.509 v1 certificates omit. */
const VERSION_TAG = 0xa0;
/**
 * Index of the subject among the certificate fields: serial number, algorithm, issuer, validity,
 * subject.
 */
const SUBJECT_FIELD_INDEX = 4;

interface DerElement {
  readonly tag: number;
  readonly content: Buffer;
  /** The complete encoding of the element, including its tag and length. */
  readonly encoded: Buffer;
}

/**
 * Returns the subject's distinguished name. `certificate` must be DER that OpenSSL has already
 * parsed.
 */
export function distinguishedName(certificate: Buffer): string {
  const [body] = parseDerElements(parseDerElements(certificate)[0]!.content);
  const fields = parseDerElements(body!.content).filter(({ tag }) => tag !== VERSION_TAG);
  return parseDerElements(fields[SUBJECT_FIELD_INDEX]!.content).map(formatRdn).reverse().join(',');
}

function parseDerElements(bytes: Buffer): DerElement[] {
  const elements: DerElement[] = [];
  for (let offset = 0; offset < bytes.length;) {
    const firstLengthByte = bytes[offset + 1]!;
    const lengthBytes = firstLengthByte < 0x80 ? 0 : firstLengthByte & 0x7f;
    const contentStart = offset + 2 + lengthBytes;
    const end =
      contentStart +
      (lengthBytes === 0 ? firstLengthByte : bytes.readUIntBE(offset + 2, lengthBytes));
    const [content, encoded] = [bytes.subarray(contentStart, end), bytes.subarray(offset, end)];
    elements.push({ tag: bytes[offset]!, content, encoded });
    offset = end;
  }
  return elements;
}

/** Formats a relative distinguished name: a set of attributes, nearly always with one element. */
function formatRdn({ content }: DerElement): string {
  return parseDerElements(content)
    .map((attribute) => {
      const [type, value] = parseDerElements(attribute.content);
      const name = ATTRIBUTE_NAMES.get(type!.content.toString('hex'));
      return name !== undefined && TEXT_TAGS.has(value!.tag)
        ? `${name}=${escapeDnValue(value!.content.toString())}`
        : `${name ?? formatOid(type!.content)}=#${value!.encoded.toString('hex')}`;
    })
    .join('+');
}

function escapeDnValue(text: string): string {
  return text
    .replace(/[,=+<>#;"\\]/g, '\\$&')
    .replaceAll('\0', '\\00')
    .replace(/^[ \r]+|[ \r]+$/g, (edge) => edge.replace(/./gs, '\\$&'));
}

/** Formats an encoded OID in dotted notation, such as 1.2.840.113549.1.9.1. */
function formatOid(type: Buffer): string {
  const numbers: number[] = [];
  let number = 0;
  for (const byte of type) {
    number = number * 0x80 + (byte & 0x7f);
    if (byte >= 0x80) continue;
    numbers.push(number);
    number = 0;
  }
  const [firstTwoArcs = 0, ...remainingArcs] = numbers;
  const firstArc = Math.min(Math.floor(firstTwoArcs / 40), 2);
  return [firstArc, firstTwoArcs - firstArc * 40, ...remainingArcs].join('.');
}
