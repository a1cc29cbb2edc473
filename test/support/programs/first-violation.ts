/**
 * Runs simulation seeds in order until one violates an invariant, printing a JSON line as each
 * finishes. `node test/tools/planted-bugs.mjs` starts it on builds with a planted bug.
 */
import { RUN, runSeed, type Scenario } from '../../sim/run.js';

const VIOLATIONS_SHOWN = 3;
const scenario = process.argv[3] as Scenario | undefined;

/** Returns the invariant violations of one seed. An exception counts as a violation too. */
async function findViolations(seed: number): Promise<readonly string[]> {
  try {
    return (await runSeed({ seed, scenario, skipsShrinking: true, ...RUN })).problems;
  } catch (error) {
    return [error instanceof Error ? String(error.stack) : String(error)];
  }
}

async function main(seeds: readonly number[]): Promise<void> {
  for (const seed of seeds) {
    const problems = await findViolations(seed);
    const firstViolations = problems.slice(0, VIOLATIONS_SHOWN);
    process.stdout.write(`${JSON.stringify({ seed, problems: firstViolations })}\n`);
    if (problems.length > 0) return;
  }
}

await main(JSON.parse(process.argv[2]!));
process.exit();
