/**
 * Tests the cache of encoded instances: it never returns the bytes of an earlier version of an
 * instance, and its size is bounded.
 */
import { expect, test } from 'vitest';
import { decodeInstance } from '../../../../src/codec/instance.js';
import { asRevision } from '../../../../src/model/ids.js';
import { ENCODED_INSTANCE_CACHE_BYTES_MAX } from '../../../../src/model/limits.js';
import type { NodeStat, TreeNode } from '../../../../src/model/node.js';
import { EncodedInstanceCache } from '../../../../src/protocols/grpc/instance-bytes.js';
import { toInstanceMessage } from '../../../../src/rpc/convert.js';
import { codec } from '../../../../src/rpc/definitions.js';
import { instanceNode } from '../../../support/instance.js';

function node(id: string, zone: string, stat: Partial<NodeStat> = {}): TreeNode {
  return instanceNode({ service: 's', id, zone }, stat);
}

const plainly = (of: TreeNode) => codec('Instance').encode(toInstanceMessage(decodeInstance(of)!));

const first = { createRevision: asRevision(5), modifyRevision: asRevision(5), version: 0 };
const override = { action: 'drain', actor: 'op', reason: '', until: 0 } as const;

test.each<[string, TreeNode]>([
  ['changed', node('a', 'y', { ...first, modifyRevision: asRevision(6), version: 1 })],
  ['changed twice at one revision', node('a', 'y', { ...first, version: 2 })],
  ['deleted and recreated in one revision', node('a', 'y', { ...first, ordinal: 3 })],
  ['taken over', node('a', 'y', { ...first, incarnation: asRevision(9) })],
  ['drained', { ...node('a', 'x', first), override: { ...override, revision: asRevision(7) } }],
])('the encoding cache returns fresh bytes for an instance that was %s', (_what, now) => {
  const bytes = new EncodedInstanceCache();
  const before = node('a', 'x', first);
  expect(bytes.get(before)).toEqual(plainly(before));
  expect(bytes.get(before)).toBe(bytes.get(node('a', 'x', first)));
  expect(bytes.get(now)).toEqual(plainly(now));
  expect(bytes.get(before)).toEqual(plainly(before));
});

test('the encoding cache returns undefined for a node that is not an instance, also on a repeated lookup', () => {
  const bytes = new EncodedInstanceCache();
  const byHand = { ...node('a', 'x'), data: Buffer.from('?') };
  expect([bytes.get(byHand), bytes.get(byHand)]).toEqual([undefined, undefined]);
});

test('the encoding cache evicts the least recently used instance when it reaches its size limit', () => {
  const bytes = new EncodedInstanceCache();
  const large = 'z'.repeat(ENCODED_INSTANCE_CACHE_BYTES_MAX / 8);
  const [a, b, other] = [node('a', large), node('b', large), node('other', large)];
  const more = (from: number, to: number) => {
    for (let i = from; i < to; i++) bytes.get({ ...other, path: `/services/s/other${i}` });
  };
  const [keptA, keptB] = [bytes.get(a), bytes.get(b)];
  more(0, 4);
  const isKept = [bytes.get(a) === keptA];
  more(4, 6);
  isKept.push(bytes.get(a) === keptA, bytes.get(b) === keptB);
  expect(isKept).toEqual([true, true, false]);
});
