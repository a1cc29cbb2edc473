import { describe, expect, it } from 'vitest';
import { toTreeChange } from '../../../../src/client/core/responses.js';
import { FailureOutcome } from '../../../../src/common/gen/index.js';
import { ERROR_CODES, RollcallError } from '../../../../src/common/model/errors.js';
import type { EventBatch } from '../../../../src/common/model/event.js';
import { asRevision, asSessionId } from '../../../../src/common/model/id-types.js';
import type { NodeStat, TreeNode } from '../../../../src/common/model/node.js';
import { fromErrorDetail, toErrorDetail } from '../../../../src/common/rpc/error-conversion.js';
import {
  fromInstanceMessage,
  fromInstanceMetadata,
  fromNodeMessage,
  fromStatMessage,
  toEventsMessage,
  toInstanceMessage,
  toNodeMessage,
  toSnapshotNodeMessage,
} from '../../../../src/common/rpc/proto-conversions.js';
import { codec } from '../../../../src/common/rpc/service-definitions.js';
import { instance } from '../../../support/builders/instance.js';

const stat: NodeStat = {
  createRevision: asRevision(5),
  modifyRevision: asRevision(2 ** 40),
  childrenRevision: asRevision(7),
  createTime: 1_760_000_000_000,
  modifyTime: 1_760_000_000_001,
  version: 3,
  createCount: 12,
  aclVersion: 1,
  owner: asSessionId(4),
  dataLength: 2,
  childCount: 1,
  kind: 'ttl',
  ttlMs: 60_000,
  ordinal: 2,
  sequence: 11,
  incarnation: asRevision(6),
};

const override = {
  action: 'block',
  actor: 'ops',
  reason: 'broken',
  until: 99,
  revision: asRevision(8),
} as const;

const node: TreeNode = { path: '/a/é', data: Buffer.from('xy'), stat, override };

describe('conversion to and from protobuf messages', () => {
  it('every field of a node survives a protobuf round trip', () => {
    const bytes = codec('Node').encode(toNodeMessage(node));
    const { override: _, ...nodeWithoutOverride } = node;
    expect(fromNodeMessage(codec('Node').decode(bytes))).toEqual(nodeWithoutOverride);
  });

  it('every field of a snapshot node, including its override, survives a protobuf round trip', () => {
    const bytes = codec('Snapshot').encode({ nodes: [toSnapshotNodeMessage(node)] });
    const [decodedNode] = codec('Snapshot').decode(bytes).nodes;
    const metadata = fromInstanceMetadata(decodedNode!);
    expect({ ...fromNodeMessage(decodedNode!.node!), ...metadata }).toEqual(node);
  });

  it('every field of an event except its ACL survives a protobuf round trip', () => {
    const revision = asRevision(9);
    const event = { type: 'deleted', cause: 'grace', revision, ordinal: 0, aclId: 0 } as const;
    const batch: EventBatch = { revision, events: [{ ...node, ...event }] };
    const bytes = codec('Events').encode(toEventsMessage(batch));
    const decoded = codec('Events').decode(bytes);
    expect(decoded.revision).toBe(revision);
    expect(decoded.events.map(toTreeChange)).toEqual([
      { type: 'deleted', cause: 'grace', path: node.path, node },
    ]);
  });

  it('every field of an instance survives a protobuf round trip', () => {
    const specFields = { ports: { metrics: 9100 }, protocol: 'https', basePath: '/api', zone: 'z' };
    const moreSpecFields = {
      weight: 0,
      tags: { role: 'x' },
      state: 'DRAINING',
      registeredAt: 5,
    } as const;
    const catalogFields = {
      sequence: 1,
      ordinal: 1,
      createRevision: asRevision(2),
      overridden: true,
    };
    const fullInstance = instance({
      address: '::1',
      ...specFields,
      ...moreSpecFields,
      ...catalogFields,
    });
    const bytes = codec('Instance').encode(toInstanceMessage(fullInstance));
    expect(fromInstanceMessage(codec('Instance').decode(bytes))).toEqual(fullInstance);
  });

  it('the code, outcome, message and retry delay of every error survive a protobuf round trip', () => {
    for (const code of ERROR_CODES) {
      const error = new RollcallError(code, 'because', { outcome: 'unknown', retryAfterMs: 250 });
      const bytes = codec('ErrorDetail').encode(toErrorDetail(error, -2));
      const detail = codec('ErrorDetail').decode(bytes);
      expect(detail.position).toBe(-2);
      const decodedError = fromErrorDetail(detail, 'host:1');
      expect(decodedError).toMatchObject({ code, outcome: 'unknown', retryAfterMs: 250 });
      expect(decodedError.message).toBe(error.message);
      expect(decodedError.endpoint).toBe('host:1');
    }
  });

  it('an unknown error code maps to UNAVAILABLE if it is retryable, and to INTERNAL otherwise', () => {
    const unknownCodeDetail = {
      code: 'LATER',
      message: '',
      position: 0,
      retryAfterMs: 0,
      outcome: FailureOutcome.UNKNOWN,
      reason: '',
      hint: '',
    };
    expect(fromErrorDetail({ ...unknownCodeDetail, retryable: true })).toMatchObject({
      code: 'UNAVAILABLE',
    });
    expect(fromErrorDetail({ ...unknownCodeDetail, retryable: false })).toMatchObject({
      code: 'INTERNAL',
    });
  });

  it('a missing node stat in a protobuf message is read as all zeros', () => {
    expect(fromStatMessage(undefined)).toEqual(
      fromStatMessage(codec('Stat').decode(new Uint8Array())),
    );
  });
});

it('a decoded instance has default values for the fields that its message omitted', () => {
  const { decode, encode } = codec('Instance');
  const received = decode(encode({ service: 'web', id: 'a', address: '10.0.0.1', port: 80 }));
  const { weight, zone, basePath, sequence, ordinal, url, overridden } =
    fromInstanceMessage(received);
  const omittedFields = { weight, zone, basePath, sequence, ordinal, url, overridden };
  const defaults = { weight: 0, zone: '', basePath: '', sequence: 0, ordinal: 0, url: '' };
  expect(omittedFields).toStrictEqual({ ...defaults, overridden: false });
});

describe.each([
  ['missing', 0],
  ['from a later version', 99],
])('an enum value that is %s', (_, value) => {
  it('is an unknown outcome, so that the write is not repeated', () => {
    const { decode, encode } = codec('ErrorDetail');
    const detail = decode(encode({ code: 'UNAVAILABLE', retryable: true, outcome: value }));
    expect(fromErrorDetail(detail).outcome).toBe('unknown');
  });

  it('is an instance state that receives no traffic', () => {
    const { decode, encode } = codec('Instance');
    expect(fromInstanceMessage(decode(encode({ id: 'a', state: value }))).state).toBe('DOWN');
  });

  it('is an unknown node kind', () => {
    const { decode, encode } = codec('Stat');
    expect(fromStatMessage(decode(encode({ kind: value }))).kind).toBe('unknown');
  });
});
