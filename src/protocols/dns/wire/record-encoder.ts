/**
 * Encodes as many resource records as fit into a DNS response. Only complete records are written,
 * and everything after the first one that does not fit is omitted. The queried name is compressed
 * as a pointer to the question. Targets are not compressed, because Go's resolver rejects such
 * responses.
 */
import type { IpAddress } from '../../../common/lib/net/address.js';
import { CLASS, HEADER_BYTES, LABEL_BYTES_MAX, OPT_BYTES, type Rcode, TYPE } from './codes.js';

/** The part of a response that follows the question section. */
export interface Reply {
  readonly rcode: Rcode;
  readonly isTruncated: boolean;
  /** The number of records in the answer, authority and additional sections. */
  readonly counts: readonly [number, number, number];
  readonly records: Buffer;
  /**
   * The size of each answer record, if the records may be rotated. 0 means their order is fixed.
   */
  readonly rotationRecordBytes: number;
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
  | { readonly type: 'nameserver'; readonly target: string }
  | { readonly type: 'authority'; readonly zone: string; readonly ttl: number };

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
  /** Whether the answer records may be rotated from one response to the next (round-robin DNS). */
  readonly isRotated?: boolean;
}

const COMPRESSION_POINTER = 0xc000;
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
  const answerBytes = writer.length;
  const authorityCount = isTruncated ? 0 : writer.addAll(content.authority);
  const additionalCount = isTruncated ? 0 : writer.addAll(content.additional);
  const isRotated = content.isRotated === true && !isTruncated && answerCount > 1;
  return {
    rcode: content.rcode,
    isTruncated,
    counts: [answerCount, authorityCount, additionalCount],
    records: writer.toBuffer(),
    rotationRecordBytes: isRotated ? answerBytes / answerCount : 0,
  };
}

class RecordWriter {
  readonly #bytesMax: number;
  readonly #ttl: number;
  readonly #parts: Buffer[] = [];
  length = 0;

  constructor(bytesMax: number, ttl: number) {
    this.#bytesMax = bytesMax;
    this.#ttl = ttl;
  }

  /** Appends records until one does not fit, and returns the number written. */
  addAll(records: readonly ResourceRecord[]): number {
    for (const [i, record] of records.entries()) {
      const bytes = this.#encodeRecord(record);
      if (this.length + bytes.length > this.#bytesMax) return i;
      this.#parts.push(bytes);
      this.length += bytes.length;
    }
    return records.length;
  }

  toBuffer(): Buffer {
    return Buffer.concat(this.#parts, this.length);
  }

  #encodeRecord({ owner, data }: ResourceRecord): Buffer {
    const name = owner === undefined ? encodePointer(HEADER_BYTES) : encodeName(owner);
    const [type, content] = encodeRecordData(data);
    const recordHeader = Buffer.allocUnsafe(10);
    recordHeader.writeUInt16BE(type, 0);
    recordHeader.writeUInt16BE(CLASS.IN, 2);
    recordHeader.writeUInt32BE(this.#ttl, 4);
    recordHeader.writeUInt16BE(content.length, 8);
    return Buffer.concat([name, recordHeader, content]);
  }
}

function encodeRecordData(data: RecordData): [number, Buffer] {
  switch (data.type) {
    case 'address':
      return [data.address.length === 4 ? TYPE.A : TYPE.AAAA, Buffer.from(data.address)];
    case 'service': {
      const srvFields = Buffer.allocUnsafe(6);
      srvFields.writeUInt16BE(PRIORITY, 0);
      srvFields.writeUInt16BE(data.weight, 2);
      srvFields.writeUInt16BE(data.port, 4);
      return [TYPE.SRV, Buffer.concat([srvFields, encodeName(data.target)])];
    }
    case 'text':
      return [TYPE.TXT, encodeText(data.text)];
    case 'nameserver':
      return [TYPE.NS, encodeName(data.target)];
    case 'authority':
      return [TYPE.SOA, encodeSoa(data.zone, data.ttl)];
  }
}

function encodePointer(offset: number): Buffer {
  const bytes = Buffer.allocUnsafe(2);
  bytes.writeUInt16BE(COMPRESSION_POINTER | offset);
  return bytes;
}

/** Encodes a name in DNS wire format. Throws unless every label has 1 to 63 bytes. */
export function encodeName(name: string): Buffer {
  const labels = name.split('.').map((label) => {
    const bytes = Buffer.from(label, 'latin1');
    if (bytes.length === 0 || bytes.length > LABEL_BYTES_MAX)
      throw new Error(`invalid DNS name: ${name}`);
    return Buffer.concat([Buffer.of(bytes.length), bytes]);
  });
  return Buffer.concat([...labels, Buffer.of(0)]);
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
 * Encodes the SOA record's data. The zone has no secondaries, so the serial and timers are
 * placeholders. Only the last field matters: the TTL for negative caching.
 */
function encodeSoa(zone: string, ttl: number): Buffer {
  const soaFields = Buffer.allocUnsafe(20);
  for (const [i, number] of [1, 3_600, 600, 86_400, ttl].entries())
    soaFields.writeUInt32BE(number, 4 * i);
  return Buffer.concat([
    encodeName(`ns.addr.${zone}`),
    encodeName(`hostmaster.${zone}`),
    soaFields,
  ]);
}
