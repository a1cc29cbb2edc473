/** Regions in the state machine. The driver checks `state/region-invariants.ts` after every entry. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { asTerm } from '../../../../src/common/model/id-types.js';
import type { InstanceSpec } from '../../../../src/common/model/instance.js';
import { toServiceData } from '../../../support/builders/release.js';
import { toSplit } from '../../../support/regions/targets.js';
import {
  create,
  openBody,
  remove,
  rev,
  set,
  setQuota,
  sid,
} from '../../../support/state/driver.js';
import { drainHost, override, registration, undrainHost } from '../../../support/state/hosts.js';
import { reload } from '../../../support/state/managed.js';
import {
  AUTHOR,
  addRegion,
  copy,
  RegionDriver,
  setFields,
} from '../../../support/state/regions.js';

function addSuspect(driver: RegionDriver, name: string, listing: 'listed' | 'unlisted'): void {
  const session = driver.openAs();
  driver.run(registration(name, { port: 80 }, false), undefined, { session });
  driver.expire(session, listing);
}

test('healthy copies are preferred to local suspects, and those to stale copies', () => {
  const driver = RegionDriver.create();
  driver.apply(driver.toUpdate('west', { written: [copy('@west:w1')] }));
  addSuspect(driver, 'web/e1', 'listed');
  expect(driver.endpoints()).toEqual(['@west:w1']);
  driver.apply(driver.toUpdate('west', { state: 'stale', unconfirmedSince: 1 }));
  expect(driver.endpoints()).toEqual(['e1']);
});

test.each(['listed', 'unlisted'] as const)(
  'a copy at the address of a suspect that is %s is routed, and does not end the suspect',
  (listing) => {
    const driver = RegionDriver.create();
    addSuspect(driver, 'db/e1', listing);
    driver.apply(
      driver.toUpdate('west', { written: [copy('@west:w1', { address: '10.0.0.1', port: 80 })] }),
    );
    expect(driver.tree.members.suspects('/services/db')).toHaveLength(1);
    expect(driver.endpoints()).toEqual(['@west:w1']);
  },
);

test('a delayed update applies neither in a later term, nor after another, nor to a replaced link', () => {
  const driver = RegionDriver.create();
  for (const change of [
    () => driver.term++,
    () => driver.apply(driver.toUpdate('west', {})),
    () => driver.apply(addRegion('west')),
  ]) {
    const delayed = driver.toUpdate('west', { written: [copy('@west:w1')] });
    change();
    expect(driver.executeForCode(delayed)).toBe('BAD_VERSION');
  }
  expect(driver.executeForCode({ kind: 'nameRegion', region: 'north' })).toBe('INVALID_ARGUMENT');
});

type Step = (driver: RegionDriver) => unknown;

const name = fc.constantFrom('web/a', 'web/b', 'web/c', 'db/a');
const region = fc.constantFrom('west', 'south');
const fields: fc.Arbitrary<Partial<InstanceSpec>> = fc.record({
  address: fc.constant('10.0.0.1'),
  port: fc.integer({ min: 1, max: 6 }),
  weight: fc.constantFrom(0, 100, 100),
  state: fc.constantFrom('UP', 'UP', 'UP', 'DOWN'),
  tags: fc.constantFrom<Record<string, string>>(
    { version: '1' },
    { version: '2' },
    { role: 'primary' },
  ),
});
const settings = fc.subarray<Record<string, string>>([
  { regions: 'east,west' },
  { regions: 'south,east,west' },
  { regionMinimum: '2' },
  { failOpen: 'on' },
]);
const command: fc.Arbitrary<CommandBody> = fc.oneof(
  settings.map((parts) => setFields(Object.assign({}, ...parts))),
  fc.tuple(fc.constantFrom({}, toSplit(0), toSplit(30)), settings).map(([release, parts]) => ({
    ...set('/services/web'),
    data: toServiceData(release, { fields: Object.assign({}, ...parts) }),
  })),
  name.map((it) => remove(`/services/${it}`)),
  fc
    .tuple(name, fc.constantFrom('drain', 'lift'))
    .map((args) => ({ ...override(...args), force: true as const })),
  region.chain((it) =>
    fc.constantFrom<CommandBody>(addRegion(it), addRegion(it, ['db']), {
      kind: 'removeRegion',
      region: it,
      ...AUTHOR,
    }),
  ),
  fc.constantFrom<CommandBody>(
    drainHost('10.0.0.1'),
    undrainHost('10.0.0.1'),
    remove('/services/web'),
    create('/services/web/a'),
    setQuota('/services', { nodes: 9 }),
    { kind: 'dropSuspects', service: 'db', ...AUTHOR },
  ),
);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: command.map(
      (body): Step =>
        (driver) =>
          driver.apply(body),
    ),
  },
  {
    weight: 5,
    arbitrary: fc
      .tuple(name, fields, fc.constantFrom(undefined, undefined, 'listed', 'unlisted'))
      .map(
        ([it, spec, listing]): Step =>
          (driver) => {
            driver.apply(openBody({ secret: driver.tree.revision }));
            const session = sid(driver.tree.revision);
            driver.apply(
              { ...registration(it, spec, false), takeover: true },
              { session, epoch: 1 },
            );
            if (listing) driver.expire(session, listing);
          },
      ),
  },
  {
    weight: 6,
    arbitrary: fc
      .tuple(
        region,
        fc.array(fields, { maxLength: 3 }),
        fc.nat(4),
        fc.constantFrom('current', 'current', 'stale'),
      )
      .map(
        ([it, specs, removed, state]): Step =>
          (driver) => {
            const written = specs.map((spec, i) => copy(`@${it}:${i}`, spec));
            driver.apply(
              driver.toUpdate(it, {
                written,
                removedIds: [`@${it}:${removed}`],
                state,
                unconfirmedSince: 1,
              }),
            );
          },
      ),
  },
  {
    weight: 1,
    arbitrary: fc.constant<Step>(({ tree, time }) =>
      tree.applyRestore({ revision: rev(tree.revision + 1), term: asTerm(1), time }),
    ),
  },
);

test('any history keeps the invariants, and a member that loads a checkpoint reaches the same state', async () => {
  const steps = fc.array(step, { minLength: 10, maxLength: 40 });
  await fc.assert(
    fc.property(steps, steps, (before, after) => {
      const digests = [false, true].map((loadsCheckpoint) => {
        const driver = RegionDriver.create();
        driver.apply(addRegion('south'));
        for (const run of before) run(driver);
        if (loadsCheckpoint) driver.tree = reload(driver.tree);
        for (const run of after) run(driver);
        return driver.tree.digest();
      });
      expect(digests[1]).toBe(digests[0]);
    }),
    { numRuns: 60 },
  );
});
