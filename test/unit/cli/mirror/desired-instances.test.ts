/**
 * Tests how a mirror handles removals. An instance that leaves the source registry is deregistered
 * at once, unless the registry itself appears to have lost track of its instances.
 */
import { expect, test } from 'vitest';
import { DesiredInstances } from '../../../../src/cli/commands/mirror/desired-instances.js';
import { applySpecDefaults } from '../../../../src/common/catalog/registration-spec.js';
import { MIRROR_MASS_LOSS_GRACE_MS } from '../../../../src/common/model/client-limits.js';

const spec = applySpecDefaults({ service: 'web', id: 'one', address: '10.0.0.1', port: 80 });
const NO_GRACE = { isFirst: false, graceMs: 0 };
/** Each instance is the only one of its service. */
const specsWithIds = (...ids: readonly (string | number)[]) =>
  new Map(ids.map((id) => [`${id}`, { ...spec, service: `service-${id}` }]));
const numberedSpecs = (count: number) =>
  specsWithIds(...Array.from({ length: count }, (_, i) => i));
const listIds = (expected: DesiredInstances): string => [...expected.specs.keys()].join();

function applyList(
  expected: DesiredInstances,
  ...[specs, context]: Parameters<DesiredInstances['replace']>
): void {
  expected.replace(specs, context);
  expected.expireMissing(context.nowMs);
}

test('instances that leave the source registry one at a time are removed immediately', () => {
  const expected = new DesiredInstances(specsWithIds('a', 'b'));
  applyList(expected, specsWithIds('a'), { ...NO_GRACE, nowMs: 0 });
  expect(listIds(expected)).toBe('a');
  applyList(expected, specsWithIds(), { ...NO_GRACE, nowMs: 0 });
  expect(listIds(expected)).toBe('');
  expect(expected.expireMissing(0)).toBe(Number.POSITIVE_INFINITY);
});

test('instances that are missing after a reconnect to the source registry get time to reappear', () => {
  const expected = new DesiredInstances(specsWithIds('a', 'b', 'c'));
  applyList(expected, specsWithIds('a'), { ...NO_GRACE, isFirst: true, nowMs: 1_000 });
  expect([listIds(expected), expected.retained]).toEqual(['a,b,c', 2]);
  // A later instance list from the source neither extends nor ends the grace period of instances
  // that are still missing.
  applyList(expected, specsWithIds('a', 'c'), { ...NO_GRACE, nowMs: 2_000 });
  expect([listIds(expected), expected.expireMissing(2_000)]).toEqual([
    'a,c,b',
    MIRROR_MASS_LOSS_GRACE_MS - 1_000,
  ]);
  expect(expected.expireMissing(1_000 + MIRROR_MASS_LOSS_GRACE_MS)).toBe(Number.POSITIVE_INFINITY);
  expect(listIds(expected)).toBe('a,c');
});

test('a mirror waits before removing instances when most vanish from the source registry together, but removes a few immediately', () => {
  const expected = new DesiredInstances(numberedSpecs(100));
  applyList(expected, numberedSpecs(75), { ...NO_GRACE, nowMs: 0 });
  expect(expected.specs.size).toBe(75);
  applyList(expected, numberedSpecs(10), { ...NO_GRACE, nowMs: 0 });
  expect([expected.specs.size, expected.retained]).toEqual([75, 65]);
  expected.expireMissing(MIRROR_MASS_LOSS_GRACE_MS);
  expect(expected.specs.size).toBe(10);
});

test('a mirrored instance that reappears within the grace period is never removed', () => {
  const expected = new DesiredInstances(specsWithIds('a', 'b'));
  const options = { isFirst: false, graceMs: 2_000 };
  applyList(expected, specsWithIds('a'), { ...options, nowMs: 0 });
  expect([listIds(expected), expected.expireMissing(500), expected.retained]).toEqual([
    'a,b',
    1_500,
    0,
  ]);
  applyList(expected, specsWithIds('a', 'b'), { ...options, nowMs: 1_000 });
  expect(expected.expireMissing(9_000)).toBe(Number.POSITIVE_INFINITY);
  applyList(expected, specsWithIds('a'), { ...options, nowMs: 10_000 });
  expected.expireMissing(12_000);
  expect(listIds(expected)).toBe('a');
});

test.each([
  ['a reconnect', { isFirst: true, graceMs: 0 }],
  ['a mass loss', NO_GRACE],
  ["the source's grace period", { isFirst: false, graceMs: 2_000 }],
])('%s keeps a missing instance only while no other of its service is UP', (_, context) => {
  const replicas = Array.from({ length: 30 }, (_, i) => [`${i}`, spec] as const);
  const expected = new DesiredInstances(new Map(replicas));
  applyList(expected, new Map([['0', { ...spec, state: 'DOWN' }]]), { ...context, nowMs: 0 });
  expect(expected.specs.size).toBe(30);
  applyList(expected, new Map([['0', spec]]), { ...context, nowMs: 1 });
  expect(listIds(expected)).toBe('0');
});
