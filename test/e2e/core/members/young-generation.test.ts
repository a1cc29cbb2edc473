/** Tests the limit on V8's young generation, which relies on a V8 flag, in a process of its own. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { SEMI_SPACE_BYTES_MAX } from '../../../../src/cli/member/process-tuning.js';

const MODULE_URL = new URL('../../../../dist/cli/member/process-tuning.js', import.meta.url);

const EXCESS_BYTES = 3 * SEMI_SPACE_BYTES_MAX;

/**
 * Returns the largest size of the young generation in a process whose objects all survive. It stops
 * at an excess, which V8 reaches after a number of rounds that depends on the timing.
 */
async function measurePeak(isLimited: boolean, roundsMax: number) {
  const program = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { limitYoungGeneration } from ${JSON.stringify(MODULE_URL)};
    if (${isLimited}) limitYoungGeneration(0);
    globalThis.retained = [];
    let peakBytes = 0;
    let rounds = 0;
    for (; rounds < ${roundsMax} && peakBytes <= ${EXCESS_BYTES}; rounds++) {
      retained.push(Array.from({ length: 5000 }, (_, i) => ({ i })));
      await new Promise(setImmediate);
      const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
      peakBytes = Math.max(peakBytes, space.space_size);
    }
    process.stdout.write(JSON.stringify({ peakBytes, rounds }));`;
  const args = ['--input-type=module', '--eval', program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  expect(stderr).toBe('');
  return JSON.parse(stdout);
}

test('the young generation grows up to its limit, and no further', async () => {
  const control = await measurePeak(false, 4_000);
  expect(control.peakBytes).toBeGreaterThan(EXCESS_BYTES);
  const { peakBytes } = await measurePeak(true, Math.max(400, control.rounds));
  expect(peakBytes).toBeGreaterThan(SEMI_SPACE_BYTES_MAX);
  // Node.js 24 keeps some pages in addition to the two semi-spaces.
  expect(peakBytes).toBeLessThan(EXCESS_BYTES);
});
