/**
 * Runs coverage-guided fuzzing on every parser of untrusted bytes. Options: `--minutes N` (default
 * 2), `--target NAME` for a single target, and `--seed S` (default: derived from the clock). If a
 * target fails, exits with code 1 and prints how to add the input to the corpus.
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { buildPrograms, readNumber, runNode } from './programs.mjs';

function main() {
  const { values } = parseArgs({
    options: { minutes: { type: 'string' }, seed: { type: 'string' }, target: { type: 'string' } },
  });
  const minutes = readNumber(values.minutes ?? '2', 'minutes');
  const seed = readNumber(values.seed ?? String(1 + (Date.now() % 1_000_000)), 'seed');
  const buildDir = buildPrograms('fuzz');
  if (buildDir === undefined) return 1;
  process.stdout.write(`seed ${seed}\n`);
  const target = values.target === undefined ? [] : [values.target];
  const program = join(buildDir, 'test', 'support', 'programs', 'fuzz.js');
  return runNode(['--enable-source-maps', program, String(minutes), String(seed), ...target]);
}

try {
  process.exitCode = main();
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 2;
}
