/** Which seeds a test run tries: some that the commit gives, so that each commit tries others, and those of `seeds.txt`. */
import { execFileSync, type StdioOptions } from 'node:child_process';
import { readFileSync } from 'node:fs';

/** Outside of a repository. */
const BASE_WITHOUT_COMMIT = 20_260_101;
const HASH_DIGITS = 8;

/** Less than a minute of `npm test`. */
export const SEEDS = 12;
/** Of those that are left to the slow tests. `npm run simulate` tries thousands. */
export const MORE_SEEDS = 20;

/** What the seeds of this run are counted from. */
export function baseSeed(): number {
  try {
    const stdio: StdioOptions = ['ignore', 'pipe', 'ignore'];
    const hash = execFileSync('git', ['rev-parse', 'HEAD'], {
      encoding: 'utf8',
      stdio,
      cwd: import.meta.dirname,
    });
    return Number.parseInt(hash.slice(0, HASH_DIGITS), 16);
  } catch {
    return BASE_WITHOUT_COMMIT;
  }
}

/** "123 what was wrong". */
export function knownSeeds(): readonly number[] {
  const text = readFileSync(new URL('seeds.txt', import.meta.url), 'utf8');
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return lines.map((line) => {
    const [, seed] = /^(\d+) \S/.exec(line) ?? [];
    if (seed === undefined) throw new Error(`seeds.txt: "${line}" is no seed with its reason`);
    return Number(seed);
  });
}
