/** The regression seeds of the simulator. */
import { readFileSync } from 'node:fs';

/** Reads `seeds.txt`, whose lines are a seed followed by the bug that it found. */
export function knownSeeds(): readonly number[] {
  const text = readFileSync(new URL('seeds.txt', import.meta.url), 'utf8');
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return lines.map((line) => {
    const [, seed] = /^(\d+) \S/.exec(line) ?? [];
    if (seed === undefined)
      throw new Error(`seeds.txt: expected a seed followed by a description, got "${line}"`);
    return Number(seed);
  });
}
