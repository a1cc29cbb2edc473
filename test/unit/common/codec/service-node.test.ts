/** Tests the encoding of a service's node, which has the settings and the release state. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { withRollout } from '../../../../src/common/catalog/rollout.js';
import { RELEASE_BYTES_MAX, SETTINGS_BYTES_MAX } from '../../../../src/common/codec/limits.js';
import { decodeServiceNode, encodeServiceNode } from '../../../../src/common/codec/service-node.js';
import { EMPTY_SERVICE_NODE, type ServiceNode } from '../../../../src/common/model/release.js';
import { toServiceData, toServiceNode } from '../../../support/builders/release.js';
import { INITIAL_ROLLOUT } from '../../../support/builders/rollouts.js';

const { split } = INITIAL_ROLLOUT;
const approved = { tag: 'version', value: '7' };
const decodeJson = (value: unknown) => decodeServiceNode(Buffer.from(JSON.stringify(value)));

test('the stored format has both parts, each with its version and revision', () => {
  const node: ServiceNode = {
    policy: 'p2c',
    minimumHealthy: 50,
    fields: { expected: '3' },
    version: 1,
    revision: 7,
    release: { split, approved, shortage: 4, version: 2, revision: 9 },
  };
  expect(Buffer.from(encodeServiceNode(node)).toString()).toBe(
    '{"settings":{"policy":"p2c","minimumHealthy":50,"fields":{"expected":"3"},"version":1,"revision":7},' +
      '"release":{"split":{"tag":"version","value":"8","oldValues":["7"],"weight":1,"seed":"x"},' +
      '"approved":{"tag":"version","value":"7"},"shortage":4,"version":2,"revision":9}}',
  );
  expect(decodeServiceNode(encodeServiceNode(node))).toEqual(node);
});

test('a split with any valid weight round-trips, alone and in a rollout', async () => {
  const weights = fc.integer({ min: 0, max: 10_000 }).map((hundredths) => hundredths / 100);
  const property = fc.property(weights, fc.string({ minLength: 1 }), (weight, seed) => {
    const rollout = { ...INITIAL_ROLLOUT, split: { ...split, value: 'a=b', weight, seed } };
    for (const release of [{ split: rollout.split }, withRollout({}, rollout)])
      expect(decodeServiceNode(toServiceData(release))).toEqual(toServiceNode(release));
  });
  await fc.assert(property);
});

test('a node without settings and release state has no data, so that it can be reaped', () => {
  expect(encodeServiceNode({ ...EMPTY_SERVICE_NODE, version: 3, revision: 9 })).toHaveLength(0);
});

test.each([
  { weight: 100.01 },
  { weight: 0.001 },
  { weight: '5' },
  { tag: 'a=b' },
  { value: '' },
  { seed: '' },
  { seed: 's'.repeat(65) },
  { seed: undefined },
  { oldValues: '7' },
  { round: 1.5 },
])('a split with %j is unset, and the rest of the node is kept', (fields) => {
  const release = { split: { ...split, ...fields }, approved };
  expect(decodeJson({ settings: { policy: 'p2c' }, release })).toEqual(
    toServiceNode({ approved }, { policy: 'p2c' }),
  );
});

test('a split still routes if a later build has added properties to it or to its rollout', () => {
  const release = { split: { ...split, later: 1 }, rollout: { ...INITIAL_ROLLOUT, later: 1 } };
  expect(decodeJson({ release: { ...release, later: 1 } })).toEqual(toServiceNode({ split }));
});

test('each part has its own size limit', () => {
  const decodeSizes = (settingsBytes: number, releaseBytes: number) => {
    const release = { approved: { tag: 'v', value: 'x'.repeat(releaseBytes) } };
    const data = toServiceData(release, { fields: { 'x-a': 'x'.repeat(settingsBytes) } });
    const node = decodeServiceNode(data);
    return ['x-a' in node.fields, node.release.approved !== undefined];
  };
  expect(decodeSizes(SETTINGS_BYTES_MAX - 100, RELEASE_BYTES_MAX - 100)).toEqual([true, true]);
  expect(decodeSizes(SETTINGS_BYTES_MAX, 1)).toEqual([false, true]);
  expect(decodeSizes(1, RELEASE_BYTES_MAX)).toEqual([true, false]);
});

test('decoding never throws on arbitrary bytes or JSON', async () => {
  await fc.assert(fc.property(fc.uint8Array(), (bytes) => void decodeServiceNode(bytes)));
  const part = fc.dictionary(
    fc.constantFrom('split', 'approved', 'rollout', 'fields'),
    fc.jsonValue(),
  );
  await fc.assert(
    fc.property(fc.record({ settings: part, release: part }), (it) => void decodeJson(it)),
  );
});
