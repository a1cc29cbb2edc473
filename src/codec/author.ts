/**
 * Who somebody is, as the log holds it, and who wrote a value, and why, as the row of its node does. Mostly it is the same few,
 * again and again: what stands for one of them is made once.
 */

import { broughtIn } from '../admission/fair-share.js';
import { signature } from '../model/access.js';
import type { Author } from '../model/audit-records.js';
import { AUTHOR_CHARACTERS_MAX, IDENTITIES_MAX, TEXT_BYTES_MAX } from '../model/limits.js';
import { ByteReader, ByteWriter, isSameBytes } from './byte-buffer.js';

/** A character takes up to three. */
const WHO_BYTES_MAX = 3 * AUTHOR_CHARACTERS_MAX;

/** In the place of an author: nobody asks for the past of that node. */
export const NO_AUTHOR = new Uint8Array(0);

/** With its bytes. */
export interface KnownAuthor extends Author {
  readonly bytes: Uint8Array;
}

/** By the identity that stands for somebody who says nothing else. */
const known = new Map<string, KnownAuthor>();
const KNOWN_MAX = 1_000;

/** `said`: what somebody calls himself, and why he does it. */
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

/** What says most of him. */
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

/** Readers of a value may not see what its writer's password can be guessed from. */
function withoutDigest(identity: string): string {
  const [scheme, name] = identity.split(':', 2);
  return scheme === 'digest' ? `${scheme}:${name}` : identity;
}

/** Who, then why up to the end. */
export function encodedAuthor(author: Author | undefined): Uint8Array {
  if (author === undefined) return NO_AUTHOR;
  const writer = new ByteWriter(32);
  writer.text(author.actor);
  writer.rawText(author.reason);
  return writer.finish();
}

/** Whoever says of himself who acts and why, at the end of a command; nothing where he does not. */
export function writeBy(by: Author | undefined, writer: ByteWriter): void {
  if (by === undefined || isNobody(by)) return;
  writer.text(by.actor);
  writer.text(by.reason);
}

/** Throws `DecodeError`. */
export function readBy(reader: ByteReader): Author | undefined {
  if (reader.remaining === 0) return undefined;
  const by = { actor: reader.text(TEXT_BYTES_MAX), reason: reader.text(TEXT_BYTES_MAX) };
  return isNobody(by) ? reader.fail('nobody has a name') : by;
}

function isNobody({ actor, reason }: Author): boolean {
  return actor === '' && reason === '';
}

/** Throws `DecodeError`. */
export function readAuthor(reader: ByteReader): Author | undefined {
  const length = reader.varint();
  if (length === 0) return undefined;
  const end = reader.offset + length;
  const actor = reader.text(WHO_BYTES_MAX);
  const rest = end - reader.offset;
  if (rest < 0 || rest > TEXT_BYTES_MAX) reader.fail('author of another length');
  return { actor, reason: reader.rawText(rest) };
}

/** The last that was found to be one: rows that follow each other were mostly written by the same. */
let sound: Uint8Array = NO_AUTHOR;

/** Passes by what `readAuthor` takes, and refuses what it refuses, for a tenth of the price. */
export function checkAuthor(reader: ByteReader): void {
  const block = reader.block();
  if (block.length === 0 || isSameBytes(block, sound)) return;
  const whole = new ByteWriter(block.length + 2);
  whole.block(block);
  readAuthor(new ByteReader(whole.finish()));
  sound = block.slice();
}

/** Where the reason begins. */
export function endOfWho(author: Uint8Array): number {
  const first = author[0] ?? 0;
  return first < 0x80 ? 1 + first : 2 + (first & 0x7f) + 0x80 * author[1]!;
}

const NO_IDENTITIES: readonly string[] = [];

interface KnownList {
  readonly bytes: Uint8Array;
  readonly identities: readonly string[];
}

/** A list has one place among these, where the next of the same place follows it. A power of two. */
const PLACES = 1024;
/** Longer ones are rare. */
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

/** Names that differ mostly differ at their end. */
function placeOfList(bytes: Uint8Array): number {
  let place = bytes.length;
  for (let at = Math.max(0, bytes.length - 8); at < bytes.length; at++)
    place = Math.imul(place, 31) + bytes[at]!;
  return place & (PLACES - 1);
}
