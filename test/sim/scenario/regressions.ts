/**
 * The shrunk scenarios that once violated an invariant, each under the behavior that it requires.
 */
import { readFileSync } from 'node:fs';
import type { Scenario } from './scenario.js';

export function readRegressions(): [title: string, scenario: Scenario][] {
  return Object.entries(
    JSON.parse(readFileSync(new URL('regressions.json', import.meta.url), 'utf8')),
  );
}
