/**
 * The row of a node, the same in a checkpoint and in a member's memory. Its numbers come first, so that one
 * of them can be read without the rest; its data comes last, so that it can stand elsewhere.
 */

import type { Author } from '../model/audit-records.js';
import { FIRST_VERSION } from '../model/cluster-version.js';
import { asRevision, asSessionId, type SessionId } from '../model/ids.js';
import { NODE_DATA_BYTES_MAX } from '../model/limits.js';
import { fullPathProblem } from '../model/namespace.js';
import { type AclEntry, type NodeStat, NULL_DATA } from '../model/node.js';
import { checkAuthor, endOfWho, readAuthor } from './author.js';
import { ByteReader, type ByteWriter } from './byte-buffer.js';
import { NODE_KINDS, readAcl, writeAcl } from './operation.js';

/** The first byte of every value of a checkpoint: the cluster version that came with its layout. */
export const ROW_FORMAT = FIRST_VERSION;

export interface NodeRow {
  readonly table: 'node';
  readonly path: string;
  /** `childCount` is counted, not stored: 0. */
  readonly stat: NodeStat;
  /** Of the data. undefined: nobody asks for the past of this node. */
  readonly author: Author | undefined;
  readonly acl: readonly AclEntry[];
  readonly data: Uint8Array;
}

/** What of it is written; the author is encoded already (`codec/author.ts`). */
export interface NodeHead extends Pick<NodeRow, 'stat' | 'acl' | 'data'> {
  readonly author: Uint8Array;
}

/** Where the kind stands. */
const KIND_AT = 1;
/** Beside the number of the kind: the node's data is null, not empty. */
const NULL_DATA_FLAG = 0x80;
/** Where the block of the author stands; the numbers begin behind it. */
const AUTHOR_AT = 2;

/** From the first revision to the incarnation. */
const NUMBERS = 13;

/** Numbers that are read alone, by their position among the numbers. */
export type NodeNumber = keyof typeof POSITIONS;
const POSITIONS = {
  createRevision: 0,
  modifyRevision: 1,
  modifyTime: 4,
  version: 5,
  createCount: 6,
  owner: 8,
  ordinal: 10,
} as const;

/** All of the value but the data. */
export function writeNodeHead({ stat, author, acl, data }: NodeHead, writer: ByteWriter): void {
  writer.u8(ROW_FORMAT);
  writer.u8(NODE_KINDS.indexOf(stat.kind) | (data === NULL_DATA ? NULL_DATA_FLAG : 0));
  writer.block(author);
  writer.varint(stat.createRevision);
  writer.varint(stat.modifyRevision);
  writer.varint(stat.childrenRevision);
  writer.varint(stat.createTime);
  writer.varint(stat.modifyTime);
  writer.varint(stat.version);
  writer.varint(stat.createCount);
  writer.varint(stat.aclVersion);
  writer.varint(stat.owner);
  writer.varint(stat.ttlMs);
  writer.varint(stat.ordinal);
  writer.varint(stat.sequence);
  writer.varint(stat.incarnation);
  writeAcl(acl, writer);
  writer.varint(stat.dataLength);
}

/** One that is its holder's own, to be changed. */
export type StatDraft = { -readonly [Name in keyof NodeStat]: NodeStat[Name] };

/** Its kind, and whether its data is null. */
function readKind(value: ByteReader): readonly [NodeStat['kind'], boolean] {
  const byte = value.u8();
  const kind = NODE_KINDS[byte & ~NULL_DATA_FLAG] ?? value.fail('unknown kind of node');
  return [kind, byte >= NULL_DATA_FLAG];
}

/** What does not stand among the numbers is 0: the caller's to set. Literals evaluate in order, as written above. */
function readStat(kind: NodeStat['kind'], value: ByteReader): StatDraft {
  return {
    kind,
    createRevision: asRevision(value.varint()),
    modifyRevision: asRevision(value.varint()),
    childrenRevision: asRevision(value.varint()),
    createTime: value.varint(),
    modifyTime: value.varint(),
    version: value.varint(),
    createCount: value.varint(),
    aclVersion: value.varint(),
    owner: asSessionId(value.varint()),
    ttlMs: value.varint(),
    ordinal: value.varint(),
    sequence: value.varint(),
    incarnation: asRevision(value.varint()),
    dataLength: 0,
    childCount: 0,
  };
}

/** What ties a node to others, and where its data begin. */
export interface NodeTies {
  readonly path: string;
  readonly kind: NodeStat['kind'];
  readonly owner: SessionId;
  readonly acl: readonly AclEntry[];
  readonly dataLength: number;
}

/** Of a row that is kept as it is: takes and refuses the same rows as `readNodeRow`, for half the price. */
export function readNodeTies(key: ByteReader, value: ByteReader): NodeTies {
  const path = readPath(key);
  return { path, ...readValueTies(value) };
}

/** Behind the format, of a row without its key. */
export function readValueTies(value: ByteReader): Omit<NodeTies, 'path'> {
  const [kind, isNull] = readKind(value);
  checkAuthor(value);
  value.skipVarints(POSITIONS.owner);
  const owner = asSessionId(value.varint());
  value.skipVarints(NUMBERS - POSITIONS.owner - 1);
  const acl = readAcl(value);
  const dataLength = value.varint();
  if (dataLength > (isNull ? 0 : NODE_DATA_BYTES_MAX)) value.fail('data too long');
  // Fails where the row is cut short, as reading the data would.
  value.skip(dataLength);
  return { kind, owner, acl, dataLength };
}

function readPath(key: ByteReader): string {
  const path = key.rawText(key.remaining);
  return fullPathProblem(path) === undefined ? path : key.fail('row of no path');
}

/** Behind the format. Throws `DecodeError`. */
export function readNodeRow(key: ByteReader, value: ByteReader): NodeRow {
  const path = readPath(key);
  const { isNull, ...head } = readHead(value);
  if (head.stat.dataLength > (isNull ? 0 : NODE_DATA_BYTES_MAX)) value.fail('data too long');
  const stored = value.raw(head.stat.dataLength);
  return { table: 'node', path, ...head, data: isNull ? NULL_DATA : stored };
}

/** All of a value but the data. */
function readHead(value: ByteReader) {
  const [kind, isNull] = readKind(value);
  const author = readAuthor(value);
  const stat = readStat(kind, value);
  const acl = readAcl(value);
  stat.dataLength = value.varint();
  return { isNull, stat, author, acl };
}

/** The same of a value that begins at `start`, and was written here. */
export function nodeHeadAt(bytes: Uint8Array, start: number) {
  return readHead(new ByteReader(bytes, start + KIND_AT));
}

/** The stat in a value that begins at `start`, and was written here. */
export function nodeStatAt(
  bytes: Uint8Array,
  start: number,
  { dataLength, childCount }: Pick<NodeStat, 'dataLength' | 'childCount'>,
): StatDraft {
  const stat = readStat(nodeKindAt(bytes, start), new ByteReader(bytes, numbersAt(bytes, start)));
  stat.dataLength = dataLength;
  stat.childCount = childCount;
  return stat;
}

/** The same of one number. */
export function nodeNumberAt(bytes: Uint8Array, start: number, name: NodeNumber): number {
  let at = numbersAt(bytes, start);
  for (let ahead: number = POSITIONS[name]; ahead > 0; at++) if (bytes[at]! < 0x80) ahead--;
  return new ByteReader(bytes, at).varint();
}

/** Who wrote the data, encoded; empty: nobody asks. */
export function nodeAuthorAt(bytes: Uint8Array, start: number): Uint8Array {
  const end = numbersAt(bytes, start);
  const at = start + AUTHOR_AT + (bytes[start + AUTHOR_AT]! < 0x80 ? 1 : 2);
  return bytes.subarray(at, end);
}

export function hasAuthorAt(bytes: Uint8Array, start: number): boolean {
  return bytes[start + AUTHOR_AT] !== 0;
}

/** Whether the same somebody wrote the data, for whatever reason. Asked at each change, so nothing is made for it. */
export function isWrittenBy(bytes: Uint8Array, start: number, author: Uint8Array): boolean {
  let at = start + AUTHOR_AT + (bytes[start + AUTHOR_AT]! < 0x80 ? 1 : 2);
  const end = endOfWho(author);
  for (let i = 0; i < end; i++) if (author[i] !== bytes[at++]) return false;
  return true;
}

/** An author's block is never so long that its length takes a third byte. */
function numbersAt(bytes: Uint8Array, start: number): number {
  const length = bytes[start + AUTHOR_AT]!;
  if (length < 0x80) return start + AUTHOR_AT + 1 + length;
  return start + AUTHOR_AT + 2 + (length & 0x7f) + 0x80 * bytes[start + AUTHOR_AT + 1]!;
}

export function isNullAt(bytes: Uint8Array, start: number): boolean {
  return bytes[start + KIND_AT]! >= NULL_DATA_FLAG;
}

export function nodeKindAt(bytes: Uint8Array, start: number): NodeStat['kind'] {
  return NODE_KINDS[bytes[start + KIND_AT]! & ~NULL_DATA_FLAG]!;
}
