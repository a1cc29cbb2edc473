/**
 * Encodes as many resource records as fit into a DNS response. Only complete records are written,
 * and everything after the first one that does not fit is omitted. The queried name is compressed
 * as a pointer to the question. Targets are not compressed, because Go's resolver rejects such
 * responses.
 */
import type { IpAddress } from '../../../common/lib/net/address.js';
import {
  CLASS,
  HEADER_BYTES,
  LABEL_BYTES_MAX,
  MESSAGE_BYTES_MAX,
  OPT_BYTES,
  type Rcode,
  TYPE,
} from './codes.js';

/** The part of a response that follows the question section. */
export interface Reply {
  readonly rcode: Rcode;
  readonly isTruncated: boolean;
  /** The number of records in the answer, authority and additional sections. */
  readonly counts: readonly [number, number, number];
  readonly records: Buffer;
  /**
   * The offset in `records` of each answer record whose order is not significant, and then that of
   * the end of the last. Resolvers need CNAME records first, and in the order of their chain.
   */
  readonly answerOffsets: readonly number[];
}

export type RecordData =
  | { readonly type: 'address'; readonly address: IpAddress }
  | {
      readonly type: 'service';
      readonly weight: number;
      readonly port: number;
      readonly target: string;
    }
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'alias'; readonly target: string }
  | { readonly type: 'nameserver'; readonly target: string }
  | {
      readonly type: 'authority';
      readonly zone: string;
      readonly serial: number;
      readonly ttl: number;
    };

export interface ResourceRecord {
  /** The record's owner name. Defaults to the queried name. */
  readonly owner?: string;
  readonly data: RecordData;
}

export interface ReplyContent {
  readonly rcode: Rcode;
  readonly answers: readonly ResourceRecord[];
  readonly authority: readonly ResourceRecord[];
  /**
   * Additional records, which are omitted if they do not fit. A client that needs them queries for
   * them separately.
   */
  readonly additional: readonly ResourceRecord[];
}

/** The size of an A record for the queried name, the smallest that an instance can have. */
export const RECORD_BYTES_MIN = 16;
/** The size of a record's type, class, TTL and data length. */
const RECORD_HEADER_BYTES = 10;
/** A compression pointer to the queried name. */
const QUESTION_POINTER = [0xc0, HEADER_BYTES];
/** Replies are written here and then copied, which saves several buffers for each record. */
const scratch = Buffer.allocUnsafeSlow(MESSAGE_BYTES_MAX);
const scratchView = new DataView(scratch.buffer);
const PRIORITY = 1;
const TEXT_PART_BYTES_MAX = 255;

/**
 * Encodes the records of a reply. `nameBytes` is the encoded size of the queried name, and
 * `bytesMax` limits the whole message, including EDNS.
 */
export function writeReply(
  content: ReplyContent,
  { nameBytes, bytesMax, ttl }: { nameBytes: number; bytesMax: number; ttl: number },
): Reply {
  const recordsStart = HEADER_BYTES + nameBytes + 4;
  const writer = new RecordWriter(bytesMax - recordsStart - OPT_BYTES, ttl);
  const answerCount = writer.addAll(content.answers);
  const isTruncated = answerCount < content.answers.length;
  const aliasCount = content.answers.findLastIndex(({ data }) => data.type === 'alias') + 1;
  const answerOffsets = writer.offsets.slice(aliasCount);
  const authorityCount = isTruncated ? 0 : writer.addAll(content.authority);
  const additionalCount = isTruncated ? 0 : writer.addAll(content.additional);
  return {
    rcode: content.rcode,
    isTruncated,
    counts: [answerCount, authorityCount, additionalCount],
    records: writer.toBuffer(),
    answerOffsets,
  };
}

class RecordWriter {
  readonly #bytesMax: number;
  readonly #ttl: number;
  /** The start offset of each record, followed by the end offset of the last one. */
  readonly offsets = [0];
  length = 0;

  constructor(bytesMax: number, ttl: number) {
    this.#bytesMax = bytesMax;
    this.#ttl = ttl;
  }

  /** Appends records until one does not fit, and returns the number written. */
  addAll(records: readonly ResourceRecord[]): number {
    let count = 0;
    while (count < records.length && this.#add(records[count]!)) count++;
    return count;
  }

  toBuffer(): Buffer {
    return Buffer.from(scratch.subarray(0, this.length));
  }

  #add({ owner, data }: ResourceRecord): boolean {
    const name = owner === undefined ? QUESTION_POINTER : encodeName(owner);
    const [type, content] = encodeRecordData(data);
    const offset = this.length + name.length;
    const end = offset + RECORD_HEADER_BYTES + content.length;
    if (end > this.#bytesMax) return false;
    scratch.set(name, this.length);
    scratchView.setUint16(offset, type);
    scratchView.setUint16(offset + 2, CLASS.IN);
    scratchView.setUint32(offset + 4, this.#ttl);
    scratchView.setUint16(offset + 8, content.length);
    scratch.set(content, offset + RECORD_HEADER_BYTES);
    this.length = end;
    this.offsets.push(end);
    return true;
  }
}

function encodeRecordData(data: RecordData): [number, ArrayLike<number>] {
  switch (data.type) {
    case 'address':
      return [data.address.length === 4 ? TYPE.A : TYPE.AAAA, data.address];
    case 'service': {
      const srvFields = Buffer.allocUnsafe(6);
      srvFields.writeUInt16BE(PRIORITY, 0);
      srvFields.writeUInt16BE(data.weight, 2);
      srvFields.writeUInt16BE(data.port, 4);
      return [TYPE.SRV, Buffer.concat([srvFields, encodeName(data.target)])];
    }
    case 'text':
      return [TYPE.TXT, encodeText(data.text)];
    case 'alias':
      return [TYPE.CNAME, encodeName(data.target)];
    case 'nameserver':
      return [TYPE.NS, encodeName(data.target)];
    case 'authority':
      return [TYPE.SOA, encodeSoa(data)];
  }
}

/** Encodes a name in DNS wire format. Throws unless every label has 1 to 63 bytes. */
export function encodeName(name: string): Buffer {
  // The dot before each label is overwritten with its length.
  const bytes = Buffer.from(`.${name}\0`, 'latin1');
  let offset = 0;
  for (const { length } of name.split('.')) {
    if (length === 0 || length > LABEL_BYTES_MAX) throw new Error(`invalid DNS name: ${name}`);
    bytes[offset] = length;
    offset += 1 + length;
  }
  return bytes;
}

function encodeText(text: string): Buffer {
  const bytes = Buffer.from(text);
  const parts: Buffer[] = [];
  for (let offset = 0; offset < bytes.length; offset += TEXT_PART_BYTES_MAX) {
    const part = bytes.subarray(offset, offset + TEXT_PART_BYTES_MAX);
    parts.push(Buffer.of(part.length), part);
  }
  return Buffer.concat(parts);
}

/**
 * Encodes the SOA record's data. The zone has no secondaries, so the timers are placeholders. The
 * last field is the TTL for negative caching.
 */
function encodeSoa({ zone, serial, ttl }: RecordData & { readonly type: 'authority' }): Buffer {
  const soaFields = Buffer.allocUnsafe(20);
  for (const [i, number] of [serial, 3_600, 600, 86_400, ttl].entries())
    soaFields.writeUInt32BE(number, 4 * i);
  return Buffer.concat([
    encodeName(`ns.addr.${zone}`),
    encodeName(`hostmaster.${zone}`),
    soaFields,
  ]);
}
