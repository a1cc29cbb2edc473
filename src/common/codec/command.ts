/**
 * Codec for state machine log entries. An entry holds the cluster version it was written under, the
 * command kind, origin, session and sender identities, and then the body. A member that does not
 * support that version must not decode the entry, so call `getRequiredVersion` first. Decoding
 * never throws: it returns `undefined` unless the bytes are exactly one valid command. This is a
 * hot path on every member, so it avoids closures and copies: decoded data are views of the entry,
 * and callers that retain them must copy them. The body is encoded once, by the protocol adapter
 * that received the request.
 */
import { assert } from '../lib/assert.js';
import { FIRST_VERSION, MAX_SUPPORTED_VERSION } from '../model/cluster-version.js';
import {
  type AdvanceCounters,
  ANY_VERSION,
  type Command,
  type CommandBody,
  type CommandKind,
  type Create,
  type Envelope,
  type Guard,
  type OpenSession,
  type Origin,
  type SetData,
  type Transact,
  type TransactOperation,
} from '../model/command.js';
import type { RollcallError } from '../model/errors.js';
import { asMemberId, asSessionId, type MemberId } from '../model/id-types.js';
import {
  CREATE_COUNT_MAX,
  NODE_DATA_BYTES_MAX,
  TEXT_BYTES_MAX,
  TRANSACTION_OPERATIONS_MAX,
} from '../model/limits.js';
import { validateNamespaceName } from '../model/namespace.js';
import { validatePath } from '../model/path.js';
import { addLabelDelegator, omitLabelDelegator } from './agent-label.js';
import { readIdentities } from './author.js';
import { ByteReader, ByteWriter, DecodeError } from './byte-buffer.js';
import {
  validateAcl,
  validateAuditInfo,
  validateCount,
  validateSize,
  validateVersion,
} from './command-field-codecs.js';
import { COMMAND_KINDS, readFields, validateFields, writeFields } from './command-schemas.js';
import {
  readOperation,
  readSetCommand,
  readTransact,
  writeOperation,
  writeSetCommand,
  writeTransact,
} from './node-operations.js';
import { formatTooLarge, toValidationError } from './validation-error.js';

/**
 * Bit in the command kind byte that is set if the envelope (the log entry's header) ends with a
 * namespace name.
 */
const HAS_NAMESPACE_FLAG = 0x80;
/**
 * Bit in the command kind byte that encodes `Envelope.hidesSuspects`: the client must not see
 * suspects.
 */
const HIDES_SUSPECTS_FLAG = 0x40;
const KIND_MASK = 0x3f;

/**
 * Appends one log entry: the envelope, then a body produced by `encodeBody`. `version` is the
 * current cluster version.
 */
export function encodeCommand(
  envelope: Envelope,
  body: Uint8Array,
  writer: ByteWriter,
  version = FIRST_VERSION,
): void {
  writer.u8(version);
  writeEnvelope(writer, envelope);
  writer.raw(body);
}

/**
 * Returns the cluster version required to read the entry at `start`. An unknown command kind
 * implies a version newer than this build supports.
 */
export function getRequiredVersion(bytes: Uint8Array, start = 0): number {
  const version = bytes[start] ?? FIRST_VERSION;
  const isKnown = ((bytes[start + 1] ?? 0) & KIND_MASK) < COMMAND_KINDS.length;
  return isKnown ? version : Math.max(version, MAX_SUPPORTED_VERSION + 1);
}

/**
 * Returns the cluster version after this command is applied: the new version for an upgrade
 * command, otherwise the current `version`.
 */
export function getVersionAfter(body: CommandBody, version: number): number {
  return body.kind === 'raiseVersion' || body.kind === 'upgrade' ? body.version : version;
}

function writeEnvelope(writer: ByteWriter, envelope: Envelope): void {
  const { origin, identities, namespace, hidesSuspects } = envelope;
  const flags =
    (namespace === undefined ? 0 : HAS_NAMESPACE_FLAG) | (hidesSuspects ? HIDES_SUSPECTS_FLAG : 0);
  writer.u8(COMMAND_KINDS.indexOf(envelope.kind) | flags);
  writeMemberId(origin.member, writer);
  writer.varint(origin.boot);
  writer.varint(origin.number);
  writer.varint(envelope.session);
  writer.varint(envelope.epoch);
  writer.varint(envelope.seq);
  writer.varint(envelope.ackedSeq);
  writer.texts(identities);
  if (namespace !== undefined) writer.text(namespace);
}

/** Decodes a command that exactly fills `bytes`. Its data fields are views of `bytes`. */
export function decodeCommand(bytes: Uint8Array): Command | undefined {
  try {
    return readCommand(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

function readCommand(bytes: Uint8Array): Command {
  const reader = new ByteReader(bytes);
  const envelope = readEnvelope(reader);
  const bodyStart = reader.offset;
  const body = decodeBody(envelope.kind, reader);
  reader.expectEnd();
  const validationError = findBodyError(body);
  if (validationError !== undefined) reader.fail(validationError);
  if (getVersionAfter(body, bytes[0]!) !== bytes[0])
    reader.fail('version upgrade is not reflected in the entry header');
  if (body.kind === 'refuse') return { envelope, body, bodyHash: body.bodyHash };
  if (body.kind === 'openSession' && body.registration !== undefined)
    return { envelope, body, bodyHash: hashBody('register', encodeBody(body.registration.body)) };
  // A request without a sequence number is never deduplicated, so skip the hash, which takes
  // milliseconds per megabyte.
  const bodyHash = envelope.seq === 0 ? 0 : hashBody(envelope.kind, bytes, bodyStart);
  return { envelope, body, bodyHash };
}

/**
 * Decodes only the envelope, for an entry whose body may be unreadable. Returns `undefined` if the
 * envelope is malformed too.
 */
export function peekEnvelope(bytes: Uint8Array): Envelope | undefined {
  try {
    return readEnvelope(new ByteReader(bytes));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/**
 * Reads the envelope and leaves the reader at the start of the body. Throws `DecodeError` on
 * malformed input.
 */
function readEnvelope(reader: ByteReader): Envelope {
  if (reader.u8() === 0) reader.fail('missing cluster version');
  const kindByte = reader.u8();
  const kind = COMMAND_KINDS[kindByte & KIND_MASK] ?? reader.fail('unknown command kind');
  const origin = readOrigin(reader);
  const session = asSessionId(reader.varint());
  const epoch = reader.varint();
  const seq = reader.varint();
  const ackedSeq = reader.varint();
  const identities = readIdentities(reader);
  // Build the envelope from one of two complete object literals. Adding `hidesSuspects` with a
  // spread would slow down every write from a ZooKeeper client.
  const envelope: Envelope =
    (kindByte & HIDES_SUSPECTS_FLAG) === 0
      ? { kind, origin, session, epoch, seq, ackedSeq, identities }
      : { kind, origin, session, epoch, seq, ackedSeq, identities, hidesSuspects: true };
  return kindByte < HAS_NAMESPACE_FLAG
    ? envelope
    : { ...envelope, namespace: readNamespace(reader) };
}

function readNamespace(reader: ByteReader): string {
  const namespace = reader.text(TEXT_BYTES_MAX);
  return validateNamespaceName(namespace) === undefined
    ? namespace
    : reader.fail('invalid namespace');
}

function readOrigin(reader: ByteReader): Origin {
  const member = readMemberId(reader);
  const boot = reader.varint();
  return { member, boot, number: reader.varint() };
}

/**
 * Computes FNV-1a over the command kind and body. The hash distinguishes a retry from a different
 * request with the same sequence number.
 */
export function hashBody(kind: CommandKind, bytes: Uint8Array, start = 0): number {
  let hash = Math.imul(0x811c_9dc5 ^ COMMAND_KINDS.indexOf(kind), 0x0100_0193);
  for (let i = start; i < bytes.length; i++) hash = Math.imul(hash ^ bytes[i]!, 0x0100_0193);
  return hash >>> 0;
}

const MEMBER_ID = /^[0-9a-f]{16}$/;

/**
 * A cached member id in binary and text form. The same few ids recur in every entry, so the cache
 * avoids repeated parsing and formatting.
 */
interface CachedMemberId {
  readonly high: number;
  readonly low: number;
  readonly id: MemberId;
}
const MEMBER_ID_CACHE_SIZE = 8;
const memberIdCache: CachedMemberId[] = [];
let nextCacheSlot = 0;

/** Writes a member id as eight raw bytes. */
export function writeMemberId(member: MemberId, writer: ByteWriter): void {
  const { high, low } = memberIdCache.find((entry) => entry.id === member) ?? parseMemberId(member);
  writer.u32(high);
  writer.u32(low);
}

export function readMemberId(reader: ByteReader): MemberId {
  const high = reader.u32();
  const low = reader.u32();
  for (let i = 0; i < memberIdCache.length; i++) {
    const member = memberIdCache[i]!;
    if (member.low === low && member.high === high) return member.id;
  }
  return cacheMemberId({ high, low, id: asMemberId(hex32(high) + hex32(low)) }).id;
}

function parseMemberId(id: MemberId): CachedMemberId {
  assert(MEMBER_ID.test(id), 'a member id is 16 hex digits');
  const high = Number.parseInt(id.slice(0, 8), 16);
  return cacheMemberId({ high, low: Number.parseInt(id.slice(8), 16), id });
}

function cacheMemberId(member: CachedMemberId): CachedMemberId {
  memberIdCache[nextCacheSlot] = member;
  nextCacheSlot = (nextCacheSlot + 1) % MEMBER_ID_CACHE_SIZE;
  return member;
}

function hex32(value: number): string {
  return value.toString(16).padStart(8, '0');
}

/**
 * Size of the pooled buffer that encoded bodies share. Allocating a buffer per small body would
 * cost more than encoding it.
 */
const BODY_POOL_BYTES = 64 * 1024;
let bodyPool = new ByteWriter(BODY_POOL_BYTES);

/**
 * Encodes a command body into a shared pooled buffer. The caller may keep the returned bytes until
 * they are written to the log, but this keeps the whole pooled buffer in memory.
 */
export function encodeBody(body: CommandBody): Uint8Array {
  if (bodyPool.length >= BODY_POOL_BYTES / 2) bodyPool = new ByteWriter(BODY_POOL_BYTES);
  const start = bodyPool.length;
  writeBody(body, bodyPool);
  return bodyPool.finish(start);
}

function writeBody(body: CommandBody, writer: ByteWriter): void {
  switch (body.kind) {
    case 'create':
    case 'delete':
      return writeOperation(body, writer);
    case 'set':
      return writeSetCommand(body, writer);
    case 'transact':
      return writeTransact(body, writer);
    case 'openSession':
      return writeFields(omitLabelDelegator(body), writer);
    default:
      return writeFields(body, writer);
  }
}

/**
 * Decodes a command body, checking only its structure and sizes; `findBodyError` validates the
 * values. Throws `DecodeError` on malformed input.
 */
export function decodeBody(kind: CommandKind, reader: ByteReader): CommandBody {
  switch (kind) {
    case 'create':
    case 'delete':
      return readOperation(kind, reader);
    case 'set':
      return readSetCommand(reader);
    case 'transact':
      return readTransact(reader);
    case 'openSession':
      return addLabelDelegator(readFields(kind, reader) as OpenSession);
    default:
      return readFields(kind, reader);
  }
}

/** Returns an INVALID_ARGUMENT or TOO_LARGE error, or undefined if the body may be proposed. */
export function validateBody(body: CommandBody): RollcallError | undefined {
  const validationError = findBodyError(body);
  if (validationError === undefined) return undefined;
  return toValidationError(validationError);
}

/** Returns an error message if the command body is invalid and must not be applied. */
function findBodyError(body: CommandBody): string | undefined {
  switch (body.kind) {
    case 'create':
      return validateCreate(body);
    case 'set':
      return validateSet(body);
    case 'delete':
      return validatePath(body.path) ?? validateVersion(body.version);
    case 'transact':
      return validateTransaction(body);
    case 'openSession':
      // Every label within the size limit is valid, whichever delegator it encodes.
      return validateFields(omitLabelDelegator(body));
    default:
      return validateFields(body);
  }
}

function validateSet({ path, data, version, createAs }: SetData): string | undefined {
  const validationError = validatePath(path) ?? validateVersion(version) ?? validateData(data);
  if (validationError !== undefined || createAs === undefined) return validationError;
  if (version !== ANY_VERSION) return 'a set with a version cannot create its node';
  return createAs === 'ttl' ? 'a set cannot create a TTL node: use create' : undefined;
}

function validateCreate(body: Create): string | undefined {
  const validationError = validatePath(body.path, body.sequential) ?? validateData(body.data);
  if (validationError !== undefined) return validationError;
  const ttlError = validateCount('ttlMs', body.ttlMs);
  if (ttlError !== undefined) return ttlError;
  if (body.ttlMs > 0 !== (body.nodeKind === 'ttl'))
    return 'ttlMs must be above 0 for a node of kind ttl, and 0 for others';
  return body.acl.length === 0 ? undefined : validateAcl(body.acl);
}

function validateTransaction(body: Transact): string | undefined {
  const { guards, operations } = body;
  if (guards.length > TRANSACTION_OPERATIONS_MAX) return formatTooManyError('guards', guards);
  if (operations.length > TRANSACTION_OPERATIONS_MAX)
    return formatTooManyError('operations', operations);
  for (const guard of guards) {
    const validationError = validateGuard(guard);
    if (validationError !== undefined) return validationError;
  }
  for (const operation of operations) {
    const validationError = validateOperation(operation);
    if (validationError !== undefined) return validationError;
  }
  return validateAuditInfo(body.by);
}

function validateOperation(operation: TransactOperation): string | undefined {
  switch (operation.kind) {
    case 'check':
      return validatePath(operation.path) ?? validateVersion(operation.version);
    case 'setKey':
      return validatePath(operation.path) ?? validateData(operation.data);
    case 'raise':
      return validateAdvanceCounters(operation);
    default:
      return findBodyError(operation);
  }
}

function validateAdvanceCounters({
  path,
  version,
  createCount,
}: AdvanceCounters): string | undefined {
  const validationError =
    validatePath(path) ?? validateCount('version', version) ?? validateVersion(version);
  if (validationError !== undefined) return validationError;
  if (createCount > CREATE_COUNT_MAX)
    return `createCount must be at most ${CREATE_COUNT_MAX}, got ${createCount}`;
  return validateCount('createCount', createCount);
}

function formatTooManyError(itemName: string, { length }: readonly unknown[]): string {
  return formatTooLarge(`${length} ${itemName}, ${TRANSACTION_OPERATIONS_MAX} is the limit`);
}

function validateGuard(guard: Guard): string | undefined {
  return (
    validatePath(guard.path) ??
    validateCount('version', guard.version ?? 0) ??
    validateCount('createRevision', guard.createRevision ?? 0) ??
    validateCount('modifyRevision', guard.modifyRevision ?? 0) ??
    validateCount('childrenRevision', guard.childrenRevision ?? 0) ??
    validateCount('owner', guard.owner ?? 0) ??
    (guard.data === undefined ? undefined : validateData(guard.data))
  );
}

function validateData(data: Uint8Array): string | undefined {
  return validateSize('data', data.length, NODE_DATA_BYTES_MAX);
}
