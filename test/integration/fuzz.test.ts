/**
 * Tests that every decoder either accepts or cleanly rejects arbitrary bytes. Each target runs on
 * seeded, reproducible mutations of valid inputs, and on the corpus of inputs that once caused a
 * failure. For longer, coverage-guided fuzzing, run `node test/tools/fuzz.mjs`.
 */
import { describe, expect, it } from 'vitest';
import { readCorpus } from '../fuzz/corpus.js';
import { fuzz, runInput } from '../fuzz/engine.js';
import { TARGETS } from '../fuzz/targets/index.js';
import { createRandom } from '../support/storage/wal-support.js';

const INPUTS = 1_500;
/**
 * Number of inputs for fuzz targets that are slow because they start a whole member for each input.
 */
const SLOW_INPUTS = 100;
const SLOW_TARGETS = new Set(['start', 'apply']);

describe('fuzzing', () => {
  it.each(TARGETS.map((target) => [target.name, target] as const))(
    'fuzz target %s survives mutated inputs',
    async (name, target) => {
      const inputs = SLOW_TARGETS.has(name) ? SLOW_INPUTS : INPUTS;
      const { finding } = await fuzz(target, { random: createRandom(1), inputs });
      const failureReport =
        finding && `${Buffer.from(finding.input).toString('hex')} ${finding.error}`;
      expect(failureReport).toBeUndefined();
    },
  );

  it('no input in the regression corpus makes its fuzz target fail', async () => {
    const corpus = readCorpus();
    for (const { target: name, input, reason } of corpus) {
      const target = TARGETS.find((candidate) => candidate.name === name);
      expect(target && (await runInput(target, input)), `${name}: ${reason}`).toBeUndefined();
      expect(target, `no target ${name}`).toBeDefined();
    }
  });
});
