/** Tests how `npm run test:explore` turns failures into fixed cases. */
import { existsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { listTargets } from '../../../scripts/explore-targets.mjs';
import { parseRegressionSeeds, readRegressionSeeds } from '../../regression-seeds.mjs';

function parseFailures(name: string, output: string[]): string[] {
  const target = listTargets([]).find((candidate) => candidate.name === name)!;
  return target.parseFailures(output.join('\n'), 7).map(({ line }) => line);
}

test('each failing seed of the simulator becomes a regression seed of its scenario', () => {
  const lines = parseFailures('storm', [
    'seed 8 violates an invariant:',
    '  S1: a live session expired',
    '  S2: another violation',
    'seed 11 violates an invariant:',
    '  W1: an event is missing',
  ]);
  expect(lines).toEqual(['storm 8 S1: a live session expired', 'storm 11 W1: an event is missing']);
  expect(parseRegressionSeeds(lines.join('\n'))).toHaveLength(2);
});

test('each failing test file becomes one regression seed', () => {
  const lines = parseFailures('properties', [
    'FAILED test/unit/a.test.ts > first (seed 7): Property failed',
    'FAILED test/unit/a.test.ts > second (seed 7): Property failed',
    'FAILED test/integration/b.test.ts: does not load',
    'FAILED temporary files: a test did not remove rollcall-1',
  ]);
  expect(parseRegressionSeeds(lines.join('\n'))).toEqual([
    { target: 'test/unit/a.test.ts', seed: 7 },
    { target: 'test/integration/b.test.ts', seed: 7 },
  ]);
});

test('a finding of the fuzzer becomes a line of its corpus', () => {
  const output = ['FOUND RangeError: offset', '    at decode', 'corpus: dns 00ff …'];
  expect(parseFailures('fuzz', output)).toEqual(['dns 00ff RangeError: offset']);
});

test.each(['7 a cause', 'strom 7 a cause', 'storm 7', 'test/e2e/core/a.test.ts 7 a cause'])(
  'the regression seed "%s", which no tier would run, is rejected',
  (line) => expect(() => parseRegressionSeeds(line)).toThrow(line),
);

test('the test file of every regression seed exists', () => {
  const files = readRegressionSeeds().filter(({ target }) => target.endsWith('.test.ts'));
  expect(files.filter(({ target }) => !existsSync(target))).toEqual([]);
});
