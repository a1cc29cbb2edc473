/**
 * Differential test, run with `node test/tools/zookeeper-diff.mjs`: sends random requests from
 * several clients to real ZooKeeper and to Rollcall, and compares the responses and notifications.
 * Options: `--requests N` (default 100000), `--seed S` (default random), and `--zookeeper`, which
 * compares ZooKeeper with itself to validate the comparison.
 *
 * At the first difference not listed in docs/compatibility/zookeeper.md, it prints a short
 * reproduction and exits with code 1. It uses ZooKeeper 3.9.6 from Maven Central, or the installed
 * version if Maven is unavailable.
 */
import '../../scripts/setup.mjs';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../../scripts/staleness.mjs';
import { readNumber } from './programs.mjs';

const TEST = 'test/compat/zookeeper/differ.test.ts';
const POM = join(root, 'test/support/programs/zookeeper/suites/pom.xml');

function readOptions() {
  const { values } = parseArgs({
    options: {
      requests: { type: 'string' },
      seed: { type: 'string' },
      zookeeper: { type: 'boolean' },
    },
  });
  const randomSeed = String(1 + Math.floor(Math.random() * 1_000_000));
  return {
    requests: readNumber(values.requests ?? '100000', 'requests'),
    seed: readNumber(values.seed ?? randomSeed, 'seed'),
    isProof: values.zookeeper === true,
  };
}

/**
 * Downloads ZooKeeper with Maven. Returns the directory of its jars, or undefined to use the
 * installed ones.
 */
function fetchZooKeeper(dir) {
  const jars = join(dir, 'jars');
  const args = ['-q', '-B', '-f', POM, 'dependency:copy-dependencies', `-DoutputDirectory=${jars}`];
  const { status } = spawnSync('mvn', args, { stdio: ['ignore', 2, 2] });
  if (status === 0) return jars;
  process.stderr.write(
    'differ: Maven could not fetch ZooKeeper 3.9.6; comparing with the installed one\n',
  );
  return undefined;
}

function run({ requests, seed, isProof }, { file, jars }) {
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const args = [vitest, 'run', TEST, '--testNamePattern', 'drawn', '--disable-console-intercept'];
  const env = {
    ...process.env,
    ROLLCALL_DRILL_FIGURES: file,
    ROLLCALL_DRILL_SEED: String(seed),
    ROLLCALL_DIFFER_REQUESTS: String(requests),
    ...(jars === undefined ? {} : { ROLLCALL_TEST_JARS: jars }),
    ...(isProof ? { ROLLCALL_TEST_AGAINST: 'zookeeper' } : {}),
  };
  // Send all vitest output to stderr, so that stdout holds only the counts.
  return spawnSync(process.execPath, args, { cwd: root, stdio: ['ignore', 2, 2], env }).status ?? 1;
}

function main() {
  const options = readOptions();
  process.stdout.write(`seed ${options.seed}\n`);
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-differ-'));
  const file = join(dir, 'figures');
  try {
    const status = run(options, { file, jars: fetchZooKeeper(dir) });
    const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : [];
    for (const { name, value } of lines.map((line) => JSON.parse(line)))
      process.stdout.write(`${String(value).padStart(8)}  ${name}\n`);
    return status;
  } finally {
    rmSync(dir, { recursive: true });
  }
}

try {
  process.exitCode = main();
} catch (error) {
  process.stderr.write(`differ: ${error.message}\n`);
  process.exitCode = 2;
}
