/** Tests the routing rule: which instances receive traffic, and with which weights. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  effectiveEndpoints,
  effectiveInstances,
  endpointsForKey,
  getEffectiveInstances,
  needsRouting,
  route,
} from '../../../../src/common/catalog/routing.js';
import {
  isAssignedToNewVersion,
  isNewVersion,
} from '../../../../src/common/catalog/traffic-split.js';
import { INSTANCE_STATES, type Instance } from '../../../../src/common/model/instance.js';
import type { Split } from '../../../../src/common/model/split.js';
import { instance } from '../../../support/builders/instance.js';
import { toServiceNode } from '../../../support/builders/release.js';

const splitAt = (weight: number): Split => ({
  tag: 'version',
  value: '8',
  oldValues: ['7'],
  weight,
  seed: 'monday',
});
const policyAt = (weight: number) => ({ split: splitAt(weight) });
const ids = (instances: readonly Instance[]) => instances.map(({ id }) => id);
const weights = (instances: readonly Instance[]) => instances.map(({ weight }) => weight);
const FORMATS = [{}, { maxWeight: 'none' }] as const;
const RESTORED = { suspect: true, reasons: ['restored'] } as const;

function instancesOfVersion(
  version: string,
  count: number,
  fields: Partial<Instance> = {},
): Instance[] {
  return Array.from({ length: count }, (_, i) =>
    instance({ id: `v${version}-${i}`, tags: { version }, ...fields }),
  );
}

function percentNew(instances: readonly Instance[]): number {
  const sum = (subset: readonly Instance[]) => weights(subset).reduce((a, b) => a + b, 0);
  return (sum(instances.filter((entry) => isNewVersion(entry, splitAt(0)))) / sum(instances)) * 100;
}

const anyService = fc
  .array(
    fc.record({
      state: fc.constantFrom('UP' as const, 'UP' as const, ...INSTANCE_STATES),
      weight: fc.constantFrom(0, 1, 100, 5_000),
      tags: fc.record({ version: fc.constantFrom('7', '8') }),
      marks: fc.constantFrom<Partial<Instance>>({}, {}, { suspect: true }, RESTORED),
    }),
  )
  .map((allInstances) =>
    allInstances.map(({ marks, ...rest }, i) => instance({ ...rest, ...marks, id: `i${i}` })),
  );
const anySplit = fc.option(fc.constantFrom(0, 0.01, 5, 50, 100).map(policyAt), { nil: undefined });

describe('routing of any service', () => {
  test('a service has endpoints exactly when an instance is UP, and every endpoint is UP', async () => {
    await fc.assert(
      fc.property(
        anyService,
        anySplit,
        fc.constantFrom(...FORMATS),
        (allInstances, split, format) => {
          const endpoints = effectiveEndpoints(allInstances, split, format);
          const up = allInstances.filter(({ state }) => state === 'UP');
          expect(endpoints.length > 0).toBe(up.length > 0);
          expect(ids(up)).toEqual(expect.arrayContaining(ids(endpoints)));
        },
      ),
    );
  });

  test("the weighted endpoint list has the routed instances in order, with integer weights up to the protocol's maximum", async () => {
    await fc.assert(
      fc.property(anyService, anySplit, (allInstances, split) => {
        const endpoints = effectiveEndpoints(allInstances, split, { maxWeight: 5_000 });
        expect(ids(endpoints)).toEqual(ids(route(allInstances, split).endpoints));
        expect(weights(endpoints).filter((w) => !Number.isInteger(w) || w > 5_000)).toEqual([]);
      }),
    );
  });

  test('without a traffic split, routing leaves ordinary instances and their weights unchanged', async () => {
    await fc.assert(
      fc.property(anyService, (allInstances) => {
        const unrouted = allInstances.filter((entry) => !needsRouting(entry));
        expect(effectiveInstances(unrouted, undefined)).toEqual(unrouted);
      }),
    );
  });
});

describe('routing without a traffic split', () => {
  test('an instance with weight 0 gets no traffic while another has a weight', () => {
    const allInstances = [
      ...instancesOfVersion('7', 1, { weight: 0 }),
      ...instancesOfVersion('8', 1),
    ];
    expect(ids(effectiveEndpoints(allInstances, undefined))).toEqual(['v8-0']);
  });

  test('instances that all have weight 0 get equal shares of the traffic', () => {
    const allInstances = [
      ...instancesOfVersion('7', 2, { weight: 0 }),
      ...instancesOfVersion('8', 1, { state: 'DRAINING' }),
    ];
    expect(weights(effectiveEndpoints(allInstances, undefined))).toEqual([1, 1]);
  });

  test('instances restored from a backup get traffic however many others have registered', () => {
    const weightsWith = (current: number) =>
      weights(
        effectiveInstances(
          [...instancesOfVersion('7', 2, RESTORED), ...instancesOfVersion('8', current)],
          undefined,
        ),
      );
    expect(weightsWith(1)).toEqual([100, 100, 100]);
    expect(weightsWith(2)).toEqual([100, 100, 100, 100]);
  });
});

describe('routing with a traffic split', () => {
  test('under a split, the effective weights give each version its share, whatever the registered weights', async () => {
    const percent = fc.integer({ min: 1, max: 9_999 }).map((hundredths) => hundredths / 100);
    const count = fc.integer({ min: 1, max: 30 });
    const weight = fc.integer({ min: 1, max: 1_000 });
    await fc.assert(
      fc.property(percent, count, count, weight, weight, (share, oldSide, newSide, a, b) => {
        const allInstances = [
          ...instancesOfVersion('7', oldSide, { weight: a }),
          ...instancesOfVersion('8', newSide, { weight: b }),
        ];
        const actual = percentNew(effectiveEndpoints(allInstances, policyAt(share)));
        expect(Math.abs(actual - share)).toBeLessThan(0.05);
      }),
    );
  });

  test.each(['DRAINING', 'STARTING'] as const)(
    'under a split, a %s instance with a huge weight does not affect the traffic shares',
    (state) => {
      const allInstances = [
        ...instancesOfVersion('7', 1),
        ...instancesOfVersion('8', 1),
        ...instancesOfVersion('6', 1, { state, weight: 1_000_000 }),
      ];
      const endpoints = effectiveEndpoints(allInstances, policyAt(1));
      expect(Math.max(...weights(endpoints))).toBe(65_535);
      expect(percentNew(endpoints)).toBeCloseTo(1, 1);
    },
  );

  test('under a split, a version whose weights are all 0 gets no traffic while the other has weight', () => {
    const allInstances = [
      ...instancesOfVersion('7', 2),
      ...instancesOfVersion('8', 2, { weight: 0 }),
    ];
    expect(percentNew(effectiveEndpoints(allInstances, policyAt(50)))).toBe(0);
  });

  test('a protocol without weights lists the new version only once its traffic percentage reaches its percentage of the instances', () => {
    const [oldSide, newSide] = [instancesOfVersion('7', 18), instancesOfVersion('8', 2)];
    const allInstances = [...oldSide, ...newSide];
    const listAt = (share: number) =>
      effectiveInstances(allInstances, policyAt(share), { maxWeight: 'none' });
    expect([9.99, 10, 99.99, 100].map(listAt)).toEqual([
      oldSide,
      allInstances,
      allInstances,
      newSide,
    ]);
  });

  test('a protocol without weights keeps a canary within its share, and omits no version that has the larger share', async () => {
    const count = fc.integer({ min: 1, max: 30 });
    await fc.assert(
      fc.property(count, count, fc.integer({ min: 1, max: 99 }), (oldCount, newCount, share) => {
        const all = [...instancesOfVersion('7', oldCount), ...instancesOfVersion('8', newCount)];
        const percent = percentNew(effectiveInstances(all, policyAt(share), { maxWeight: 'none' }));
        expect(percent).toBeLessThanOrEqual((share > 50 ? 2 : 1) * share + 1e-9);
        if (percentNew(all) > share) expect(100 - percent).toBeLessThanOrEqual(2 * (100 - share));
      }),
    );
  });

  test.each(FORMATS)('a split of 0 or 100 percent selects only one version (%o)', (format) => {
    const [oldSide, newSide] = [instancesOfVersion('7', 3), instancesOfVersion('8', 2)];
    expect(effectiveInstances([...oldSide, ...newSide], policyAt(0), format)).toEqual(oldSide);
    expect(effectiveInstances([...oldSide, ...newSide], policyAt(100), format)).toEqual(newSide);
  });

  test.each(FORMATS)(
    'under a split, a version with no UP instance falls back to the other (%o)',
    (format) => {
      const [oldSide, newSide] = [instancesOfVersion('7', 2), instancesOfVersion('8', 2)];
      const down = instancesOfVersion('7', 2, { state: 'DOWN' });
      expect(effectiveEndpoints([...down, ...newSide], policyAt(0), format)).toEqual(newSide);
      expect(effectiveEndpoints(oldSide, policyAt(100), format)).toEqual(oldSide);
    },
  );

  test('when the new version has 0% of the traffic, timed-out instances of the old version are used rather than the new version', () => {
    const suspects = instancesOfVersion('7', 3, { suspect: true });
    expect(effectiveEndpoints([...suspects, ...instancesOfVersion('8', 2)], policyAt(0))).toEqual(
      suspects,
    );
  });

  test("a user's routing key gets the endpoints of the version assigned to it, or of the other version if that one has none", async () => {
    const [oldSide, newSide] = [instancesOfVersion('7', 2), instancesOfVersion('8', 2)];
    await fc.assert(
      fc.property(fc.string(), (key) => {
        const expectedSide = isAssignedToNewVersion(splitAt(50), key) ? newSide : oldSide;
        expect(endpointsForKey([...oldSide, ...newSide], policyAt(50), key)).toEqual(expectedSide);
        expect(endpointsForKey(oldSide, policyAt(50), key)).toEqual(oldSide);
      }),
    );
  });

  test('an instance filter applies before routing, and the result is cached', () => {
    const instances = [...instancesOfVersion('7', 1), ...instancesOfVersion('8', 1)];
    const set = { instances, settings: toServiceNode({ split: splitAt(0) }) };
    const filtered = getEffectiveInstances(set, { tags: { version: '8' } });
    expect(ids(filtered)).toEqual(['v8-0']);
    expect(ids(getEffectiveInstances(set, undefined))).toEqual(['v7-0']);
    expect(getEffectiveInstances(set, { tags: { version: '8' } })).toBe(filtered);
  });
});
