/**
 * Client certificate authentication: derives the identities that ACLs use from a client's
 * certificate, or reports why it is not trusted.
 */
import type { TLSSocket } from 'node:tls';
import { CONTROL, textProblem } from '../../codec/fields.js';
import { clientProblem } from './error-messages.js';
import { clientsOf } from './uri-identity.js';

export interface ShownClient {
  /**
   * "cert:NAME" for a client certificate of this cluster, and ZooKeeper-style "x509:SUBJECT" for
   * any certificate signed by a trusted CA.
   */
  readonly identities: readonly string[];
  /**
   * The reason why the certificate was rejected. Undefined if it is valid or the client presented
   * none.
   */
  readonly problem?: string;
}

const NOBODY: ShownClient = { identities: [] };

/**
 * Identifies the client after the TLS handshake. `cluster` is the cluster name that the operator
 * configured.
 */
export function clientAt(socket: TLSSocket, cluster: string): ShownClient {
  const shown = socket.getPeerX509Certificate();
  if (shown === undefined) return NOBODY;
  const { validFrom: valid_from, validTo: valid_to, subjectAltName, raw } = shown;
  if (!socket.authorized)
    return {
      ...NOBODY,
      problem: clientProblem(socket.authorizationError, { valid_from, valid_to }),
    };
  const own = clientsOf(subjectAltName).filter((client) => client.cluster === cluster);
  return { identities: [...own.map(({ client }) => `cert:${client}`), ...subjectOf(raw)] };
}

/**
 * Returns the "x509:SUBJECT" identity, or an empty list if the subject is empty, contains control
 * characters, or is too long for an ACL.
 */
function subjectOf(certificate: Buffer): string[] {
  try {
    const name = distinguishedName(certificate);
    const isWhole = name !== '' && !CONTROL.test(name);
    const isUsable = isWhole && textProblem('identity', `x509:${name}`) === undefined;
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
const NAMES: ReadonlyMap<string, string> = new Map([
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
const SUBJECT_PLACE = 4;

interface Element {
  readonly tag: number;
  readonly content: Buffer;
  /** The complete encoding of the element, including its tag and length. */
  readonly whole: Buffer;
}

/**
 * Returns the subject's distinguished name. `certificate` must be DER that OpenSSL has already
 * parsed.
 */
export function distinguishedName(certificate: Buffer): string {
  const [body] = elementsOf(elementsOf(certificate)[0]!.content);
  const fields = elementsOf(body!.content).filter(({ tag }) => tag !== VERSION_TAG);
  return elementsOf(fields[SUBJECT_PLACE]!.content).map(relativeName).reverse().join(',');
}

function elementsOf(bytes: Buffer): Element[] {
  const found: Element[] = [];
  for (let at = 0; at < bytes.length; ) {
    const short = bytes[at + 1]!;
    const lengthBytes = short < 0x80 ? 0 : short & 0x7f;
    const begin = at + 2 + lengthBytes;
    const end = begin + (lengthBytes === 0 ? short : bytes.readUIntBE(at + 2, lengthBytes));
    const [content, whole] = [bytes.subarray(begin, end), bytes.subarray(at, end)];
    found.push({ tag: bytes[at]!, content, whole });
    at = end;
  }
  return found;
}

/** Formats a relative distinguished name: a set of attributes, nearly always with one element. */
function relativeName({ content }: Element): string {
  return elementsOf(content)
    .map((attribute) => {
      const [type, value] = elementsOf(attribute.content);
      const name = NAMES.get(type!.content.toString('hex'));
      return name !== undefined && TEXT_TAGS.has(value!.tag)
        ? `${name}=${escaped(value!.content.toString())}`
        : `${name ?? numbersOf(type!.content)}=#${value!.whole.toString('hex')}`;
    })
    .join('+');
}

function escaped(text: string): string {
  return text
    .replace(/[,=+<>#;"\\]/g, '\\$&')
    .replaceAll('\0', '\\00')
    .replace(/^[ \r]+|[ \r]+$/g, (edge) => edge.replace(/./gs, '\\$&'));
}

/** Formats an encoded OID in dotted notation, such as 1.2.840.113549.1.9.1. */
function numbersOf(type: Buffer): string {
  const numbers: number[] = [];
  let number = 0;
  for (const byte of type) {
    number = number * 0x80 + (byte & 0x7f);
    if (byte >= 0x80) continue;
    numbers.push(number);
    number = 0;
  }
  const [both = 0, ...rest] = numbers;
  const first = Math.min(Math.floor(both / 40), 2);
  return [first, both - first * 40, ...rest].join('.');
}
