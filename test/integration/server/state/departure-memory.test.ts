/** Tests that evicted departures do not stay in memory. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { DEPARTURES_MAX } from '../../../../src/server/state/limits.js';
import type { TreeState } from '../../../../src/server/state/state-tables.js';
import { collectGarbage } from '../../../support/runner/garbage-collection.js';
import { Driver, register, remove } from '../../../support/state/driver.js';

test('evicted departures are freed long before the table has turned over', async () => {
  const driver = new Driver();
  driver.apply(register('web', 'a', { isStatic: true }));
  driver.apply(remove('/services/web/a'));
  const { departures, tracker } = (driver.tree as unknown as { state: TreeState }).state;
  const template = departures.listForService('web')[0]!;
  const added = Array.from({ length: 1.5 * DEPARTURES_MAX }, (_, i) => {
    const details = { ...template, service: `s${i}` };
    departures.add(details, template);
    tracker.flush();
    return new WeakRef(details);
  });
  for (const rows = driver.tree.takeDirty(); rows.next(1_000););
  driver.tree.takeDirty();
  await setImmediate();
  collectGarbage();
  expect(added.filter((ref) => ref.deref()).length).toBeLessThan(1.1 * departures.size);
});
