/**
 * Coverage-guided fuzzing of one target, or of all in round-robin order, until the time is up.
 * Prints one line per round; a finding includes the corpus line that reproduces it. Started by
 * `node test/tools/fuzz.mjs`.
 */

import { Coverage } from '../../fuzz/coverage.js';
import { createRandom } from '../storage/wal-support.js';

const ROUND_MS = 5_000;

const [minutes, seed, targetName] = process.argv.slice(2);
const endMs = performance.now() + Number(minutes) * 60_000;

/** Coverage must start before any target is compiled, so that it sees every block. */
const coverage = new Coverage();
const { fuzz } = await import('../../fuzz/engine.js');
const { TARGETS } = await import('../../fuzz/targets/index.js');

const targets = TARGETS.filter(({ name }) => targetName === undefined || name === targetName);
if (targets.length === 0) {
  process.stderr.write(
    `unknown target ${targetName}; the targets are ${TARGETS.map(({ name }) => name).join(', ')}\n`,
  );
  process.exit(2);
}

const failedTargets = new Set<string>();
const inputsByTarget = new Map<string, number>();
for (let round = 0; performance.now() < endMs; round++) {
  const target = targets[round % targets.length]!;
  if (failedTargets.size === targets.length) break;
  if (failedTargets.has(target.name)) continue;
  const random = createRandom(Number(seed) + round);
  const untilMs = Math.min(endMs, performance.now() + ROUND_MS);
  const inputs = Number.POSITIVE_INFINITY;
  const result = await fuzz(target, { random, inputs, untilMs, coverage });
  inputsByTarget.set(target.name, (inputsByTarget.get(target.name) ?? 0) + result.inputs);
  const targetInputs = inputsByTarget.get(target.name);
  process.stdout.write(
    `${target.name}: ${targetInputs} inputs, ${result.kept} kept, ${coverage.blocks} blocks\n`,
  );
  if (result.finding === undefined) continue;
  failedTargets.add(target.name);
  const { input, error } = result.finding;
  process.stdout.write(`FOUND ${error}\n`);
  process.stdout.write(`corpus: ${target.name} ${Buffer.from(input).toString('hex')} …\n`);
}
const total = [...inputsByTarget.values()].reduce((sum, inputs) => sum + inputs, 0);
process.stdout.write(
  `${targets.length} targets, ${total} inputs, ${coverage.blocks} blocks, ${failedTargets.size} findings\n`,
);
process.exitCode = failedTargets.size === 0 ? 0 : 1;
