/**
 * `npm run test:all` and `npm run test:release`: run the tests in parts, and record each result, so
 * that an interrupted or failed run resumes. Exit with 0 only once every part has passed.
 */
import './require-posix.mjs';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { RESULTS_DIR } from '../test/tiers.mjs';
import { runAndCapture } from './run-and-capture.mjs';
import { root } from './staleness.mjs';
import {
  ALL_PARTS,
  formatReport,
  listPending,
  parseOutcome,
  RELEASE_PARTS,
} from './test-parts.mjs';

const USAGE = `npm run test:all -- [PART...] [options]

Runs the parts that have not passed yet. With a PART, such as compat or e2e/ui, only those.

  --release  add the soak, planted bugs and model checking, as npm run test:release does
  --restart  discard the recorded results; do this for each release
  --report   print the recorded results, and run nothing`;
const RESULTS_FILE = join(RESULTS_DIR, 'all.json');

const print = (line) => process.stdout.write(`${line}\n`);
const git = (...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();

function requireCleanCommit() {
  const changes = git('status', '--porcelain');
  if (changes !== '')
    throw new Error(`results are recorded for a commit: commit or stash these files\n${changes}`);
  return git('rev-parse', 'HEAD');
}

/** Returns the recorded results, except those of commits that are not ancestors of this one. */
function readResults() {
  if (!existsSync(RESULTS_FILE)) return {};
  const isAncestor = (commit) =>
    spawnSync('git', ['merge-base', '--is-ancestor', commit, 'HEAD'], { cwd: root }).status === 0;
  const entries = Object.entries(JSON.parse(readFileSync(RESULTS_FILE, 'utf8')));
  return Object.fromEntries(entries.filter(([, { commit }]) => isAncestor(commit)));
}

async function runPart({ name, args }, commit) {
  const startedMs = performance.now();
  const { output, exitCode } = await runAndCapture(['scripts/test.mjs', ...args]);
  if (requireCleanCommit() !== commit)
    throw new Error(`the commit changed during ${name}: run the command again`);
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  const results = {
    ...readResults(),
    [name]: { commit, seconds, ...parseOutcome(output, exitCode) },
  };
  mkdirSync(RESULTS_DIR, { recursive: true });
  writeFileSync(join(RESULTS_DIR, `${name.replace('/', '-')}.log`), output);
  writeFileSync(`${RESULTS_FILE}.new`, JSON.stringify(results, undefined, 2));
  renameSync(`${RESULTS_FILE}.new`, RESULTS_FILE);
}

function selectParts(candidates, prefix) {
  const parts = candidates.filter(({ name }) => `${name}/`.startsWith(`${prefix}/`));
  if (parts.length === 0) throw new Error(`unknown part "${prefix}": --report lists the parts`);
  return parts;
}

async function main() {
  const flag = /** @type {const} */ ({ type: 'boolean' });
  const options = { help: flag, release: flag, restart: flag, report: flag };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  if (values.help) {
    print(USAGE);
    return 0;
  }
  if (values.report && values.restart)
    throw new Error('--restart discards the results that --report prints: pass one of them');
  const parts = values.release ? RELEASE_PARTS : ALL_PARTS;
  const selected =
    positionals.length === 0 ? parts : positionals.flatMap((prefix) => selectParts(parts, prefix));
  const commit = values.report ? git('rev-parse', 'HEAD') : requireCleanCommit();
  if (values.restart) rmSync(RESULTS_DIR, { recursive: true, force: true });
  for (const part of values.report ? [] : listPending(parts, readResults(), commit))
    if (selected.includes(part)) await runPart(part, commit);
  const results = readResults();
  print(`\n${formatReport(parts, results, commit)}`);
  return listPending(parts, results, commit).length === 0 ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`test:all: ${error.message}\n`);
  process.exitCode = 1;
}
