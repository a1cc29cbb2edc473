/**
 * `npm run test:all` and `npm run test:release`: run the tests in parts, and record each result, so
 * that an interrupted or failed run resumes. Exit with 0 only once every part has passed.
 * `test:release` counts only the results of the current commit.
 */
import './require-posix.mjs';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { RESULTS_DIR } from '../test/tiers.mjs';
import { runAndCapture } from './run-and-capture.mjs';
import { root } from './staleness.mjs';
import {
  ALL_PARTS,
  formatReport,
  isCompletePass,
  listPending,
  parseOutcome,
  RELEASE_PARTS,
} from './test-parts.mjs';

const USAGE = `npm run test:all -- [PART...] [options]

Runs the parts that have not passed yet. With a PART, such as compat or e2e/ui, only those.

  --release  run the release gate on this commit, as npm run test:release does
  --restart  also run the parts that have passed
  --report   print the results and the commit of each part's last pass, and run nothing`;
const RECORDS_FILE = join(RESULTS_DIR, 'parts.json');

const print = (line) => process.stdout.write(`${line}\n`);
const git = (...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();

function requireCleanCommit() {
  const changes = git('status', '--porcelain');
  if (changes !== '')
    throw new Error(`results are recorded for a commit: commit or stash these files\n${changes}`);
  return git('rev-parse', 'HEAD');
}

/**
 * Returns the records, without the results of commits that are not ancestors of this one.
 *
 * @returns {import('./test-parts.mjs').Records}
 */
function readRecords() {
  if (!existsSync(RECORDS_FILE)) return { results: {}, lastPasses: {} };
  const { results, lastPasses } = JSON.parse(readFileSync(RECORDS_FILE, 'utf8'));
  const isAncestor = (commit) =>
    spawnSync('git', ['merge-base', '--is-ancestor', commit, 'HEAD'], { cwd: root }).status === 0;
  const entries = Object.entries(results).filter(([, { commit }]) => isAncestor(commit));
  return { results: Object.fromEntries(entries), lastPasses };
}

function updateRecords(update) {
  const records = readRecords();
  update(records);
  writeFileSync(`${RECORDS_FILE}.new`, JSON.stringify(records, undefined, 2));
  renameSync(`${RECORDS_FILE}.new`, RECORDS_FILE);
}

async function runPart({ name, args }, commit) {
  const startedMs = performance.now();
  const { output, exitCode } = await runAndCapture(args);
  if (requireCleanCommit() !== commit)
    throw new Error(`the commit changed during ${name}: run the command again`);
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  const outcome = parseOutcome(output, exitCode);
  writeFileSync(join(RESULTS_DIR, `${name.replace('/', '-')}.log`), output);
  updateRecords(({ results, lastPasses }) => {
    results[name] = { commit, seconds, ...outcome };
    if (isCompletePass(outcome)) lastPasses[name] = commit;
  });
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
  mkdirSync(RESULTS_DIR, { recursive: true });
  if (values.restart)
    updateRecords(({ results }) => {
      for (const { name } of selected) delete results[name];
    });
  for (const part of values.report ? [] : listPending(parts, readRecords().results, commit))
    if (selected.includes(part)) await runPart(part, commit);
  const records = readRecords();
  print(`\n${formatReport(parts, records, commit)}`);
  return listPending(parts, records.results, commit).length === 0 ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`test:all: ${error.message}\n`);
  process.exitCode = 1;
}
