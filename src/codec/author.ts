/**
 * Encodes client identities for log entries, and the author of a value (actor and reason) for node
 * rows. The same few values recur constantly, so their encoded and decoded forms are cached.
 */

import { broughtIn } from '../admission/fair-share.js';
import { signature } from '../model/access.js';
import type { Author } from '../model/audit-records.js';
import { AUTHOR_CHARACTERS_MAX, IDENTITIES_MAX, TEXT_BYTES_MAX } from '../model/limits.js';
import { ByteReader, ByteWriter, isSameBytes } from './byte-buffer.js';

/** Maximum encoded size of an actor name. A character takes up to three bytes in UTF-8. */
const WHO_BYTES_MAX = 3 * AUTHOR_CHARACTERS_MAX;

/** The empty author encoding, used for nodes whose value history is not recorded. */
export const NO_AUTHOR = new Uint8Array(0);

/** An author together with its encoded bytes. */
export interface KnownAuthor extends Author {
  readonly bytes: Uint8Array;
}

/** Cached authors by identity, for clients that declare neither a name nor a reason. */
const known = new Map<string, KnownAuthor>();
const KNOWN_MAX = 1_000;

/** Combines the name and reason that a client declared with its authenticated identity. */
export function authorOf(said: Author, identities: readonly string[]): KnownAuthor {
  const shown = mostTelling(identities);
  if (!isNobody(said)) return named(said, shown);
  const before = known.get(shown);
  if (before !== undefined) return before;
  if (known.size >= KNOWN_MAX) known.clear();
  const author = named(said, shown);
  known.set(shown, author);
  return author;
}

/**
 * Returns the most specific identity of a client, preferring any other identity over its IP
 * address.
 */
function mostTelling(identities: readonly string[]): string {
  if (identities.length < 2) return identities[0] ?? '';
  const brought = broughtIn(identities);
  return brought.find((identity) => !identity.startsWith('ip:')) ?? brought[0] ?? '';
}

function named({ actor, reason }: Author, shown: string): KnownAuthor {
  const signed = shown === '' ? actor : signature(actor, [withoutDigest(shown)]);
  const author = {
    actor: (actor === '' ? signed.replace(/^as /, '') : signed)
      .slice(0, AUTHOR_CHARACTERS_MAX)
      .toWellFormed(),
    reason,
  };
  return { ...author, bytes: encodedAuthor(author) };
}

/**
 * Removes the password hash from a digest identity, so that readers of a value cannot brute-force
 * its writer's password.
 */
function withoutDigest(identity: string): string {
  const [scheme, name] = identity.split(':', 2);
  return scheme === 'digest' ? `${scheme}:${name}` : identity;
}

/**
 * Encodes an author as the length-prefixed actor, followed by the reason up to the end of the
 * bytes.
 */
export function encodedAuthor(author: Author | undefined): Uint8Array {
  if (author === undefined) return NO_AUTHOR;
  const writer = new ByteWriter(32);
  writer.text(author.actor);
  writer.rawText(author.reason);
  return writer.finish();
}

/**
 * Appends the client's declared actor and reason to the end of a command. Writes nothing if both
 * are empty.
 */
export function writeBy(by: Author | undefined, writer: ByteWriter): void {
  if (by === undefined || isNobody(by)) return;
  writer.text(by.actor);
  writer.text(by.reason);
}

/**
 * Reads the optional actor and reason at the end of a command. Throws `DecodeError` on malformed
 * input.
 */
export function readBy(reader: ByteReader): Author | undefined {
  if (reader.remaining === 0) return undefined;
  const by = { actor: reader.text(TEXT_BYTES_MAX), reason: reader.text(TEXT_BYTES_MAX) };
  return isNobody(by) ? reader.fail('actor and reason are both empty') : by;
}

function isNobody({ actor, reason }: Author): boolean {
  return actor === '' && reason === '';
}

/**
 * Reads the author of a node row, or returns undefined if it has none. Throws `DecodeError` on
 * malformed input.
 */
export function readAuthor(reader: ByteReader): Author | undefined {
  const length = reader.varint();
  if (length === 0) return undefined;
  const end = reader.offset + length;
  const actor = reader.text(WHO_BYTES_MAX);
  const rest = end - reader.offset;
  if (rest < 0 || rest > TEXT_BYTES_MAX) reader.fail('invalid author length');
  return { actor, reason: reader.rawText(rest) };
}

/** The last author bytes that passed validation. Consecutive rows usually have the same author. */
let sound: Uint8Array = NO_AUTHOR;

/**
 * Validates and skips an encoded author. It accepts and rejects the same input as `readAuthor`, at
 * a tenth of the cost.
 */
export function checkAuthor(reader: ByteReader): void {
  const block = reader.block();
  if (block.length === 0 || isSameBytes(block, sound)) return;
  const whole = new ByteWriter(block.length + 2);
  whole.block(block);
  readAuthor(new ByteReader(whole.finish()));
  sound = block.slice();
}

/** Returns the offset at which the reason starts in an encoded author. */
export function endOfWho(author: Uint8Array): number {
  const first = author[0] ?? 0;
  return first < 0x80 ? 1 + first : 2 + (first & 0x7f) + 0x80 * author[1]!;
}

const NO_IDENTITIES: readonly string[] = [];

interface KnownList {
  readonly bytes: Uint8Array;
  readonly identities: readonly string[];
}

/**
 * Number of slots in the direct-mapped cache of identity lists. A colliding list replaces the
 * previous one. Must be a power of two.
 */
const PLACES = 1024;
/** Maximum encoded size of a cached identity list. Longer lists are rare. */
const LIST_BYTES_MAX = 128;
const knownLists: (KnownList | undefined)[] = Array.from({ length: PLACES });

export function readIdentities(reader: ByteReader): readonly string[] {
  const count = reader.count();
  if (count === 0) return NO_IDENTITIES;
  if (count > IDENTITIES_MAX) reader.fail('too many identities');
  const start = reader.offset;
  for (let left = count; left > 0; left--) reader.skip(reader.varint());
  const bytes = reader.since(start);
  const place = placeOfList(bytes);
  const before = knownLists[place];
  if (before !== undefined && isSameBytes(before.bytes, bytes)) return before.identities;
  const texts = new ByteReader(bytes);
  const identities = Array.from({ length: count }, () => texts.text(TEXT_BYTES_MAX));
  if (bytes.length <= LIST_BYTES_MAX) knownLists[place] = { bytes: bytes.slice(), identities };
  return identities;
}

/**
 * Hashes only the length and the last eight bytes of an identity list, because names usually differ
 * at the end.
 */
function placeOfList(bytes: Uint8Array): number {
  let place = bytes.length;
  for (let at = Math.max(0, bytes.length - 8); at < bytes.length; at++)
    place = Math.imul(place, 31) + bytes[at]!;
  return place & (PLACES - 1);
}
