/** Who a client is, by the certificate that it showed: what access lists call it, or why nothing is believed. */
import type { TLSSocket } from 'node:tls';
import { CONTROL, textProblem } from '../../codec/fields.js';
import { clientProblem } from './error-messages.js';
import { clientsOf } from './uri-identity.js';

export interface ShownClient {
  /** "cert:NAME" for a client of this cluster, and "x509:SUBJECT", as ZooKeeper has it, for whomever a trusted CA signed. */
  readonly identities: readonly string[];
  /** Why the certificate proves nothing; undefined: it does, or there is none. */
  readonly problem?: string;
}

const NOBODY: ShownClient = { identities: [] };

/** After the handshake. `cluster`: what its operator calls it. */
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

/** None when it is empty, has control characters, or is too long for an access list. */
function subjectOf(certificate: Buffer): string[] {
  try {
    const name = distinguishedName(certificate);
    const isWhole = name !== '' && !CONTROL.test(name);
    const isUsable = isWhole && textProblem('identity', `x509:${name}`) === undefined;
    return isUsable ? [`x509:${name}`] : [];
  } catch {
    // OpenSSL reads some that break the rules of DER.
    return [];
  }
}

/**
 * The subject of a certificate as ZooKeeper writes it in access lists, which is as Java does: RFC 2253, with Java's own
 * habits. Read from the certificate's bytes: the texts that Node makes of them no longer tell all that Java does. Pure.
 */

/** The names that Java uses, by the bytes of the attribute's type; all others are told by their numbers. */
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

/** Kinds of strings in ASN.1. */
const TEXT_TAGS: ReadonlySet<number> = new Set([12, 19, 20, 22, 27, 28, 30]);
/** Of a version, which certificates of the first one do not have. */
const VERSION_TAG = 0xa0;
/** After the serial number: algorithm, issuer, dates, subject. */
const SUBJECT_PLACE = 4;

interface Element {
  readonly tag: number;
  readonly content: Buffer;
  /** With its tag and its length. */
  readonly whole: Buffer;
}

/** `certificate`: its DER, which OpenSSL has read before. */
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

/** A set of attributes, nearly always of one. */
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

/** As in 1.2.840.113549.1.9.1. */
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
