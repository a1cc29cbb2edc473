/**
 * Checks that a metrics scrape of a large catalog counts every instance without blocking the
 * member's other work.
 */

import { expect, test, vi } from 'vitest';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import type { CheckStatus } from '../../../../../src/common/model/health-check.js';
import { InstanceCounts } from '../../../../../src/server/member/indexes/instance-counts.js';
import { AppliedEntry } from '../../../../../src/server/member/indexes/service-index.js';
import { INSTANCES_COUNTED_AT_ONCE_MAX } from '../../../../../src/server/member/limits.js';
import { countInstances } from '../../../../../src/server/member/metrics/scrape-snapshot.js';
import { bytes, Driver, register } from '../../../../support/state/driver.js';
import { runSteps } from '../../../../support/time/steps.js';

const OTHER_SERVICE_COUNT = 250;
const LARGE_INSTANCE_COUNT = 2 * INSTANCES_COUNTED_AT_ONCE_MAX + 7;

test('instances are counted by service and state in chunks, with pauses in between', () => {
  const driver = new Driver();
  driver.checksInvariants = false;
  for (let i = 0; i < LARGE_INSTANCE_COUNT; i++)
    driver.apply(register('web', `${i}`, { isStatic: true }));
  for (let i = 0; i < OTHER_SERVICE_COUNT; i++)
    driver.apply(register(`s${i}`, 'a', { isStatic: true }));
  let pauses = 0;
  const pause = () => void pauses++;
  const { instances } = runSteps(
    countInstances(() => driver.tree, new InstanceCounts(driver)),
    pause,
  );
  expect(instances).toHaveLength(1 + OTHER_SERVICE_COUNT);
  expect(instances).toContainEqual({ service: 'web', state: 'UP', count: LARGE_INSTANCE_COUNT });
  expect(pauses).toBeGreaterThanOrEqual(2);
});

test('a large service is counted in steps, and changes between the steps are counted once', () => {
  const driver = new Driver();
  driver.checksInvariants = false;
  const counts = new InstanceCounts(driver);
  const apply = (body: CommandBody) =>
    counts.onApplied(new AppliedEntry(driver.apply(body), driver.time));
  for (let i = 0; i < LARGE_INSTANCE_COUNT; i++)
    apply(register('web', `m${i}`, { isStatic: true }));
  const children = vi.spyOn(driver.tree, 'children');
  let pauses = 0;
  const pause = () => {
    if (pauses++ > 0) return;
    for (const id of ['a', 'z']) apply(register('web', id, { isStatic: true }));
    // The first of these was counted already, and the second was not.
    for (const id of ['m0', 'm99'])
      apply({ kind: 'delete', path: `/services/web/${id}`, version: -1 });
  };
  const { instances } = runSteps(
    countInstances(() => driver.tree, counts),
    pause,
  );
  expect(instances).toEqual([{ service: 'web', state: 'UP', count: LARGE_INSTANCE_COUNT }]);
  const pageSizes = children.mock.results.map(({ value }) => value.nodes.length);
  expect(Math.max(...pageSizes)).toBe(INSTANCES_COUNTED_AT_ONCE_MAX);
});

test('a second scrape reads no instance, and reports the changes since the first', () => {
  const driver = new Driver();
  const counts = new InstanceCounts(driver);
  const scrape = () => runSteps(countInstances(() => driver.tree, counts));
  driver.apply(register('web', 'a', { isStatic: true }));
  scrape();
  counts.onApplied(
    new AppliedEntry(driver.apply(register('web', 'b', { isStatic: true })), driver.time),
  );
  const children = vi.spyOn(driver.tree, 'children');
  expect(scrape().instances).toEqual([{ service: 'web', state: 'UP', count: 2 }]);
  expect(children.mock.calls.map(([path]) => path)).toEqual(['/services']);
});

test('health checks are counted by service and status', () => {
  const driver = new Driver();
  const registerWith = (service: string, id: string, statuses: readonly CheckStatus[]) => {
    const checks = statuses.map((status, i) => ({
      id: `c${i}`,
      status,
      output: '',
      kind: 'ttl' as const,
    }));
    return driver.apply(register(service, id, { isStatic: true, extension: { checks } }));
  };
  registerWith('db', 'a', ['critical']);
  registerWith('web', 'a', ['passing', 'critical']);
  registerWith('web', 'b', ['passing']);
  const counts = new InstanceCounts(driver);
  const { checks } = runSteps(countInstances(() => driver.tree, counts));
  expect(checks).toEqual([
    { service: 'db', status: 'critical', count: 1 },
    { service: 'web', status: 'passing', count: 2 },
    { service: 'web', status: 'critical', count: 1 },
  ]);
  counts.onApplied(new AppliedEntry(registerWith('web', 'c', ['warning']), driver.time));
  const { events } = driver.apply({ kind: 'delete', path: '/services/web/a', version: -1 });
  counts.onApplied(new AppliedEntry({ events }, driver.time));
  expect(counts.getCheckCounts('web')).toEqual({ passing: 1, warning: 1, critical: 0 });
});

test('every service with an expected instance count is reported, even one with no instances', () => {
  const driver = new Driver();
  driver.checksInvariants = false;
  for (let i = 0; i < 300; i++) driver.apply(register(`s${i}`, 'a', { isStatic: true }));
  driver.apply(register('web', 'a', { isStatic: true }));
  for (const [service, expected] of [
    ['web', '10'],
    ['none', '3'],
  ] as const) {
    const data = bytes(JSON.stringify({ fields: { expected } }));
    driver.apply({ kind: 'setSettings', service, data, version: -1, actor: '', reason: '' });
  }
  const { expectations } = runSteps(countInstances(() => driver.tree, new InstanceCounts(driver)));
  expect(expectations).toEqual([
    { service: 'none', expected: 3, up: 0 },
    { service: 'web', expected: 10, up: 1 },
  ]);
  const { services } = driver.tree.services({ limit: 1000 });
  expect(services.filter(({ expected }) => expected > 0)).toEqual([
    { name: 'none', expected: 3 },
    { name: 'web', expected: 10 },
  ]);
});
