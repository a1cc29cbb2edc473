/** Tests the heap growth policy of a member process. */
import { expect, test } from 'vitest';
import { computeHeapGrowthPercent } from '../../../../src/cli/member/process-tuning.js';

test.each([
  [10, 200],
  [36, 100],
  [60, 60],
  [500, 50],
])(
  'a live heap of %i MiB may grow by %i percent until the next full collection',
  (mib, percent) => {
    expect(computeHeapGrowthPercent(mib * 1024 * 1024)).toBe(percent);
  },
);
