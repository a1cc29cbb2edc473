/**
 * Model checker entry point. Exhaustively searches small configurations ("worlds") of the Raft
 * core, with access to its private fields. Prints a summary for each world and the shortest trace
 * to any violation. Started by `node test/tools/model-check.mjs`, and by tests, which read the
 * results as JSON lines.
 */
import { WORLDS } from '../raft/worlds/published.js';
import { type SearchResult, StateSpaceSearch } from '../raft/worlds/search.js';
import { type Bounds, describeBounds } from '../raft/worlds/world.js';

interface CheckOptions {
  /** Name of the world to check. If omitted, all published worlds are checked. */
  readonly world?: string;
  readonly json?: boolean;
}

/** Maximum number of states to explore. Each takes about 60 bytes, including the hash tables. */
const STATES_MAX = 40_000_000;

function search(bounds: Bounds, isQuiet: boolean): SearchResult & { readonly seconds: number } {
  const startedAtMs = performance.now();
  const seconds = () => (performance.now() - startedAtMs) / 1_000;
  const progress = (states: number, depth: number) => {
    if (isQuiet) return;
    process.stderr.write(`  ${states} states, depth ${depth}, ${seconds().toFixed(0)} s\n`);
  };
  const findings = new StateSpaceSearch(bounds, { statesMax: STATES_MAX, progress }).run();
  return { ...findings, seconds: seconds() };
}

function printResult(bounds: Bounds, result: ReturnType<typeof search>): void {
  const { states, transitions, depth, seconds, isComplete, problems, trace } = result;
  const rate = Math.round(states / seconds);
  const counts = `${states} states, ${transitions} transitions, depth ${depth}`;
  const completeness = isComplete ? 'search complete' : 'search INCOMPLETE';
  process.stdout.write(`${bounds.name}: ${describeBounds(bounds)}\n`);
  process.stdout.write(`  ${counts}, ${seconds.toFixed(1)} s, ${rate} states/s, ${completeness}\n`);
  if (problems.length === 0) return;
  process.stdout.write(`  violations: ${problems.join('; ')}\n`);
  for (const [i, line] of trace.entries()) process.stdout.write(`  ${i + 1}. ${line}\n`);
}

function main(options: CheckOptions): number {
  const selectedWorlds = WORLDS.filter(({ name }) => (options.world ?? name) === name);
  let hasPassed = selectedWorlds.length > 0;
  for (const bounds of selectedWorlds) {
    const result = search(bounds, options.json === true);
    if (options.json) process.stdout.write(`${JSON.stringify({ name: bounds.name, ...result })}\n`);
    else printResult(bounds, result);
    hasPassed &&= result.isComplete && result.problems.length === 0;
  }
  return hasPassed ? 0 : 1;
}

process.exitCode = main(JSON.parse(process.argv[2] ?? '{}'));
