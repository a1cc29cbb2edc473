/**
 * `node test/tools/fault-table.mjs [-- ID ...]` runs the tests for the rows of the fault table,
 * writes the results into docs/internals/faults.md, and prints them with the number of `green`,
 * `later` and `open` rows. Exits with code 1 if a test of a selected row fails.
 */
import '../../scripts/setup.mjs';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../scripts/staleness.mjs';
import { countRowResults, DOCS, readRows, runTests } from './test-tables.mjs';

const TABLE = 'faults.md';
/** Column indexes, counted after the row's code. */
const [FAULT, RESULT, STATUS] = [0, 4, 5];
const WIDTH = 64;

const isDeferred = ({ cells }) => cells[STATUS].startsWith('later');

function selectRows(rows, codes) {
  const unknown = codes.filter((code) => !rows.some((row) => row.code === code));
  if (unknown.length > 0)
    throw new Error(`no row ${unknown.join(', ')} in docs/internals/${TABLE}`);
  return rows.filter(
    (row) => row.files.length > 0 && (codes.length === 0 || codes.includes(row.code)),
  );
}

/**
 * Runs the tests of the selected rows. In files whose titles carry row codes, only the matching
 * tests run.
 */
function runOnly(rows, codes) {
  const files = [...new Set(rows.flatMap((row) => row.files))];
  const codedFiles = files.filter(hasRowCodesInTitles);
  const uncodedFiles = files.filter((file) => !codedFiles.includes(file));
  const pattern = codes.length === 0 ? '' : `(^|[ ,])(${codes.join('|')})[:, ]`;
  const results = new Map();
  // Run one file at a time, because the members are real processes that share the machine.
  const run = (selectedFiles, args) => {
    if (selectedFiles.length === 0) return;
    const fileResults = runTests(selectedFiles, { args: ['--no-file-parallelism', ...args] });
    for (const [file, tests] of fileResults) results.set(file, tests);
  };
  run(codedFiles, pattern === '' ? [] : ['--testNamePattern', pattern]);
  run(uncodedFiles, []);
  return results;
}

/** Whether the titles in this file begin with the codes of rows, as in "B4 the link flaps". */
const hasRowCodesInTitles = (file) =>
  /['`][A-H]\d+(, [A-H]\d+)*:? \w/.test(readFileSync(join(root, file), 'utf8'));

/**
 * Returns a predicate for the tests of a row: those with its code if the file's titles carry codes,
 * otherwise all tests of the file.
 */
const belongsToRow =
  ({ code }) =>
  ({ codes }, fileTests) =>
    fileTests.some((test) => test.codes.length > 0) ? codes.includes(code) : true;

function describe({ passed, failed, skipped }) {
  const parts = [`${passed} passed`];
  if (failed > 0) parts.push(`${failed} failed`);
  if (skipped > 0) parts.push(`${skipped} skipped`);
  return parts.join(', ');
}

function formatStatus(row, { passed, failed, skipped }) {
  if (isDeferred(row)) return row.cells[STATUS];
  if (failed > 0) return `open: ${failed} failed`;
  if (passed === 0) return 'open: nothing ran';
  return skipped > 0 ? 'green, but for what was skipped' : 'green';
}

/**
 * Rewrites only the result and status columns, because the rest of a row may have been edited
 * during the run.
 */
function write(chosen) {
  const file = join(DOCS, TABLE);
  const lines = readFileSync(file, 'utf8').split('\n');
  const byCode = new Map(chosen.map((row) => [row.code, row.cells]));
  for (const { line, code, cells } of readRows(TABLE)) {
    const results = byCode.get(code);
    if (results === undefined) continue;
    const row = [code, ...cells.slice(0, RESULT), ...results.slice(RESULT)];
    lines[line] = `| ${row.join(' | ')} |`;
  }
  writeFileSync(file, lines.join('\n'));
}

function git(...args) {
  return execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
}

/**
 * Returns the date and commit, as in "2026-05-01 1a2b3c4". A trailing plus sign marks uncommitted
 * changes.
 */
function formatRunStamp() {
  const isDirty = git('status', '--porcelain', '--', 'src', 'test') !== '';
  const date = new Date().toISOString().slice(0, 10);
  return `${date} ${git('rev-parse', '--short', 'HEAD')}${isDirty ? '+' : ''}`;
}

function print({ code, cells }) {
  const fault = cells[FAULT].slice(0, WIDTH).padEnd(WIDTH);
  process.stdout.write(`${code.padEnd(4)} ${fault} ${cells[STATUS]}; ${cells[RESULT]}\n`);
}

function count(rows) {
  const countWithStatus = (status) =>
    rows.filter(({ cells }) => cells[STATUS].startsWith(status)).length;
  return `${countWithStatus('green')} green, ${countWithStatus('later')} later, ${countWithStatus('open')} open, of ${rows.length} rows`;
}

function main(codes) {
  const rows = readRows(TABLE);
  const chosen = selectRows(rows, codes);
  const tests = runOnly(chosen, codes);
  const now = formatRunStamp();
  for (const row of chosen) {
    const result = countRowResults(row, tests, belongsToRow(row));
    row.cells[RESULT] = `${now}: ${describe(result)}`;
    row.cells[STATUS] = formatStatus(row, result);
  }
  write(chosen);
  for (const row of chosen) print(row);
  process.stdout.write(`\n${count(rows)}\n`);
  return chosen.some(({ cells }) => cells[STATUS].startsWith('open')) ? 1 : 0;
}

try {
  process.exitCode = main(process.argv.slice(2));
} catch (error) {
  process.stderr.write(`faults: ${error.message}\n`);
  process.exitCode = 2;
}
