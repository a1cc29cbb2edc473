/**
 * Documents whose tables name tests: reads their rows, runs what they name, and counts what came of it. A row
 * begins with its code; any of its cells may link to test files.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { root } from '../../scripts/staleness.mjs';

export const DOCS = join(root, 'docs', 'internals');
const ROW = /^\| ([A-Z]\d+) \|/;
const LINK = /\]\(([^)]+)\)/g;
/** Tests may say which rows they are for: "A8: …", "E7, E8 …". */
const CODES = /^[A-Z]\d+(?:, [A-Z]\d+)*(?=[: ])/;

/** Cells are what stands between the bars; `line` is where the row stands in the document. */
export function readRows(name) {
  const lines = readFileSync(join(DOCS, name), 'utf8').split('\n');
  return lines.flatMap((text, line) => {
    if (!ROW.test(text)) return [];
    const cells = text.split('|').slice(1, -1);
    const [code, ...rest] = cells.map((cell) => cell.trim());
    return [{ line, code, cells: rest, files: filesOf(text) }];
  });
}

const filesOf = (text) =>
  [...text.matchAll(LINK)]
    .map(([, link]) => relative(root, resolve(DOCS, link)))
    .filter((path) => path.endsWith('.test.ts'));

/** By file: its tests, each with its state and the codes of the rows that it is for. */
export function runTests(files, { args = [] } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-rows-'));
  const output = join(folder, 'results.json');
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile=${output}`];
  // All that it says is progress; only the table is the result.
  spawnSync(process.execPath, [vitest, 'run', ...files, ...reporters, ...args], {
    cwd: root,
    stdio: ['ignore', 2, 2],
  });
  const { testResults } = JSON.parse(readFileSync(output, 'utf8'));
  rmSync(folder, { recursive: true });
  return new Map(testResults.map((result) => [relative(root, result.name), testsOf(result)]));
}

function testsOf({ status, assertionResults }) {
  const tests = assertionResults.map((one) => ({
    state: one.status === 'passed' || one.status === 'failed' ? one.status : 'skipped',
    codes: codesOf([...one.ancestorTitles, one.title]),
  }));
  // A file that cannot be loaded has no tests to fail.
  const isBroken = status === 'failed' && tests.every(({ state }) => state !== 'failed');
  return isBroken ? [...tests, { state: 'failed', codes: [] }] : tests;
}

function codesOf(titles) {
  return titles.flatMap((title) => CODES.exec(title)?.[0].split(', ') ?? []);
}

/** Of all tests of a row's files. `isOfRow` may leave out those of other rows. */
export function resultOf({ files }, results, isOfRow = () => true) {
  const broken = [{ state: 'failed', codes: [] }];
  const tests = files.flatMap((file) => {
    const found = results.get(file) ?? broken;
    return found.filter((test) => isOfRow(test, found));
  });
  const count = (wanted) => tests.filter(({ state }) => state === wanted).length;
  return { passed: count('passed'), failed: count('failed'), skipped: count('skipped') };
}
