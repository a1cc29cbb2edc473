/**
 * `node test/tools/fault-table.mjs [ID ...]` runs the tests for the rows of docs/internals/faults.md
 * and prints the result of each. Exits with code 1 if a test of a selected row fails, or none ran.
 */
import '../../scripts/setup.mjs';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../scripts/staleness.mjs';
import { countRowResults, readRows, runTests } from './test-tables.mjs';

const TABLE = 'faults.md';
const WIDTH = 64;

function selectRows(rows, codes) {
  const unknown = codes.filter((code) => !rows.some((row) => row.code === code));
  if (unknown.length > 0)
    throw new Error(`no row ${unknown.join(', ')} in docs/internals/${TABLE}`);
  return rows.filter((row) => codes.length === 0 || codes.includes(row.code));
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

function main(codes) {
  const rows = selectRows(readRows(TABLE), codes);
  const tests = runOnly(rows, codes);
  let greenCount = 0;
  for (const row of rows) {
    const result = countRowResults(row, tests, belongsToRow(row));
    const isGreen = result.passed > 0 && result.failed === 0;
    if (isGreen) greenCount++;
    const fault = row.text.slice(0, WIDTH).padEnd(WIDTH);
    const status = isGreen ? 'green' : 'open';
    process.stdout.write(`${row.code.padEnd(4)} ${fault} ${status}; ${describe(result)}\n`);
  }
  process.stdout.write(`\n${greenCount} of ${rows.length} rows are green\n`);
  return greenCount === rows.length ? 0 : 1;
}

try {
  process.exitCode = main(process.argv.slice(2));
} catch (error) {
  process.stderr.write(`faults: ${error.message}\n`);
  process.exitCode = 2;
}
