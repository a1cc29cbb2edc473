/**
 * Encodes ZooKeeper responses and watch events as frames. One writer serves all connections: a
 * frame is begun, filled field by field in record order and ended, and the output of one event-loop
 * iteration is taken as a whole.
 */
import type { AclEntry, NameChunk, NameList, NodeStat } from '../../../common/model/node.js';
import { OK } from './error-codes.js';
import { EVENT_TYPES, EVENT_XID, type EventType, FAILED } from './opcodes.js';
import { JuteWriter } from './writer.js';

export interface ConnectResponse {
  /** The negotiated session timeout. 0 means the session has expired. */
  readonly timeoutMs: number;
  readonly session: number;
  readonly password: Uint8Array;
  /**
   * Whether the connection is read-only. Undefined if the client did not send the field and so
   * cannot parse it.
   */
  readonly isReadOnly: boolean | undefined;
}

export interface WatchEvent {
  readonly type: EventType;
  readonly path: string;
  readonly zxid: number;
}

/** The connection state (SyncConnected) that every watch event carries. */
const SYNC_CONNECTED = 3;

export class ReplyWriter extends JuteWriter {
  /** Writes the complete response to a connect request. */
  connectResponse({ timeoutMs, session, password, isReadOnly }: ConnectResponse): void {
    this.begin();
    this.int(0);
    this.int(timeoutMs);
    this.long(session);
    this.bytes(password);
    if (isReadOnly !== undefined) this.flag(isReadOnly);
    this.end();
  }

  /** Begins a response frame. The caller writes the record's fields and then calls `end`. */
  reply(xid: number, zxid: number): void {
    this.#header(xid, zxid, OK);
  }

  /** Writes a complete error response, which has no body. */
  error(xid: number, zxid: number, code: number): void {
    this.#header(xid, zxid, code);
    this.end();
  }

  /** Writes a complete watch event frame. */
  event({ type, path, zxid }: WatchEvent): void {
    this.#header(EVENT_XID, zxid, OK);
    this.int(EVENT_TYPES[type]);
    this.int(SYNC_CONNECTED);
    this.text(path);
    this.end();
  }

  stat(stat: NodeStat): void {
    writeStat(this, stat);
  }

  children(names: NameList): void {
    this.int(names.size);
    for (const part of names.parts) this.appendShared(getEncodedNames(part));
  }

  acl(acl: readonly AclEntry[]): void {
    this.int(acl.length);
    for (const { permissions, scheme, id } of acl) {
      this.int(permissions);
      this.text(scheme);
      this.text(id);
    }
  }

  /**
   * Begins one result of a multi response; the caller then writes its fields. For a create,
   * `opcode` is CREATE_2 if the result includes a stat, and CREATE otherwise.
   */
  result(opcode: number): void {
    this.#multiHeader(opcode, false, OK);
  }

  /**
   * Writes one result of a failed multi. `code` is 0 for operations before the one that failed, and
   * NOT_TRIED for those after it.
   */
  failedResult(code: number): void {
    this.#multiHeader(FAILED, false, code);
    this.int(code);
  }

  /** Writes the terminator of a multi response. Call it after the last result and before `end`. */
  endResults(): void {
    this.#multiHeader(FAILED, true, FAILED);
  }

  #header(xid: number, zxid: number, code: number): void {
    this.begin();
    this.int(xid);
    this.long(zxid);
    this.int(code);
  }

  #multiHeader(opcode: number, isEnd: boolean, code: number): void {
    this.int(opcode);
    this.flag(isEnd);
    this.int(code);
  }
}

/**
 * Writes a node's stat in ZooKeeper's format. Revisions become zxids, and versions wrap around like
 * Java ints.
 */
function writeStat(writer: JuteWriter, stat: NodeStat): void {
  writer.long(stat.createRevision);
  writer.long(stat.modifyRevision);
  writer.long(stat.createTime);
  writer.long(stat.modifyTime);
  writer.int(stat.version);
  writer.int(stat.childrenVersion ?? 2 * stat.createCount - stat.childCount);
  writer.int(stat.aclVersion);
  writer.long(stat.owner);
  writer.int(stat.dataLength);
  writer.int(stat.childCount);
  writer.long(stat.childrenRevision);
}

/** Maximum number of child names encoded in one step, which takes a few milliseconds. */
const NAMES_PER_STEP_MAX = 50_000;

const encodedParts = new WeakMap<NameChunk, Uint8Array>();
const writer = new JuteWriter();

/**
 * Encodes and caches up to NAMES_PER_STEP_MAX more names of a child list, and returns whether the
 * whole list is now cached. The list is cached in chunks, because after a change thousands of
 * clients request it and only one chunk differs. Encoding in steps avoids blocking other clients.
 */
export function prepareNames({ parts }: NameList): boolean {
  let count = 0;
  for (const part of parts) {
    if (encodedParts.has(part)) continue;
    if (count >= NAMES_PER_STEP_MAX) return false;
    encodedParts.set(part, encodeNames(part));
    count += part.size;
  }
  return true;
}

/**
 * Returns the cached encoding of one chunk of a child name list: each name preceded by its length.
 * The result must not be modified.
 */
function getEncodedNames(part: NameChunk): Uint8Array {
  return encodedParts.getOrInsertComputed(part, () => encodeNames(part));
}

function encodeNames(part: NameChunk): Uint8Array {
  for (let i = 0; i < part.size; i++) writer.text(part.at(i));
  return writer.take();
}
