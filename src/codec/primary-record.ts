/** The codec of a service's primary record, and a fast search for the tag in instance data. */
import {
  type Claimant,
  type ExcludedClaimant,
  PRIMARY_ROLE,
  type PrimaryRecord,
} from '../model/primary.js';
import { COUNT, FLAG, oneOf, text } from './command-field-codecs.js';
import { listOf, optional, structCodec } from './struct-codec.js';

/** A client that creates the node directly is not bound by the limits of a registration. */
const ANY_TEXT = text(Number.MAX_SAFE_INTEGER);
const CLAIMANT_FIELDS = { id: ANY_TEXT, address: ANY_TEXT, port: COUNT };

export const PRIMARY_RECORD = structCodec<PrimaryRecord>({
  primary: optional(structCodec<Claimant>(CLAIMANT_FIELDS)),
  excluded: listOf(
    structCodec<ExcludedClaimant>({ ...CLAIMANT_FIELDS, status: oneOf('superseded', 'refused') }),
  ),
  isIncomplete: FLAG,
  isContested: FLAG,
  isUnconfirmed: FLAG,
  promotionRevision: COUNT,
});

const TAG_BYTES = new TextEncoder().encode(PRIMARY_ROLE);
const LOWER_CASE_BIT = 0x20;
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
const LETTER_Y = 0x79;

/**
 * Returns false if instance JSON cannot have the primary tag, without parsing it. JSON can spell
 * the word only literally, in either case, or with a `\u` escape.
 */
export function mayHavePrimaryTag(data: Uint8Array): boolean {
  for (let i = 0; i < data.length; i++) {
    const byte = data[i]!;
    if ((byte | LOWER_CASE_BIT) === LETTER_Y && endsWithTag(data, i)) return true;
    if (byte === BACKSLASH && data[i + 1] === LETTER_U) return true;
  }
  return false;
}

function endsWithTag(data: Uint8Array, last: number): boolean {
  const start = last + 1 - TAG_BYTES.length;
  for (let i = 0; i < TAG_BYTES.length; i++)
    if (((data[start + i] ?? 0) | LOWER_CASE_BIT) !== TAG_BYTES[i]) return false;
  return true;
}
