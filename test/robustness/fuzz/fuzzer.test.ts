/**
 * Tests that the fuzzer finds a known bug, using a target that only coverage guidance can get
 * through.
 */
import { expect, it } from 'vitest';
import { Coverage } from '../../fuzz/coverage.js';
import { fuzz } from '../../fuzz/engine.js';
import { LOCKED } from '../../fuzz/locked.js';
import { createRandom } from '../../support/storage/wal-support.js';

const INPUTS = 400_000;

it('the fuzzer finds a bug by following coverage and minimizes the failing input', async () => {
  const coverage = new Coverage((url) => url.includes('locked'));
  const options = { random: createRandom(3), inputs: INPUTS };
  const { finding, kept } = await fuzz(LOCKED, { ...options, coverage });
  coverage.close();
  expect(finding?.error).toContain('opened');
  expect([...finding!.input]).toEqual([0x72, 0x6f, 0x6c, 0x21]);
  expect(kept).toBeGreaterThan(0);
});

it('without coverage guidance, the fuzzer misses a planted bug that needs one exact four-byte input', async () => {
  const { finding } = await fuzz(LOCKED, { random: createRandom(3), inputs: INPUTS });
  expect(finding).toBeUndefined();
});
