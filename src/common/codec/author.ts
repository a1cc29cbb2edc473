/**
 * Encodes client identities for log entries, and the author of a value (actor and reason) for node
 * rows. The same few values recur constantly, so their encoded and decoded forms are cached.
 */

import { getClientIdentities } from '../admission/fair-share.js';
import { findActorIdentity, formatActor } from '../model/access.js';
import type { ChangeAuthor } from '../model/audit-records.js';
import { TEXT_BYTES_MAX } from '../model/limits.js';
import { ByteReader, ByteWriter, isSameBytes } from './byte-buffer.js';
import { AUTHOR_CHARACTERS_MAX } from './limits.js';

/** Maximum encoded size of an actor name. A character takes up to three bytes in UTF-8. */
const ACTOR_BYTES_MAX = 3 * AUTHOR_CHARACTERS_MAX;

/** The empty author encoding, used for nodes whose value history is not recorded. */
export const NO_AUTHOR_BYTES = new Uint8Array(0);

/** An author together with its encoded bytes. */
export interface EncodedAuthor extends ChangeAuthor {
  readonly bytes: Uint8Array;
}

/** Cached authors by identity, for clients that declare neither a name nor a reason. */
const authorCache = new Map<string, EncodedAuthor>();
const AUTHOR_CACHE_SIZE = 1_000;

/** Combines the name and reason that a client declared with its authenticated identity. */
export function resolveAuthor(
  declaredAuthor: ChangeAuthor,
  identities: readonly string[],
): EncodedAuthor {
  const primaryIdentity = pickPrimaryIdentity(identities);
  if (!isEmptyAuthor(declaredAuthor)) return buildAuthor(declaredAuthor, primaryIdentity);
  const cachedAuthor = authorCache.get(primaryIdentity);
  if (cachedAuthor !== undefined) return cachedAuthor;
  if (authorCache.size >= AUTHOR_CACHE_SIZE) authorCache.clear();
  const author = buildAuthor(declaredAuthor, primaryIdentity);
  authorCache.set(primaryIdentity, author);
  return author;
}

/**
 * Returns the most specific identity of a client, preferring any other identity over its IP
 * address.
 */
function pickPrimaryIdentity(identities: readonly string[]): string {
  if (identities.length < 2) return identities[0] ?? '';
  const clientIdentities = getClientIdentities(identities);
  return findActorIdentity(clientIdentities) ?? clientIdentities[0] ?? '';
}

function buildAuthor({ actor, reason }: ChangeAuthor, primaryIdentity: string): EncodedAuthor {
  const qualifiedActor =
    primaryIdentity === '' ? actor : formatActor(actor, [stripPasswordDigest(primaryIdentity)]);
  const author = {
    actor: (actor === '' ? qualifiedActor.replace(/^as /, '') : qualifiedActor)
      .slice(0, AUTHOR_CHARACTERS_MAX)
      .toWellFormed(),
    reason,
  };
  return { ...author, bytes: encodeAuthor(author) };
}

/**
 * Removes the password hash from a digest identity, so that readers of a value cannot brute-force
 * its writer's password.
 */
function stripPasswordDigest(identity: string): string {
  const [scheme, name] = identity.split(':', 2);
  return scheme === 'digest' ? `${scheme}:${name}` : identity;
}

/**
 * Encodes an author as the length-prefixed actor, followed by the reason up to the end of the
 * bytes.
 */
export function encodeAuthor(author: ChangeAuthor | undefined): Uint8Array {
  if (author === undefined) return NO_AUTHOR_BYTES;
  const writer = new ByteWriter(32);
  writer.text(author.actor);
  writer.rawText(author.reason);
  return writer.finish();
}

/**
 * Appends the client's declared actor and reason to the end of a command. Writes nothing if both
 * are empty.
 */
export function writeAuditInfo(auditInfo: ChangeAuthor | undefined, writer: ByteWriter): void {
  if (auditInfo === undefined || isEmptyAuthor(auditInfo)) return;
  writer.text(auditInfo.actor);
  writer.text(auditInfo.reason);
}

/**
 * Reads the optional actor and reason at the end of a command. Throws `DecodeError` on malformed
 * input.
 */
export function readAuditInfo(reader: ByteReader): ChangeAuthor | undefined {
  if (reader.remaining === 0) return undefined;
  const auditInfo = { actor: reader.text(TEXT_BYTES_MAX), reason: reader.text(TEXT_BYTES_MAX) };
  return isEmptyAuthor(auditInfo) ? reader.fail('actor and reason are both empty') : auditInfo;
}

function isEmptyAuthor({ actor, reason }: ChangeAuthor): boolean {
  return actor === '' && reason === '';
}

/**
 * Reads the author of a node row, or returns undefined if it has none. Throws `DecodeError` on
 * malformed input.
 */
export function readAuthor(reader: ByteReader): ChangeAuthor | undefined {
  const length = reader.varint();
  if (length === 0) return undefined;
  const endOffset = reader.offset + length;
  const actor = reader.text(ACTOR_BYTES_MAX);
  const reasonLength = endOffset - reader.offset;
  if (reasonLength < 0 || reasonLength > TEXT_BYTES_MAX) reader.fail('invalid author length');
  return { actor, reason: reader.rawText(reasonLength) };
}

/** The last author bytes that passed validation. Consecutive rows usually have the same author. */
let lastValidAuthor: Uint8Array = NO_AUTHOR_BYTES;

/**
 * Validates and skips an encoded author. It accepts and rejects the same input as `readAuthor`, at
 * a tenth of the cost.
 */
export function validateAuthor(reader: ByteReader): void {
  const block = reader.block();
  if (block.length === 0 || isSameBytes(block, lastValidAuthor)) return;
  const blockWriter = new ByteWriter(block.length + 2);
  blockWriter.block(block);
  readAuthor(new ByteReader(blockWriter.finish()));
  lastValidAuthor = block.slice();
}

/** Returns the offset at which the reason starts in an encoded author. */
export function findReasonOffset(author: Uint8Array): number {
  const firstByte = author[0] ?? 0;
  return firstByte < 0x80 ? 1 + firstByte : 2 + (firstByte & 0x7f) + 0x80 * author[1]!;
}

const NO_IDENTITIES: readonly string[] = [];

interface CachedIdentityList {
  readonly bytes: Uint8Array;
  readonly identities: readonly string[];
}

/**
 * Number of slots in the direct-mapped cache of identity lists. A colliding list replaces the
 * previous one. Must be a power of two.
 */
const IDENTITY_CACHE_SLOTS = 1024;
/** Maximum encoded size of a cached identity list. Longer lists are rare. */
const LIST_BYTES_MAX = 128;
const identityListCache: (CachedIdentityList | undefined)[] = Array.from({
  length: IDENTITY_CACHE_SLOTS,
});

export function readIdentities(reader: ByteReader): readonly string[] {
  const count = reader.count();
  if (count === 0) return NO_IDENTITIES;
  // Any count is accepted, because an unreadable envelope blocks all later writes of its member.
  const start = reader.offset;
  for (let remaining = count; remaining > 0; remaining--) reader.skip(reader.varint());
  const bytes = reader.since(start);
  const slot = computeCacheSlot(bytes);
  const cachedList = identityListCache[slot];
  if (cachedList !== undefined && isSameBytes(cachedList.bytes, bytes))
    return cachedList.identities;
  const listReader = new ByteReader(bytes);
  const identities = Array.from({ length: count }, () => listReader.text(TEXT_BYTES_MAX));
  if (bytes.length <= LIST_BYTES_MAX)
    identityListCache[slot] = { bytes: bytes.slice(), identities };
  return identities;
}

/**
 * Hashes only the length and the last eight bytes of an identity list, because names usually differ
 * at the end.
 */
function computeCacheSlot(bytes: Uint8Array): number {
  let slot = bytes.length;
  for (let byteIndex = Math.max(0, bytes.length - 8); byteIndex < bytes.length; byteIndex++)
    slot = Math.imul(slot, 31) + bytes[byteIndex]!;
  return slot & (IDENTITY_CACHE_SLOTS - 1);
}
