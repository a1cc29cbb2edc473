/**
 * Checks the client compatibility table in docs/compatibility/zookeeper.md against test results.
 * `node test/tools/zookeeper-clients.mjs` regenerates the table.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { startEnsemble } from './ensemble.js';
import { type FailuresByFeature, runSteps } from './steps.js';

const DOCUMENT = fileURLToPath(
  new URL('../../../docs/compatibility/zookeeper.md', import.meta.url),
);
/** The file in which `node test/tools/zookeeper-clients.mjs` collects results. */
const RESULTS_FILE = process.env.ROLLCALL_CLIENT_RESULTS;
/**
 * Features that involve both ZooKeeper clients and Rollcall's own API, and therefore have separate
 * tests.
 */
const SEPARATELY_TESTED_FEATURES = ['service discovery', 'registering with `register` alone'];

export async function expectSteps(client: string, command: readonly string[]): Promise<void> {
  expectDocumented(client, await runSteps(command, await startEnsemble()));
}

/**
 * Asserts that no step failed and that the documented features of the client are exactly those
 * tested.
 */
export function expectDocumented(client: string, steps: FailuresByFeature): void {
  for (const [feature, failures] of steps) recordResult(client, feature, failures.length === 0);
  expect([...steps.values()].flat()).toEqual([]);
  const documented = documentedFeatures(client).filter(
    (feature) => !SEPARATELY_TESTED_FEATURES.includes(feature),
  );
  expect([...steps.keys()].sort()).toEqual(documented.sort());
}

export function recordResult(client: string, feature: string, isOk: boolean): void {
  if (RESULTS_FILE !== undefined)
    appendFileSync(RESULTS_FILE, `${JSON.stringify({ client, feature, isOk })}\n`);
}

function documentedFeatures(client: string): string[] {
  const lines = readFileSync(DOCUMENT, 'utf8').split('\n');
  const headerIndex = lines.findIndex((line) => line.startsWith('| Feature |'));
  const parseCells = (line: string): string[] =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim());
  const column = parseCells(lines[headerIndex]!).indexOf(client);
  const rows = lines.slice(headerIndex + 2, lines.indexOf('', headerIndex)).map(parseCells);
  return rows.filter((cells) => cells[column] === '✓').map(([feature]) => feature!);
}
