/**
 * Writes complete DNS response messages: the header, the question copied from the query, and the
 * records.
 */
import type { Random } from '../../../common/lib/environment.js';
import { HEADER_BYTES, OPT_BYTES, TYPE } from './codes.js';
import type { DnsRejection } from './query-parser.js';
import type { Reply } from './record-encoder.js';

const RESPONSE_FLAG = 0x80;
const AUTHORITATIVE = 0x04;
/** The UDP payload size that the server advertises in EDNS. A query never needs to be larger. */
const UDP_QUERY_BYTES_MAX = 1_232;
const TRUNCATED = 0x02;
/** The RD flag (recursion desired), which the response copies from the query. */
const RECURSION_DESIRED = 0x01;

/** Builds the response to a query, with the answer records in random order. */
export function writeResponse(
  query: Buffer,
  { end, hasEdns }: { readonly end: number; readonly hasEdns: boolean },
  { reply, random }: { readonly reply: Reply; readonly random: Random },
): Buffer {
  const { records, counts } = reply;
  const recordsEnd = end + records.length;
  const message = Buffer.allocUnsafe(recordsEnd + (hasEdns ? OPT_BYTES : 0));
  writeHeader(message, query, end);
  message[2]! |= AUTHORITATIVE | (reply.isTruncated ? TRUNCATED : 0);
  message[3] = reply.rcode;
  for (const [i, count] of counts.entries()) message.writeUInt16BE(count, 6 + 2 * i);
  message.set(records, end);
  shuffleAnswers(message, end, reply, random);
  if (hasEdns) writeOptRecord(message, recordsEnd);
  return message;
}

/**
 * Overwrites the answer records of the reply at `start` with a random permutation (Fisher-Yates), because most
 * clients use the first one. A rotation would resonate with clients that send several queries for
 * each lookup, as getaddrinfo does for A and AAAA.
 */
function shuffleAnswers(
  message: Buffer,
  start: number,
  { records, answerOffsets }: Reply,
  random: Random,
): void {
  const count = answerOffsets.length - 1;
  if (count < 2) return;
  const remaining: number[] = [];
  for (let i = 0; i < count; i++) remaining.push(i);
  for (let offset = start + answerOffsets[0]!; remaining.length > 0; remaining.pop()) {
    const choice = random.below(remaining.length);
    const record = remaining[choice]!;
    remaining[choice] = remaining[remaining.length - 1]!;
    // For a few bytes, a loop is faster than `copy`.
    for (let i = answerOffsets[record]!, end = answerOffsets[record + 1]!; i < end; i++)
      message[offset++] = records[i]!;
  }
}

/**
 * Builds an error response. It is never larger than the query, so it cannot be used for
 * amplification.
 */
export function writeErrorResponse(
  query: Buffer,
  { rejection, end, hasEdns }: DnsRejection,
): Buffer {
  const hasQuestion = end > 0;
  const length = hasQuestion ? end : HEADER_BYTES;
  const message = Buffer.allocUnsafe(length + (hasEdns ? OPT_BYTES : 0));
  writeHeader(message, query, length);
  message.writeUInt16BE(hasQuestion ? 1 : 0, 4);
  message[3] = rejection & 0x0f;
  if (hasEdns) writeOptRecord(message, length, rejection >>> 4);
  return message;
}

function writeHeader(message: Buffer, query: Buffer, questionEnd: number): void {
  query.copy(message, 0, 0, questionEnd);
  message[2] = RESPONSE_FLAG | (query[2]! & (RECURSION_DESIRED | 0x78));
  message.fill(0, 6, HEADER_BYTES);
}

function writeOptRecord(message: Buffer, offset: number, upperCode = 0): void {
  message.fill(0, offset, offset + OPT_BYTES);
  message.writeUInt16BE(TYPE.OPT, offset + 1);
  message.writeUInt16BE(UDP_QUERY_BYTES_MAX, offset + 3);
  message[offset + 5] = upperCode;
  message.writeUInt16BE(message.readUInt16BE(10) + 1, 10);
}
