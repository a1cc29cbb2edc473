/**
 * Runs seeds one after the other until one breaks a promise: a line of JSON for each, as soon as it is over. Started
 * by `node test/tools/planted-bugs.mjs` on builds with a planted bug.
 */
import { RUN, runSeed } from '../../sim/run.js';

const PROBLEMS_SHOWN = 3;

/** A run that throws has broken its promise too. */
async function problemsOf(seed: number): Promise<readonly string[]> {
  try {
    return (await runSeed({ seed, ...RUN })).problems;
  } catch (error) {
    return [error instanceof Error ? String(error.stack) : String(error)];
  }
}

async function main(seeds: readonly number[]): Promise<void> {
  for (const seed of seeds) {
    const problems = await problemsOf(seed);
    const shown = problems.slice(0, PROBLEMS_SHOWN);
    process.stdout.write(`${JSON.stringify({ seed, problems: shown })}\n`);
    if (problems.length > 0) return;
  }
}

await main(JSON.parse(process.argv[2]!));
process.exit();
