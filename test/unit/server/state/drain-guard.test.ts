/** Tests the guard against draining the last capacity of a service, and its dry run. */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { alwaysReceivesTraffic, route } from '../../../../src/common/catalog/routing.js';
import {
  FIRST_VERSION,
  MAX_SUPPORTED_VERSION,
} from '../../../../src/common/model/cluster-version.js';
import { NO_INDEX } from '../../../../src/common/model/id-types.js';
import type { InstanceSpec } from '../../../../src/common/model/instance.js';
import { toDryRunSender } from '../../../../src/server/member/queries/managed-queries.js';
import { setRelease } from '../../../support/builders/release.js';
import { drainHost, HostDriver, override, registration } from '../../../support/state/hosts.js';

const NEW = { tags: { version: 'new' } };
const PRIMARY = { tags: { role: 'primary' } };
const toSplit = (weight: number) => ({
  tag: 'version',
  value: 'new',
  oldValues: [''],
  weight,
  seed: 's',
});
const SENDER = toDryRunSender({ kind: 'drainHost' }, { identities: [], root: '/' });

type Fields = Partial<InstanceSpec> & { readonly isSuspect?: true };

/** Registers web/a on the host "a", and web/b on the host "b". */
function setUp(a: Fields, b: Fields, split?: number, version = MAX_SUPPORTED_VERSION): HostDriver {
  const driver = new HostDriver();
  driver.run({ kind: 'raiseVersion', version });
  if (split !== undefined) driver.run(setRelease(driver.tree, { split: toSplit(split) }));
  for (const [host, { isSuspect, ...spec }] of Object.entries({ a, b })) {
    const session = driver.openAs();
    driver.run(registration(`web/${host}`, { ...spec, host }, false), undefined, { session });
    if (isSuspect) driver.expire(session, 'listed');
  }
  return driver;
}

it.each<[string, RegExp, Fields, Fields, number?]>([
  ['another instance is UP', /^$/, {}, {}],
  ['it is the primary', /no primary/, PRIMARY, {}],
  ['it is the primary and DOWN', /^$/, { ...PRIMARY, state: 'DOWN' }, {}],
  ['the other is the primary', /^$/, {}, PRIMARY],
  ['the other is DOWN', /no instance of web/, {}, { state: 'DOWN' }],
  ['both are DOWN', /^$/, { state: 'DOWN' }, { state: 'DOWN' }],
  ['the other is a suspect', /only suspects/, {}, { isSuspect: true }],
  ['both are suspects', /^$/, { isSuspect: true }, { isSuspect: true }],
  ['it is the last suspect', /no instance of web/, { isSuspect: true }, { state: 'DOWN' }],
  ['the other has weight 0', /weight 0/, {}, { weight: 0 }],
  ['both have weight 0', /^$/, { weight: 0 }, { weight: 0 }],
  ['the other is the idle version', /idle version/, {}, NEW, 0],
  ['it is the idle version', /^$/, {}, NEW, 100],
  ['the other is a canary', /left with version=new, whose share is only 5 %/, {}, NEW, 5],
  ['it is the canary', /^$/, NEW, {}, 5],
  ['both are canaries', /^$/, NEW, NEW, 5],
  ['it is DOWN, and the other is a canary', /^$/, { state: 'DOWN' }, NEW, 5],
  ['it is a suspect, and the other is a canary', /^$/, { isSuspect: true }, NEW, 5],
  ['the other has a third version', /^$/, {}, { tags: { version: 'third' } }, 5],
])('a drain and its dry run agree on whether it needs force if %s', (_, warning, a, b, split) => {
  const cases = [
    [override('web/a', 'drain'), { host: '', service: 'web', ids: ['a'] }],
    [drainHost('a', { force: false }), { host: 'a', service: '', ids: [] }],
  ] as const;
  for (const [body, target] of cases) {
    const driver = setUp(a, b, split);
    expect(driver.tree.previewDrain(target, SENDER)).toMatchObject({
      impacts: [{ service: 'web', warning: expect.stringMatching(warning) }],
    });
    expect(driver.run(body)).toBe(warning.test('') ? 'done' : 'CONFIRMATION_REQUIRED');
    expect(driver.instance('web/a').overridden).toBe(warning.test(''));
    expect(driver.run({ ...body, force: true })).toBe('done');
  }
});

it('beside a canary, only the drain of the last old instance with traffic is rejected', () => {
  const driver = setUp({}, NEW, 1);
  for (const [id, weight] of Object.entries({ c: 100, spare: 0 }))
    driver.run(registration(`web/${id}`, { host: id, weight }, false), undefined, {
      session: driver.openAs(),
    });
  const results = ['a', 'c', 'spare'].map((id) => driver.run(override(`web/${id}`, 'drain')));
  expect(results).toEqual(['done', 'CONFIRMATION_REQUIRED', 'done']);
});

it('a canary counts as capacity until the cluster is upgraded, as on members of the first release', () => {
  expect(setUp({}, NEW, 5, FIRST_VERSION).run(override('web/a', 'drain'))).toBe('done');
});

it('of two drains that together would empty a service, the second is rejected', () => {
  const bodies = (id: string) => [override(`web/${id}`, 'drain'), drainHost(id, { force: false })];
  for (const first of bodies('a'))
    for (const second of bodies('b')) {
      const driver = setUp({}, {});
      expect([driver.run(first), driver.run(second)]).toEqual(['done', 'CONFIRMATION_REQUIRED']);
      expect(driver.run(first)).toBe('done');
    }
});

it('routing selects every instance for which the guard stops reading the others', async () => {
  const anyInstance = fc
    .record({
      state: fc.constantFrom('UP', 'DOWN' as const),
      port: fc.constantFrom(0, 80),
      weight: fc.constantFrom(0, 1),
      tags: fc.constantFrom({}, NEW.tags),
      loss: fc.constantFrom(
        {},
        { suspect: true } as const,
        { suspect: true, reasons: ['restored'] } as const,
      ),
    })
    .map(({ loss, ...fields }) => ({
      id: 'a',
      createRevision: NO_INDEX,
      incarnation: NO_INDEX,
      ...fields,
      ...loss,
    }));
  const anySplit = fc.constantFrom(undefined, ...[0, 5, 100].map(toSplit));
  const property = fc.property(fc.array(anyInstance), anySplit, (instances, split) => {
    const { endpoints } = route(instances, { split });
    return instances.every((it) => !alwaysReceivesTraffic(it, { split }) || endpoints.includes(it));
  });
  await fc.assert(property);
});

it.each<[string, number, Fields, number?]>([
  ['has traffic', 0, {}],
  ['is a canary', 0, NEW, 5],
  ['has weight 0', 1, { weight: 0 }],
  ['is the idle version', 1, NEW, 0],
])('if a remaining instance %s, the dry run counts %i without traffic', (_, count, b, split) => {
  const driver = setUp({}, b, split);
  driver.run(registration('web/c', { host: 'c' }, false), undefined, { session: driver.openAs() });
  for (const target of [
    { host: '', service: 'web', ids: ['a'] },
    { host: 'a', service: '', ids: [] },
  ])
    expect(driver.tree.previewDrain(target, SENDER)).toMatchObject({
      impacts: [{ up: 3, remaining: 2, withoutTraffic: count }],
    });
});
