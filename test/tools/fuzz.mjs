/**
 * Fuzzes every reader of bytes that nobody vouches for, guided by coverage: `--minutes N` (2), `--target NAME` for
 * one alone, `--seed S` (from the clock). Ends with 1 when one was broken, and says how to keep the input.
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { buildPrograms, readNumber, runNode } from './programs.mjs';

function main() {
  const text = { type: 'string' };
  const { values } = parseArgs({ options: { minutes: text, seed: text, target: text } });
  const minutes = readNumber(values.minutes ?? '2', 'minutes');
  const seed = readNumber(values.seed ?? String(1 + (Date.now() % 1_000_000)), 'seed');
  const built = buildPrograms('fuzz');
  if (built === undefined) return 1;
  process.stdout.write(`seed ${seed}\n`);
  const target = values.target === undefined ? [] : [values.target];
  const program = join(built, 'test', 'support', 'programs', 'fuzz.js');
  return runNode(['--enable-source-maps', program, String(minutes), String(seed), ...target]);
}

try {
  process.exitCode = main();
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 2;
}
