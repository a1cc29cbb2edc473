import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Messages } from '../../../../src/common/gen/index.js';
import type { TreeEvent } from '../../../../src/common/model/event.js';
import { CHECK_KINDS, CHECK_STATUSES } from '../../../../src/common/model/health-check.js';
import { asRevision, asSessionId } from '../../../../src/common/model/id-types.js';
import { toClientExtension } from '../../../../src/common/model/instance-extension.js';
import type { NodeStat, Override } from '../../../../src/common/model/node.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import {
  EVENT_TYPES,
  fromStatMessage,
  NODE_KINDS,
  toEventsMessage,
  toNodeMessage,
  toStatMessage,
} from '../../../../src/common/rpc/proto-conversions.js';
import { MessageWriter } from '../../../../src/common/rpc/protobuf-writer.js';
import { codec } from '../../../../src/common/rpc/service-definitions.js';
import {
  encodeMessage,
  StreamFrames,
  writeCreateResponse,
  writeDeleteResponse,
  writeGetResponse,
  writeSetResponse,
  writeWatchEvents,
} from '../../../../src/protocols/grpc/fast-encoders.js';
import { frameWatchResponses } from '../../../../src/protocols/grpc/watch-encoder.js';
import { decodeWithDefaults } from './decode-with-defaults.js';

const uint53Arbitrary = fc.oneof(
  fc.nat(300),
  fc.nat(),
  fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  fc.constantFrom(0, 127, 128, 16_383, 16_384, 2 ** 31 - 1, 2 ** 31, 2 ** 32),
);
const revision = uint53Arbitrary.map(asRevision);
const uint32Arbitrary = fc.oneof(fc.nat(300), fc.integer({ min: 0, max: 2 ** 32 - 1 }));

const stat: fc.Arbitrary<NodeStat> = fc.record({
  createRevision: revision,
  modifyRevision: revision,
  childrenRevision: revision,
  createTime: uint53Arbitrary,
  modifyTime: uint53Arbitrary,
  version: uint32Arbitrary,
  createCount: uint53Arbitrary,
  aclVersion: uint32Arbitrary,
  owner: uint53Arbitrary.map(asSessionId),
  dataLength: uint32Arbitrary,
  childCount: uint32Arbitrary,
  kind: fc.constantFrom(...NODE_KINDS),
  ttlMs: uint53Arbitrary,
  ordinal: uint32Arbitrary,
  sequence: uint53Arbitrary,
  incarnation: revision,
});
const text = fc.string({ unit: 'grapheme', maxLength: 60 });
const node = fc.record({ path: text, data: fc.uint8Array({ maxLength: 300 }), stat });
const override: fc.Arbitrary<Override> = fc.record({
  action: fc.constantFrom('drain' as const, 'block' as const),
  actor: text,
  reason: text,
  until: uint53Arbitrary,
  revision,
});
const health = fc.record({
  checks: fc.array(
    fc.record({
      id: text,
      kind: fc.constantFrom(...CHECK_KINDS),
      status: fc.constantFrom(...CHECK_STATUSES),
      output: text,
      since: uint53Arbitrary,
    }),
    { maxLength: 2 },
  ),
  maintenance: fc.array(fc.record({ scope: fc.constant('host' as const), reason: text }), {
    maxLength: 1,
  }),
  revision,
});
const event: fc.Arbitrary<TreeEvent> = fc
  .tuple(
    node,
    fc.constantFrom(...EVENT_TYPES),
    revision,
    fc.option(override, { nil: undefined }),
    fc.option(health, { nil: undefined }),
  )
  .map(([nodeFields, type, atRevision, eventOverride, eventHealth]) => ({
    ...nodeFields,
    type,
    revision: atRevision,
    ordinal: 0,
    cause: 'expiry' as const,
    aclId: 0,
    ...(eventOverride !== undefined && { override: eventOverride }),
    ...(eventHealth !== undefined && { extension: toClientExtension(eventHealth) }),
  }));

function expectSameMessage<Name extends keyof Messages>(
  name: Name,
  encodedBytes: Buffer,
  message: Outgoing<Messages[Name]>,
) {
  expect(decodeWithDefaults(name, encodedBytes)).toEqual(
    decodeWithDefaults(name, codec(name).encode(message)),
  );
}

describe('hand-written protobuf encoders', () => {
  it('the fast encoders for unary responses match the generic protobuf encoder', async () => {
    await fc.assert(
      fc.property(node, revision, (treeNode, atRevision) => {
        const { path, stat: nodeStat } = treeNode;
        const message = toStatMessage(nodeStat);
        const created = { path, stat: message, revision: atRevision };
        expectSameMessage(
          'CreateResponse',
          encodeMessage(writeCreateResponse, treeNode, atRevision),
          created,
        );
        expectSameMessage('SetResponse', encodeMessage(writeSetResponse, nodeStat, atRevision), {
          stat: message,
          revision: atRevision,
        });
        expectSameMessage('DeleteResponse', encodeMessage(writeDeleteResponse, atRevision), {
          revision: atRevision,
        });
        const getResponse = { node: toNodeMessage(treeNode), revision: atRevision };
        expectSameMessage(
          'GetResponse',
          encodeMessage(writeGetResponse, treeNode, atRevision),
          getResponse,
        );
        expectSameMessage('GetResponse', encodeMessage(writeGetResponse, undefined, atRevision), {
          revision: atRevision,
        });
      }),
    );
  });

  it('the fast encoder for watch events matches the generic protobuf encoder', async () => {
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 20 }), revision, (events, atRevision) => {
        const batch = { revision: atRevision, events };
        const encodedBytes = encodeMessage(writeWatchEvents, batch);
        expectSameMessage('WatchResponse', encodedBytes, { events: toEventsMessage(batch) });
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
  it('stream frames encode responses the same way as the generic protobuf encoder', async () => {
    await fc.assert(
      fc.property(node, revision, uint53Arbitrary, (treeNode, atRevision, id) => {
        const frames = new StreamFrames();
        frames.addSet(id, { type: 'set', stat: treeNode.stat }, atRevision);
        frames.addCreated(
          id,
          { type: 'created', path: treeNode.path, stat: treeNode.stat },
          atRevision,
        );
        frames.addDeleted(id, atRevision);
        frames.addNode(id, treeNode, atRevision);
        const stats = toStatMessage(treeNode.stat);
        const responses = [
          { set: { stat: stats, revision: atRevision } },
          { create: { path: treeNode.path, stat: stats, revision: atRevision } },
          { delete: { revision: atRevision } },
          { get: { node: toNodeMessage(treeNode), revision: atRevision } },
        ];
        const items = responses.map((responseBody) => ({ response: { id, ...responseBody } }));
        expectSameMessage('StreamResponse', frames.take()[0]!, { items });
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
      const getResponse = codec('GetResponse').decode(writer.take());
      expect(getResponse.node!.data).toHaveLength(length);
      expect(writer.length).toBe(0);
    }
  });
});

it('streams share frames only for the same watch ID and the same responses', () => {
  const responses = [1, 2].map((bookmark) => [codec('WatchResponse').encode({ bookmark })]);
  for (const [id, bookmark] of [
    [1, 1],
    [2, 1],
    [2, 2],
    [1, 2],
  ] as const) {
    const frames = frameWatchResponses(id, responses[bookmark - 1]!);
    expect(frameWatchResponses(id, responses[bookmark - 1]!)).toBe(frames);
    expect(frames.map((frame) => codec('StreamResponse').decode(frame))).toMatchObject([
      { items: [{ watch: { id, response: { bookmark } } }] },
    ]);
  }
  expect(frameWatchResponses(1, [])).toEqual([]);
});
