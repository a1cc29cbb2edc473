/**
 * Tests the cache of protobuf-encoded service instances: it never returns stale bytes after an
 * instance changes, and its size is bounded.
 */
import { expect, test } from 'vitest';
import { decodeInstance } from '../../../../src/codec/instance.js';
import { asRevision } from '../../../../src/model/id-types.js';
import type { NodeStat, TreeNode } from '../../../../src/model/node.js';
import { EncodedInstanceCache } from '../../../../src/protocols/grpc/encoded-instance-cache.js';
import { ENCODED_INSTANCE_CACHE_BYTES_MAX } from '../../../../src/protocols/grpc/limits.js';
import { toInstanceMessage } from '../../../../src/rpc/proto-conversions.js';
import { codec } from '../../../../src/rpc/service-definitions.js';
import { instanceNode } from '../../../support/instance.js';

function node(id: string, zone: string, stat: Partial<NodeStat> = {}): TreeNode {
  return instanceNode({ service: 's', id, zone }, stat);
}

const encodeUncached = (treeNode: TreeNode) =>
  codec('Instance').encode(toInstanceMessage(decodeInstance(treeNode)!));

const initialStat = { createRevision: asRevision(5), modifyRevision: asRevision(5), version: 0 };
const override = { action: 'drain', actor: 'op', reason: '', until: 0 } as const;

test.each<[string, TreeNode]>([
  ['changed', node('a', 'y', { ...initialStat, modifyRevision: asRevision(6), version: 1 })],
  ['changed twice at one revision', node('a', 'y', { ...initialStat, version: 2 })],
  ['deleted and recreated in one revision', node('a', 'y', { ...initialStat, ordinal: 3 })],
  ['taken over', node('a', 'y', { ...initialStat, incarnation: asRevision(9) })],
  [
    'drained',
    { ...node('a', 'x', initialStat), override: { ...override, revision: asRevision(7) } },
  ],
])(
  'the encoding cache returns fresh bytes for an instance that was %s',
  (_description, updatedNode) => {
    const cache = new EncodedInstanceCache();
    const originalNode = node('a', 'x', initialStat);
    expect(cache.get(originalNode)).toEqual(encodeUncached(originalNode));
    expect(cache.get(originalNode)).toBe(cache.get(node('a', 'x', initialStat)));
    expect(cache.get(updatedNode)).toEqual(encodeUncached(updatedNode));
    expect(cache.get(originalNode)).toEqual(encodeUncached(originalNode));
  },
);

test('the encoding cache returns undefined for a node that is not an instance, also on a repeated lookup', () => {
  const cache = new EncodedInstanceCache();
  const invalidNode = { ...node('a', 'x'), data: Buffer.from('?') };
  expect([cache.get(invalidNode), cache.get(invalidNode)]).toEqual([undefined, undefined]);
});

test('the encoding cache evicts the least recently used instance when it reaches its size limit', () => {
  const cache = new EncodedInstanceCache();
  const large = 'z'.repeat(ENCODED_INSTANCE_CACHE_BYTES_MAX / 8);
  const [a, b, other] = [node('a', large), node('b', large), node('other', large)];
  const fillCache = (from: number, to: number) => {
    for (let i = from; i < to; i++) cache.get({ ...other, path: `/services/s/other${i}` });
  };
  const [cachedA, cachedB] = [cache.get(a), cache.get(b)];
  fillCache(0, 4);
  const isStillCached = [cache.get(a) === cachedA];
  fillCache(4, 6);
  isStillCached.push(cache.get(a) === cachedA, cache.get(b) === cachedB);
  expect(isStillCached).toEqual([true, true, false]);
});
