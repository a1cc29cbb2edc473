import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Messages } from '../../../../src/gen/index.js';
import type { TreeEvent } from '../../../../src/model/event.js';
import { asRevision, asSessionId } from '../../../../src/model/ids.js';
import type { NodeStat, Override } from '../../../../src/model/node.js';
import {
  encodeMessage,
  StreamFrames,
  writeCreateResponse,
  writeDeleteResponse,
  writeGetResponse,
  writeSetResponse,
  writeWatchEvents,
} from '../../../../src/protocols/grpc/fast-encoders.js';
import {
  EVENT_TYPES,
  fromStatMessage,
  NODE_KINDS,
  toEventsMessage,
  toNodeMessage,
  toStatMessage,
} from '../../../../src/rpc/convert.js';
import { codec } from '../../../../src/rpc/definitions.js';
import type { Outgoing } from '../../../../src/rpc/message-types.js';
import { MessageWriter } from '../../../../src/rpc/message-writer.js';
import { full } from './full.js';

const number = fc.oneof(
  fc.nat(300),
  fc.nat(),
  fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  fc.constantFrom(0, 127, 128, 16_383, 16_384, 2 ** 31 - 1, 2 ** 31, 2 ** 32),
);
const revision = number.map(asRevision);
const small = fc.oneof(fc.nat(300), fc.integer({ min: 0, max: 2 ** 32 - 1 }));

const stat: fc.Arbitrary<NodeStat> = fc.record({
  createRevision: revision,
  modifyRevision: revision,
  childrenRevision: revision,
  createTime: number,
  modifyTime: number,
  version: small,
  createCount: number,
  aclVersion: small,
  owner: number.map(asSessionId),
  dataLength: small,
  childCount: small,
  kind: fc.constantFrom(...NODE_KINDS),
  ttlMs: number,
  ordinal: small,
  sequence: number,
  incarnation: revision,
});
const text = fc.string({ unit: 'grapheme', maxLength: 60 });
const node = fc.record({ path: text, data: fc.uint8Array({ maxLength: 300 }), stat });
const override: fc.Arbitrary<Override> = fc.record({
  action: fc.constantFrom('drain' as const, 'deregister' as const),
  actor: text,
  reason: text,
  until: number,
  revision,
});
const event: fc.Arbitrary<TreeEvent> = fc
  .tuple(node, fc.constantFrom(...EVENT_TYPES), revision, fc.option(override, { nil: undefined }))
  .map(([parts, type, at, over]) => ({
    ...parts,
    type,
    revision: at,
    ordinal: 0,
    cause: 'expiry' as const,
    aclId: 0,
    ...(over !== undefined && { override: over }),
  }));

function same<Name extends keyof Messages>(
  name: Name,
  written: Buffer,
  message: Outgoing<Messages[Name]>,
) {
  expect(full(name, written)).toEqual(full(name, codec(name).encode(message)));
}

describe('hand-written protobuf encoders', () => {
  it('the fast encoders for unary responses match the generic protobuf encoder', () => {
    fc.assert(
      fc.property(node, revision, (each, at) => {
        const { path, stat: own } = each;
        const message = toStatMessage(own);
        const created = { path, stat: message, revision: at };
        same('CreateResponse', encodeMessage(writeCreateResponse, each, at), created);
        same('SetResponse', encodeMessage(writeSetResponse, own, at), {
          stat: message,
          revision: at,
        });
        same('DeleteResponse', encodeMessage(writeDeleteResponse, at), { revision: at });
        const got = { node: toNodeMessage(each), revision: at };
        same('GetResponse', encodeMessage(writeGetResponse, each, at), got);
        same('GetResponse', encodeMessage(writeGetResponse, undefined, at), { revision: at });
      }),
    );
  });

  it('the fast encoder for watch events matches the generic protobuf encoder', () => {
    fc.assert(
      fc.property(fc.array(event, { maxLength: 20 }), revision, (events, at) => {
        const batch = { revision: at, events };
        const written = encodeMessage(writeWatchEvents, batch);
        same('WatchResponse', written, { events: toEventsMessage(batch) });
      }),
    );
  });

  it('the fast encoders omit fields that have their default value', () => {
    expect(encodeMessage(writeSetResponse, fromStatMessage(undefined), 0)).toEqual(
      Buffer.from([0x0a, 0]),
    );
  });
});

describe('stream frames', () => {
  it('stream frames encode responses the same way as the generic protobuf encoder', () => {
    fc.assert(
      fc.property(node, revision, number, (each, at, id) => {
        const frames = new StreamFrames();
        frames.addSet(id, { type: 'set', stat: each.stat }, at);
        frames.addCreated(id, { type: 'created', path: each.path, stat: each.stat }, at);
        frames.addDeleted(id, at);
        frames.addNode(id, each, at);
        const stats = toStatMessage(each.stat);
        const answers = [
          { set: { stat: stats, revision: at } },
          { create: { path: each.path, stat: stats, revision: at } },
          { delete: { revision: at } },
          { get: { node: toNodeMessage(each), revision: at } },
        ];
        const items = answers.map((answer) => ({ response: { id, ...answer } }));
        same('StreamResponse', frames.take()[0]!, { items });
      }),
    );
  });
});

describe('the message writer', () => {
  it('the message writer encodes nested messages across all length-prefix sizes', () => {
    for (const length of [0, 1, 127, 128, 16_383, 16_384, 3_000_000]) {
      const writer = new MessageWriter();
      const start = writer.begin(0x0a);
      writer.bytes(0x12, Buffer.alloc(length, 7));
      writer.end(start);
      const got = codec('GetResponse').decode(writer.take());
      expect(got.node!.data).toHaveLength(length);
      expect(writer.length).toBe(0);
    }
  });
});
