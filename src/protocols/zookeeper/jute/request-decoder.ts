/**
 * Decodes the frames of a ZooKeeper client into requests. Never throws: a frame that cannot be
 * decoded is rejected with ZooKeeper's own error code. As in ZooKeeper, trailing bytes are ignored,
 * because newer clients may send more fields.
 */

import { type NodeKind, NULL_DATA } from '../../../common/model/node.js';
import { BAD_ARGUMENTS, MARSHALLING_ERROR, UNIMPLEMENTED } from './error-codes.js';
import type {
  ConnectRequest,
  CreateRequest,
  DeleteRequest,
  GetChildrenRequest,
  GetDataRequest,
  RequestedAclEntry,
  RequestPacket,
  SetDataRequest,
  SetWatchesRequest,
  WatcherType,
  ZooKeeperRequest,
} from './messages.js';
import * as op from './opcodes.js';
import { JuteReader } from './reader.js';

/** Stands in for a null path where ZooKeeper tolerates one. No node exists at this path. */
const NO_PATH = '';

/**
 * A request of which only the header could be decoded, because its body is malformed or its
 * operation is not supported.
 */
export interface UndecodableRequest {
  readonly xid: number;
  readonly opcode: number;
  /** The ZooKeeper error code to respond with. */
  readonly code: number;
}

/** Decodes a connect request. Returns undefined if the frame is not one. */
export function decodeConnect(frame: Uint8Array): ConnectRequest | undefined {
  const reader = new JuteReader(frame);
  reader.int(); // The protocol version, which has always been 0 and which ZooKeeper ignores.
  const lastZxidSeen = Math.max(reader.long(), 0);
  const timeoutMs = reader.int();
  const session = reader.long();
  const password = new Uint8Array(reader.bytes());
  if (reader.isInvalid) return undefined;
  return {
    lastZxidSeen,
    timeoutMs,
    session: session < 0 ? Number.MAX_SAFE_INTEGER : session,
    password,
    isReadOnly: reader.remaining > 0 ? reader.flag() : undefined,
  };
}

/** Decodes a request packet. Returns undefined if the frame is too short even for a header. */
export function decodeRequest(frame: Uint8Array): RequestPacket | UndecodableRequest | undefined {
  const reader = new JuteReader(frame);
  const xid = reader.int();
  const opcode = reader.int();
  if (reader.isInvalid) return undefined;
  const request = READERS.get(opcode)?.(reader, opcode) ?? UNIMPLEMENTED;
  if (reader.isInvalid) return { xid, opcode, code: MARSHALLING_ERROR };
  if (typeof request === 'number') return { xid, opcode, code: request };
  return { xid, opcode, request };
}

/** Reads the body of a request, or returns a ZooKeeper error code if it is invalid. */
type RequestReader = (reader: JuteReader, opcode: number) => ZooKeeperRequest | number;

const PING: ZooKeeperRequest = { type: 'ping' };

/** The reader for each ZooKeeper operation code. */
const READERS: ReadonlyMap<number, RequestReader> = new Map<number, RequestReader>([
  [op.PING, () => PING],
  [op.GET_DATA, readGetData],
  [op.EXISTS, (reader) => ({ type: 'exists', path: reader.text(), watch: reader.flag() })],
  [op.SET_DATA, (reader) => readSetData(reader, reader.maybeText() ?? NO_PATH)],
  [op.CREATE, readCreate],
  [op.CREATE_2, readCreate],
  [op.CREATE_CONTAINER, readCreate],
  [op.CREATE_TTL, readCreate],
  [op.DELETE, readDelete],
  [op.GET_CHILDREN, readGetChildren],
  [op.GET_CHILDREN_2, readGetChildren],
  [op.MULTI, readMulti],
  [op.MULTI_READ, readMultiRead],
  [op.SYNC, (reader) => ({ type: 'sync', path: reader.maybeText() })],
  [op.SET_WATCHES, readSetWatches],
  [op.SET_WATCHES_2, readSetWatches],
  [op.ADD_WATCH, readAddWatch],
  [op.CHECK_WATCHES, readWatcher],
  [op.REMOVE_WATCHES, readWatcher],
  [op.CLOSE_SESSION, () => ({ type: 'closeSession' })],
  [op.AUTH, readAuth],
  [op.GET_ACL, (reader) => ({ type: 'getAcl', path: reader.text() })],
  [op.SET_ACL, readSetAcl],
  [op.GET_EPHEMERALS, (reader) => ({ type: 'getEphemerals', prefix: reader.maybeText() ?? '' })],
  [op.GET_ALL_CHILDREN_NUMBER, (reader) => ({ type: 'getAllChildrenNumber', path: reader.text() })],
  [op.WHO_AM_I, () => ({ type: 'whoAmI' })],
  [op.RECONFIG, () => ({ type: 'reconfig' })],
  [op.SASL, () => ({ type: 'sasl' })],
]);

function readSetAcl(reader: JuteReader): ZooKeeperRequest {
  const path = reader.maybeText() ?? NO_PATH;
  return { type: 'setAcl', path, acl: readAcl(reader), version: reader.int() };
}

function readSetWatches(reader: JuteReader, opcode: number): SetWatchesRequest {
  const hasPersistent = opcode === op.SET_WATCHES_2;
  return {
    type: 'setWatches',
    relativeZxid: Math.max(reader.long(), 0),
    data: readPaths(reader),
    exist: readPaths(reader),
    child: readPaths(reader),
    persistent: hasPersistent ? readPaths(reader, NO_PATH) : [],
    recursive: hasPersistent ? readPaths(reader, NO_PATH) : [],
  };
}

/**
 * Reads a non-null list of paths. A null path is replaced by `ifNull` where ZooKeeper tolerates it,
 * and is invalid otherwise.
 */
function readPaths(reader: JuteReader, nullReplacement?: string): string[] {
  const paths: string[] = [];
  let remainingPaths = reader.count();
  if (remainingPaths < 0) reader.markInvalid();
  for (; remainingPaths > 0; remainingPaths--) {
    const path = nullReplacement === undefined ? reader.text() : reader.maybeText();
    paths.push(path ?? nullReplacement!);
  }
  return paths;
}

function readAddWatch(reader: JuteReader): ZooKeeperRequest | number {
  const path = reader.maybeText() ?? NO_PATH;
  const mode = reader.int();
  if (mode !== 0 && mode !== 1) return MARSHALLING_ERROR;
  return { type: 'addWatch', path, recursive: mode === 1 };
}

/** ZooKeeper's watcher types, numbered from 1. The last two were added in ZooKeeper 3.9. */
const WATCHER_TYPES: readonly WatcherType[] = [
  'children',
  'data',
  'any',
  'persistent',
  'recursive',
];

function readWatcher(reader: JuteReader, opcode: number): ZooKeeperRequest | number {
  const isCheck = opcode === op.CHECK_WATCHES;
  const path = isCheck ? reader.text() : (reader.maybeText() ?? NO_PATH);
  const watcher = WATCHER_TYPES[reader.int() - 1];
  if (watcher === undefined) return MARSHALLING_ERROR;
  return { type: isCheck ? 'checkWatches' : 'removeWatches', path, watcher };
}

function readAuth(reader: JuteReader): ZooKeeperRequest {
  reader.int(); // The auth type, which every client leaves at 0.
  const scheme = reader.maybeText() ?? '';
  const credential = reader.maybeBytes();
  return { type: 'auth', scheme, credential: credential && new Uint8Array(credential) };
}

/** Reads a getData request, whether it is sent alone or within a multi. */
function readGetData(reader: JuteReader): GetDataRequest {
  return { type: 'getData', path: reader.text(), watch: reader.flag() };
}

function readSetData(reader: JuteReader, path = reader.text()): SetDataRequest {
  return { type: 'setData', path, data: readData(reader), version: reader.int() };
}

function readData(reader: JuteReader): Uint8Array {
  return reader.maybeBytes() ?? NULL_DATA;
}

function readDelete(reader: JuteReader): DeleteRequest {
  return { type: 'delete', path: reader.text(), version: reader.int() };
}

function readGetChildren(reader: JuteReader, opcode: number): GetChildrenRequest {
  const withStat = opcode === op.GET_CHILDREN_2;
  return { type: 'getChildren', path: reader.text(), watch: reader.flag(), withStat };
}

/**
 * The node kind for each value of a create's flags. The sequential variants are listed in
 * `SEQUENTIAL_FLAGS`.
 */
const NODE_KIND_BY_FLAGS: readonly NodeKind[] = [
  'persistent',
  'ephemeral',
  'persistent',
  'ephemeral',
  'container',
  'ttl',
  'ttl',
];
const SEQUENTIAL_FLAGS: ReadonlySet<number> = new Set([2, 3, 6]);
/** Maximum node TTL: 40 bits of milliseconds as in ZooKeeper, about 35 years. */
const TTL_MS_MAX = 2 ** 40 - 1;

function readCreate(reader: JuteReader, opcode: number): CreateRequest | number {
  const path = reader.text();
  const data = readData(reader);
  const acl = readAcl(reader);
  const flags = reader.int();
  const ttlMs = opcode === op.CREATE_TTL ? reader.long() : 0;
  const nodeKind = NODE_KIND_BY_FLAGS[flags];
  if (nodeKind === undefined) return BAD_ARGUMENTS;
  const isTtl = nodeKind === 'ttl';
  if (isTtl !== (opcode === op.CREATE_TTL)) return BAD_ARGUMENTS;
  if (isTtl && (ttlMs <= 0 || ttlMs > TTL_MS_MAX)) return BAD_ARGUMENTS;
  const sequential = SEQUENTIAL_FLAGS.has(flags);
  const withStat = opcode !== op.CREATE;
  return { type: 'create', path, data, acl, nodeKind, sequential, ttlMs, withStat };
}

/**
 * Reads a create within a multi. There the node kind, not the operation code, determines whether
 * the result includes a stat.
 */
function readMultiCreate(reader: JuteReader, opcode: number): CreateRequest | number {
  const createRequest = readCreate(reader, opcode);
  if (typeof createRequest === 'number') return createRequest;
  return {
    ...createRequest,
    withStat: createRequest.nodeKind === 'container' || createRequest.nodeKind === 'ttl',
  };
}

function readAcl(reader: JuteReader): RequestedAclEntry[] {
  const acl: RequestedAclEntry[] = [];
  for (let remainingEntries = reader.count(); remainingEntries > 0; remainingEntries--)
    acl.push({ permissions: reader.int(), scheme: reader.maybeText(), id: reader.maybeText() });
  return acl;
}

type Operations<T extends 'multi' | 'multiRead'> = Extract<
  ZooKeeperRequest,
  { type: T }
>['operations'][number];

function readMulti(reader: JuteReader): ZooKeeperRequest | number {
  const operations: Operations<'multi'>[] = [];
  for (
    let opcode = readMultiHeader(reader);
    opcode !== undefined;
    opcode = readMultiHeader(reader)
  ) {
    const operation = readMultiOperation(reader, opcode);
    if (operation === BAD_ARGUMENTS) operations.push({ type: 'impossible' });
    else if (typeof operation === 'number') return operation;
    else operations.push(operation);
  }
  return { type: 'multi', operations };
}

function readMultiRead(reader: JuteReader): ZooKeeperRequest | number {
  const operations: Operations<'multiRead'>[] = [];
  for (
    let opcode = readMultiHeader(reader);
    opcode !== undefined;
    opcode = readMultiHeader(reader)
  ) {
    if (opcode === op.GET_DATA) operations.push(readGetData(reader));
    else if (opcode === op.GET_CHILDREN) operations.push(readGetChildren(reader, opcode));
    else return MARSHALLING_ERROR;
  }
  return { type: 'multiRead', operations };
}

/**
 * Reads a multi header and returns the next operation code, or undefined at the end of the multi.
 */
function readMultiHeader(reader: JuteReader): number | undefined {
  const opcode = reader.int();
  const isEnd = reader.flag();
  reader.int();
  return isEnd || reader.isInvalid ? undefined : opcode;
}

function readMultiOperation(reader: JuteReader, opcode: number): Operations<'multi'> | number {
  switch (opcode) {
    case op.CREATE:
    case op.CREATE_2:
    case op.CREATE_CONTAINER:
    case op.CREATE_TTL:
      return readMultiCreate(reader, opcode);
    case op.DELETE:
      return readDelete(reader);
    case op.SET_DATA:
      return readSetData(reader);
    case op.CHECK:
      return { type: 'check', path: reader.text(), version: reader.int() };
    default:
      return MARSHALLING_ERROR;
  }
}
