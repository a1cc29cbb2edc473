/**
 * Goal: no bytes, whoever wrote them, make a reader do anything but read or refuse. Method: seeded mutations of
 * valid inputs for each target, the same in every run; what once broke one, for ever; `node test/tools/fuzz.mjs` goes on,
 * guided by coverage, for as long as it is given.
 */
import { describe, expect, it } from 'vitest';
import { readCorpus } from '../fuzz/corpus.js';
import { failureOf, fuzz } from '../fuzz/engine.js';
import { TARGETS } from '../fuzz/targets/index.js';
import { createRandom } from '../support/storage/wal-support.js';

const INPUTS = 1_500;
/** Targets that start a whole member for each input. */
const SLOW_INPUTS = 100;
const SLOW = new Set(['start', 'apply']);

describe('no bytes do harm', () => {
  it.each(TARGETS.map((target) => [target.name, target] as const))(
    'to %s',
    async (name, target) => {
      const inputs = SLOW.has(name) ? SLOW_INPUTS : INPUTS;
      const { finding } = await fuzz(target, { random: createRandom(1), inputs });
      const found = finding && `${Buffer.from(finding.input).toString('hex')} ${finding.error}`;
      expect(found).toBeUndefined();
    },
  );

  it('that did once', async () => {
    const corpus = readCorpus();
    for (const { target: name, input, reason } of corpus) {
      const target = TARGETS.find((one) => one.name === name);
      expect(target && (await failureOf(target, input)), `${name}: ${reason}`).toBeUndefined();
      expect(target, `no target ${name}`).toBeDefined();
    }
  });
});
