/** Tests the limit on V8's young generation, which relies on a V8 flag, in a process of its own. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { SEMI_SPACE_BYTES_MAX } from '../../../../src/cli/member/process-tuning.js';

const MODULE_URL = new URL('../../../../dist/cli/member/process-tuning.js', import.meta.url);

/** Returns the largest size of the young generation in a process whose objects all survive. */
async function measurePeakBytes(isLimited: boolean): Promise<number> {
  const program = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { limitYoungGeneration } from ${JSON.stringify(MODULE_URL)};
    if (${isLimited}) limitYoungGeneration(0);
    globalThis.retained = [];
    let peakBytes = 0;
    for (let round = 0; round < 400; round++) {
      retained.push(Array.from({ length: 5000 }, (_, i) => ({ i })));
      await new Promise(setImmediate);
      const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
      peakBytes = Math.max(peakBytes, space.space_size);
    }
    process.stdout.write(String(peakBytes));`;
  const args = ['--input-type=module', '--eval', program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  expect(stderr).toBe('');
  return Number(stdout);
}

test('the young generation grows up to its limit, and no further', async () => {
  expect(await measurePeakBytes(false)).toBeGreaterThan(3 * SEMI_SPACE_BYTES_MAX);
  const peakBytes = await measurePeakBytes(true);
  expect(peakBytes).toBeGreaterThan(SEMI_SPACE_BYTES_MAX);
  // Node.js 24 keeps some pages in addition to the two semi-spaces.
  expect(peakBytes).toBeLessThan(3 * SEMI_SPACE_BYTES_MAX);
});
