import { expect, test } from 'vitest';
import { getKeepPreviousMs } from '../../../../src/common/catalog/previous-list.js';

const [LIVE, RESTORED] = [{}, { reasons: ['restored'] }];

test.each([
  ['the same epoch', 'a.1', [RESTORED], 0, 0],
  ['a recovery', 'a.2.x', [LIVE], 15_000, 45_000],
  ['a restore', 'b.1', [LIVE, RESTORED], 15_000, 45_000],
  ['an old restore', 'a.2.x', [RESTORED], 61_000, 0],
  ['a new, empty cluster', 'b.1', [], 0, 3_000],
  ['another cluster with instances', 'b.1', [LIVE], 0, 0],
])(
  'the time for which a caller keeps its list after %s',
  (_, clusterEpoch, instances, ageMs, ms) => {
    expect(getKeepPreviousMs('a.1', { clusterEpoch, instances } as never, ageMs)).toBe(ms);
  },
);
