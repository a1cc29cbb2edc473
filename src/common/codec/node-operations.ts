/**
 * Codecs for node operations, guards and ACLs: the parts of a command body that can repeat in a
 * transaction. Readers throw `DecodeError`.
 */

import { assert, unreachable } from '../lib/assert.js';
import type {
  Create,
  Guard,
  SetData,
  Transact,
  TransactOperation,
  TreeOperation,
} from '../model/command.js';
import { asRevision, asSessionId } from '../model/id-types.js';
import type { SetKey } from '../model/key-locks.js';
import {
  ACL_ENTRIES_MAX,
  NODE_DATA_BYTES_MAX,
  PATH_BYTES_MAX,
  TEXT_BYTES_MAX,
  TRANSACTION_OPERATIONS_MAX,
} from '../model/limits.js';
import { type AclEntry, type NodeKind, type NodeStat, NULL_DATA } from '../model/node.js';
import { readAuditInfo, writeAuditInfo } from './author.js';
import type { ByteReader, ByteWriter } from './byte-buffer.js';

/**
 * The operation kinds of a transaction, encoded by index. Append only. An operation that is also a
 * standalone command has the same code as that command.
 */
const OPERATION_KINDS: readonly TransactOperation['kind'][] = [
  'create',
  'set',
  'delete',
  'check',
  'raise',
  'setKey',
];

/** The node kinds, encoded by index. Append only. */
export const NODE_KINDS: readonly NodeKind[] = ['persistent', 'ephemeral', 'container', 'ttl'];

export function toNodeKindCode(kind: NodeStat['kind']): number {
  assert(kind !== 'unknown', 'only a client has nodes of an unknown kind');
  return NODE_KINDS.indexOf(kind);
}

/**
 * Sentinel length that marks a node's data as null rather than empty. No real data can be this
 * long.
 */
const NULL_LENGTH = 2 ** 32;

/**
 * Bit flags that indicate which conditions a transaction guard (a precondition on a node) checks.
 */
const GUARD_EXISTS = 1;
const GUARD_EXISTS_VALUE = 2;
const GUARD_VERSION = 4;
const GUARD_CREATE = 8;
const GUARD_MODIFY = 16;
const GUARD_OWNER = 32;
const GUARD_CHILDREN = 64;
const GUARD_DATA = 128;

export function writeOperation(body: TransactOperation, writer: ByteWriter): void {
  writer.text(body.path);
  switch (body.kind) {
    case 'create':
      writeCreate(body, writer);
      break;
    case 'set':
      writer.varint(body.version + 1);
      writeData(body.data, writer);
      break;
    case 'delete':
    case 'check':
      writer.varint(body.version + 1);
      break;
    case 'raise':
      writer.varint(body.version);
      writer.varint(body.createCount);
      break;
    case 'setKey':
      writeSetKey(body, writer);
      break;
    default:
      unreachable(body);
  }
}

/** Writes a set outside a transaction, which may end with the kind of the node to create. */
export function writeSetCommand(body: SetData, writer: ByteWriter): void {
  writeOperation(body, writer);
  if (body.createAs !== undefined) writer.u8(NODE_KINDS.indexOf(body.createAs));
}

export function readSetCommand(reader: ByteReader): SetData {
  const body = readOperation('set', reader) as SetData;
  return reader.remaining === 0 ? body : { ...body, createAs: readNodeKind(reader) };
}

function writeCreate(body: Create, writer: ByteWriter): void {
  writer.u8(NODE_KINDS.indexOf(body.nodeKind));
  writer.bool(body.sequential);
  writer.varint(body.ttlMs);
  writeAcl(body.acl, writer);
  writeData(body.data, writer);
}

function writeSetKey({ data, flags, lock }: SetKey, writer: ByteWriter): void {
  writer.block(data);
  writer.text(flags);
  writer.bool(lock !== undefined);
  if (lock === undefined) return;
  writer.text(lock.holder);
  writer.varint(lock.lockIndex);
}

function readSetKey(path: string, reader: ByteReader): SetKey {
  const data = reader.block(NODE_DATA_BYTES_MAX);
  const flags = reader.text(TEXT_BYTES_MAX);
  const lock = reader.bool() && { holder: reader.text(TEXT_BYTES_MAX), lockIndex: reader.varint() };
  return { kind: 'setKey', path, data, flags, ...(lock && { lock }) };
}

function writeData(data: Uint8Array, writer: ByteWriter): void {
  if (data === NULL_DATA) writer.varint(NULL_LENGTH);
  else writer.block(data);
}

function readData(reader: ByteReader): Uint8Array {
  const length = reader.varint();
  if (length === NULL_LENGTH) return NULL_DATA;
  if (length > NODE_DATA_BYTES_MAX) reader.fail('data too long');
  return reader.raw(length);
}

export function writeAcl(acl: readonly AclEntry[], writer: ByteWriter): void {
  writer.varint(acl.length);
  for (const entry of acl) {
    writer.text(entry.scheme);
    writer.text(entry.id);
    writer.u8(entry.permissions);
  }
}

export function writeTransact(body: Transact, writer: ByteWriter): void {
  writer.varint(body.guards.length);
  for (const guard of body.guards) writeGuard(guard, writer);
  writer.varint(body.operations.length);
  for (const operation of body.operations) {
    writer.u8(OPERATION_KINDS.indexOf(operation.kind));
    writeOperation(operation, writer);
  }
  writeAuditInfo(body.by, writer);
}

function writeGuard(guard: Guard, writer: ByteWriter): void {
  writer.text(guard.path);
  writer.u8(guardBits(guard));
  if (guard.version !== undefined) writer.varint(guard.version);
  if (guard.createRevision !== undefined) writer.varint(guard.createRevision);
  if (guard.modifyRevision !== undefined) writer.varint(guard.modifyRevision);
  if (guard.owner !== undefined) writer.varint(guard.owner);
  if (guard.childrenRevision !== undefined) writer.varint(guard.childrenRevision);
  if (guard.data !== undefined) writer.block(guard.data);
}

function guardBits(guard: Guard): number {
  return (
    (guard.exists === undefined ? 0 : GUARD_EXISTS) |
    (guard.exists === true ? GUARD_EXISTS_VALUE : 0) |
    (guard.version === undefined ? 0 : GUARD_VERSION) |
    (guard.createRevision === undefined ? 0 : GUARD_CREATE) |
    (guard.modifyRevision === undefined ? 0 : GUARD_MODIFY) |
    (guard.owner === undefined ? 0 : GUARD_OWNER) |
    (guard.childrenRevision === undefined ? 0 : GUARD_CHILDREN) |
    (guard.data === undefined ? 0 : GUARD_DATA)
  );
}

export function readOperation(kind: TreeOperation['kind'], reader: ByteReader): TreeOperation;
export function readOperation(
  kind: TransactOperation['kind'],
  reader: ByteReader,
): TransactOperation;
export function readOperation(
  kind: TransactOperation['kind'],
  reader: ByteReader,
): TransactOperation {
  const path = reader.text(PATH_BYTES_MAX);
  switch (kind) {
    case 'create':
      return readCreate(path, reader);
    case 'set': {
      const version = reader.varint() - 1;
      return { kind, path, data: readData(reader), version };
    }
    case 'delete':
    case 'check':
      return { kind, path, version: reader.varint() - 1 };
    case 'raise': {
      const version = reader.varint();
      return { kind, path, version, createCount: reader.varint() };
    }
    case 'setKey':
      return readSetKey(path, reader);
    default:
      return unreachable(kind);
  }
}

function readCreate(path: string, reader: ByteReader): Create {
  const nodeKind = readNodeKind(reader);
  const sequential = reader.bool();
  const ttlMs = reader.varint();
  const acl = readAcl(reader);
  const data = readData(reader);
  return { kind: 'create', path, data, nodeKind, sequential, ttlMs, acl };
}

export function readNodeKind(reader: ByteReader): NodeKind {
  return NODE_KINDS[reader.u8()] ?? reader.fail('unknown node kind');
}

const OPEN_ACL: readonly AclEntry[] = [];

export function readAcl(reader: ByteReader): readonly AclEntry[] {
  const count = reader.count(3);
  if (count === 0) return OPEN_ACL;
  if (count > ACL_ENTRIES_MAX) reader.fail('ACL too long');
  const acl: AclEntry[] = [];
  for (let i = 0; i < count; i++) {
    const scheme = reader.text(TEXT_BYTES_MAX);
    acl.push({ scheme, id: reader.text(TEXT_BYTES_MAX), permissions: reader.u8() });
  }
  return acl;
}

export function readTransact(reader: ByteReader): Transact {
  const guards: Guard[] = [];
  for (let remaining = readOperationCount(reader); remaining > 0; remaining--)
    guards.push(readGuard(reader));
  const operations: TransactOperation[] = [];
  for (let remaining = readOperationCount(reader); remaining > 0; remaining--) {
    const kind = OPERATION_KINDS[reader.u8()] ?? reader.fail('unknown operation kind');
    operations.push(readOperation(kind, reader));
  }
  const by = readAuditInfo(reader);
  return { kind: 'transact', guards, operations, ...(by && { by }) };
}

function readOperationCount(reader: ByteReader): number {
  const count = reader.count(2);
  if (count > TRANSACTION_OPERATIONS_MAX) reader.fail('transaction too long');
  return count;
}

function readGuard(reader: ByteReader): Guard {
  const path = reader.text(PATH_BYTES_MAX);
  const bits = reader.u8();
  if ((bits & 3) === GUARD_EXISTS_VALUE) reader.fail('unknown guard');
  return {
    path,
    ...(bits & GUARD_EXISTS ? { exists: (bits & GUARD_EXISTS_VALUE) !== 0 } : undefined),
    ...(bits & GUARD_VERSION ? { version: reader.varint() } : undefined),
    ...(bits & GUARD_CREATE ? { createRevision: asRevision(reader.varint()) } : undefined),
    ...(bits & GUARD_MODIFY ? { modifyRevision: asRevision(reader.varint()) } : undefined),
    ...(bits & GUARD_OWNER ? { owner: asSessionId(reader.varint()) } : undefined),
    ...(bits & GUARD_CHILDREN ? { childrenRevision: asRevision(reader.varint()) } : undefined),
    ...(bits & GUARD_DATA ? { data: reader.block(NODE_DATA_BYTES_MAX) } : undefined),
  };
}
