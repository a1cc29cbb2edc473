/**
 * What a client is told, as frames. One writer serves all connections: a frame is begun, filled field by field
 * in the order of its record, ended, and everything of a turn is taken in one piece.
 */
import type { AclEntry, NameList, NamePart, NodeStat } from '../../../model/node.js';
import { OK } from './codes.js';
import { EVENT_TYPES, EVENT_XID, type EventType, FAILED } from './opcodes.js';
import { JuteWriter } from './writer.js';

export interface Connected {
  /** 0: the session is over. */
  readonly timeoutMs: number;
  readonly session: number;
  readonly password: Uint8Array;
  /** undefined: the client did not send the field, and cannot read it. */
  readonly isReadOnly: boolean | undefined;
}

export interface WatchEvent {
  readonly type: EventType;
  readonly path: string;
  readonly zxid: number;
}

/** The state of the connection that every event carries. */
const SYNC_CONNECTED = 3;

export class ReplyWriter extends JuteWriter {
  /** The whole frame that answers a connect request. */
  connected({ timeoutMs, session, password, isReadOnly }: Connected): void {
    this.begin();
    this.int(0);
    this.int(timeoutMs);
    this.long(session);
    this.bytes(password);
    if (isReadOnly !== undefined) this.flag(isReadOnly);
    this.end();
  }

  /** Begins an answer; the fields of its record follow, then `end`. */
  reply(xid: number, zxid: number): void {
    this.#header(xid, zxid, OK);
  }

  /** A whole frame: nothing follows an error. */
  error(xid: number, zxid: number, code: number): void {
    this.#header(xid, zxid, code);
    this.end();
  }

  /** A whole frame. */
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
    for (const part of names.parts) this.lend(bytesOfNames(part));
  }

  acl(acl: readonly AclEntry[]): void {
    this.int(acl.length);
    for (const { permissions, scheme, id } of acl) {
      this.int(permissions);
      this.text(scheme);
      this.text(id);
    }
  }

  /** Begins one result of a multi; its fields follow. A create is CREATE_2 when it has a stat, else CREATE. */
  result(opcode: number): void {
    this.#part(opcode, false, OK);
  }

  /** One result of a multi that failed; 0 for operations before the one that did, NOT_TRIED after it. */
  failedResult(code: number): void {
    this.#part(FAILED, false, code);
    this.int(code);
  }

  /** After the last result of a multi, before `end`. */
  endResults(): void {
    this.#part(FAILED, true, FAILED);
  }

  #header(xid: number, zxid: number, code: number): void {
    this.begin();
    this.int(xid);
    this.long(zxid);
    this.int(code);
  }

  #part(opcode: number, isEnd: boolean, code: number): void {
    this.int(opcode);
    this.flag(isEnd);
    this.int(code);
  }
}

/** Our stat as ZooKeeper's: revisions are zxids, numbers of versions wrap as Java's do. */
function writeStat(writer: JuteWriter, stat: NodeStat): void {
  writer.long(stat.createRevision);
  writer.long(stat.modifyRevision);
  writer.long(stat.createTime);
  writer.long(stat.modifyTime);
  writer.int(stat.version);
  writer.int(2 * stat.createCount - stat.childCount);
  writer.int(stat.aclVersion);
  writer.long(stat.owner);
  writer.int(stat.dataLength);
  writer.int(stat.childCount);
  writer.long(stat.childrenRevision);
}

/** At once: a few milliseconds of work. */
const NAMES_AT_ONCE_MAX = 50_000;

const written = new WeakMap<NamePart, Uint8Array>();
const writer = new JuteWriter();

/**
 * Names are written once for all who ask: after a change thousands ask for the same list, and all but one of its parts are the same as
 * before. Long lists are written in steps, so that nobody else waits. This writes some of those that nobody has asked for yet; whether
 * all are there now.
 */
export function prepareNames({ parts }: NameList): boolean {
  let count = 0;
  for (const part of parts) {
    if (written.has(part)) continue;
    if (count >= NAMES_AT_ONCE_MAX) return false;
    written.set(part, write(part));
    count += part.size;
  }
  return true;
}

/** Each name with its length before it. Never changed. */
function bytesOfNames(part: NamePart): Uint8Array {
  let bytes = written.get(part);
  if (bytes === undefined) {
    bytes = write(part);
    written.set(part, bytes);
  }
  return bytes;
}

function write(part: NamePart): Uint8Array {
  for (let i = 0; i < part.size; i++) writer.text(part.at(i));
  return writer.take();
}
