/**
 * `node test/tools/zookeeper-clients.mjs` runs the feature tests of each ZooKeeper client library
 * and prints a client × feature table. `--zookeeper` runs them against real ZooKeeper, to validate
 * the test programs. `--jars DIR` runs the Java clients with the jar versions in that directory.
 * Exits with code 1 if anything fails.
 */
import '../../scripts/setup.mjs';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../../scripts/staleness.mjs';

function run(env) {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-clients-'));
  const file = join(dir, 'results');
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const { status } = spawnSync(
    process.execPath,
    [vitest, 'run', 'test/compat/zookeeper', '--exclude', '**/differ.test.ts'],
    {
      cwd: root,
      // Send all vitest output to stderr, so that stdout holds only the result table.
      stdio: ['ignore', 2, 2],
      env: { ...process.env, ...env, ROLLCALL_CLIENT_RESULTS: file },
    },
  );
  const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : [];
  rmSync(dir, { recursive: true });
  return { isPassed: status === 0, results: lines.map((line) => JSON.parse(line)) };
}

function printTable(results) {
  const clients = [...new Set(results.map(({ client }) => client))];
  const features = [...new Set(results.map(({ feature }) => feature))];
  const cell = (client, feature) => {
    const result = results.find(
      (candidate) => candidate.client === client && candidate.feature === feature,
    );
    return result === undefined ? '' : result.isOk ? '✓' : 'FAILED';
  };
  const rows = features.map((feature) => [
    feature,
    ...clients.map((clientName) => cell(clientName, feature)),
  ]);
  for (const cells of [['Feature', ...clients], ['', ...clients].map(() => '---'), ...rows])
    process.stdout.write(`| ${cells.join(' | ')} |\n`);
}

const { values } = parseArgs({
  options: { zookeeper: { type: 'boolean' }, jars: { type: 'string' } },
});
const { isPassed, results } = run({
  ...(values.zookeeper ? { ROLLCALL_TEST_AGAINST: 'zookeeper' } : {}),
  ...(values.jars === undefined ? {} : { ROLLCALL_TEST_JARS: resolve(values.jars) }),
});
printTable(results);
process.exitCode = isPassed ? 0 : 1;
