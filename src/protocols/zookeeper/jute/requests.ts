/**
 * Frames of a client into what they say. Total: whatever the bytes, there is an answer, and what cannot be read
 * is refused with ZooKeeper's own code. As there, bytes after a message are ignored: newer clients may say more.
 */

import { type NodeKind, NULL_DATA } from '../../../model/node.js';
import { BAD_ARGUMENTS, MARSHALLING_ERROR, UNIMPLEMENTED } from './codes.js';
import type {
  Asked,
  AskedAclEntry,
  ConnectRequest,
  CreateRequest,
  DeleteRequest,
  GetChildrenRequest,
  GetDataRequest,
  SetDataRequest,
  SetWatchesRequest,
  WatcherType,
  ZooKeeperRequest,
} from './messages.js';
import * as op from './opcodes.js';
import { JuteReader } from './reader.js';

/** For null, where ZooKeeper reads on: there is nothing at this path. */
const NO_PATH = '';

/** A request that was understood no further than its header. After UNIMPLEMENTED ZooKeeper hangs up. */
export interface Undecodable {
  readonly xid: number;
  readonly opcode: number;
  /** ZooKeeper's number for what is wrong. */
  readonly code: number;
}

/** undefined: no connect request. */
export function decodeConnect(frame: Uint8Array): ConnectRequest | undefined {
  const reader = new JuteReader(frame);
  reader.int(); // The version of the protocol: 0 since there is one, and ignored by ZooKeeper.
  const lastZxidSeen = Math.max(reader.long(), 0);
  const timeoutMs = reader.int();
  const session = reader.long();
  const password = new Uint8Array(reader.bytes());
  if (reader.isSpoiled) return undefined;
  return {
    lastZxidSeen,
    timeoutMs,
    session: session < 0 ? Number.MAX_SAFE_INTEGER : session,
    password,
    isReadOnly: reader.remaining > 0 ? reader.flag() : undefined,
  };
}

/** undefined: not even a header. */
export function decodeRequest(frame: Uint8Array): Asked | Undecodable | undefined {
  const reader = new JuteReader(frame);
  const xid = reader.int();
  const opcode = reader.int();
  if (reader.isSpoiled) return undefined;
  const request = READERS.get(opcode)?.(reader, opcode) ?? UNIMPLEMENTED;
  if (reader.isSpoiled) return { xid, opcode, code: MARSHALLING_ERROR };
  if (typeof request === 'number') return { xid, opcode, code: request };
  return { xid, opcode, request };
}

/** Or the code of what is wrong with it. */
type Read = (reader: JuteReader, opcode: number) => ZooKeeperRequest | number;

const PING: ZooKeeperRequest = { type: 'ping' };

/** By ZooKeeper's number for each. */
const READERS: ReadonlyMap<number, Read> = new Map<number, Read>([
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

/** A list must be there. Null among its paths reads as `ifNull`, where ZooKeeper takes it. */
function readPaths(reader: JuteReader, ifNull?: string): string[] {
  const paths: string[] = [];
  let left = reader.count();
  if (left < 0) reader.spoil();
  for (; left > 0; left--) {
    const path = ifNull === undefined ? reader.text() : reader.maybeText();
    paths.push(path ?? ifNull!);
  }
  return paths;
}

function readAddWatch(reader: JuteReader): ZooKeeperRequest | number {
  const path = reader.maybeText() ?? NO_PATH;
  const mode = reader.int();
  if (mode !== 0 && mode !== 1) return MARSHALLING_ERROR;
  return { type: 'addWatch', path, recursive: mode === 1 };
}

/** Numbered from 1; the last two came with ZooKeeper 3.9. */
const WATCHERS: readonly WatcherType[] = ['children', 'data', 'any', 'persistent', 'recursive'];

function readWatcher(reader: JuteReader, opcode: number): ZooKeeperRequest | number {
  const isCheck = opcode === op.CHECK_WATCHES;
  const path = isCheck ? reader.text() : (reader.maybeText() ?? NO_PATH);
  const watcher = WATCHERS[reader.int() - 1];
  if (watcher === undefined) return MARSHALLING_ERROR;
  return { type: isCheck ? 'checkWatches' : 'removeWatches', path, watcher };
}

function readAuth(reader: JuteReader): ZooKeeperRequest {
  reader.int(); // A kind that every client leaves at 0.
  const scheme = reader.maybeText() ?? '';
  const credential = reader.maybeBytes();
  return { type: 'auth', scheme, credential: credential && new Uint8Array(credential) };
}

/**
 * Operations on nodes as clients write them: alone, or as parts of a multi, where some mean something else. What is
 * wrong with one is told by its code.
 */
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

/** What the flags of a create mean; sequential ones are those of SEQUENTIAL. */
const KINDS: readonly NodeKind[] = [
  'persistent',
  'ephemeral',
  'persistent',
  'ephemeral',
  'container',
  'ttl',
  'ttl',
];
const SEQUENTIAL: ReadonlySet<number> = new Set([2, 3, 6]);
/** Forty bits, as in ZooKeeper: 35 years. */
const TTL_MS_MAX = 2 ** 40 - 1;

function readCreate(reader: JuteReader, opcode: number): CreateRequest | number {
  const path = reader.text();
  const data = readData(reader);
  const acl = readAcl(reader);
  const flags = reader.int();
  const ttlMs = opcode === op.CREATE_TTL ? reader.long() : 0;
  const nodeKind = KINDS[flags];
  if (nodeKind === undefined) return BAD_ARGUMENTS;
  const isTtl = nodeKind === 'ttl';
  if (isTtl !== (opcode === op.CREATE_TTL)) return BAD_ARGUMENTS;
  if (isTtl && (ttlMs <= 0 || ttlMs > TTL_MS_MAX)) return BAD_ARGUMENTS;
  const sequential = SEQUENTIAL.has(flags);
  const withStat = opcode !== op.CREATE;
  return { type: 'create', path, data, acl, nodeKind, sequential, ttlMs, withStat };
}

/** In a multi the kind of node decides about the stat, not the operation. */
function readCreatePart(reader: JuteReader, opcode: number): CreateRequest | number {
  const create = readCreate(reader, opcode);
  if (typeof create === 'number') return create;
  return { ...create, withStat: create.nodeKind === 'container' || create.nodeKind === 'ttl' };
}

function readAcl(reader: JuteReader): AskedAclEntry[] {
  const acl: AskedAclEntry[] = [];
  for (let left = reader.count(); left > 0; left--)
    acl.push({ permissions: reader.int(), scheme: reader.maybeText(), id: reader.maybeText() });
  return acl;
}

type Operations<T extends 'multi' | 'multiRead'> = Extract<
  ZooKeeperRequest,
  { type: T }
>['operations'][number];

function readMulti(reader: JuteReader): ZooKeeperRequest | number {
  const operations: Operations<'multi'>[] = [];
  for (let opcode = readPart(reader); opcode !== undefined; opcode = readPart(reader)) {
    const operation = readWrite(reader, opcode);
    if (operation === BAD_ARGUMENTS) operations.push({ type: 'impossible' });
    else if (typeof operation === 'number') return operation;
    else operations.push(operation);
  }
  return { type: 'multi', operations };
}

function readMultiRead(reader: JuteReader): ZooKeeperRequest | number {
  const operations: Operations<'multiRead'>[] = [];
  for (let opcode = readPart(reader); opcode !== undefined; opcode = readPart(reader)) {
    if (opcode === op.GET_DATA) operations.push(readGetData(reader));
    else if (opcode === op.GET_CHILDREN) operations.push(readGetChildren(reader, opcode));
    else return MARSHALLING_ERROR;
  }
  return { type: 'multiRead', operations };
}

/** What comes next in a multi; undefined at its end. */
function readPart(reader: JuteReader): number | undefined {
  const opcode = reader.int();
  const isEnd = reader.flag();
  reader.int();
  return isEnd || reader.isSpoiled ? undefined : opcode;
}

function readWrite(reader: JuteReader, opcode: number): Operations<'multi'> | number {
  switch (opcode) {
    case op.CREATE:
    case op.CREATE_2:
    case op.CREATE_CONTAINER:
    case op.CREATE_TTL:
      return readCreatePart(reader, opcode);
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
