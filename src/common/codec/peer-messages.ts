/**
 * Codec for the messages between cluster members. A payload is a sequence of length-prefixed
 * messages, so payloads can be concatenated without decoding. Decoding never throws: a malformed
 * payload yields `undefined`. The log entries in a decoded message share memory with the input.
 *
 * Two releases can exchange messages, because a reader skips unknown message types and the bytes
 * after the last field that it knows. Append types to the tables, and append fields to a message
 * with `trailing`. CONTRIBUTING.md has the steps for every other change.
 */

import type { CallTimesRow } from '../lib/latency-histogram.js';
import { type ClusterEpoch, epochFromParts } from '../model/cluster-epoch.js';
import { CHECK_STATUSES } from '../model/health-check.js';
import {
  asIndex,
  asMemberId,
  asTerm,
  type MemberId,
  NO_INDEX,
  NO_TERM,
} from '../model/id-types.js';
import { CHECK_ID_BYTES_MAX, PATH_BYTES_MAX, PEER_TEXT_BYTES_MAX } from '../model/limits.js';
import {
  type CallCount,
  type CheckHeartbeat,
  type MemberTime,
  PEER_AUTH_MODES,
  type PeerHello,
  type PeerMessage,
  type PeerProtocolRange,
  type PollerDelay,
  type RememberedProgress,
  type SessionEpoch,
  type SplitReportRow,
} from '../model/peer-messages.js';
import type { EntryBatch, LogBatch } from '../model/raft-log.js';
import type {
  Append,
  AppendResponse,
  Commit,
  Heartbeat,
  HeartbeatResponse,
  RaftMessage,
} from '../model/raft-messages.js';
import { LAG_SCOPES, type Lag } from '../model/reader-lag.js';
import { PENALTY_STATES } from '../model/shared-penalty.js';
import { ByteReader, ByteWriter, decodeWith } from './byte-buffer.js';
import { COUNT, type Field, FLAG, oneOf, text } from './command-field-codecs.js';
import { encodeLogBatch, readLogBatch, readOffsets, SNAPSHOT, writeLengths } from './log-batch.js';
import {
  encodeMembershipResponse,
  encodeRequest,
  readMembershipResponse,
  readRequest,
} from './membership.js';
import { listOf, optional, structCodec, taggedUnionCodec, trailing } from './struct-codec.js';

/** The highest peer protocol version of this build. Appended fields and types do not change it. */
const PEER_PROTOCOL_VERSION = 9;
/** The lowest one. It must not exceed the highest version of the previous release. */
const PEER_PROTOCOL_VERSION_MIN = 9;

export const PEER_PROTOCOL_RANGE: PeerProtocolRange = {
  minProtocolVersion: PEER_PROTOCOL_VERSION_MIN,
  maxProtocolVersion: PEER_PROTOCOL_VERSION,
};

export function encodeHello(hello: PeerHello): Uint8Array {
  const writer = new ByteWriter(128);
  const { clusterEpoch, memberId, name, remembered } = hello;
  writer.varint(hello.minProtocolVersion);
  writer.varint(hello.maxProtocolVersion);
  writer.text(clusterEpoch?.clusterId ?? '');
  writer.text(memberId);
  writer.text(name);
  writer.varint(clusterEpoch?.generation ?? 1);
  writer.text(clusterEpoch?.nonce ?? '');
  writer.text(hello.proof);
  writer.varint(remembered?.term ?? NO_TERM);
  writer.varint(remembered?.index ?? NO_INDEX);
  writer.bool(remembered?.isRemoved ?? false);
  CLUSTER_NAME.write(writer, hello.cluster);
  return writer.finish();
}

/**
 * Decodes the handshake (hello) message of a peer connection. Trailing bytes are skipped, because
 * later versions may append fields.
 */
export function decodeHello(bytes: Uint8Array): PeerHello | undefined {
  return decodeWith(bytes, readHello);
}

function readHello(reader: ByteReader): PeerHello {
  const range = { minProtocolVersion: reader.varint(), maxProtocolVersion: reader.varint() };
  const clusterId = TEXT.read(reader);
  const memberId = asMemberId(TEXT.read(reader));
  if (memberId === '') reader.fail('hello without a member id');
  const senderFields = { ...range, memberId, name: TEXT.read(reader) };
  const clusterEpoch = readClusterEpoch(reader, clusterId);
  const proof = TEXT.read(reader);
  const remembered = readRememberedProgress(reader);
  const cluster = CLUSTER_NAME.read(reader);
  reader.raw(reader.remaining);
  const optionalFields = {
    ...(remembered && { remembered }),
    ...(cluster !== undefined && { cluster }),
  };
  return { clusterEpoch, ...senderFields, proof, ...optionalFields };
}

function readRememberedProgress(reader: ByteReader): RememberedProgress | undefined {
  const rememberedProgress = { term: asTerm(reader.varint()), index: asIndex(reader.varint()) };
  if (reader.bool()) return { ...rememberedProgress, isRemoved: true };
  return rememberedProgress.term === NO_TERM && rememberedProgress.index === NO_INDEX
    ? undefined
    : rememberedProgress;
}

function readClusterEpoch(reader: ByteReader, clusterId: string): ClusterEpoch | undefined {
  const generation = reader.varint();
  const nonce = TEXT.read(reader);
  if (clusterId === '') return undefined;
  return (
    epochFromParts(clusterId, generation, nonce) ??
    reader.fail('hello has an invalid cluster epoch')
  );
}

const MEMBER_ID_BYTES_MAX = 64;
const MEMBER_ID = text(MEMBER_ID_BYTES_MAX);
const TEXT = text(PEER_TEXT_BYTES_MAX);
const CLUSTER_NAME = optional(TEXT);
const BYTE: Field<number> = {
  write: (writer, value) => writer.u8(value),
  read: (reader) => reader.u8(),
};

/**
 * Size of the smallest log batch: one byte each for kind, term, first index, time, count and one
 * entry length.
 */
const LOG_BATCH_BYTES_MIN = 6;
const MESSAGE_HEADER = { from: MEMBER_ID, to: MEMBER_ID, term: COUNT };

function writeMessageHeader(writer: ByteWriter, { from, to, term }: RaftMessage): void {
  writer.text(from);
  writer.text(to);
  writer.varint(term);
}

const readMemberId = (reader: ByteReader): MemberId => asMemberId(reader.text(MEMBER_ID_BYTES_MAX));

const LOG_BATCHES = listOf<LogBatch>(
  { write: (writer, batch) => encodeLogBatch(batch, writer), read: readLogBatch },
  LOG_BATCH_BYTES_MIN,
);

const APPEND: Field<Append> = {
  write: (writer, message) => {
    writeMessageHeader(writer, message);
    writer.varint(message.prevIndex);
    writer.varint(message.prevTerm);
    writer.varint(message.commitIndex);
    writer.varint(message.round);
    LOG_BATCHES.write(writer, message.runs);
  },
  read: (reader) => ({
    type: 'append',
    from: readMemberId(reader),
    to: readMemberId(reader),
    term: asTerm(reader.varint()),
    prevIndex: asIndex(reader.varint()),
    prevTerm: asTerm(reader.varint()),
    commitIndex: asIndex(reader.varint()),
    round: reader.varint(),
    runs: LOG_BATCHES.read(reader),
  }),
};

const APPEND_RESPONSE: Field<AppendResponse> = {
  write: (writer, message) => {
    writeMessageHeader(writer, message);
    writer.bool(message.accepted);
    writer.varint(message.index);
    writer.varint(message.hintIndex);
    writer.varint(message.hintTerm);
    writer.varint(message.round);
  },
  read: (reader) => ({
    type: 'appendResponse',
    from: readMemberId(reader),
    to: readMemberId(reader),
    term: asTerm(reader.varint()),
    accepted: reader.bool(),
    index: asIndex(reader.varint()),
    hintIndex: asIndex(reader.varint()),
    hintTerm: asTerm(reader.varint()),
    round: reader.varint(),
  }),
};

const COMMIT: Field<Commit> = {
  write: (writer, message) => {
    writeMessageHeader(writer, message);
    writer.varint(message.index);
    writer.varint(message.indexTerm);
  },
  read: (reader) => ({
    type: 'commit',
    from: readMemberId(reader),
    to: readMemberId(reader),
    term: asTerm(reader.varint()),
    index: asIndex(reader.varint()),
    indexTerm: asTerm(reader.varint()),
  }),
};

const HEARTBEAT: Field<Heartbeat> = {
  write: (writer, message) => {
    writeMessageHeader(writer, message);
    writer.varint(message.commitIndex);
    writer.varint(message.termStartIndex);
    writer.varint(message.excessIndex);
    writer.varint(message.round);
  },
  read: (reader) => ({
    type: 'heartbeat',
    from: readMemberId(reader),
    to: readMemberId(reader),
    term: asTerm(reader.varint()),
    commitIndex: asIndex(reader.varint()),
    termStartIndex: asIndex(reader.varint()),
    excessIndex: asIndex(reader.varint()),
    round: reader.varint(),
  }),
};

const HEARTBEAT_RESPONSE: Field<HeartbeatResponse> = {
  write: (writer, message) => {
    writeMessageHeader(writer, message);
    writer.varint(message.round);
  },
  read: (reader) => ({
    type: 'heartbeatResponse',
    from: readMemberId(reader),
    to: readMemberId(reader),
    term: asTerm(reader.varint()),
    round: reader.varint(),
  }),
};

const RAFT_MESSAGE = taggedUnionCodec<'type', RaftMessage>('type', {
  voteRequest: { ...MESSAGE_HEADER, pre: FLAG, lastIndex: COUNT, lastTerm: COUNT, transfer: FLAG },
  voteResponse: { ...MESSAGE_HEADER, pre: FLAG, granted: FLAG },
  append: APPEND,
  appendResponse: APPEND_RESPONSE,
  heartbeat: HEARTBEAT,
  heartbeatResponse: HEARTBEAT_RESPONSE,
  readRequest: { ...MESSAGE_HEADER, id: COUNT },
  readResponse: { ...MESSAGE_HEADER, id: COUNT, index: COUNT, lastIndex: COUNT },
  installSnapshot: { ...MESSAGE_HEADER, snapshot: SNAPSHOT, termStartIndex: COUNT },
  timeoutNow: MESSAGE_HEADER,
  commit: COMMIT,
});

export function encodeMessage(message: RaftMessage, writer: ByteWriter): void {
  RAFT_MESSAGE.write(writer, message);
}

export function readMessage(reader: ByteReader): RaftMessage {
  const message = RAFT_MESSAGE.read(reader);
  if (message.type === 'append') checkLogBatches(message, reader);
  return message;
}

/**
 * Checks that the batches of an append are contiguous from `prevIndex` and that their terms never
 * decrease.
 */
function checkLogBatches({ prevIndex, runs }: Append, reader: ByteReader): void {
  let nextIndex = prevIndex + 1;
  let lastTerm = 0;
  for (const { first, term, count } of runs) {
    if (first !== nextIndex) reader.fail('gap between log batches');
    if (term < lastTerm) reader.fail('log batch terms decrease');
    nextIndex += count;
    lastTerm = term;
  }
}

const BATCH: Field<EntryBatch> = {
  write: (writer, batch) => {
    writer.varint(batch.count);
    writeLengths(batch, writer);
    writer.raw(batch.bytes);
  },
  read: (reader) => {
    const count = reader.count();
    const offsets = readOffsets(reader, count);
    return { count, offsets, bytes: reader.raw(offsets[count]!) };
  },
};

const MEMBER_TIME = structCodec<MemberTime>({ boot: COUNT, ms: COUNT });

const SESSIONS = listOf(structCodec<SessionEpoch>({ session: COUNT, epoch: COUNT }), 2);

const CHECK_HEARTBEAT = structCodec<CheckHeartbeat>({
  // The limit applies to the path within its namespace, so allow for the namespace root.
  path: text(2 * PATH_BYTES_MAX),
  checkId: text(CHECK_ID_BYTES_MAX),
  status: oneOf(...CHECK_STATUSES),
  timedOut: FLAG,
});

/** A sum of reported values. Clients choose these, so it can exceed the range of a varint. */
const SUM: Field<number> = {
  write: (writer, sum) => writer.varint(Math.min(Math.round(sum), Number.MAX_SAFE_INTEGER)),
  read: (reader) => reader.varint(),
};
const OPTIONAL_SUM: Field<number | undefined> = {
  read: SUM.read,
  write: (writer, sum = 0) => SUM.write(writer, sum),
};

const CALL_TIMES = structCodec<CallTimesRow>({
  failures: SUM,
  clientErrors: SUM,
  sumUs: SUM,
  maxUs: SUM,
  steps: listOf(SUM),
  untimedCalls: OPTIONAL_SUM,
  untimedFailures: OPTIONAL_SUM,
  connects: OPTIONAL_SUM,
  failedConnects: OPTIONAL_SUM,
});

const SPLIT_REPORTS_REQUEST = {
  service: text(2 * PATH_BYTES_MAX),
  term: COUNT,
  requestedAtMs: COUNT,
};

const LAG = structCodec<Omit<Lag, 'isCaching'>>({
  root: TEXT,
  service: optional(TEXT),
  scope: oneOf(...LAG_SCOPES),
  lagMs: COUNT,
  ttlMs: COUNT,
  reader: TEXT,
});

const PEER_MESSAGE = taggedUnionCodec<'type', PeerMessage>('type', {
  raft: {
    write: (writer, { message }) => RAFT_MESSAGE.write(writer, message),
    read: (reader) => ({ type: 'raft', message: readMessage(reader) }),
  },
  forward: {
    boot: COUNT,
    first: COUNT,
    batch: BATCH,
    sentAt: MEMBER_TIME,
    timeoutsMs: listOf(COUNT),
    usesSeq: listOf(FLAG),
  },
  forwardReply: { boot: COUNT, next: COUNT, accepting: FLAG },
  sessionReport: { number: COUNT, touched: SESSIONS, closed: SESSIONS },
  sessionReportReply: { number: COUNT, term: COUNT, committed: COUNT, refused: listOf(COUNT) },
  status: {
    time: MEMBER_TIME,
    wallMs: COUNT,
    id: TEXT,
    name: TEXT,
    role: oneOf('leader', 'follower', 'candidate', 'learner', 'quarantined', 'fenced'),
    disk: oneOf('ok', 'stalled'),
    diskWaitMs: COUNT,
    diskLatencyMs: COUNT,
    hasClients: FLAG,
    sessionStreams: COUNT,
    storageCapacityBytes: COUNT,
    isSaturated: FLAG,
    isOverloaded: FLAG,
    hasQuorum: FLAG,
    term: COUNT,
    commitIndex: COUNT,
    appliedIndex: COUNT,
    pid: COUNT,
    version: TEXT,
    maxSupportedVersion: BYTE,
    peerAddress: TEXT,
    clientAddress: TEXT,
    httpAddress: TEXT,
    peerAuth: oneOf(...PEER_AUTH_MODES),
    slowReaders: listOf(structCodec<PollerDelay>({ service: TEXT, needsMs: COUNT }), 2),
    callCounts: listOf(
      structCodec<CallCount>({ service: TEXT, requests: COUNT, failures: COUNT }),
      3,
    ),
    readerLags: trailing(listOf(LAG, 6)),
    cachingLagCount: trailing(COUNT),
  },
  digest: {
    format: COUNT,
    revision: COUNT,
    digest: {
      ...TEXT,
      read: (reader) => {
        const digest = TEXT.read(reader);
        return /^[0-9a-f]{16}$/.test(digest) ? digest : reader.fail('invalid digest');
      },
    },
  },
  membership: {
    deadline: MEMBER_TIME,
    number: COUNT,
    request: { write: (writer, request) => encodeRequest(request, writer), read: readRequest },
  },
  membershipResponse: {
    number: COUNT,
    response: {
      write: (writer, response) => encodeMembershipResponse(response, writer),
      read: readMembershipResponse,
    },
  },
  checkHeartbeats: { number: COUNT, heartbeats: listOf(CHECK_HEARTBEAT, 4) },
  checkHeartbeatsReply: { number: COUNT, refused: listOf(COUNT) },
  splitReports: SPLIT_REPORTS_REQUEST,
  splitReportsReply: {
    ...SPLIT_REPORTS_REQUEST,
    boot: COUNT,
    split: text(PEER_TEXT_BYTES_MAX),
    reports: listOf(
      structCodec<SplitReportRow>({ identityHash: COUNT, old: CALL_TIMES, new: CALL_TIMES }),
    ),
  },
  overdueCall: { service: TEXT, id: TEXT },
  penalty: { service: TEXT, id: TEXT, state: oneOf(...PENALTY_STATES) },
});

/** The length prefix has a fixed size, so that it can be filled in without moving the message. */
const LENGTH_BYTES = 4;

export function encodePeerMessage(message: PeerMessage, writer: ByteWriter): void {
  const start = writer.length;
  writer.u32(0);
  PEER_MESSAGE.write(writer, message);
  writer.setU32(start, writer.length - start - LENGTH_BYTES);
}

/** Estimates the encoded size of a message, so that a writer can reserve capacity. */
export function estimateBytes(message: PeerMessage): number {
  switch (message.type) {
    case 'forward':
      return 52 + message.batch.bytes.length + 7 * message.batch.count;
    case 'sessionReport':
      return 32 + 12 * (message.touched.length + message.closed.length);
    case 'checkHeartbeats':
      return 32 + 96 * message.heartbeats.length;
    case 'status':
      return 256 + 32 * ((message.readerLags?.length ?? 0) + message.callCounts.length);
    case 'splitReportsReply':
      return 256 + 512 * message.reports.length;
    case 'raft': {
      if (message.message.type !== 'append') return 128;
      let bytes = 128;
      for (const batch of message.message.runs) bytes += 48 + batch.bytes.length + 3 * batch.count;
      return bytes;
    }
    default:
      return 256;
  }
}

/**
 * Decodes all peer messages in a payload, except those of unknown types. Returns `undefined` if a
 * message is malformed.
 */
export function decodePeerMessages(bytes: Uint8Array): PeerMessage[] | undefined {
  return decodeWith(bytes, (reader) => {
    const messages: PeerMessage[] = [];
    while (reader.remaining > 0) {
      const body = reader.raw(reader.u32());
      if (!hasUnknownType(body)) messages.push(readPeerMessage(new ByteReader(body)));
    }
    return messages;
  });
}

/** A message begins with its type, and a Raft message continues with a type of its own. */
function hasUnknownType(body: Uint8Array): boolean {
  if (body.length === 0) return false;
  const type = PEER_MESSAGE.kinds[body[0]!];
  if (type !== 'raft') return type === undefined;
  return body.length > 1 && RAFT_MESSAGE.kinds[body[1]!] === undefined;
}

function readPeerMessage(reader: ByteReader): PeerMessage {
  const message = PEER_MESSAGE.read(reader);
  if (message.type === 'forward' && !Number.isSafeInteger(message.first + message.batch.count))
    reader.fail('request number out of range');
  if (message.type === 'forward' && message.timeoutsMs.length !== message.batch.count)
    reader.fail('the number of timeouts differs from the number of commands');
  return message;
}
