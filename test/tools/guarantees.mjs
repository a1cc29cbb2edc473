/**
 * `node test/tools/guarantees.mjs` runs every test named in docs/internals/guarantees.md and prints
 * the result for each guarantee. Exits with code 1 if a guarantee has no test or a test fails.
 */
import '../../scripts/setup.mjs';
import { countRowResults, readRows, runTests } from './test-tables.mjs';

const WIDTH = 78;

const isUpheld = ({ passed, failed }) => passed > 0 && failed === 0;

function formatRow({ code, text: guarantee }, { passed, failed, skipped }) {
  const summary = guarantee.length > WIDTH ? `${guarantee.slice(0, WIDTH - 1)}…` : guarantee;
  const extra = skipped > 0 ? `, ${skipped} skipped` : '';
  const verdict = isUpheld({ passed, failed }) ? 'holds ' : 'BROKEN';
  return `${code.padEnd(4)} ${verdict} ${String(passed).padStart(4)} passed, ${failed} failed${extra.padEnd(12)} ${summary}`;
}

const guarantees = readRows('guarantees.md');
const tests = runTests([...new Set(guarantees.flatMap(({ files }) => files))]);
const results = guarantees.map((guarantee) => countRowResults(guarantee, tests));
for (const [i, guarantee] of guarantees.entries())
  process.stdout.write(`${formatRow(guarantee, results[i])}\n`);
const upheldCount = results.filter(isUpheld).length;
process.stdout.write(
  `\n${upheldCount} of ${guarantees.length} guarantees hold, ${tests.size} test files\n`,
);
process.exitCode = upheldCount === guarantees.length ? 0 : 1;
