/**
 * The parts of `npm run test:all` and `npm run test:release`, which of them are still to run, and
 * the report. Pure.
 */
import { SLICES } from '../.ci/slices.mjs';

/**
 * @typedef {{ name: string, args: string[], isCiTier?: boolean, isReleaseOnly?: boolean }} Part
 * @typedef {{ passed: number, failed: number, skipped: number, notes: string[] }} Outcome
 * @typedef {Outcome & { commit: string, seconds: number }} Result
 */

/** @type {Part[]} `args` are those of scripts/test.mjs. */
export const RELEASE_PARTS = [
  { name: 'default', args: [], isCiTier: true },
  { name: 'integration', args: ['--tier', 'integration'], isCiTier: true },
  { name: 'e2e/core', args: ['test/e2e/core/'], isCiTier: true },
  ...Object.entries(SLICES).map(([name, { isReleaseOnly }]) => ({
    name,
    args: [`test/${name}/`],
    isReleaseOnly,
  })),
];

export const ALL_PARTS = RELEASE_PARTS.filter(({ isReleaseOnly }) => !isReleaseOnly);

/**
 * Returns the parts that have failed, and then those without a result that counts for `commit`. The
 * tiers of CI must have passed on that commit; the other parts on any commit of the run.
 *
 * @param {Part[]} parts
 * @param {Record<string, Result>} results
 */
export function listPending(parts, results, commit) {
  const hasFailed = ({ name }) => results[name]?.failed > 0;
  const isMissing = ({ name, isCiTier = false }) =>
    results[name] === undefined || (isCiTier && results[name].commit !== commit);
  return [...new Set([...parts.filter(hasFailed), ...parts.filter(isMissing)])];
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

/**
 * @param {Part[]} parts
 * @param {Record<string, Result>} results
 */
export function formatReport(parts, results, commit) {
  const pending = listPending(parts, results, commit);
  const totals = { passed: 0, failed: 0, skipped: 0, seconds: 0 };
  const lines = parts.flatMap((part) => {
    const result = results[part.name];
    if (result === undefined || (pending.includes(part) && result.failed === 0))
      return `to run  ${part.name}`;
    for (const key of Object.keys(totals)) totals[key] += result[key];
    const columns = [result.failed === 0 ? 'ok    ' : 'not ok', part.name.padEnd(26)];
    columns.push(result.commit.slice(0, 9), `${result.seconds} s`.padStart(7));
    return [`${columns.join('  ')}  ${formatTotals(result)}`, ...result.notes];
  });
  const progress = `${parts.length - pending.length} of ${parts.length} parts have passed`;
  const duration = `${Math.round(totals.seconds / 60)} min`;
  return [...lines, `${progress}; the run took ${duration}`, formatTotals(totals)].join('\n');
}
