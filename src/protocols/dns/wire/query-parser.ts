/**
 * Parses a DNS query. Accepts exactly one question with an uncompressed name, and at most one EDNS0
 * OPT record. Never throws on hostile input, and follows no compression pointers, so it cannot
 * loop.
 */
import {
  CLASS,
  DEFAULT_UDP_BYTES_MAX,
  HEADER_BYTES,
  LABEL_BYTES_MAX,
  NAME_BYTES_MAX,
  OPT_BYTES,
  RCODE,
  type Rcode,
  TYPE,
} from './codes.js';

export interface DnsQuestion {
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
  readonly hasEdns: boolean;
  /** Maximum response size, in bytes, that the client accepts over UDP. */
  readonly udpPayloadBytes: number;
}

/**
 * The error code for a rejected query. `end` is the end offset of the question, which the response
 * repeats, or 0 if no question could be parsed.
 */
export interface DnsRejection {
  readonly rejection: Rcode;
  readonly end: number;
  readonly hasEdns: boolean;
}

const DOT = 0x2e;
const [UPPER_A, UPPER_Z, TO_LOWER] = [0x41, 0x5a, 0x20];
const RESPONSE_FLAG = 0x80;
const OPCODE = 0x78;

/** Scratch buffer that collects a name's bytes before they are converted to a string. */
const nameBuffer = Buffer.alloc(NAME_BYTES_MAX);

/**
 * Parses a query. Returns undefined if the packet is not a query, because responding to it could
 * start an endless packet loop.
 */
export function parseQuery(message: Buffer): DnsQuestion | DnsRejection | undefined {
  if (message.length < HEADER_BYTES || (message[2]! & RESPONSE_FLAG) !== 0) return undefined;
  if ((message[2]! & OPCODE) !== 0) return rejectQuery(RCODE.notImplemented);
  if (message.readUInt16BE(4) !== 1) return rejectQuery(RCODE.malformed);
  const nameEnd = readName(message);
  const questionEnd = nameEnd + 4;
  if (nameEnd === 0 || questionEnd > message.length) return rejectQuery(RCODE.malformed);
  const name = nameBuffer.toString('latin1', 0, Math.max(0, nameEnd - HEADER_BYTES - 2));
  const type = message.readUInt16BE(nameEnd);
  // Refuse zone transfers. This comes before the record count check, because an IXFR query has an
  // authority section, which other queries must not have.
  if (type === TYPE.AXFR || type === TYPE.IXFR) return rejectQuery(RCODE.refused, questionEnd);
  if (message.readUInt32BE(6) !== 0) return rejectQuery(RCODE.malformed, questionEnd);
  const edns = readOptRecord(message, questionEnd);
  if (edns === undefined) return rejectQuery(RCODE.malformed, questionEnd);
  const { udpPayloadBytes, version } = edns;
  const hasEdns = udpPayloadBytes > 0;
  if (version !== 0) return rejectQuery(RCODE.badVersion, questionEnd, true);
  const queryClass = message.readUInt16BE(nameEnd + 2);
  if (queryClass !== CLASS.IN && queryClass !== CLASS.ANY)
    return rejectQuery(RCODE.refused, questionEnd, hasEdns);
  return {
    name,
    type,
    end: questionEnd,
    hasEdns,
    udpPayloadBytes: Math.max(udpPayloadBytes, DEFAULT_UDP_BYTES_MAX),
  };
}

function rejectQuery(rejection: Rcode, questionEnd = 0, hasEdns = false): DnsRejection {
  return { rejection, end: questionEnd, hasEdns };
}

/**
 * Copies the queried name into `nameBuffer` and returns its end offset, or 0 if it is malformed.
 */
function readName(message: Buffer): number {
  let offset = HEADER_BYTES;
  for (;;) {
    const length = message[offset];
    if (length === 0) return offset + 1;
    // Larger length bytes are compression pointers, which are not valid in a question.
    if (length === undefined || length > LABEL_BYTES_MAX) return 0;
    const labelEnd = offset + 1 + length;
    if (labelEnd >= message.length || labelEnd - HEADER_BYTES >= NAME_BYTES_MAX) return 0;
    for (let i = offset + 1; i < labelEnd; i++)
      nameBuffer[i - HEADER_BYTES - 1] = normalizeNameByte(message[i]!);
    nameBuffer[labelEnd - HEADER_BYTES - 1] = DOT;
    offset = labelEnd;
  }
}

function normalizeNameByte(byte: number): number {
  if (byte >= UPPER_A && byte <= UPPER_Z) return byte + TO_LOWER;
  return byte === DOT ? 0 : byte;
}

/**
 * Parses the EDNS0 OPT record. The question may be followed only by one OPT record, whose options
 * must end exactly at the end of the message.
 */
function readOptRecord(
  message: Buffer,
  start: number,
): { readonly udpPayloadBytes: number; readonly version: number } | undefined {
  const additionalRecordCount = message.readUInt16BE(10);
  if (additionalRecordCount === 0)
    return message.length === start ? { udpPayloadBytes: 0, version: 0 } : undefined;
  if (additionalRecordCount !== 1 || message.length < start + OPT_BYTES) return undefined;
  if (message[start] !== 0 || message.readUInt16BE(start + 1) !== TYPE.OPT) return undefined;
  let offset = start + OPT_BYTES;
  if (message.length !== offset + message.readUInt16BE(start + 9)) return undefined;
  while (offset < message.length) {
    if (offset + 4 > message.length) return undefined;
    offset += 4 + message.readUInt16BE(offset + 2);
  }
  if (offset !== message.length) return undefined;
  // An advertised size below 512 bytes is treated as 512.
  const udpPayloadBytes = Math.max(message.readUInt16BE(start + 3), DEFAULT_UDP_BYTES_MAX);
  return { udpPayloadBytes, version: message[start + 6]! };
}
