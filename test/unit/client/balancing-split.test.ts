/**
 * Tests client-side traffic splitting between two versions of a service: which users go where, and
 * what happens when a version fails.
 */
import { describe, expect, test } from 'vitest';
import { UNSET_SETTINGS } from '../../../src/catalog/service-view.js';
import { toSplitFields } from '../../../src/catalog/split.js';
import { LoadBalancer } from '../../../src/client/discovery/balancing.js';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import type { DiscoverOptions } from '../../../src/client/index.js';
import type { Instance } from '../../../src/model/instance.js';
import { TestTime } from '../../support/client/test-time.js';
import { instance } from '../../support/instance.js';
import { deviations, seeded } from './balancers/support.js';

const KEYS = Array.from({ length: 2_000 }, (_, place) => `user-${place}`);

function servers(count: number, version: string): Instance[] {
  return Array.from({ length: count }, (_, place) =>
    instance({ id: `v${version}-${place}`, tags: { version } }),
  );
}

function setUp(weight: number, instances: readonly Instance[], options: DiscoverOptions = {}) {
  const time = new TestTime();
  const termsAt = (share: number) => {
    const fields = toSplitFields({ tag: 'version', value: '8', weight: share, seed: 'monday' });
    return resolveBalancingConfig(options, { ...UNSET_SETTINGS, fields }, '');
  };
  const host = { service: 's', time, random: seeded(), getSubsetSeed: () => 7 };
  const silent = { onHealthEvent: () => {}, trackCalls: () => {}, onNewVersionFailure: () => {} };
  const balancing = new LoadBalancer({ ...host, ...silent }, termsAt(weight));
  balancing.setInstances(instances);
  const versionOf = (picked?: { readonly instance: Instance }) => picked?.instance.tags.version;
  const usersOfNew = () => KEYS.filter((key) => versionOf(balancing.pick({ key })) === '8');
  const fail = (id: string): void => {
    const exclude = instances.flatMap((each) => (each.id === id ? [] : [each.id]));
    const tags = { version: '8' };
    for (let i = 0; i < 5; i++) balancing.acquire({ exclude, tags })!.report('error', 1);
  };
  const setWeight = (share: number): void => balancing.setConfig(termsAt(share));
  return { balancing, time, versionOf, usersOfNew, fail, setWeight };
}

const BOTH = [...servers(18, '7'), ...servers(2, '8')];

describe('traffic share of a new version', () => {
  test('the new version gets the configured share of keys, and a key stays on it as the weight grows', () => {
    const { usersOfNew, setWeight } = setUp(1, BOTH);
    let before: string[] = [];
    for (const weight of [1, 5, 25, 100]) {
      setWeight(weight);
      const now = usersOfNew();
      expect(deviations(now.length, KEYS.length, Math.min(weight / 100, 0.999))).toBeLessThan(4);
      expect(now).toEqual(expect.arrayContaining(before));
      before = now;
    }
    setWeight(0);
    expect(usersOfNew()).toEqual([]);
  });

  test('calls without a key are split randomly by the configured weight', () => {
    const { balancing, versionOf } = setUp(5, BOTH);
    const calls = Array.from({ length: 20_000 }, () => versionOf(balancing.pick()));
    const count = calls.filter((version) => version === '8').length;
    expect(deviations(count, calls.length, 0.05)).toBeLessThan(4);
  });

  test.each(['ring-hash', 'rendezvous'] as const)(
    'a split reaches all servers of the new version with %s, which hashes the same keys',
    (balancer) => {
      const { balancing } = setUp(5, [...servers(16, '7'), ...servers(4, '8')], { balancer });
      const counts = new Map<string, number>();
      for (let i = 0; i < 40_000; i++) {
        const { id } = balancing.pick({ key: `user-${i}` })!.instance;
        if (id.startsWith('v8')) counts.set(id, (counts.get(id) ?? 0) + 1);
      }
      expect(counts.size).toBe(4);
      expect(Math.min(...counts.values())).toBeGreaterThan(200);
    },
  );

  test('a pick that requests a version by tag bypasses the split', () => {
    const { balancing, versionOf, setWeight } = setUp(0, BOTH);
    const asked = (version: string) => versionOf(balancing.pick({ tags: { version } }));
    expect(asked('8')).toBe('8');
    setWeight(100);
    expect(asked('7')).toBe('7');
  });

  test('a split has no effect while one of its sides has no instances', () => {
    const { balancing, versionOf, setWeight } = setUp(0, servers(2, '8'));
    expect(versionOf(balancing.pick())).toBe('8');
    balancing.setInstances(servers(2, '9'));
    setWeight(100);
    expect(versionOf(balancing.pick())).toBe('9');
  });
});

describe('when a version fails', () => {
  const balancing = { ejection: { maxPercent: 100 } };

  test('users fall back to the old version while the new one is ejected and then return, without panic mode', async () => {
    const rig = setUp(25, [...servers(6, '7'), ...servers(2, '8')], { balancing });
    const users = rig.usersOfNew();
    rig.fail('v8-0');
    expect(rig.usersOfNew()).toEqual(users);
    rig.fail('v8-1');
    expect(rig.usersOfNew()).toEqual([]);
    expect(rig.balancing.summary.isPanic).toBe(false);
    await rig.time.advance(31_000);
    expect(rig.usersOfNew()).toEqual(users);
  });

  test('a call that failed on every instance of the new version is retried on the old version', () => {
    const rig = setUp(25, BOTH);
    const [key] = rig.usersOfNew();
    const exclude = ['v8-0', 'v8-1'];
    expect(rig.versionOf(rig.balancing.acquire({ key, exclude, attempt: 3 }))).toBe('7');
  });

  test.each([{}, { balancing: { subset: 2 } }])(
    'a call that failed on every old instance is not retried on a new version at weight 0: %o',
    (options) => {
      const rig = setUp(0, BOTH, options);
      const exclude = servers(18, '7').map(({ id }) => id);
      expect(rig.balancing.acquire({ exclude, attempt: 2 })).toBeUndefined();
    },
  );
});

test('a subset is chosen separately within each version of a split', () => {
  const many = [...servers(40, '7'), ...servers(40, '8')];
  const rig = setUp(50, many, { balancing: { subset: 3 } });
  const count = () => {
    const called = rig.balancing.subset!.map(({ tags }) => tags.version);
    return ['7', '8'].map((version) => called.filter((one) => one === version).length);
  };
  expect(count()).toEqual([3, 3]);
  expect(rig.balancing.subset).toBe(rig.balancing.subset);
  const called = new Set(KEYS.map((key) => rig.balancing.pick({ key })!.instance));
  expect(called).toEqual(new Set(rig.balancing.subset));
  rig.setWeight(0);
  expect(count()).toEqual([3, 0]);
  rig.setWeight(100);
  expect(count()).toEqual([0, 3]);
});
