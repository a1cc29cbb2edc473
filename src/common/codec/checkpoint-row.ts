/**
 * Codec for checkpoint rows, which store every table of the state machine as ordered key-value
 * pairs. The first byte of a key identifies the table. Sessions sort before nodes, and a node
 * before its descendants, so rows read in key order can be linked in a single pass. Decoding never
 * throws.
 */

import {
  type ChangeAuthor,
  HISTORY_FLAGS_VERSION,
  isValueAction,
  NODE_AUDIT_VERSION,
} from '../model/audit-records.js';
import {
  FORMER_PRIMARIES_VERSION,
  RECHECK_VERSION,
  TAG_HISTORY_VERSION,
} from '../model/cluster-version.js';
import type { Outcome } from '../model/command-outcome.js';
import { canRecheck } from '../model/health-check.js';
import {
  asRevision,
  asSessionId,
  type MemberId,
  type Revision,
  type SessionId,
} from '../model/id-types.js';
import { SESSION_LABEL_BYTES_MAX, TEXT_BYTES_MAX } from '../model/limits.js';
import { validateNamespaceName, validateQualifiedPath } from '../model/namespace.js';
import { encodeAuthor, readAuthor, readIdentities } from './author.js';
import {
  type RecordRow,
  readBigEndian,
  readRecordRow,
  writeBigEndian,
  writeRecordKey,
  writeRecordValue,
} from './auxiliary-table-rows.js';
import { ByteReader, type ByteWriter, DecodeError, decodeWith } from './byte-buffer.js';
import { readMemberId, writeMemberId } from './command.js';
import { encodeOutcome, readOutcome } from './command-outcome.js';
import {
  type NodeRow,
  type NodeSummary,
  ROW_FORMAT,
  readNodeRow,
  readNodeSummary,
  readValueSummary,
  writeNodeHeader,
} from './node-row.js';

export type {
  AuditRow,
  DepartureRow,
  OverrideRow,
  QuotaRow,
  RuleRow,
} from './auxiliary-table-rows.js';

import { DELEGATOR_VERSION } from '../model/access-versions.js';
import type { Delegator } from '../model/session.js';
import { addLabelDelegator, omitLabelDelegator } from './agent-label.js';
import { DELEGATOR } from './delegator.js';

export type { NodeRow, NodeSummary } from './node-row.js';

/** Table ids, stored as the first byte of each key. */
const ORIGIN_TABLE = 2;
const SESSION_TABLE = 3;
const NODE_TABLE = 5;
const VERSION_TABLE = 8;
const VALUE_HISTORY_TABLE = 10;

const SECRET_HASH_BYTES = 32;

/**
 * An encoded checkpoint row. Its key and value buffers are not reused, so they can be kept without
 * copying.
 */
export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The stored result of one session request, used to deduplicate retries. */
export interface StoredOutcome {
  readonly seq: number;
  readonly bodyHash: number;
  readonly revision: Revision;
  readonly outcome: Outcome;
}

/**
 * The checkpoint row of a client session. It includes the deduplication window: the results of the
 * session's latest requests, whose consecutive sequence numbers end at `lastSeq`.
 */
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
  readonly delegator?: Delegator | undefined;
  readonly openedTime: number;
  /** Identifies the client that opened the session, for enforcing per-client quotas. */
  readonly quotaKey: string;
  /** The cluster member through which the session's client last connected. */
  readonly member: MemberId;
  /** The session's namespace. Empty for the default namespace. */
  readonly namespace: string;
  /**
   * The client's authenticated identities, as recorded when it last connected to the session or
   * created a node in it. Empty if none were recorded.
   */
  readonly identities: readonly string[];
  readonly window: readonly StoredOutcome[];
}

export interface OriginRow {
  readonly table: 'origin';
  readonly member: MemberId;
  readonly boot: number;
  readonly number: number;
}

/** The row that stores the cluster version. It exists once the version has been raised. */
export interface VersionRow {
  readonly table: 'version';
  readonly version: number;
  /**
   * If true, the cluster upgrades to the next cluster version automatically, without an operator
   * request.
   */
  readonly isAuto: boolean;
}

export type StateRow = NodeRow | SessionRow | OriginRow | VersionRow | ValueHistoryRow | RecordRow;

/**
 * Table ids (the first byte of a row's key) of the auxiliary tables. Quotas sort before nodes, so
 * that quota usage can be counted while the nodes load.
 */
const RECORD_TABLES = {
  override: 4,
  quota: 1,
  departure: 6,
  audit: 7,
  rule: 9,
  suspect: 11,
  extension: 12,
  hostMaintenance: 13,
  host: 15,
  primary: 16,
  epochStart: 18,
  lockSession: 19,
  key: 20,
  regionName: 21,
  regionLink: 22,
  import: 23,
  storageQuota: 24,
  formerPrimaries: 25,
  tagHistory: 26,
} as const;
const RECORD_TABLE_NAMES = Object.keys(RECORD_TABLES) as RecordRow['table'][];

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
      writeValueHistoryKey(row, writer);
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

export function writeValueHistoryKey(metadata: ValueHistoryMetadata, writer: ByteWriter): void {
  writer.u8(VALUE_HISTORY_TABLE);
  writeBigEndian(metadata.revision, writer);
  writeBigEndian(metadata.ordinal, writer);
}

/**
 * Writes the metadata of a row that stores a node's previous value. The caller appends the encoded
 * old node after it.
 */
export function writeValueHistoryHeader(metadata: ValueHistoryMetadata, writer: ByteWriter): void {
  writer.u8(getValueHistoryFormat(metadata));
  writer.text(metadata.path);
  writer.varint(metadata.time);
  writer.bool(metadata.isDeleted);
  writer.block(encodeAuthor(metadata.by));
  if (metadata.flags !== undefined) writer.text(metadata.flags);
}

export function writeRowValue(row: StateRow, writer: ByteWriter): void {
  switch (row.table) {
    case 'node':
      writeNodeHeader({ ...row, author: encodeAuthor(row.author) }, writer);
      writer.raw(row.data);
      break;
    case 'session':
      writeSessionHeader(row, writer);
      writer.varint(row.window.length);
      for (const storedOutcome of row.window) writeStoredOutcome(storedOutcome, writer);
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
      writeValueHistoryHeader(row, writer);
      writer.raw(row.node);
      break;
    default:
      writer.u8(getRowFormat(row));
      writeRecordValue(row, writer);
      break;
  }
}

/**
 * Decodes a row that exactly fills its key and value. The byte fields of the result are views of
 * the input.
 */
export function decodeRow(row: Row): StateRow | undefined {
  return decodeExactly(row, readRow);
}

export function isNodeRow({ key }: Pick<Row, 'key'>): boolean {
  return key[0] === NODE_TABLE;
}

export function isValueHistoryRow({ key }: Pick<Row, 'key'>): boolean {
  return key[0] === VALUE_HISTORY_TABLE;
}

export function isSessionRow({ key }: Pick<Row, 'key'>): boolean {
  return key[0] === SESSION_TABLE;
}

/**
 * Decodes only the path, kind, owner, ACL and data length of a node row. Returns undefined for the
 * same malformed rows as `decodeRow`.
 */
export function decodeNodeSummary(row: Row): NodeSummary | undefined {
  return decodeExactly(row, (key, value) => {
    key.u8();
    expectFormat(value);
    return readNodeSummary(key, value);
  });
}

function decodeExactly<T>(
  row: Row,
  read: (key: ByteReader, value: ByteReader) => T,
): T | undefined {
  try {
    const key = new ByteReader(row.key);
    const value = new ByteReader(row.value);
    const decodedRow = read(key, value);
    key.expectEnd();
    value.expectEnd();
    return decodedRow;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/**
 * Throws `DecodeError` unless the row's value starts with `ROW_FORMAT`. That first byte is the
 * cluster version that introduced the row's format.
 */
function expectFormat(value: ByteReader): void {
  if (value.u8() !== ROW_FORMAT) value.fail('unknown row format');
}

function getSessionFormat(row: Omit<SessionRow, 'window'>): number {
  return omitLabelDelegator(row).delegator === undefined ? ROW_FORMAT : DELEGATOR_VERSION;
}

function getValueHistoryFormat({ flags }: ValueHistoryMetadata): number {
  return flags === undefined ? ROW_FORMAT : HISTORY_FLAGS_VERSION;
}

function getRowFormat(row: StateRow): number {
  if (row.table === 'past') return getValueHistoryFormat(row);
  if (row.table === 'audit' && isValueAction(row.action)) return NODE_AUDIT_VERSION;
  if (row.table === 'session') return getSessionFormat(row);
  if (row.table === 'formerPrimaries') return FORMER_PRIMARIES_VERSION;
  if (row.table === 'tagHistory') return TAG_HISTORY_VERSION;
  const extension = 'extension' in row ? row.extension : undefined;
  return extension?.health.checks.some(canRecheck) ? RECHECK_VERSION : ROW_FORMAT;
}

function readRow(key: ByteReader, value: ByteReader): StateRow {
  const format = value.u8();
  const row = readRowFields(key, value, format);
  return format === getRowFormat(row) ? row : value.fail('unknown row format');
}

function readRowFields(key: ByteReader, value: ByteReader, format: number): StateRow {
  const table = key.u8();
  switch (table) {
    case NODE_TABLE:
      return readNodeRow(key, value);
    case SESSION_TABLE:
      return addLabelDelegator(readSessionRow(key, value, format));
    case ORIGIN_TABLE: {
      const member = readMemberId(key);
      const boot = value.varint();
      return { table: 'origin', member, boot, number: value.varint() };
    }
    case VERSION_TABLE:
      return { table: 'version', version: value.varint(), isAuto: value.bool() };
    case VALUE_HISTORY_TABLE:
      return readValueHistoryRow(key, value, format);
    default: {
      const tableName = RECORD_TABLE_NAMES.find((name) => RECORD_TABLES[name] === table);
      return readRecordRow(tableName ?? key.fail('unknown table'), key, value);
    }
  }
}

/**
 * Writes a session row without its stored request results (the deduplication window), which are
 * hashed into the state digest separately.
 */
export function writeSessionHeader(row: Omit<SessionRow, 'window'>, writer: ByteWriter): void {
  const format = getSessionFormat(row);
  writer.u8(format);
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
  writer.text(row.quotaKey);
  writer.texts(row.identities);
  if (format === DELEGATOR_VERSION) DELEGATOR.write(writer, row.delegator!);
}

export function writeStoredOutcome(storedOutcome: StoredOutcome, writer: ByteWriter): void {
  writer.varint(storedOutcome.seq);
  writer.u32(storedOutcome.bodyHash);
  writer.varint(storedOutcome.revision);
  encodeOutcome(storedOutcome.outcome, writer);
}

function readSessionRow(key: ByteReader, value: ByteReader, format: number): SessionRow {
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
    quotaKey: value.text(TEXT_BYTES_MAX),
    identities: readIdentities(value),
    ...(format === DELEGATOR_VERSION && { delegator: DELEGATOR.read(value) }),
    window: readWindow(value),
  };
}

function readNamespace(value: ByteReader): string {
  const namespace = value.text();
  const isInvalid = namespace !== '' && validateNamespaceName(namespace) !== undefined;
  return isInvalid ? value.fail('invalid namespace') : namespace;
}

function readWindow(value: ByteReader): StoredOutcome[] {
  const window: StoredOutcome[] = [];
  for (let remaining = value.count(); remaining > 0; remaining--) {
    const seq = value.varint();
    const bodyHash = value.u32();
    const revision = asRevision(value.varint());
    window.push({ seq, bodyHash, revision, outcome: readOutcome(value) });
  }
  return window;
}

/** Describes the change that overwrote or deleted a value in the value history. */
export interface ValueHistoryMetadata {
  readonly path: string;
  /** The revision at which the value was overwritten or deleted. */
  readonly revision: Revision;
  /**
   * Zero-based position of this old value among all node values that were replaced at the same
   * revision.
   */
  readonly ordinal: number;
  /** When the value was replaced, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  /** True if the node was deleted, false if its value was overwritten. */
  readonly isDeleted: boolean;
  /** The author of the change that replaced the value. */
  readonly by: ChangeAuthor;
  /** The flags that a Consul key had with the value. */
  readonly flags?: string | undefined;
}

/** A previous value of a node. Keys sort in the order in which the values were replaced. */
export interface ValueHistoryRow extends ValueHistoryMetadata {
  readonly table: 'past';
  /** The node's encoded row value before the change. */
  readonly node: Uint8Array;
}

function readValueHistoryRow(key: ByteReader, value: ByteReader, format: number): ValueHistoryRow {
  const revision = asRevision(readBigEndian(key));
  const ordinal = readBigEndian(key);
  const path = value.text();
  if (validateQualifiedPath(path) !== undefined) value.fail('invalid path in value history row');
  const time = value.varint();
  const isDeleted = value.bool();
  const by = readAuthor(value) ?? value.fail('value history row has no author');
  const flags = format === HISTORY_FLAGS_VERSION && { flags: value.text(TEXT_BYTES_MAX) };
  const node = value.raw(value.remaining);
  if (readNodeDataLength(node) === undefined)
    value.fail('value history row contains an invalid node row');
  return { table: 'past', path, revision, ordinal, time, isDeleted, by, ...flags, node };
}

/** Returns the data length of an encoded node row, or undefined if the row is malformed. */
export function readNodeDataLength(node: Uint8Array): number | undefined {
  return decodeWith(node, (reader) => {
    expectFormat(reader);
    return readValueSummary(reader).dataLength;
  });
}
