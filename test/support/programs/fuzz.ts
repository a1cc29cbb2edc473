/**
 * Coverage-guided fuzzing of one target, or of all in round-robin order, until the time is up.
 * Prints one line per round; a finding includes the corpus line that reproduces it. Started by
 * `node test/tools/fuzz.mjs`.
 */

import { Coverage } from '../../fuzz/coverage.js';
import { createRandom } from '../storage/wal-support.js';

const TURN_MS = 5_000;

const [minutes, seed, only] = process.argv.slice(2);
const endMs = performance.now() + Number(minutes) * 60_000;

/** Coverage must start before any target is compiled, so that it sees every block. */
const coverage = new Coverage();
const { fuzz } = await import('../../fuzz/engine.js');
const { TARGETS } = await import('../../fuzz/targets/index.js');

const targets = TARGETS.filter(({ name }) => only === undefined || name === only);
if (targets.length === 0) {
  process.stderr.write(
    `unknown target ${only}; the targets are ${TARGETS.map(({ name }) => name).join(', ')}\n`,
  );
  process.exit(2);
}

const found = new Set<string>();
const inputsOf = new Map<string, number>();
for (let turn = 0; performance.now() < endMs; turn++) {
  const target = targets[turn % targets.length]!;
  if (found.size === targets.length) break;
  if (found.has(target.name)) continue;
  const random = createRandom(Number(seed) + turn);
  const untilMs = Math.min(endMs, performance.now() + TURN_MS);
  const inputs = Number.POSITIVE_INFINITY;
  const result = await fuzz(target, { random, inputs, untilMs, coverage });
  inputsOf.set(target.name, (inputsOf.get(target.name) ?? 0) + result.inputs);
  const all = inputsOf.get(target.name);
  process.stdout.write(
    `${target.name}: ${all} inputs, ${result.kept} kept, ${coverage.blocks} blocks\n`,
  );
  if (result.finding === undefined) continue;
  found.add(target.name);
  const { input, error } = result.finding;
  process.stdout.write(`FOUND ${error}\n`);
  process.stdout.write(`corpus: ${target.name} ${Buffer.from(input).toString('hex')} …\n`);
}
const total = [...inputsOf.values()].reduce((sum, inputs) => sum + inputs, 0);
process.stdout.write(
  `${targets.length} targets, ${total} inputs, ${coverage.blocks} blocks, ${found.size} findings\n`,
);
process.exitCode = found.size === 0 ? 0 : 1;
