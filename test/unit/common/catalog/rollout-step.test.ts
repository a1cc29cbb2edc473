/** Tests the capacity that a rollout's next step needs. */

import { expect, test } from 'vitest';
import {
  calls,
  decide,
  INITIAL_ROLLOUT,
  toSplitReports,
} from '../../../support/builders/rollouts.js';

test('the old servers that stop during an evacuation are not a scale-in', () => {
  const reports = toSplitReports([{ old: calls(10_000), new: calls(10_000) }]);
  const rollout = { ...INITIAL_ROLLOUT, split: { ...INITIAL_ROLLOUT.split, weight: 25 } };
  const one = { total: 1, serving: 1, unhealthy: 0 };
  const next = (isStandby: boolean) =>
    decide(rollout, { reports, instances: { old: one, new: { ...one, isStandby } } });
  expect(next(false).split.weight).toBe(100);
  expect(next(true)).toMatchObject({ split: { weight: 25 }, wait: { cause: 'capacity' } });
});

test('an outage of both versions causes no rollback, however few calls a caller has sent to the old one', () => {
  const failed = (count: number) => calls(count, { failures: count });
  const busy = { old: failed(189), new: failed(11) };
  for (const oldCount of [1, 2, 4, 5, 50])
    for (const quietCallers of [1, 2, 20]) {
      const quiet = Array(quietCallers).fill({ old: failed(oldCount), new: failed(8) });
      const next = decide(INITIAL_ROLLOUT, { reports: toSplitReports([busy, ...quiet]) });
      expect(next.state, `${quietCallers} callers with ${oldCount} calls`).toBe('running');
    }
});
