/** Compares what a caller updates by change with a rebuild from the whole list. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { resolveBalancingConfig } from '../../../../src/client/discovery/balancing-config.js';
import { CandidateList } from '../../../../src/client/discovery/candidate-list.js';
import { LoadBalancer } from '../../../../src/client/discovery/load-balancer.js';
import { HealthTracker } from '../../../../src/client/health/health-tracker.js';
import { InstanceKeys } from '../../../../src/common/catalog/instance-keys.js';
import { isRoutable, route } from '../../../../src/common/catalog/routing.js';
import { UNSET_SETTINGS } from '../../../../src/common/catalog/service-view.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { compareByCreation } from '../../../../src/common/model/node.js';
import { instance } from '../../../support/builders/instance.js';
import { TestTime } from '../../../support/client/test-time.js';
import { seededRandom } from './support.js';

const CONFIG = resolveBalancingConfig({}, UNSET_SETTINGS, '');
const IDS = [...'abcdef'];
const VARIANTS = IDS.flatMap((id, i) => [
  instance({ id, createRevision: asRevision(i) }),
  instance({ id, createRevision: asRevision(i), state: 'DRAINING' }),
  instance({ id, createRevision: asRevision(20 - i), weight: 50 }),
  instance({ id, createRevision: asRevision(i), weight: 0 }),
]);
/** Enough instances that a list is rebuilt when they join or leave together. */
const BULK = Array.from({ length: 33 }, (_, i) =>
  instance({ id: `${i}`, createRevision: asRevision(30 + i) }),
);
/** Lists from different cluster epochs share no order, so some are not sorted. */
const arbitraryLists = fc.array(
  fc
    .tuple(
      fc.uniqueArray(fc.constantFrom(...VARIANTS), { selector: ({ id }) => id }),
      fc.boolean(),
      fc.nat(7),
    )
    .map(([list, isSorted, n]) => [
      ...(isSorted ? list.sort(compareByCreation) : list),
      ...(n === 3 ? BULK : []),
    ]),
);
const ignore = () => {};

test('after any lists, candidates, loads and keys are those of the last one', async () => {
  const health = new HealthTracker(CONFIG, seededRandom(), ignore);
  const property = fc.property(arbitraryLists, (lists) => {
    const candidates = new CandidateList();
    const keys = new InstanceKeys((it) => (isRoutable(it) ? it.id : undefined));
    for (const list of lists) {
      candidates.replace(list);
      keys.update(list);
      const expected = list.filter(isRoutable);
      expect(candidates.instances).toEqual(expected);
      const actual = candidates.withHealth(health, 0, new Map([['a', 1]]));
      expect(actual.map((it) => [it.instance, it.isUsable])).toEqual(
        expected.map((it) => [it, it.id !== 'a']),
      );
      for (const it of actual) expect(it.load).toBe(candidates.loads.get(it.instance.id));
      const ids = expected
        .map(({ id }) => id)
        .filter((id) => IDS.includes(id))
        .sort();
      expect(IDS.filter((id) => candidates.loads.get(id))).toEqual(ids);
      expect(IDS.filter((id) => keys.has(id))).toEqual(ids);
    }
  });
  await fc.assert(property);
});

test('after any lists, with calls in flight, exactly the routed instances are picked', async () => {
  const listeners = { onHealthEvent: ignore, trackCalls: ignore, onNewVersionFailure: ignore };
  const property = fc.property(arbitraryLists, (lists) => {
    const deps = {
      service: 's',
      time: new TestTime(),
      random: seededRandom(),
      getSubsetSeed: () => 0,
    };
    const balancer = new LoadBalancer({ ...deps, ...listeners }, CONFIG);
    for (const list of lists) {
      balancer.setInstances(list);
      const picked: Instance[] = [];
      const acquire = () => balancer.acquire({ exclude: picked.map(({ id }) => id) });
      for (let pick = acquire(); pick !== undefined; pick = acquire()) picked.push(pick.instance);
      expect(new Set(picked)).toEqual(new Set(route(list).endpoints));
    }
  });
  await fc.assert(property);
});

test('replacing the oldest instance reads no instance in the middle of the list', () => {
  const list = Array.from({ length: 9 }, (_, i) =>
    instance({ id: `${i}`, createRevision: asRevision(i) }),
  );
  const { proxy, revoke } = Proxy.revocable(list[4]!, {});
  list[4] = proxy;
  const candidates = new CandidateList();
  const health = new HealthTracker(CONFIG, seededRandom(), ignore);
  for (const instances of [list.slice(0, -1), list.slice(1)]) {
    candidates.replace(instances);
    health.setInstances(candidates.instances, 0);
    expect(candidates.withHealth(health, 0, new Map()).length).toBe(8);
    revoke();
  }
});
