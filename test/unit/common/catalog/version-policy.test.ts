/** Tests which versions receive traffic, in routing, suspect selection and region selection alike. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { listServedSuspects } from '../../../../src/common/catalog/fallback.js';
import { selectRegion } from '../../../../src/common/catalog/region-selection.js';
import { rollBack } from '../../../../src/common/catalog/rollout.js';
import { route } from '../../../../src/common/catalog/routing.js';
import { parseVersionTag } from '../../../../src/common/catalog/traffic-split.js';
import { withApproved } from '../../../../src/common/catalog/version-policy.js';
import type { VersionPolicy } from '../../../../src/common/model/split.js';
import { instance } from '../../../support/builders/instance.js';
import { INITIAL_ROLLOUT } from '../../../support/builders/rollouts.js';

/** A split from version 7 to version 8. */
const splitAt = (weight: number) => ({ ...INITIAL_ROLLOUT.split, weight });

function anyInstances(...versions: string[]) {
  const fields = fc.record({
    tags: fc.record({ version: fc.constantFrom(...versions) }),
    weight: fc.constantFrom(0, 100),
  });
  return fc.array(fields).map((rows) => rows.map((row, i) => instance({ ...row, id: `i${i}` })));
}

test.each([
  [0, '8'],
  [100, '7'],
])(
  'a split at %i has no effect on versions %s and 9 without the other version',
  async (weight, loser) => {
    const any = anyInstances(loser, '9');
    const property = fc.property(
      any,
      any,
      fc.constantFrom(0, 50),
      (healthy, timedOut, minimumHealthy) => {
        const suspects = timedOut.map((it) => ({
          ...it,
          reasons: ['session_timeout' as const],
          timedOutAt: 0,
        }));
        const decide = (versions: VersionPolicy | undefined) => [
          route(healthy, versions).endpoints,
          listServedSuspects(healthy, suspects, { versions, minimumHealthy, failOpen: false }),
          selectRegion(healthy, { local: 'east', regions: ['west'], minimum: 1, versions }),
        ];
        expect(decide({ split: splitAt(weight) })).toEqual(decide(undefined));
      },
    );
    await fc.assert(property);
  },
);

test('a policy selects at least one available instance, whatever their order', async () => {
  const anyPolicy = fc.record({
    split: fc.constantFrom(undefined, ...[0, 5, 100].map(splitAt)),
    approved: fc.constantFrom(
      undefined,
      ...['6', '7', '8'].map((value) => ({ tag: 'version', value })),
    ),
  });
  const property = fc.property(
    anyInstances('7', '8', '9', '10'),
    anyPolicy,
    (instances, policy) => {
      const { endpoints } = route(instances, policy);
      expect(endpoints.length > 0).toBe(instances.length > 0);
      expect(route(instances.toReversed(), policy).endpoints).toEqual(endpoints.toReversed());
    },
  );
  await fc.assert(property);
});

test('a canary keeps its share beside a third version while the old one has weight 0', () => {
  const instances = ['7', '8', '9'].map((id, weight) =>
    instance({ id, weight, tags: { version: id } }),
  );
  expect(route(instances, { split: splitAt(1) }).sides).toMatchObject({
    old: [{ id: '9' }],
    new: [{ id: '8' }],
  });
});

test('an approval ends a manual split only if that idles the version', () => {
  const approve = (version: string) =>
    withApproved({ split: splitAt(0) }, parseVersionTag(version)).split?.weight;
  expect(['version=7', 'version=8', 'version=9'].map(approve)).toEqual([0, undefined, 0]);
});

test('`undo` leaves no split once a later version has been approved', () => {
  const release = { approved: parseVersionTag('version=9') };
  const promoted = { ...INITIAL_ROLLOUT, split: splitAt(100), state: 'done' } as const;
  expect(rollBack(release, promoted, { reason: '', now: 0 }).split).toBeUndefined();
});

test('unapproved versions do not prevent a failover', () => {
  const local = ['8', '9'].map((version) => instance({ id: version, tags: { version } }));
  const instances = [...local, instance({ region: 'west' })];
  const select = (value: string) => {
    const versions = { approved: { tag: 'version', value } };
    return selectRegion(instances, { local: 'east', regions: ['west'], minimum: 1, versions });
  };
  expect([select('7').region, select('8').region]).toEqual(['west', 'east']);
});
