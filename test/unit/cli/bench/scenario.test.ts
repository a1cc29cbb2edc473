/**
 * Tests benchmark scenarios: parsing, error messages for invalid input, and the ratio of operations
 * in the mix.
 */
import { describe, expect, test } from 'vitest';
import {
  DEFAULT_SCENARIO,
  OPERATION_NAMES,
  parseScenario,
  pickOperation,
} from '../../../../src/cli/commands/bench/scenario.js';
import { createProgram } from '../../../../src/cli/program.js';

describe('benchmark scenario parsing', () => {
  test('the default scenario matches the example in the help text', async () => {
    let help = '';
    const program = await createProgram(['bench']);
    const bench = program.commands.find((command) => command.name() === 'bench')!;
    bench.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
    const helpExample = /:\n((?: {2}[^\n]*\n)*? {2}services: .*?)\n\n/s.exec(help)![1]!;
    expect(await parseScenario(helpExample.replace(/^ {2}/gm, ''))).toEqual(DEFAULT_SCENARIO);
    expect(await parseScenario('')).toEqual(DEFAULT_SCENARIO);
  });

  test('a partial scenario takes the defaults for omitted fields', async () => {
    const partialScenario = await parseScenario('services: 2\nmix:\n  crash: 1\n');
    expect(partialScenario).toEqual({ ...DEFAULT_SCENARIO, services: 2, mix: { crash: 1 } });
  });

  test.each([
    'service: 2',
    'services: 0',
    'bytes: 1e9',
    'mix: { gett: 1 }',
    'mix: { get: -1 }',
    'mix: { get: many }',
    'mix: { get: 0 }',
    'mix: 5',
    '- 1',
    'services: [',
    'services: *a',
  ])('rejects the invalid scenario %s', async (text) => {
    await expect(parseScenario(text)).rejects.toThrowErrorMatchingSnapshot();
  });
});

test('the benchmark runs each operation in its configured proportion over any range of requests', () => {
  const mix = { get: 3, set: 1, crash: 0.1, boot: 0 };
  for (const startIndex of [0, 12_345, 1e6]) {
    const operations = Array.from({ length: 4_100 }, (_, i) => pickOperation(mix, startIndex + i));
    const counts = OPERATION_NAMES.map(
      (name) => operations.filter((operation) => operation === name).length,
    );
    const expected = {
      get: 3_000,
      set: 1_000,
      list: 0,
      subscribe: 0,
      boot: 0,
      deploy: 0,
      crash: 100,
    };
    OPERATION_NAMES.forEach((name, i) => {
      expect(Math.abs(counts[i]! - expected[name])).toBeLessThanOrEqual(3);
    });
  }
});
