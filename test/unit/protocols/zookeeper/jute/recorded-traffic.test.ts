/**
 * Checks byte-for-byte compatibility with ZooKeeper, using recorded traffic between three real
 * clients and a real server. A request decoded by the adapter and re-encoded by the test client
 * must give the same bytes. So must a response decoded by the test client and re-encoded by the
 * adapter.
 */
import { describe, expect, it } from 'vitest';
import { asRevision, asSessionId } from '../../../../../src/common/model/id-types.js';
import type { NodeStat } from '../../../../../src/common/model/node.js';
import {
  EVENT_TYPES,
  type EventType,
} from '../../../../../src/protocols/zookeeper/jute/opcodes.js';
import { ReplyWriter } from '../../../../../src/protocols/zookeeper/jute/reply-writer.js';
import {
  decodeConnect,
  decodeRequest,
} from '../../../../../src/protocols/zookeeper/jute/request-decoder.js';
import {
  type CapturedFrame,
  CLIENTS,
  readCapture,
} from '../../../../support/protocols/zookeeper/jute/captures.js';
import {
  encodeConnectRequest,
  encodeRequest,
  type Field,
  readReply,
  type ZooKeeperStat,
} from '../../../../support/protocols/zookeeper/jute.js';

const toHex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
/** Opcode of reconfig. The adapter always rejects it and never decodes its fields. */
const RECONFIG = 16;

function reencodeRequest({ frame, isConnect }: CapturedFrame): Buffer {
  if (isConnect) return encodeConnectRequest(decodeConnect(frame)!);
  const decoded = decodeRequest(frame);
  if (decoded === undefined || 'code' in decoded) throw new Error(`cannot read ${toHex(frame)}`);
  return encodeRequest(decoded);
}

function toNodeStat(stat: ZooKeeperStat): NodeStat {
  return {
    createRevision: asRevision(stat.czxid),
    modifyRevision: asRevision(stat.mzxid),
    childrenRevision: asRevision(stat.pzxid),
    createTime: stat.ctime,
    modifyTime: stat.mtime,
    version: stat.version,
    createCount: (stat.cversion + stat.numChildren) / 2,
    aclVersion: stat.aversion,
    owner: asSessionId(stat.ephemeralOwner),
    dataLength: stat.dataLength,
    childCount: stat.numChildren,
    kind: stat.ephemeralOwner === 0 ? 'persistent' : 'ephemeral',
    ttlMs: 0,
    ordinal: 0,
    sequence: 0,
    incarnation: asRevision(0),
  };
}

function writeField(writer: ReplyWriter, field: Field): void {
  if (field.type === 'stat') writer.stat(toNodeStat(field.value));
  else if (field.type === 'acl') writer.acl(field.value);
  else if (field.type === 'names') writer.names(field.value);
  else if (field.type === 'bytes') writer.bytes(field.value);
  else if (field.type === 'text') writer.text(field.value);
  else if (field.type === 'int') writer.int(field.value);
  else if (field.type === 'failed') writer.failedResult(field.code);
  else {
    writer.result(field.opcode);
    for (const part of field.fields) writeField(writer, part);
  }
}

function reencodeReply(writer: ReplyWriter, frame: Buffer, opcode: number): void {
  const { xid, zxid, code, fields } = readReply(frame, opcode);
  if (code !== 0) return writer.error(xid, zxid, code);
  writer.reply(xid, zxid);
  for (const field of fields) writeField(writer, field);
  if (opcode === 14 || opcode === 22) writer.endResults();
  writer.end();
}

function reencodeWatchEvent(writer: ReplyWriter, frame: Buffer): void {
  const { zxid, fields } = readReply(frame, 0);
  const [kind, , path] = fields.map((field) => 'value' in field && field.value);
  const type = Object.entries(EVENT_TYPES).find(([, number]) => number === kind)![0] as EventType;
  writer.event({ type, path: path as string, zxid });
}

function reencodeConnectResponse(writer: ReplyWriter, frame: Buffer): void {
  const password = frame.subarray(20, 36);
  const [timeoutMs, session] = [frame.readInt32BE(4), Number(frame.readBigInt64BE(8))];
  writer.connectResponse({ timeoutMs, session, password, isReadOnly: frame[36] === 1 });
}

describe.each(CLIENTS)('recorded traffic of the %s client', (client) => {
  const recording = readCapture(client);

  it('every recorded ZooKeeper request decodes and re-encodes to the same bytes', () => {
    const requests = recording.filter(
      ({ sender, isConnect, frame }) =>
        sender === 'client' && (isConnect || frame.readInt32BE(4) !== RECONFIG),
    );
    expect(requests.map((recorded) => toHex(reencodeRequest(recorded)))).toEqual(
      requests.map(({ frame }) => toHex(frame)),
    );
  });

  it('every recorded ZooKeeper response is reproduced byte for byte', () => {
    const opcodes = new Map<string, number>();
    const writer = new ReplyWriter();
    const expected: Buffer[] = [];
    for (const { connection, sender, frame, isConnect } of recording) {
      const xid = frame.readInt32BE(0);
      const key = `${connection} ${xid}`;
      if (sender === 'client') opcodes.set(key, frame.readInt32BE(4));
      else {
        if (isConnect) reencodeConnectResponse(writer, frame);
        else if (xid === -1) reencodeWatchEvent(writer, frame);
        else reencodeReply(writer, frame, opcodes.get(key)!);
        const length = Buffer.alloc(4);
        length.writeInt32BE(frame.length);
        expected.push(length, frame);
      }
    }
    expect(toHex(writer.take())).toBe(toHex(Buffer.concat(expected)));
  });
});
