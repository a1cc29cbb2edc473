/**
 * Writes complete DNS response messages: the header, the question copied from the query, and the
 * records.
 */
import { HEADER_BYTES, OPT_BYTES, TYPE } from './codes.js';
import type { Refusal } from './question.js';
import type { Reply } from './reply.js';

const ANSWER = 0x80;
const AUTHORITATIVE = 0x04;
/** The UDP payload size that the server advertises in EDNS. A query never needs to be larger. */
const QUESTION_BYTES_MAX = 1_232;
const TRUNCATED = 0x02;
/** The RD flag (recursion desired), which the response copies from the query. */
const RECURSION_DESIRED = 0x01;

/**
 * Builds the response to a query. `rotation` is how far to rotate the answer records, if their
 * order is not significant.
 */
export function writeAnswer(
  asked: Buffer,
  { end, isExtended }: { readonly end: number; readonly isExtended: boolean },
  { reply, turn }: { readonly reply: Reply; readonly turn: number },
): Buffer {
  const { records, turnBytes, counts } = reply;
  const recordsEnd = end + records.length;
  const message = Buffer.allocUnsafe(recordsEnd + (isExtended ? OPT_BYTES : 0));
  writeHead(message, asked, end);
  message[2]! |= AUTHORITATIVE | (reply.isTruncated ? TRUNCATED : 0);
  message[3] = reply.rcode;
  for (const [i, count] of counts.entries()) message.writeUInt16BE(count, 6 + 2 * i);
  const first = turnBytes === 0 ? 0 : turnBytes * (turn % counts[0]);
  const answers = turnBytes * counts[0];
  records.copy(message, end, first, answers);
  records.copy(message, end + answers - first, 0, first);
  records.copy(message, end + answers, answers);
  if (isExtended) writeExtension(message, recordsEnd);
  return message;
}

/**
 * Builds an error response. It is never larger than the query, so it cannot be used for
 * amplification.
 */
export function writeRefusal(asked: Buffer, { refusal, end, isExtended }: Refusal): Buffer {
  const isWhole = end > 0;
  const length = isWhole ? end : HEADER_BYTES;
  const message = Buffer.allocUnsafe(length + (isExtended ? OPT_BYTES : 0));
  writeHead(message, asked, length);
  message.writeUInt16BE(isWhole ? 1 : 0, 4);
  message[3] = refusal & 0x0f;
  if (isExtended) writeExtension(message, length, refusal >>> 4);
  return message;
}

function writeHead(message: Buffer, asked: Buffer, end: number): void {
  asked.copy(message, 0, 0, end);
  message[2] = ANSWER | (asked[2]! & (RECURSION_DESIRED | 0x78));
  message.fill(0, 6, HEADER_BYTES);
}

function writeExtension(message: Buffer, at: number, upperCode = 0): void {
  message.fill(0, at, at + OPT_BYTES);
  message.writeUInt16BE(TYPE.OPT, at + 1);
  message.writeUInt16BE(QUESTION_BYTES_MAX, at + 3);
  message[at + 5] = upperCode;
  message.writeUInt16BE(message.readUInt16BE(10) + 1, 10);
}
