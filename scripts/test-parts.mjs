/**
 * The parts of `npm run test:all` and `npm run test:release`, which of them are still to run, and
 * the report. Pure.
 */
import { RELEASE_PROGRAMS, RELEASE_SLICES, SLICES } from '../.ci/slices.mjs';

/**
 * @typedef {object} Part
 * @property {string} name
 * @property {string[]} args The arguments of Node.js.
 * @property {boolean} [isGate] Whether it passes only on the current commit, with no test skipped.
 *
 * @typedef {{ passed: number, failed: number, skipped: number, notes: string[] }} Outcome
 * @typedef {Outcome & { commit: string, seconds: number }} Result
 *
 * @typedef {object} Records Both fields are by the name of a part.
 * @property {Record<string, Result>} results The latest result.
 * @property {Record<string, string>} lastPasses The commit of the latest run in which all tests passed.
 */

const createTestPart = (name, ...args) => ({ name, args: ['scripts/test.mjs', ...args] });
const createSlicePart = (name) => createTestPart(name, `test/${name}/`);
const toGate = (part) => ({ ...part, isGate: true });

/** The stages of `.ci/run`, with the whole integration tier. */
const CI_PARTS = [
  createTestPart('default'),
  { name: 'api', args: ['.ci/api/main.mjs', 'check'] },
  createTestPart('integration', '--tier', 'integration'),
  createSlicePart('e2e/core'),
];

const PROGRAM_FILES = Object.entries(RELEASE_PROGRAMS).map(
  ([slice, file]) => `test/${slice}/${file}`,
);

/** @type {Part[]} CI's stages come last, because they run for every commit and so fail least. */
export const RELEASE_PARTS = [
  ...RELEASE_SLICES.map(createSlicePart),
  createTestPart('foreign-protocols', ...PROGRAM_FILES),
  ...CI_PARTS,
].map(toGate);

/** @type {Part[]} */
export const ALL_PARTS = [...CI_PARTS.map(toGate), ...Object.keys(SLICES).map(createSlicePart)];

/** @param {Outcome} outcome */
export const isCompletePass = ({ failed, skipped }) => failed === 0 && skipped === 0;

/**
 * Returns the state of a part. A failure counts on any commit, so that its part runs first after a
 * fix.
 *
 * @param {Part} part
 * @param {Result | undefined} result
 */
function getState({ isGate = false }, result, commit) {
  if (result === undefined) return 'to run';
  if (isGate ? !isCompletePass(result) : result.failed > 0) return 'not ok';
  return isGate && result.commit !== commit ? 'to run' : 'ok';
}

/**
 * Returns the parts that have failed, and then those without a result that counts for `commit`.
 *
 * @param {Part[]} parts
 * @param {Record<string, Result>} results
 */
export function listPending(parts, results, commit) {
  return ['not ok', 'to run'].flatMap((state) =>
    parts.filter((part) => getState(part, results[part.name], commit) === state),
  );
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
 * @param {Records} records
 */
export function formatReport(parts, { results, lastPasses }, commit) {
  const totals = { passed: 0, failed: 0, skipped: 0, seconds: 0 };
  const lines = parts.flatMap((part) => {
    const result = results[part.name];
    const state = getState(part, result, commit);
    const lastPass = (lastPasses[part.name] ?? 'none').slice(0, 9).padEnd(9);
    const line = `${state.padEnd(6)}  ${part.name.padEnd(24)}  last pass ${lastPass}`;
    if (state === 'to run') return line.trimEnd();
    for (const key of Object.keys(totals)) totals[key] += result[key];
    const duration = `${result.seconds} s`.padStart(7);
    return [`${line}  ${duration}  ${formatTotals(result)}`, ...result.notes];
  });
  const passedCount = parts.length - listPending(parts, results, commit).length;
  const progress = `${passedCount} of ${parts.length} parts have passed`;
  const duration = `${Math.round(totals.seconds / 60)} min`;
  return [...lines, `${progress}; the run took ${duration}`, formatTotals(totals)].join('\n');
}
