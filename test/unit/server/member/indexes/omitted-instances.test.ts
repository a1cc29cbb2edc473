/** Tests that the index of omitted instances agrees with the routing rule after any change. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { effectiveEndpoints } from '../../../../../src/common/catalog/routing.js';
import { getVersionPolicy } from '../../../../../src/common/catalog/version-policy.js';
import { decodeInstance, markAsSuspect } from '../../../../../src/common/codec/instance.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { hasTimeout } from '../../../../../src/common/model/instance-status.js';
import { ROOT } from '../../../../../src/common/model/path.js';
import { OmittedInstances } from '../../../../../src/server/member/indexes/omitted-instances.js';
import { AppliedEntry } from '../../../../../src/server/member/indexes/service-index.js';
import { instanceNode } from '../../../../support/builders/instance.js';
import { toServiceData } from '../../../../support/builders/release.js';
import { bytes, create, Driver, remove, set, sid } from '../../../../support/state/driver.js';

const WEB = '/services/web';
const IDS = ['a', 'b', 'c', 'd', 'e'];
const READER = sid(7);

const instanceData = fc
  .record({
    state: fc.constantFrom('UP', 'UP', 'DOWN' as const),
    weight: fc.constantFrom(0, 0.5, 100),
    tags: fc.record({ version: fc.constantFrom('7', '8') }),
    marker: fc.constantFrom(undefined, undefined, 'restored', 'probe'),
  })
  .map(({ marker, ...fields }) => {
    const { data } = instanceNode({ service: 'web', ...fields });
    return marker ? markAsSuspect(data, marker === 'probe' ? marker : undefined)! : data;
  });
const data = fc.oneof(
  { weight: 4, arbitrary: instanceData },
  fc.constantFrom(bytes('{}'), undefined),
);
const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ id: fc.constantFrom(...IDS), data }) },
  fc.record({ weight: fc.constantFrom(undefined, 0, 10, 40, 60, 100) }),
  fc.constant({ waitMs: 60_000 }),
);
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

function toCommand(driver: Driver, step: Step): CommandBody {
  if ('waitMs' in step) {
    driver.time += step.waitMs;
    return set('/services');
  }
  if ('weight' in step) {
    const split = { tag: 'version', value: '8', oldValues: ['7'], seed: 's' };
    const { weight } = step;
    const release = weight === undefined ? {} : { split: { ...split, weight } };
    return { ...set(WEB), data: toServiceData(release) };
  }
  const [path, data] = [`${WEB}/${step.id}`, step.data];
  if (data === undefined) return remove(path);
  return driver.tree.get(path) ? { ...set(path), data } : create(path, { data });
}

function listWithoutTraffic({ tree }: Driver): string[] {
  const nodes = IDS.flatMap((id) => tree.get(`${WEB}/${id}`) ?? []);
  const instances = nodes.flatMap((node) => decodeInstance(node) ?? []);
  const versions = getVersionPolicy(tree.settings('web').release);
  const candidates = instances.filter((instance) => !hasTimeout(instance));
  const endpoints = effectiveEndpoints(candidates, versions, { maxWeight: 'none' });
  return instances.map(({ id }) => id).filter((id) => !endpoints.some((it) => it.id === id));
}

test('the index omits exactly the instances without traffic, reports each change, and equals a new one', async () => {
  const property = (steps: Step[]) => {
    const driver = new Driver();
    driver.checksInvariants = false;
    const index = new OmittedInstances(driver);
    let reported: string[] = [];
    index.observe(ROOT, ({ changes }) => reported.push(...changes.keys()));
    const apply = (body: CommandBody) =>
      index.onApplied(new AppliedEntry(driver.apply(body), driver.time));
    for (const path of ['/services', WEB]) apply(create(path));
    for (const step of steps) {
      const [names, omitted] = [driver.names(WEB), listWithoutTraffic(driver)];
      reported = [];
      apply(toCommand(driver, step));
      const expected = listWithoutTraffic(driver);
      const [kept, rebuilt] = [index, new OmittedInstances(driver)].map(
        (it) => it.getService(WEB)!,
      );
      for (const service of [kept!, rebuilt!])
        expect([...service.listOmitted(READER)].sort()).toEqual(expected);
      expect(kept!.revision).toBe(rebuilt!.revision);
      const remaining = driver.names(WEB).filter((id) => names.includes(id));
      const changed = remaining.filter((id) => omitted.includes(id) !== expected.includes(id));
      expect(reported.sort()).toEqual(changed);
      if (changed.length > 0) expect(kept!.revision).toBe(driver.tree.revision);
    }
  };
  await fc.assert(fc.property(fc.array(step, { size: 'medium' }), property), { numRuns: 40 });
});
