/**
 * `node test/tools/guarantees.mjs` runs every test named in docs/internals/guarantees.md and prints
 * the result for each guarantee. Exits with code 1 if a guarantee has no test or a test fails.
 */
import '../../scripts/setup.mjs';
import { readRows, resultOf, runTests } from './test-tables.mjs';

const WIDTH = 78;

const isKept = ({ passed, failed }) => passed > 0 && failed === 0;

function lineOf({ code, cells: [promise] }, { passed, failed, skipped }) {
  const short = promise.length > WIDTH ? `${promise.slice(0, WIDTH - 1)}…` : promise;
  const extra = skipped > 0 ? `, ${skipped} skipped` : '';
  const verdict = isKept({ passed, failed }) ? 'holds ' : 'BROKEN';
  return `${code.padEnd(4)} ${verdict} ${String(passed).padStart(4)} passed, ${failed} failed${extra.padEnd(12)} ${short}`;
}

const promises = readRows('guarantees.md');
const tests = runTests([...new Set(promises.flatMap(({ files }) => files))]);
const results = promises.map((promise) => resultOf(promise, tests));
for (const [i, promise] of promises.entries())
  process.stdout.write(`${lineOf(promise, results[i])}\n`);
const kept = results.filter(isKept).length;
process.stdout.write(`\n${kept} of ${promises.length} guarantees hold, ${tests.size} test files\n`);
process.exitCode = kept === promises.length ? 0 : 1;
