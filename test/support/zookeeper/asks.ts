/**
 * Plain-data types and wire encoding for every request that a ZooKeeper client can send after its
 * handshake.
 */
import { WireWriter } from './wire.js';

export interface Access {
  readonly scheme: string | null;
  readonly id: string | null;
  readonly perms: number;
}

interface Created {
  readonly path: string | null;
  readonly data: string | null;
  readonly acl: readonly Access[] | null;
  readonly flags: number;
}

/** A write operation, which may also be part of a multi. */
export type Change =
  | ({ readonly op: 'create' | 'create2' | 'createContainer' } & Created)
  | ({ readonly op: 'createTtl'; readonly ttl: number } & Created)
  | { readonly op: 'delete' | 'check'; readonly path: string | null; readonly version: number }
  | {
      readonly op: 'setData';
      readonly path: string | null;
      readonly data: string | null;
      readonly version: number;
    };

export type Read = {
  readonly op: 'exists' | 'getData' | 'getChildren' | 'getChildren2';
  readonly path: string | null;
  readonly watch: boolean;
};

type Paths = readonly (string | null)[] | null;

export type Ask =
  | Change
  | Read
  | {
      readonly op: 'getAcl' | 'sync' | 'getEphemerals' | 'getAllChildrenNumber';
      readonly path: string | null;
    }
  | {
      readonly op: 'setAcl';
      readonly path: string | null;
      readonly acl: readonly Access[] | null;
      readonly version: number;
    }
  | { readonly op: 'multi'; readonly parts: readonly Change[] }
  | { readonly op: 'multiRead'; readonly parts: readonly Read[] }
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
  | { readonly op: 'cut'; readonly of: Ask; readonly bytes: number };

type Plain = Exclude<Ask, { op: 'raw' | 'cut' }>;

export const OPCODES: Readonly<Record<Plain['op'], number>> = {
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
const XIDS: Readonly<Partial<Record<Ask['op'], number>>> = {
  ping: -2,
  auth: -4,
  setWatches: -8,
  setWatches2: -8,
};

export function opcodeOf(ask: Ask): number {
  if (ask.op === 'raw') return ask.opcode;
  return ask.op === 'cut' ? opcodeOf(ask.of) : OPCODES[ask.op];
}

export function xidOf(ask: Ask, next: number): number {
  return XIDS[ask.op === 'cut' ? ask.of.op : ask.op] ?? next;
}

/**
 * Encodes a request. `relativeZxid` is the last zxid that the client has seen, which only
 * setWatches requests include.
 */
export function encodeAsk(ask: Ask, xid: number, relativeZxid: bigint): Buffer {
  const header = new WireWriter().int(xid).int(opcodeOf(ask)).done();
  return Buffer.concat([header, encodeBody(ask, relativeZxid)]);
}

function encodeBody(ask: Ask, relativeZxid: bigint): Buffer {
  if (ask.op === 'raw') return Buffer.from(ask.body, 'hex');
  if (ask.op === 'cut') {
    const whole = encodeBody(ask.of, relativeZxid);
    return whole.subarray(0, Math.max(0, whole.length - ask.bytes));
  }
  const writer = new WireWriter();
  writeBody(writer, ask, relativeZxid);
  return writer.done();
}

function writeBody(writer: WireWriter, ask: Plain, relativeZxid: bigint): void {
  switch (ask.op) {
    case 'create':
    case 'create2':
    case 'createContainer':
    case 'createTtl':
      writeAcl(writer.text(ask.path).text(ask.data), ask.acl).int(ask.flags);
      if (ask.op === 'createTtl') writer.long(BigInt(ask.ttl));
      return;
    case 'delete':
    case 'check':
      writer.text(ask.path).int(ask.version);
      return;
    case 'setData':
      writer.text(ask.path).text(ask.data).int(ask.version);
      return;
    case 'exists':
    case 'getData':
    case 'getChildren':
    case 'getChildren2':
      writer.text(ask.path).flag(ask.watch);
      return;
    case 'setAcl':
      writeAcl(writer.text(ask.path), ask.acl).int(ask.version);
      return;
    case 'multi':
    case 'multiRead':
      writeParts(writer, ask.parts);
      return;
    case 'addWatch':
      writer.text(ask.path).int(ask.mode);
      return;
    case 'checkWatches':
    case 'removeWatches':
      writer.text(ask.path).int(ask.kind);
      return;
    case 'setWatches':
    case 'setWatches2':
      writeWatches(writer.long(relativeZxid), ask);
      return;
    case 'auth':
      writer.int(0).text(ask.scheme).text(ask.credential);
      return;
    case 'ping':
    case 'closeSession':
    case 'whoAmI':
      return;
    default:
      writer.text(ask.path);
  }
}

function writeAcl(writer: WireWriter, acl: readonly Access[] | null): WireWriter {
  return writer.list(acl, ({ perms, scheme, id }) => writer.int(perms).text(scheme).text(id));
}

function writeParts(writer: WireWriter, parts: readonly (Change | Read)[]): void {
  for (const part of parts) {
    writer.int(OPCODES[part.op]).flag(false).int(-1);
    writeBody(writer, part, 0n);
  }
  writer.int(-1).flag(true).int(-1);
}

function writeWatches(
  writer: WireWriter,
  ask: Extract<Ask, { op: 'setWatches' | 'setWatches2' }>,
): void {
  const lists = [ask.data, ask.exist, ask.child];
  if (ask.op === 'setWatches2') lists.push(ask.persistent, ask.recursive);
  for (const paths of lists) writer.list(paths, (path) => writer.text(path));
}
