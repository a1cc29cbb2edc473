/**
 * Decodes ZooKeeper protocol responses into plain values for differential testing. Zxids are the
 * only bigints, so a comparison of two servers can recognize them by type. Lists whose order is
 * unspecified are sorted.
 */
import { OPCODES } from './requests.js';
import type { WireReader } from './wire.js';

export type Value = null | boolean | number | string | bigint | readonly Value[] | Fields;
export interface Fields {
  readonly [name: string]: Value;
}

export interface Event {
  readonly type: number;
  readonly state: number;
  readonly path: string | null;
}

/** Maps a session ID to a stable name for comparison, because the IDs differ between servers. */
export type SessionNamer = (id: bigint) => string;

const PLAUSIBLE_TIME_WINDOW_MS = 24 * 3_600_000;
const RESULT_ERROR = -1;

export function readEvent(reader: WireReader): Event {
  return { type: reader.int(), state: reader.int(), path: reader.text() };
}

/** Decodes the body of a successful response. */
export function readBody(reader: WireReader, opcode: number, nameSession: SessionNamer): Value {
  switch (opcode) {
    case OPCODES.create:
    case OPCODES.sync:
      return reader.text();
    case OPCODES.create2:
    case OPCODES.createContainer:
    case OPCODES.createTtl:
      return { path: reader.text(), stat: readStat(reader, nameSession) };
    case OPCODES.exists:
    case OPCODES.setData:
    case OPCODES.setAcl:
      return readStat(reader, nameSession);
    case OPCODES.getData:
      return { data: readData(reader), stat: readStat(reader, nameSession) };
    case OPCODES.getAcl:
      return { acl: readAcl(reader), stat: readStat(reader, nameSession) };
    case OPCODES.getChildren:
    case OPCODES.getEphemerals:
      return readNames(reader);
    case OPCODES.getChildren2:
      return { names: readNames(reader), stat: readStat(reader, nameSession) };
    case OPCODES.getAllChildrenNumber:
    case OPCODES.addWatch:
      return reader.int();
    case OPCODES.whoAmI:
      return readIdentities(reader);
    case OPCODES.multi:
    case OPCODES.multiRead:
      return readResults(reader, nameSession);
    default:
      return null;
  }
}

function readResults(reader: WireReader, nameSession: SessionNamer): Value {
  const results: Value[] = [];
  for (;;) {
    const [type, isDone, error] = [reader.int(), reader.flag(), reader.int()];
    if (isDone) return results;
    const body = type === RESULT_ERROR ? reader.int() : readBody(reader, type, nameSession);
    results.push({ type, error, body });
  }
}

function readStat(reader: WireReader, nameSession: SessionNamer): Value {
  return {
    czxid: reader.long(),
    mzxid: reader.long(),
    ctime: normalizeTime(reader.long()),
    mtime: normalizeTime(reader.long()),
    version: reader.int(),
    cversion: reader.int(),
    aversion: reader.int(),
    ephemeralOwner: nameSession(reader.long()),
    dataLength: reader.int(),
    numChildren: reader.int(),
    pzxid: reader.long(),
  };
}

/**
 * Normalizes a timestamp for comparison. Any time within a day of now becomes the same placeholder.
 */
function normalizeTime(timeMs: bigint): string {
  return Math.abs(Date.now() - Number(timeMs)) < PLAUSIBLE_TIME_WINDOW_MS
    ? 'lately'
    : String(timeMs);
}

function readData(reader: WireReader): string | null {
  return reader.buffer()?.toString('latin1') ?? null;
}

function readNames(reader: WireReader): Value {
  return reader.list(() => reader.text())?.sort() ?? null;
}

function readAcl(reader: WireReader): Value {
  return reader.list(() => ({ perms: reader.int(), scheme: reader.text(), id: reader.text() }));
}

function readIdentities(reader: WireReader): Value {
  return reader.list(() => `${reader.text()}:${reader.text()}`)?.sort() ?? null;
}
