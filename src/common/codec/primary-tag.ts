/** A fast search for the primary tag in instance data. */
import { PRIMARY_ROLE } from '../model/primary.js';

const TAG_BYTES = new TextEncoder().encode(PRIMARY_ROLE);
const LOWER_CASE_BIT = 0x20;
const BACKSLASH = 0x5c;
const ESCAPE_BYTES = '\\u0079'.length;
const LETTER_Y = 0x79;
const DIGIT_9 = 0x39;
/** Lookup table: whether a byte can occur in a JSON encoding of "primary". */
const IS_WORD_BYTE = Array.from({ length: 256 }, (_, byte) =>
  /[primay\\u0-9d]/i.test(String.fromCharCode(byte)),
);

/**
 * Returns false if instance JSON cannot have the primary tag, without parsing it. JSON can spell
 * each letter of the word only literally, in either case, or with a `\u` escape. The search skips
 * most bytes by the bad-character rule of Boyer and Moore.
 */
export function mayHavePrimaryTag(data: Uint8Array): boolean {
  const { length } = TAG_BYTES;
  for (let i = length - 1; i < data.length; i += IS_WORD_BYTE[data[i]!] ? 1 : length) {
    // "primary" ends in y or Y, and the JSON escapes of both end in the digit 9.
    const mayEnd = (data[i]! | LOWER_CASE_BIT) === LETTER_Y || data[i] === DIGIT_9;
    if (mayEnd && (endsWithTag(data, i) || followsEscape(data, i))) return true;
  }
  return false;
}

/** Returns whether a backslash is close enough to be part of a "primary" that ends at `last`. */
function followsEscape(data: Uint8Array, last: number): boolean {
  const start = Math.max(0, last - (TAG_BYTES.length - 1) - (ESCAPE_BYTES - 1));
  for (let i = start; i < last; i++) if (data[i] === BACKSLASH) return true;
  return false;
}

function endsWithTag(data: Uint8Array, last: number): boolean {
  const start = last + 1 - TAG_BYTES.length;
  for (let i = 0; i < TAG_BYTES.length; i++)
    if ((data[start + i]! | LOWER_CASE_BIT) !== TAG_BYTES[i]) return false;
  return true;
}
