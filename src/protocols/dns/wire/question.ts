/**
 * What somebody asks, read from his bytes. Strict: there is one question, written out, and at most the one record by which he says how
 * much he takes. Total on hostile input; nothing is followed, so nothing loops.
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
  /** In small letters, without the dot at the end; a dot within a label is a zero byte. */
  readonly name: string;
  readonly type: number;
  /** Where it ends in the message: an answer repeats it as it was written. */
  readonly end: number;
  /** He understands EDNS, and is answered with it. */
  readonly isExtended: boolean;
  /** Bytes of an answer that he takes over UDP. */
  readonly takes: number;
}

/** Why there is no answer. `end`: of the question, which is repeated; 0 when there was none that could be read. */
export interface Refusal {
  readonly refusal: Rcode;
  readonly end: number;
  readonly isExtended: boolean;
}

const DOT = 0x2e;
const [UPPER_A, UPPER_Z, TO_LOWER] = [0x41, 0x5a, 0x20];
const IS_ANSWER = 0x80;
const OPCODE = 0x78;

/** What the name is put into before it becomes text. */
const letters = Buffer.alloc(NAME_BYTES_MAX);

/** Undefined: it is no question, and answering it could go on for ever. */
export function readQuestion(message: Buffer): Question | Refusal | undefined {
  if (message.length < HEADER_BYTES || (message[2]! & IS_ANSWER) !== 0) return undefined;
  if ((message[2]! & OPCODE) !== 0) return refused(RCODE.notImplemented);
  if (message.readUInt16BE(4) !== 1) return refused(RCODE.malformed);
  const nameEnd = readName(message);
  const end = nameEnd + 4;
  if (nameEnd === 0 || end > message.length) return refused(RCODE.malformed);
  const name = letters.toString('latin1', 0, Math.max(0, nameEnd - HEADER_BYTES - 2));
  const type = message.readUInt16BE(nameEnd);
  // Nobody is given everything. Who wants to know what is new says what he has, in a part that questions do not have.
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

/** Leaves it in `letters`, and answers where it ends; 0: it is none. */
function readName(message: Buffer): number {
  let at = HEADER_BYTES;
  for (;;) {
    const length = message[at];
    if (length === 0) return at + 1;
    // Longer ones are references to elsewhere, which have no place in a question.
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

/** Nothing may follow the question but one OPT record, whole to the last of its options. */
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
  // Whoever takes less than anybody does is given that.
  const takes = Math.max(message.readUInt16BE(from + 3), PLAIN_BYTES_MAX);
  return { takes, version: message[from + 6]! };
}
