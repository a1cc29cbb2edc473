/**
 * Rows of a checkpoint: every table of the state machine as ordered key and value. The first byte of a key
 * is its table; sessions stand before nodes, and a node before its descendants, so that rows read in key
 * order can be linked as they come. Decoding is total.
 */

import type { Author } from '../model/audit-records.js';
import {
  asRevision,
  asSessionId,
  type MemberId,
  type Revision,
  type SessionId,
} from '../model/ids.js';
import { SESSION_LABEL_BYTES_MAX, TEXT_BYTES_MAX } from '../model/limits.js';
import { fullPathProblem, namespaceProblem } from '../model/namespace.js';
import type { Outcome } from '../model/outcome.js';
import { encodedAuthor, readAuthor, readIdentities } from './author.js';
import { ByteReader, type ByteWriter, DecodeError, decodeWith } from './byte-buffer.js';
import { readMemberId, writeMemberId } from './command.js';
import {
  type NodeRow,
  type NodeTies,
  ROW_FORMAT,
  readNodeRow,
  readNodeTies,
  readValueTies,
  writeNodeHead,
} from './node-row.js';
import { encodeOutcome, readOutcome } from './outcome.js';
import {
  type RecordRow,
  readBigEndian,
  readRecordRow,
  writeBigEndian,
  writeRecordKey,
  writeRecordValue,
} from './record-row.js';

export type { NodeRow, NodeTies } from './node-row.js';
export type { AuditRow, DepartureRow, OverrideRow, QuotaRow, RuleRow } from './record-row.js';

/** Tables by the first byte of the key. */
const ORIGIN_TABLE = 2;
const SESSION_TABLE = 3;
const NODE_TABLE = 5;
const VERSION_TABLE = 8;
const PAST_TABLE = 10;

const SECRET_HASH_BYTES = 32;

/** A row as it is stored; both parts are the holder's to keep. */
export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** What a session did with one seq. */
export interface StoredOutcome {
  readonly seq: number;
  readonly bodyHash: number;
  readonly revision: Revision;
  readonly outcome: Outcome;
}

/** A session with the outcomes in its window, which have consecutive seqs and end at `lastSeq`. */
export interface SessionRow {
  readonly table: 'session';
  readonly id: SessionId;
  readonly secretHash: Uint8Array;
  readonly epoch: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  readonly detached: boolean;
  readonly lastSeq: number;
  readonly lastRevision: Revision;
  readonly label: string;
  readonly openedTime: number;
  /** Who opened it, as shares are counted. */
  readonly holder: string;
  /** Through which it attached last. */
  readonly member: MemberId;
  /** Empty: the default one. */
  readonly namespace: string;
  /** As whom it was attached, or something was made in it, last. Empty: nobody has said. */
  readonly identities: readonly string[];
  readonly window: readonly StoredOutcome[];
}

export interface OriginRow {
  readonly table: 'origin';
  readonly member: MemberId;
  readonly boot: number;
  readonly number: number;
}

/** The cluster version, once it was raised. */
export interface VersionRow {
  readonly table: 'version';
  readonly version: number;
  /** The next needs no operator. */
  readonly isAuto: boolean;
}

export type StateRow = NodeRow | SessionRow | OriginRow | VersionRow | PastRow | RecordRow;

/** The same. Quotas stand before nodes, which are counted as they come. */
const RECORD_TABLES = {
  override: 4,
  quota: 1,
  departure: 6,
  audit: 7,
  rule: 9,
  suspect: 11,
} as const;
const RECORDS = Object.keys(RECORD_TABLES) as RecordRow['table'][];

export function writeRowKey(row: StateRow, writer: ByteWriter): void {
  switch (row.table) {
    case 'node':
      writeNodeKey(row.path, writer);
      break;
    case 'session':
      writer.u8(SESSION_TABLE);
      writeBigEndian(row.id, writer);
      break;
    case 'origin':
      writer.u8(ORIGIN_TABLE);
      writeMemberId(row.member, writer);
      break;
    case 'version':
      writer.u8(VERSION_TABLE);
      break;
    case 'past':
      writePastKey(row, writer);
      break;
    default:
      writer.u8(RECORD_TABLES[row.table]);
      writeRecordKey(row, writer);
      break;
  }
}

export function writeNodeKey(path: string, writer: ByteWriter): void {
  writer.u8(NODE_TABLE);
  writer.rawText(path);
}

export function writePastKey(facts: PastFacts, writer: ByteWriter): void {
  writer.u8(PAST_TABLE);
  writeBigEndian(facts.revision, writer);
  writeBigEndian(facts.ordinal, writer);
}

/** All of the value but the row of the node. */
export function writePastHead(facts: PastFacts, writer: ByteWriter): void {
  writer.u8(ROW_FORMAT);
  writer.text(facts.path);
  writer.varint(facts.time);
  writer.bool(facts.isDeleted);
  writer.block(encodedAuthor(facts.by));
}

export function writeRowValue(row: StateRow, writer: ByteWriter): void {
  switch (row.table) {
    case 'node':
      writeNodeHead({ ...row, author: encodedAuthor(row.author) }, writer);
      writer.raw(row.data);
      break;
    case 'session':
      writeSessionHeader(row, writer);
      writer.varint(row.window.length);
      for (const stored of row.window) writeStoredOutcome(stored, writer);
      break;
    case 'origin':
      writer.u8(ROW_FORMAT);
      writer.varint(row.boot);
      writer.varint(row.number);
      break;
    case 'version':
      writer.u8(ROW_FORMAT);
      writer.varint(row.version);
      writer.bool(row.isAuto);
      break;
    case 'past':
      writePastHead(row, writer);
      writer.raw(row.node);
      break;
    default:
      writer.u8(ROW_FORMAT);
      writeRecordValue(row, writer);
      break;
  }
}

/** The row that exactly fills key and value. Its bytes are views on them. */
export function decodeRow(row: Row): StateRow | undefined {
  return decodeWhole(row, readRow);
}

export function isNodeRow({ key }: Pick<Row, 'key'>): boolean {
  return key[0] === NODE_TABLE;
}

export function isSessionRow({ key }: Pick<Row, 'key'>): boolean {
  return key[0] === SESSION_TABLE;
}

/** Of the row of a node; undefined exactly when `decodeRow` says so. */
export function decodeNodeTies(row: Row): NodeTies | undefined {
  return decodeWhole(row, (key, value) => {
    key.u8();
    expectFormat(value);
    return readNodeTies(key, value);
  });
}

function decodeWhole<T>(row: Row, read: (key: ByteReader, value: ByteReader) => T): T | undefined {
  try {
    const key = new ByteReader(row.key);
    const value = new ByteReader(row.value);
    const decoded = read(key, value);
    key.expectEnd();
    value.expectEnd();
    return decoded;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Rows whose layout changes with a later cluster version begin with that one. */
function expectFormat(value: ByteReader): void {
  if (value.u8() !== ROW_FORMAT) value.fail('unknown format of row');
}

function readRow(key: ByteReader, value: ByteReader): StateRow {
  const table = key.u8();
  expectFormat(value);
  switch (table) {
    case NODE_TABLE:
      return readNodeRow(key, value);
    case SESSION_TABLE:
      return readSessionRow(key, value);
    case ORIGIN_TABLE: {
      const member = readMemberId(key);
      const boot = value.varint();
      return { table: 'origin', member, boot, number: value.varint() };
    }
    case VERSION_TABLE:
      return { table: 'version', version: value.varint(), isAuto: value.bool() };
    case PAST_TABLE:
      return readPastRow(key, value);
    default: {
      const record = RECORDS.find((name) => RECORD_TABLES[name] === table);
      return readRecordRow(record ?? key.fail('unknown table'), key, value);
    }
  }
}

/** All of a session but its window, whose rows are summed one by one in the digest. */
export function writeSessionHeader(row: Omit<SessionRow, 'window'>, writer: ByteWriter): void {
  writer.u8(ROW_FORMAT);
  writer.raw(row.secretHash);
  writer.varint(row.epoch);
  writer.varint(row.timeoutMs);
  writer.varint(row.graceMs);
  writer.bool(row.detached);
  writer.varint(row.lastSeq);
  writer.varint(row.lastRevision);
  writer.text(row.label);
  writer.varint(row.openedTime);
  writeMemberId(row.member, writer);
  writer.text(row.namespace);
  writer.text(row.holder);
  writer.texts(row.identities);
}

export function writeStoredOutcome(stored: StoredOutcome, writer: ByteWriter): void {
  writer.varint(stored.seq);
  writer.u32(stored.bodyHash);
  writer.varint(stored.revision);
  encodeOutcome(stored.outcome, writer);
}

function readSessionRow(key: ByteReader, value: ByteReader): SessionRow {
  return {
    table: 'session',
    id: asSessionId(readBigEndian(key)),
    secretHash: value.raw(SECRET_HASH_BYTES),
    epoch: value.varint(),
    timeoutMs: value.varint(),
    graceMs: value.varint(),
    detached: value.bool(),
    lastSeq: value.varint(),
    lastRevision: asRevision(value.varint()),
    label: value.text(SESSION_LABEL_BYTES_MAX),
    openedTime: value.varint(),
    member: readMemberId(value),
    namespace: readNamespace(value),
    holder: value.text(TEXT_BYTES_MAX),
    identities: readIdentities(value),
    window: readWindow(value),
  };
}

function readNamespace(value: ByteReader): string {
  const namespace = value.text();
  const isNone = namespace !== '' && namespaceProblem(namespace) !== undefined;
  return isNone ? value.fail('no namespace') : namespace;
}

function readWindow(value: ByteReader): StoredOutcome[] {
  const window: StoredOutcome[] = [];
  for (let left = value.count(); left > 0; left--) {
    const seq = value.varint();
    const bodyHash = value.u32();
    const revision = asRevision(value.varint());
    window.push({ seq, bodyHash, revision, outcome: readOutcome(value) });
  }
  return window;
}

/** How a value ended. */
export interface PastFacts {
  readonly path: string;
  /** Of the change that ended it. */
  readonly revision: Revision;
  /** Position among the values that ended with it. */
  readonly ordinal: number;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly time: number;
  /** With its node; otherwise another value took its place. */
  readonly isDeleted: boolean;
  /** Who ended it. */
  readonly by: Author;
}

/** A value that a node had. Keys are in the order in which values ended. */
export interface PastRow extends PastFacts {
  readonly table: 'past';
  /** The value of the node's row as it stood. */
  readonly node: Uint8Array;
}

function readPastRow(key: ByteReader, value: ByteReader): PastRow {
  const revision = asRevision(readBigEndian(key));
  const ordinal = readBigEndian(key);
  const path = value.text();
  if (fullPathProblem(path) !== undefined) value.fail('past of no path');
  const time = value.varint();
  const isDeleted = value.bool();
  const by = readAuthor(value) ?? value.fail('ended by no author');
  const node = value.raw(value.remaining);
  if (dataLengthIn(node) === undefined) value.fail('no row of a node');
  return { table: 'past', path, revision, ordinal, time, isDeleted, by, node };
}

/** Of the row of a node; undefined: it is none. */
export function dataLengthIn(node: Uint8Array): number | undefined {
  return decodeWith(node, (reader) => {
    expectFormat(reader);
    return readValueTies(reader).dataLength;
  });
}
