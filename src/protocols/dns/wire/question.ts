/**
 * Parses a DNS query. Accepts exactly one question with an uncompressed name, and at most one EDNS0
 * OPT record. Never throws on hostile input, and follows no compression pointers, so it cannot
 * loop.
 */
import {
  CLASS,
  HEADER_BYTES,
  LABEL_BYTES_MAX,
  NAME_BYTES_MAX,
  OPT_BYTES,
  PLAIN_BYTES_MAX,
  RCODE,
  type Rcode,
  TYPE,
} from './codes.js';

export interface Question {
  /**
   * The queried name in lowercase, without the trailing dot. A dot inside a label is replaced by a
   * zero byte.
   */
  readonly name: string;
  readonly type: number;
  /**
   * The offset at which the question ends in the message. The response repeats the question
   * verbatim.
   */
  readonly end: number;
  /** Whether the query uses EDNS, in which case the response does too. */
  readonly isExtended: boolean;
  /** Maximum response size, in bytes, that the client accepts over UDP. */
  readonly takes: number;
}

/**
 * The error code for a rejected query. `end` is the end offset of the question, which the response
 * repeats, or 0 if no question could be parsed.
 */
export interface Refusal {
  readonly refusal: Rcode;
  readonly end: number;
  readonly isExtended: boolean;
}

const DOT = 0x2e;
const [UPPER_A, UPPER_Z, TO_LOWER] = [0x41, 0x5a, 0x20];
const IS_ANSWER = 0x80;
const OPCODE = 0x78;

/** Scratch buffer that collects a name's bytes before they are converted to a string. */
const letters = Buffer.alloc(NAME_BYTES_MAX);

/**
 * Parses a query. Returns undefined if the packet is not a query, because responding to it could
 * start an endless packet loop.
 */
export function readQuestion(message: Buffer): Question | Refusal | undefined {
  if (message.length < HEADER_BYTES || (message[2]! & IS_ANSWER) !== 0) return undefined;
  if ((message[2]! & OPCODE) !== 0) return refused(RCODE.notImplemented);
  if (message.readUInt16BE(4) !== 1) return refused(RCODE.malformed);
  const nameEnd = readName(message);
  const end = nameEnd + 4;
  if (nameEnd === 0 || end > message.length) return refused(RCODE.malformed);
  const name = letters.toString('latin1', 0, Math.max(0, nameEnd - HEADER_BYTES - 2));
  const type = message.readUInt16BE(nameEnd);
  // Refuse zone transfers. This comes before the record count check, because an IXFR query has an
  // authority section, which other queries must not have.
  if (type === TYPE.AXFR || type === TYPE.IXFR) return refused(RCODE.refused, end);
  if (message.readUInt32BE(6) !== 0) return refused(RCODE.malformed, end);
  const extension = readExtension(message, end);
  if (extension === undefined) return refused(RCODE.malformed, end);
  const { takes, version } = extension;
  const isExtended = takes > 0;
  if (version !== 0) return refused(RCODE.badVersion, end, true);
  const asked = message.readUInt16BE(nameEnd + 2);
  if (asked !== CLASS.IN && asked !== CLASS.ANY) return refused(RCODE.refused, end, isExtended);
  return { name, type, end, isExtended, takes: Math.max(takes, PLAIN_BYTES_MAX) };
}

function refused(refusal: Rcode, end = 0, isExtended = false): Refusal {
  return { refusal, end, isExtended };
}

/**
 * Copies the queried name into `nameBuffer` and returns its end offset, or 0 if it is malformed.
 */
function readName(message: Buffer): number {
  let at = HEADER_BYTES;
  for (;;) {
    const length = message[at];
    if (length === 0) return at + 1;
    // Larger length bytes are compression pointers, which are not valid in a question.
    if (length === undefined || length > LABEL_BYTES_MAX) return 0;
    const labelEnd = at + 1 + length;
    if (labelEnd >= message.length || labelEnd - HEADER_BYTES >= NAME_BYTES_MAX) return 0;
    for (let i = at + 1; i < labelEnd; i++) letters[i - HEADER_BYTES - 1] = letterOf(message[i]!);
    letters[labelEnd - HEADER_BYTES - 1] = DOT;
    at = labelEnd;
  }
}

function letterOf(byte: number): number {
  if (byte >= UPPER_A && byte <= UPPER_Z) return byte + TO_LOWER;
  return byte === DOT ? 0 : byte;
}

/**
 * Parses the EDNS0 OPT record. The question may be followed only by one OPT record, whose options
 * must end exactly at the end of the message.
 */
function readExtension(
  message: Buffer,
  from: number,
): { readonly takes: number; readonly version: number } | undefined {
  const count = message.readUInt16BE(10);
  if (count === 0) return message.length === from ? { takes: 0, version: 0 } : undefined;
  if (count !== 1 || message.length < from + OPT_BYTES) return undefined;
  if (message[from] !== 0 || message.readUInt16BE(from + 1) !== TYPE.OPT) return undefined;
  let at = from + OPT_BYTES;
  if (message.length !== at + message.readUInt16BE(from + 9)) return undefined;
  while (at < message.length) {
    if (at + 4 > message.length) return undefined;
    at += 4 + message.readUInt16BE(at + 2);
  }
  if (at !== message.length) return undefined;
  // An advertised size below 512 bytes is treated as 512.
  const takes = Math.max(message.readUInt16BE(from + 3), PLAIN_BYTES_MAX);
  return { takes, version: message[from + 6]! };
}
