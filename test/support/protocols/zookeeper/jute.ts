/**
 * Client-side codec for the ZooKeeper wire protocol (Jute), written independently of the ZooKeeper
 * adapter. It encodes requests, and decodes replies according to each operation's response record.
 */

import type { AclEntry } from '../../../../src/common/model/node.js';
import type {
  ConnectRequest,
  CreateRequest,
  RequestedAclEntry,
  RequestPacket,
  ZooKeeperRequest,
} from '../../../../src/protocols/zookeeper/jute/messages.js';

export function int(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}

export function long(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64BE(BigInt(value));
  return bytes;
}

export const flag = (value: boolean): Buffer => Buffer.from([value ? 1 : 0]);
/** Encodes a length-prefixed buffer. Undefined is encoded as Jute's null. */
export const buffer = (bytes: Uint8Array | undefined): Buffer =>
  bytes === undefined ? int(-1) : Buffer.concat([int(bytes.length), bytes]);
export const text = (value: string | undefined): Buffer =>
  buffer(value === undefined ? undefined : Buffer.from(value));
export const vector = (parts: readonly Buffer[]): Buffer =>
  Buffer.concat([int(parts.length), ...parts]);
/** Builds a frame: the concatenated parts, prefixed with their total length. */
export const frame = (...parts: readonly Uint8Array[]): Buffer => buffer(Buffer.concat(parts));

const encodeStrings = (values: readonly string[]) => vector(values.map(text));
const encodeAcl = (acl: readonly RequestedAclEntry[]) =>
  vector(
    acl.map(({ permissions, scheme, id }) =>
      Buffer.concat([int(permissions), text(scheme), text(id)]),
    ),
  );

export function encodeConnectRequest(request: ConnectRequest): Buffer {
  const { lastZxidSeen, timeoutMs, session, password, isReadOnly } = request;
  const fields = [int(0), long(lastZxidSeen), int(timeoutMs), long(session), buffer(password)];
  return Buffer.concat(isReadOnly === undefined ? fields : [...fields, flag(isReadOnly)]);
}

export function encodeRequest({ xid, opcode, request }: RequestPacket): Buffer {
  return Buffer.concat([int(xid), int(opcode), ...encodeRequestFields(request, opcode)]);
}

const WATCHER_TYPES = { children: 1, data: 2, any: 3, persistent: 4, recursive: 5 } as const;

function encodeRequestFields(request: ZooKeeperRequest, opcode: number): Buffer[] {
  switch (request.type) {
    case 'create':
      return encodeCreateFields(request, opcode);
    case 'delete':
      return [text(request.path), int(request.version)];
    case 'setData':
      return [text(request.path), buffer(request.data), int(request.version)];
    case 'exists':
    case 'getData':
    case 'getChildren':
      return [text(request.path), flag(request.watch)];
    case 'getAcl':
    case 'sync':
    case 'getAllChildrenNumber':
      return [text(request.path)];
    case 'getEphemerals':
      return [text(request.prefix)];
    case 'setAcl':
      return [text(request.path), encodeAcl(request.acl), int(request.version)];
    case 'addWatch':
      return [text(request.path), int(request.recursive ? 1 : 0)];
    case 'removeWatches':
    case 'checkWatches':
      return [text(request.path), int(WATCHER_TYPES[request.watcher])];
    case 'auth':
      return [int(0), text(request.scheme), buffer(request.credential)];
    case 'setWatches': {
      const classicWatches = [request.data, request.exist, request.child];
      const lists =
        opcode === 105
          ? [...classicWatches, request.persistent, request.recursive]
          : classicWatches;
      return [long(request.relativeZxid), ...lists.map(encodeStrings)];
    }
    case 'multi':
    case 'multiRead':
      return [...request.operations.flatMap(encodeMultiOperation), int(-1), flag(true), int(-1)];
    case 'whoAmI':
    case 'ping':
    case 'closeSession':
    case 'reconfig':
    case 'sasl':
      return [];
  }
}

type MultiOperation = Extract<
  ZooKeeperRequest,
  { type: 'multi' | 'multiRead' }
>['operations'][number];

function encodeMultiOperation(operation: MultiOperation): Buffer[] {
  if (operation.type === 'impossible') {
    const fields = [text('/'), buffer(new Uint8Array()), encodeAcl([]), int(INVALID_CREATE_FLAGS)];
    return [int(1), flag(false), int(-1), ...fields];
  }
  const opcode = getMultiOpcode(operation);
  const fields =
    operation.type === 'check'
      ? [text(operation.path), int(operation.version)]
      : encodeRequestFields(operation, opcode);
  return [int(opcode), flag(false), int(-1), ...fields];
}

function getMultiOpcode(operation: Exclude<MultiOperation, { type: 'impossible' }>): number {
  if (operation.type === 'create')
    return operation.nodeKind === 'container' ? 19 : operation.nodeKind === 'ttl' ? 21 : 1;
  return { delete: 2, setData: 5, check: 13, getData: 4, getChildren: 8 }[operation.type];
}

/** A value of the create flags that corresponds to no node kind. */
const INVALID_CREATE_FLAGS = 7;
const CREATE_FLAGS = { persistent: 0, ephemeral: 1, container: 4, ttl: 5 } as const;

function encodeCreateFields(create: CreateRequest, opcode: number): Buffer[] {
  const { path, data, acl, nodeKind, sequential, ttlMs } = create;
  const sequentialOffset = sequential ? (nodeKind === 'ttl' ? 1 : 2) : 0;
  const flags = int(CREATE_FLAGS[nodeKind] + sequentialOffset);
  const fields = [text(path), buffer(data), encodeAcl(acl), flags];
  return opcode === 21 ? [...fields, long(ttlMs)] : fields;
}

// Decoding of replies.

export interface ZooKeeperStat {
  readonly czxid: number;
  readonly mzxid: number;
  readonly ctime: number;
  readonly mtime: number;
  readonly version: number;
  readonly cversion: number;
  readonly aversion: number;
  readonly ephemeralOwner: number;
  readonly dataLength: number;
  readonly numChildren: number;
  readonly pzxid: number;
}

export type Field =
  | { readonly type: 'text'; readonly value: string }
  | { readonly type: 'bytes'; readonly value: Buffer }
  | { readonly type: 'int'; readonly value: number }
  | { readonly type: 'names'; readonly value: readonly string[] }
  | { readonly type: 'stat'; readonly value: ZooKeeperStat }
  | { readonly type: 'acl'; readonly value: readonly AclEntry[] }
  /** The result of one operation in a multi. */
  | { readonly type: 'result'; readonly opcode: number; readonly fields: readonly Field[] }
  | { readonly type: 'failed'; readonly code: number };

export interface Reply {
  readonly xid: number;
  readonly zxid: number;
  readonly code: number;
  readonly fields: readonly Field[];
}

type FieldKind = 'text' | 'bytes' | 'int' | 'names' | 'stat' | 'acl' | 'ids' | 'results';

/**
 * The fields of each response record, by opcode. Opcode 0 is a watch event; unlisted opcodes have
 * an empty response.
 */
const RESPONSE_RECORDS: Readonly<Record<number, readonly FieldKind[]>> = {
  0: ['int', 'int', 'text'],
  1: ['text'],
  3: ['stat'],
  4: ['bytes', 'stat'],
  5: ['stat'],
  6: ['acl', 'stat'],
  7: ['stat'],
  8: ['names'],
  9: ['text'],
  12: ['names', 'stat'],
  14: ['results'],
  15: ['text', 'stat'],
  16: ['bytes', 'stat'],
  19: ['text', 'stat'],
  21: ['text', 'stat'],
  22: ['results'],
  103: ['names'],
  104: ['int'],
  106: ['int'],
  107: ['ids'],
};

/** Decodes a reply. Throws unless the bytes are exactly one response to `opcode`. */
export function readReply(bytes: Uint8Array, opcode: number): Reply {
  const input = new ReplyReader(bytes);
  const [xid, zxid, code] = [input.int(), input.long(), input.int()];
  const fields =
    code === 0 ? (RESPONSE_RECORDS[opcode] ?? []).flatMap((kind) => input.fields(kind)) : [];
  if (input.remainingBytes > 0)
    throw new Error(
      `${input.remainingBytes} trailing bytes after the response to opcode ${opcode}`,
    );
  return { xid, zxid, code, fields };
}

class ReplyReader {
  readonly #bytes: Buffer;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes);
  }

  get remainingBytes(): number {
    return this.#bytes.length - this.#offset;
  }

  int(): number {
    this.#offset += 4;
    return this.#bytes.readInt32BE(this.#offset - 4);
  }

  long(): number {
    this.#offset += 8;
    return Number(this.#bytes.readBigInt64BE(this.#offset - 8));
  }

  bytes(): Buffer {
    const length = this.int();
    if (length < 0 || length > this.remainingBytes) throw new Error(`invalid length ${length}`);
    this.#offset += length;
    return this.#bytes.subarray(this.#offset - length, this.#offset);
  }

  text(): string {
    return this.bytes().toString('utf8');
  }

  fields(kind: FieldKind): Field[] {
    switch (kind) {
      case 'ids':
        return this.#ids();
      case 'results':
        return this.#results();
      case 'names':
        return [{ type: kind, value: this.#list(() => this.text()) }];
      case 'acl':
        return [{ type: kind, value: this.#list(() => this.#aclEntry()) }];
      case 'stat':
        return [{ type: kind, value: this.#stat() }];
      case 'bytes':
        return [{ type: kind, value: this.bytes() }];
      case 'text':
        return [{ type: kind, value: this.text() }];
      case 'int':
        return [{ type: kind, value: this.int() }];
    }
  }

  #list<T>(read: () => T): T[] {
    return Array.from({ length: this.int() }, read);
  }

  /** Reads a whoAmI response: a count, followed by the scheme and user of each identity. */
  #ids(): Field[] {
    const count = this.int();
    const kinds = Array.from({ length: 2 * count }, () => 'text' as const);
    return [{ type: 'int', value: count }, ...kinds.flatMap((kind) => this.fields(kind))];
  }

  #aclEntry(): AclEntry {
    return { permissions: this.int(), scheme: this.text(), id: this.text() };
  }

  #stat(): ZooKeeperStat {
    return {
      czxid: this.long(),
      mzxid: this.long(),
      ctime: this.long(),
      mtime: this.long(),
      version: this.int(),
      cversion: this.int(),
      aversion: this.int(),
      ephemeralOwner: this.long(),
      dataLength: this.int(),
      numChildren: this.int(),
      pzxid: this.long(),
    };
  }

  #results(): Field[] {
    const results: Field[] = [];
    for (;;) {
      const opcode = this.int();
      this.#offset += 1;
      const [isEnd, code] = [this.#bytes[this.#offset - 1] === 1, this.int()];
      if (isEnd) return results;
      const kinds = RESPONSE_RECORDS[opcode] ?? [];
      if (opcode === -1) results.push({ type: 'failed', code: this.int() });
      else if (code !== 0) throw new Error('a successful multi result has a non-zero error code');
      else results.push({ type: 'result', opcode, fields: kinds.flatMap((k) => this.fields(k)) });
    }
  }
}
