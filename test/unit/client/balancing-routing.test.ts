/**
 * Checks that the SDK picks only among the endpoints that `route` selects, regardless of its own
 * failover, panic and zone logic.
 */

import { describe, expect, onTestFinished, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import type { BalancingOptions, PickOptions } from '../../../src/client/index.js';
import type { Instance } from '../../../src/common/model/instance.js';
import { instance } from '../../support/builders/instance.js';
import { toServiceNode } from '../../support/builders/release.js';
import { TestTime } from '../../support/client/test-time.js';
import { seededRandom } from './balancers/support.js';

type Fields = Partial<Instance>;

const NEW: Fields = { tags: { v: '2' } };
const SUSPECT: Fields = { suspect: true };
const RESTORED: Fields = { suspect: true, reasons: ['restored'] };

/** Creates one instance per entry, with the IDs a, b, c and so on. */
function makeInstances(fields: readonly Fields[]): Instance[] {
  return fields.map((overrides, i) => instance({ id: String.fromCharCode(97 + i), ...overrides }));
}

function setUp(fields: readonly Fields[], options: BalancingOptions = {}, splitWeight?: number) {
  const time = new TestTime();
  const ignore = () => {};
  const deps = { service: 's', time, random: seededRandom(), getSubsetSeed: () => 0 };
  const split =
    splitWeight === undefined
      ? undefined
      : { tag: 'v', value: '2', oldValues: [''], weight: splitWeight, seed: '1' };
  const settings = toServiceNode({ split }, { minimumHealthy: 100 });
  const balancing = new LoadBalancer(
    { ...deps, onHealthEvent: ignore, trackCalls: ignore, onNewVersionFailure: ignore },
    resolveBalancingConfig({ balancing: options }, settings, ''),
  );
  onTestFinished(() => balancing.close());
  balancing.setInstances(makeInstances(fields));
  const getPickedIds = (pickOptions?: PickOptions): string => {
    const ids = Array.from({ length: 200 }, () => balancing.pick(pickOptions)?.instance.id);
    return [...new Set(ids)].sort().join('');
  };
  return { balancing, time, getPickedIds };
}

describe.each<BalancingOptions>([{}, { subset: 3 }])(
  'instance selection with the balancing options %j',
  (options) => {
    test.each<[string, Fields[], string]>([
      ['only the instance that is UP', [{ state: 'DOWN' }, { state: 'DRAINING' }, {}], 'c'],
      [
        'nothing if none is UP',
        [{ state: 'DOWN' }, { state: 'DRAINING' }, { state: 'STARTING' }],
        '',
      ],
      ['no instance without a weight', [{ weight: 0 }, { weight: Number.NaN }, {}], 'c'],
      ['all if all have weight 0', [{ weight: 0 }, { weight: 0 }], 'ab'],
      ['a listed suspect beside healthy instances', [SUSPECT, {}, {}], 'abc'],
      ['no drained suspect', [{ ...SUSPECT, state: 'DRAINING' }, SUSPECT], 'b'],
      ['a restored instance beside healthy ones', [RESTORED, {}, {}], 'abc'],
    ])('the load balancer picks %s', (_, fields, ids) => {
      expect(setUp(fields, options).getPickedIds()).toBe(ids);
    });

    test('the load balancer picks an unhealthy routable instance rather than one that is DOWN, has weight 0 or gets no traffic under a split', () => {
      const { balancing, getPickedIds } = setUp(
        [{}, { weight: 0 }, { state: 'DOWN' }, NEW],
        options,
        0,
      );
      using _ = balancing.avoid('a');
      expect([getPickedIds(), getPickedIds({ exclude: ['a'] })]).toEqual(['a', '']);
    });
  },
);

test('a pick by tag finds a matching instance even if its weight is 0 and the traffic split gives it no traffic', () => {
  expect(setUp([{}, { ...NEW, weight: 0 }], {}, 0).getPickedIds({ tags: { v: '2' } })).toBe('b');
});

test.each<[string, Fields[], number, string]>([
  ['at 0 keeps calling the suspects of the old version', [SUSPECT, NEW], 0, 'a'],
  ['at 100 falls back when the new version is down', [{}, { ...NEW, state: 'DOWN' }], 100, 'a'],
  ['at 50 gives no share to a side with weight 0', [{}, { ...NEW, weight: 0 }], 50, 'a'],
])('a traffic split with the new version %s', (_, fields, weight, ids) => {
  expect(setUp(fields, {}, weight).getPickedIds()).toBe(ids);
});

test('failover by registration order skips instances that are not routable', () => {
  expect(
    setUp([{ weight: 0 }, { state: 'DRAINING' }, {}, {}], { failover: 'oldest' }).getPickedIds(),
  ).toBe('c');
});

test('STARTING instances do not cause traffic to spill over to another zone', () => {
  const starting: Fields = { zone: 'here', state: 'STARTING' };
  const fields = [{ zone: 'here' }, starting, starting, { zone: 'there' }];
  expect(setUp(fields, { zone: 'here' }).getPickedIds()).toBe('a');
});

test('the only instance that is UP is not ejected from load balancing after consecutive errors', () => {
  const { balancing } = setUp([{}, { state: 'DOWN' }]);
  for (let i = 0; i < 5; i++) balancing.acquire()!.report('error');
  expect(balancing.describe('a').ejectedForMs).toBe(0);
});

test('slow start begins when an instance becomes UP, not when it registers', async () => {
  const { balancing, time } = setUp([{}], { slowStartMs: 10_000 });
  balancing.setInstances(makeInstances([{}, { state: 'STARTING' }]));
  await time.advance(8_000);
  balancing.setInstances(makeInstances([{}, {}]));
  await time.advance(2_000);
  expect(balancing.describe('b').slowStartFactor).toBe(0.2);
});

test('an instance that was ejected for errors stays ejected when the cluster marks it as timed out (suspect)', () => {
  const { balancing, getPickedIds } = setUp([{}, {}]);
  for (let i = 0; i < 5; i++) balancing.acquire({ exclude: ['b'] })!.report('error');
  balancing.setInstances(makeInstances([SUSPECT, SUSPECT]));
  expect(getPickedIds()).toBe('b');
});
