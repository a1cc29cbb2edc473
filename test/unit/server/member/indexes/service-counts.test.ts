/**
 * Tests the per-service instance counts, which let a service list report instance states and the
 * time of their last change without a query per service.
 */

import { expect, it } from 'vitest';
import { encodeInstance } from '../../../../../src/common/codec/instance.js';
import { InstanceCounts } from '../../../../../src/server/member/indexes/instance-counts.js';
import { AppliedEntry } from '../../../../../src/server/member/indexes/service-index.js';
import { Tree } from '../../../../../src/server/state/state-machine.js';
import { spec } from '../../../../support/builders/instance.js';
import { toServiceData } from '../../../../support/builders/release.js';
import { Driver, register, set } from '../../../../support/state/driver.js';

const ZERO_COUNTS = { up: 0, starting: 0, draining: 0, down: 0, suspect: 0 };

function setUp() {
  const driver = new Driver();
  const counts = new InstanceCounts(driver);
  const apply = (body: Parameters<Driver['apply']>[0]) => {
    const result = driver.apply(body);
    counts.onApplied(new AppliedEntry(result, driver.time));
    return result;
  };
  return { driver, counts, apply };
}

it("a service's instance counts track every change, and their last-changed timestamp moves only when a count changes", () => {
  const { driver, counts, apply } = setUp();
  apply(register('web', 'a', { isStatic: true }));
  const first = counts.getCounts('web');
  expect(first).toMatchObject({ ...ZERO_COUNTS, up: 1, since: driver.time });
  apply(register('web', 'b', { isStatic: true }));
  expect(counts.getCounts('web')).toMatchObject({ ...ZERO_COUNTS, up: 2 });
  const draining = encodeInstance(spec({ id: 'b', state: 'DRAINING' }));
  apply({ ...register('web', 'b', { isStatic: true, takeover: true }), data: draining });
  const { since } = counts.getCounts('web');
  expect(counts.getCounts('web')).toMatchObject({ ...ZERO_COUNTS, up: 1, draining: 1 });
  const heavier = encodeInstance(spec({ id: 'b', state: 'DRAINING', weight: 7 }));
  apply({ ...register('web', 'b', { isStatic: true, takeover: true }), data: heavier });
  expect(counts.getCounts('web').since).toBe(since);
  apply({
    kind: 'deregister',
    service: 'web',
    id: 'b',
    incarnation: 0 as never,
    actor: 'ann',
    reason: '',
  });
  expect(counts.getCounts('web')).toMatchObject({ ...ZERO_COUNTS, up: 1, since: driver.time });
});

it('an instance drained by an operator override is counted as draining', () => {
  const { counts, apply } = setUp();
  apply(register('web', 'a', { isStatic: true }));
  expect(counts.getCounts('web').up).toBe(1);
  const override = {
    service: 'web',
    id: 'a',
    action: 'drain',
    actor: 'ann',
    reason: '',
    until: 0,
  } as const;
  apply({ kind: 'setOverride', force: true, ...override });
  expect(counts.getCounts('web')).toMatchObject({ ...ZERO_COUNTS, draining: 1 });
});

it("the last-changed time of an empty service's counts is when its last instance was deregistered", () => {
  const { driver, counts, apply } = setUp();
  apply(register('web', 'a', { isStatic: true }));
  apply({
    kind: 'deregister',
    service: 'web',
    id: 'a',
    incarnation: 0 as never,
    actor: 'ann',
    reason: '',
  });
  const leftAt = driver.time;
  apply(register('other', 'a', { isStatic: true }));
  expect(counts.getCounts('web')).toMatchObject({ ...ZERO_COUNTS, since: leftAt });
  expect(counts.getCounts('never')).toMatchObject({ ...ZERO_COUNTS, since: 0 });
});

it("changing a service's expected instance count updates the last-changed time of its counts", () => {
  const { driver, counts, apply } = setUp();
  apply(register('web', 'a', { isStatic: true }));
  const { since } = counts.getCounts('web');
  const setFields = (fields: Record<string, string>) =>
    apply({ ...set('/services/web'), data: toServiceData({}, { fields }) });
  setFields({ 'x-team': 'blue' });
  expect(counts.getCounts('web').since).toBe(since);
  setFields({ expected: '3' });
  expect(counts.getCounts('web').since).toBe(driver.time);
  expect(driver.time).toBeGreaterThan(since);
  // A new `InstanceCounts`, which did not see the changes happen, must report the same last-changed
  // time.
  expect(new InstanceCounts(driver).getCounts('web').since).toBe(driver.time);
});

it('cached instance counts are discarded when the state is replaced', () => {
  const { driver, counts, apply } = setUp();
  apply(register('web', 'a', { isStatic: true }));
  counts.getCounts('web');
  driver.tree = new Tree();
  counts.reset();
  expect(counts.getCounts('web').up).toBe(0);
});

it('a member that counts a service late dates its outage from the failed check, not from a later write', () => {
  const driver = new Driver();
  const checks = [{ id: 'c', kind: 'custom', status: 'critical', output: '' }] as const;
  driver.apply(register('web', 'a', { isStatic: true, extension: { checks } }));
  const failureTime = driver.time;
  driver.apply({ ...set('/services/web/a'), data: encodeInstance(spec({ id: 'a', weight: 7 })) });
  expect(new InstanceCounts(driver).getCounts('web', 'none_up').since).toBe(failureTime);
});
