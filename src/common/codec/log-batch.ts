/**
 * Codec for Raft log batches and the membership configurations that some of them contain. A batch's
 * entry bytes come last, so a writer can emit the header and the batch's own buffer to disk or
 * network as two parts without copying. Decoding checks every invariant of `LogBatch`, and the
 * decoded bytes are a view of the input.
 */
import { assert } from '../lib/assert.js';
import { MEMBERSHIP_AUDIT_ACTIONS } from '../model/audit-records.js';
import { MAX_SUPPORTED_VERSION, VERSION_MAX } from '../model/cluster-version.js';
import { asIndex, asMemberId, asTerm } from '../model/id-types.js';
import type {
  Configuration,
  ConfiguredMember,
  EntryBatch,
  LogBatch,
  LogBatchKind,
  MembershipChange,
  SnapshotMeta,
} from '../model/raft-log.js';
import { type ByteReader, ByteWriter, decodeWith } from './byte-buffer.js';
import { COUNT, oneOf, text } from './command-field-codecs.js';
import { listOf, optional, structCodec } from './struct-codec.js';

const BATCH_KINDS: readonly LogBatchKind[] = ['command', 'noop', 'configuration'];

/**
 * Maximum number of members in a configuration. It is far above any realistic cluster and bounds
 * the size of malicious input.
 */
const MEMBERS_MAX = 1024;
/** A DNS name has at most 253 bytes; member ids and names are shorter. */
const MEMBER_TEXT_BYTES_MAX = 512;
const TEXT = text(MEMBER_TEXT_BYTES_MAX);
const MEMBER = structCodec<ConfiguredMember>({ id: TEXT, name: TEXT, peerAddress: TEXT });
const MEMBERS = listOf(MEMBER);
const MEMBERSHIP_CHANGE = optional(
  structCodec<MembershipChange>({
    action: oneOf(...MEMBERSHIP_AUDIT_ACTIONS),
    subject: TEXT,
    actor: text(),
    reason: text(),
  }),
);

export function encodeLogBatch(batch: LogBatch, writer: ByteWriter): void {
  encodeLogBatchHeader(batch, writer);
  writer.raw(batch.bytes);
}

/** Writes everything except the entry bytes, which must follow immediately. */
export function encodeLogBatchHeader(batch: LogBatch, writer: ByteWriter): void {
  writer.u8(BATCH_KINDS.indexOf(batch.kind));
  writer.varint(batch.term);
  writer.varint(batch.first);
  writer.varint(batch.time);
  writer.varint(batch.count);
  writeLengths(batch, writer);
}

/** Writes the length of each entry in a batch. */
export function writeLengths({ count, offsets }: EntryBatch, writer: ByteWriter): void {
  for (let i = 0; i < count; i++) writer.varint(offsets[i + 1]! - offsets[i]!);
}

export function readLogBatch(reader: ByteReader): LogBatch {
  const kind = BATCH_KINDS[reader.u8()] ?? reader.fail('unknown log batch kind');
  const term = asTerm(reader.varint());
  const firstIndex = asIndex(reader.varint());
  const time = reader.varint();
  const count = reader.count();
  if (term === 0 || firstIndex === 0 || count === 0)
    reader.fail('log batch has a zero term, index or entry count');
  if (!Number.isSafeInteger(firstIndex + count)) reader.fail('log batch exceeds the maximum index');
  const offsets = readOffsets(reader, count);
  const batch = {
    kind,
    term,
    first: firstIndex,
    time,
    count,
    offsets,
    bytes: reader.raw(offsets[count]!),
  };
  checkKind(batch, reader);
  return batch;
}

export function readOffsets(reader: ByteReader, count: number): Uint32Array {
  const offsets = new Uint32Array(count + 1);
  let endOffset = 0;
  for (let i = 1; i <= count; i++) {
    endOffset += reader.varint();
    if (endOffset > reader.remaining) reader.fail('log batch is truncated');
    offsets[i] = endOffset;
  }
  return offsets;
}

function checkKind(batch: LogBatch, reader: ByteReader): void {
  if (batch.kind === 'command') return;
  if (batch.count !== 1) reader.fail('a no-op or configuration batch must have exactly one entry');
  if (batch.kind === 'noop' && batch.bytes.length > 0) reader.fail('no-op with a payload');
  if (batch.kind === 'configuration' && decodeConfiguration(batch.bytes) === undefined) {
    reader.fail('configuration batch contains no valid configuration');
  }
}

/** Encodes the payload of a configuration log entry. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const writer = new ByteWriter();
  writeConfiguration(configuration, writer);
  return writer.finish();
}

export function decodeConfiguration(bytes: Uint8Array): Configuration | undefined {
  return decodeWith(bytes, readConfiguration);
}

function writeConfiguration(configuration: Configuration, writer: ByteWriter): void {
  const { undecoded } = configuration;
  if (undecoded !== undefined) {
    writer.varint(MEMBERS_MAX + undecoded.version);
    writer.block(undecoded.bytes);
    return;
  }
  const { voters, learners, removed = [], barred = [], target = 0, change } = configuration;
  writeMembers(voters, writer);
  writeMembers(learners, writer);
  writer.texts(removed);
  writer.texts(barred);
  writer.varint(target);
  MEMBERSHIP_CHANGE.write(writer, change);
}

/**
 * Reads a Raft membership configuration and rejects duplicate member ids. A configuration in a
 * newer format is kept undecoded: in place of the voter count it has `MEMBERS_MAX` plus its cluster
 * version, followed by one opaque block.
 */
function readConfiguration(reader: ByteReader): Configuration {
  const voterCount = reader.varint();
  if (voterCount > MEMBERS_MAX) return readNewerConfiguration(voterCount - MEMBERS_MAX, reader);
  const voters = readMembers(voterCount, reader);
  const learners = readMembers(reader.varint(), reader);
  const ids = [...voters, ...learners].map(({ id }) => id);
  if (new Set(ids).size !== ids.length) reader.fail('duplicate member id');
  const removed = reader.texts(MEMBER_TEXT_BYTES_MAX).map(asMemberId);
  const barred = reader.texts(MEMBER_TEXT_BYTES_MAX);
  const target = reader.varint();
  const change = MEMBERSHIP_CHANGE.read(reader);
  return {
    voters,
    learners,
    ...(removed.length > 0 && { removed }),
    ...(barred.length > 0 && { barred }),
    ...(target > 0 && { target }),
    ...(change && { change }),
  };
}

function writeMembers(members: readonly ConfiguredMember[], writer: ByteWriter): void {
  assert(members.length <= MEMBERS_MAX, 'too many members');
  MEMBERS.write(writer, members);
}

function readNewerConfiguration(version: number, reader: ByteReader): Configuration {
  if (version <= MAX_SUPPORTED_VERSION || version > VERSION_MAX) reader.fail('too many members');
  return { voters: [], learners: [], undecoded: { version, bytes: reader.block().slice() } };
}

function readMembers(count: number, reader: ByteReader): ConfiguredMember[] {
  if (count > MEMBERS_MAX) reader.fail('too many members');
  return Array.from({ length: count }, () => MEMBER.read(reader));
}

export const SNAPSHOT = structCodec<SnapshotMeta>({
  index: COUNT,
  term: COUNT,
  configuration: {
    write: (writer, configuration) => writeConfiguration(configuration, writer),
    read: readConfiguration,
  },
});

export function writeSnapshotMeta(meta: SnapshotMeta, writer: ByteWriter): void {
  SNAPSHOT.write(writer, meta);
}

export function readSnapshotMeta(reader: ByteReader): SnapshotMeta {
  return SNAPSHOT.read(reader);
}
