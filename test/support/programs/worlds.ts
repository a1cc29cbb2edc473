/**
 * Model checker entry point. Exhaustively searches small configurations ("worlds") of the Raft
 * core, with access to its private fields. Prints a summary for each world and the shortest trace
 * to any violation. Started by `node test/tools/model-check.mjs`, and by tests, which read the
 * results as JSON lines.
 */
import { WORLDS } from '../raft/worlds/published.js';
import { type Findings, Search } from '../raft/worlds/search.js';
import { type Bounds, describeBounds } from '../raft/worlds/world.js';

interface Wish {
  /** Name of the world to check. If omitted, all published worlds are checked. */
  readonly world?: string;
  readonly json?: boolean;
}

/** Maximum number of states to explore. Each takes about 60 bytes, including the hash tables. */
const STATES_MAX = 40_000_000;

function search(bounds: Bounds, isQuiet: boolean): Findings & { readonly seconds: number } {
  const startedAtMs = performance.now();
  const seconds = () => (performance.now() - startedAtMs) / 1_000;
  const progress = (states: number, depth: number) => {
    if (isQuiet) return;
    process.stderr.write(`  ${states} states, depth ${depth}, ${seconds().toFixed(0)} s\n`);
  };
  const findings = new Search(bounds, { statesMax: STATES_MAX, progress }).run();
  return { ...findings, seconds: seconds() };
}

function show(bounds: Bounds, found: ReturnType<typeof search>): void {
  const { states, transitions, depth, seconds, isComplete, problems, trace } = found;
  const rate = Math.round(states / seconds);
  const counts = `${states} states, ${transitions} transitions, depth ${depth}`;
  const extent = isComplete ? 'search complete' : 'search INCOMPLETE';
  process.stdout.write(`${bounds.name}: ${describeBounds(bounds)}\n`);
  process.stdout.write(`  ${counts}, ${seconds.toFixed(1)} s, ${rate} states/s, ${extent}\n`);
  if (problems.length === 0) return;
  process.stdout.write(`  violations: ${problems.join('; ')}\n`);
  for (const [i, line] of trace.entries()) process.stdout.write(`  ${i + 1}. ${line}\n`);
}

function main(wish: Wish): number {
  const chosen = WORLDS.filter(({ name }) => (wish.world ?? name) === name);
  let isSound = chosen.length > 0;
  for (const bounds of chosen) {
    const found = search(bounds, wish.json === true);
    if (wish.json) process.stdout.write(`${JSON.stringify({ name: bounds.name, ...found })}\n`);
    else show(bounds, found);
    isSound &&= found.isComplete && found.problems.length === 0;
  }
  return isSound ? 0 : 1;
}

process.exitCode = main(JSON.parse(process.argv[2] ?? '{}'));
