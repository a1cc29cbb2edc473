/** The parts of `npm run test:all`, which of them are still to run, and the report. Pure. */
import { NOT_SLICED, SLICES } from '../.ci/slices.mjs';

/**
 * @typedef {{ name: string, args: string[], isCiTier: boolean }} Part
 * @typedef {{ passed: number, failed: number, skipped: number, notes: string[] }} Outcome
 * @typedef {Outcome & { commit: string, seconds: number }} Result
 */

/** @type {Part[]} `args` are those of scripts/test.mjs. */
export const PARTS = [
  { name: 'default', args: [], isCiTier: true },
  { name: 'integration', args: ['--tier', 'integration'], isCiTier: true },
  ...[...new Set(['e2e/core', ...Object.keys(SLICES), ...NOT_SLICED])].map((name) => ({
    name,
    args: [`test/${name}/`],
    isCiTier: name === 'e2e/core',
  })),
];

/**
 * Returns the parts that have failed, and then those without a result that counts for `commit`. The
 * tiers of CI must have passed on that commit; the other parts on any commit of the run.
 *
 * @param {Record<string, Result>} results
 */
export function listPending(results, commit) {
  const hasFailed = ({ name }) => results[name]?.failed > 0;
  const isMissing = ({ name, isCiTier }) =>
    results[name] === undefined || (isCiTier && results[name].commit !== commit);
  return [...new Set([...PARTS.filter(hasFailed), ...PARTS.filter(isMissing)])];
}

/**
 * Parses the output of scripts/test.mjs. A test that passed only after a retry counts as failed, and
 * so does a run that ended without its totals.
 *
 * @returns {Outcome}
 */
export function parseOutcome(output, exitCode) {
  const totals = /^(\d+) passed, (\d+) failed, (\d+) skipped$/.exec(
    output.trimEnd().split('\n').at(-1),
  );
  const [passed, failed, skipped] = totals?.slice(1).map(Number) ?? [0, 1, 0];
  const notes = output.match(/^(SKIPPED|FLAKY|FAILED) .*/gm) ?? [];
  const flaky = notes.filter((note) => note.startsWith('FLAKY')).length;
  return {
    passed: passed - flaky,
    failed: Math.max(failed + flaky, exitCode === 0 ? 0 : 1),
    skipped,
    notes,
  };
}

const formatTotals = ({ passed, failed, skipped }) =>
  `${passed} passed, ${failed} failed, ${skipped} skipped`;

/** @param {Record<string, Result>} results */
export function formatReport(results, commit) {
  const pending = listPending(results, commit);
  const totals = { passed: 0, failed: 0, skipped: 0, seconds: 0 };
  const lines = PARTS.flatMap((part) => {
    const result = results[part.name];
    if (result === undefined || (pending.includes(part) && result.failed === 0))
      return `to run  ${part.name}`;
    for (const key of Object.keys(totals)) totals[key] += result[key];
    const columns = [result.failed === 0 ? 'ok    ' : 'not ok', part.name.padEnd(26)];
    columns.push(result.commit.slice(0, 9), `${result.seconds} s`.padStart(7));
    return [`${columns.join('  ')}  ${formatTotals(result)}`, ...result.notes];
  });
  const progress = `${PARTS.length - pending.length} of ${PARTS.length} parts have passed`;
  const duration = `${Math.round(totals.seconds / 60)} min`;
  return [...lines, `${progress}; the run took ${duration}`, formatTotals(totals)].join('\n');
}
