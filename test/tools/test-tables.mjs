/**
 * Helpers for documents whose statements link to tests: read the rows, run the linked tests and
 * count the results. A row is a list item with a bold code, a statement, and links in parentheses.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { root } from '../../scripts/staleness.mjs';

const DOCS = join(root, 'docs', 'internals');
const ROW = /^- \*\*([A-Z]+\d+)\*\* (.*) \((\[.*\))\)$/gm;
const LINK = /\]\(([^)]+)\)/g;
/** Matches the row codes at the start of a test title, as in "A8: …" or "E7, E8 …". */
const CODES = /^[A-Z]\d+(?:, [A-Z]\d+)*(?=[: ])/;

/** Reads the rows of a document, each with its code, its statement and its test files. */
export function readRows(name) {
  const rows = readFileSync(join(DOCS, name), 'utf8').matchAll(ROW);
  return [...rows].map(([, code, text, links]) => ({ code, text, files: linkedTestFiles(links) }));
}

const linkedTestFiles = (text) =>
  [...text.matchAll(LINK)]
    .map(([, link]) => relative(root, resolve(DOCS, link)))
    .filter((path) => path.endsWith('.test.ts'));

/**
 * Runs the test files. Returns a map from each file to its tests, each with its state and row
 * codes.
 */
export function runTests(files, { args = [] } = {}) {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-rows-'));
  const output = join(dir, 'results.json');
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile=${output}`];
  // Send all vitest output to stderr, so that stdout holds only the result table.
  spawnSync(process.execPath, [vitest, 'run', ...files, ...reporters, ...args], {
    cwd: root,
    stdio: ['ignore', 2, 2],
  });
  const { testResults } = JSON.parse(readFileSync(output, 'utf8'));
  rmSync(dir, { recursive: true });
  return new Map(testResults.map((result) => [relative(root, result.name), toTestResults(result)]));
}

function toTestResults({ status, assertionResults }) {
  const tests = assertionResults.map((assertion) => ({
    state:
      assertion.status === 'passed' || assertion.status === 'failed' ? assertion.status : 'skipped',
    codes: parseRowCodes([...assertion.ancestorTitles, assertion.title]),
  }));
  // A file that fails to load reports no failed tests, so add one for it.
  const isBroken = status === 'failed' && tests.every(({ state }) => state !== 'failed');
  return isBroken ? [...tests, { state: 'failed', codes: [] }] : tests;
}

function parseRowCodes(titles) {
  return titles.flatMap((title) => CODES.exec(title)?.[0].split(', ') ?? []);
}

/**
 * Counts the passed, failed and skipped tests in a row's files. `isOfRow` can exclude tests that
 * belong to other rows.
 */
export function countRowResults({ files }, results, isOfRow = (_test, _fileTests) => true) {
  const missingFileResult = [{ state: 'failed', codes: [] }];
  const tests = files.flatMap((file) => {
    const fileTests = results.get(file) ?? missingFileResult;
    return fileTests.filter((test) => isOfRow(test, fileTests));
  });
  const count = (expectedState) => tests.filter(({ state }) => state === expectedState).length;
  return { passed: count('passed'), failed: count('failed'), skipped: count('skipped') };
}
