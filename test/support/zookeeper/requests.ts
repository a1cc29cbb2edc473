/**
 * Plain-data types and wire encoding for every request that a ZooKeeper client can send after its
 * handshake.
 */
import { WireWriter } from './wire.js';

export interface ZkAclEntry {
  readonly scheme: string | null;
  readonly id: string | null;
  readonly perms: number;
}

interface CreateFields {
  readonly path: string | null;
  readonly data: string | null;
  readonly acl: readonly ZkAclEntry[] | null;
  readonly flags: number;
}

/** A write operation, which may also be part of a multi. */
export type ZkWrite =
  | ({ readonly op: 'create' | 'create2' | 'createContainer' } & CreateFields)
  | ({ readonly op: 'createTtl'; readonly ttl: number } & CreateFields)
  | { readonly op: 'delete' | 'check'; readonly path: string | null; readonly version: number }
  | {
      readonly op: 'setData';
      readonly path: string | null;
      readonly data: string | null;
      readonly version: number;
    };

export type ZkRead = {
  readonly op: 'exists' | 'getData' | 'getChildren' | 'getChildren2';
  readonly path: string | null;
  readonly watch: boolean;
};

type Paths = readonly (string | null)[] | null;

export type ZkRequest =
  | ZkWrite
  | ZkRead
  | {
      readonly op: 'getAcl' | 'sync' | 'getEphemerals' | 'getAllChildrenNumber';
      readonly path: string | null;
    }
  | {
      readonly op: 'setAcl';
      readonly path: string | null;
      readonly acl: readonly ZkAclEntry[] | null;
      readonly version: number;
    }
  | { readonly op: 'multi'; readonly parts: readonly ZkWrite[] }
  | { readonly op: 'multiRead'; readonly parts: readonly ZkRead[] }
  | { readonly op: 'addWatch'; readonly path: string | null; readonly mode: number }
  | {
      readonly op: 'checkWatches' | 'removeWatches';
      readonly path: string | null;
      readonly kind: number;
    }
  | {
      readonly op: 'setWatches' | 'setWatches2';
      /**
       * The last zxid that the client claims to have seen: the latest, none, or the one from this
       * many responses ago.
       */
      readonly seen: 'everything' | 'nothing' | number;
      readonly data: Paths;
      readonly exist: Paths;
      readonly child: Paths;
      readonly persistent: Paths;
      readonly recursive: Paths;
    }
  | { readonly op: 'auth'; readonly scheme: string | null; readonly credential: string | null }
  | { readonly op: 'ping' | 'closeSession' | 'whoAmI' }
  /** An arbitrary request, whose body after the header is given in hex. */
  | { readonly op: 'raw'; readonly opcode: number; readonly body: string }
  /** Another request, truncated by `bytes` at the end. */
  | { readonly op: 'cut'; readonly of: ZkRequest; readonly bytes: number };

type WellFormedRequest = Exclude<ZkRequest, { op: 'raw' | 'cut' }>;

export const OPCODES: Readonly<Record<WellFormedRequest['op'], number>> = {
  create: 1,
  delete: 2,
  exists: 3,
  getData: 4,
  setData: 5,
  getAcl: 6,
  setAcl: 7,
  getChildren: 8,
  sync: 9,
  ping: 11,
  getChildren2: 12,
  check: 13,
  multi: 14,
  create2: 15,
  checkWatches: 17,
  removeWatches: 18,
  createContainer: 19,
  createTtl: 21,
  multiRead: 22,
  auth: 100,
  setWatches: 101,
  getEphemerals: 103,
  getAllChildrenNumber: 104,
  setWatches2: 105,
  addWatch: 106,
  whoAmI: 107,
  closeSession: -11,
};

/** Reserved xids for the requests that do not use the regular sequence. */
const RESERVED_XIDS: Readonly<Partial<Record<ZkRequest['op'], number>>> = {
  ping: -2,
  auth: -4,
  setWatches: -8,
  setWatches2: -8,
};

export function getOpcode(request: ZkRequest): number {
  if (request.op === 'raw') return request.opcode;
  return request.op === 'cut' ? getOpcode(request.of) : OPCODES[request.op];
}

export function getXid(request: ZkRequest, nextXid: number): number {
  return RESERVED_XIDS[request.op === 'cut' ? request.of.op : request.op] ?? nextXid;
}

/**
 * Encodes a request. `relativeZxid` is the last zxid that the client has seen, which only
 * setWatches requests include.
 */
export function encodeRequest(request: ZkRequest, xid: number, relativeZxid: bigint): Buffer {
  const header = new WireWriter().int(xid).int(getOpcode(request)).done();
  return Buffer.concat([header, encodeBody(request, relativeZxid)]);
}

function encodeBody(request: ZkRequest, relativeZxid: bigint): Buffer {
  if (request.op === 'raw') return Buffer.from(request.body, 'hex');
  if (request.op === 'cut') {
    const fullBody = encodeBody(request.of, relativeZxid);
    return fullBody.subarray(0, Math.max(0, fullBody.length - request.bytes));
  }
  const writer = new WireWriter();
  writeBody(writer, request, relativeZxid);
  return writer.done();
}

function writeBody(writer: WireWriter, request: WellFormedRequest, relativeZxid: bigint): void {
  switch (request.op) {
    case 'create':
    case 'create2':
    case 'createContainer':
    case 'createTtl':
      writeAcl(writer.text(request.path).text(request.data), request.acl).int(request.flags);
      if (request.op === 'createTtl') writer.long(BigInt(request.ttl));
      return;
    case 'delete':
    case 'check':
      writer.text(request.path).int(request.version);
      return;
    case 'setData':
      writer.text(request.path).text(request.data).int(request.version);
      return;
    case 'exists':
    case 'getData':
    case 'getChildren':
    case 'getChildren2':
      writer.text(request.path).flag(request.watch);
      return;
    case 'setAcl':
      writeAcl(writer.text(request.path), request.acl).int(request.version);
      return;
    case 'multi':
    case 'multiRead':
      writeParts(writer, request.parts);
      return;
    case 'addWatch':
      writer.text(request.path).int(request.mode);
      return;
    case 'checkWatches':
    case 'removeWatches':
      writer.text(request.path).int(request.kind);
      return;
    case 'setWatches':
    case 'setWatches2':
      writeWatches(writer.long(relativeZxid), request);
      return;
    case 'auth':
      writer.int(0).text(request.scheme).text(request.credential);
      return;
    case 'ping':
    case 'closeSession':
    case 'whoAmI':
      return;
    default:
      writer.text(request.path);
  }
}

function writeAcl(writer: WireWriter, acl: readonly ZkAclEntry[] | null): WireWriter {
  return writer.list(acl, ({ perms, scheme, id }) => writer.int(perms).text(scheme).text(id));
}

function writeParts(writer: WireWriter, parts: readonly (ZkWrite | ZkRead)[]): void {
  for (const part of parts) {
    writer.int(OPCODES[part.op]).flag(false).int(-1);
    writeBody(writer, part, 0n);
  }
  writer.int(-1).flag(true).int(-1);
}

function writeWatches(
  writer: WireWriter,
  request: Extract<ZkRequest, { op: 'setWatches' | 'setWatches2' }>,
): void {
  const lists = [request.data, request.exist, request.child];
  if (request.op === 'setWatches2') lists.push(request.persistent, request.recursive);
  for (const paths of lists) writer.list(paths, (path) => writer.text(path));
}
