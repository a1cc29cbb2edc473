/** Tests how `npm run test:all` resumes, and what it counts as passed. */
import { expect, test } from 'vitest';
import {
  formatReport,
  listPending,
  ALL_PARTS as PARTS,
  parseOutcome,
  RELEASE_PARTS,
} from '../../../scripts/test-parts.mjs';

const PASSED = { commit: 'old', seconds: 60, passed: 2, failed: 0, skipped: 0, notes: [] };
const ALL_PASSED = Object.fromEntries(PARTS.map(({ name }) => [name, PASSED]));
const getNames = (parts: typeof PARTS) => parts.map(({ name }) => name);

test('an interrupted run resumes with the parts that have no result', () => {
  expect(listPending(PARTS, { default: PASSED }, 'old')).toEqual(PARTS.slice(1));
  expect(listPending(PARTS, ALL_PASSED, 'old')).toEqual([]);
});

test('after test:all has passed, test:release runs only model checking, planted bugs and the soak', () => {
  expect(getNames(listPending(RELEASE_PARTS, ALL_PASSED, 'old'))).toEqual([
    'robustness/model-check',
    'robustness/planted-bugs',
    'robustness/release-soak',
  ]);
});

test('after a fix, the failed part and the tiers of CI run again', () => {
  const results = { ...ALL_PASSED, 'compat/xds': { ...PASSED, failed: 1 } };
  expect(getNames(listPending(PARTS, results, 'old'))).toEqual(['compat/xds']);
  expect(getNames(listPending(PARTS, results, 'new')).join()).toBe(
    'compat/xds,default,integration,e2e/core',
  );
});

test.each([
  ['3 passed, 0 failed, 1 skipped\n', 0, 0],
  ['3 passed, 2 failed, 0 skipped\n', 1, 2],
  ['FLAKY a test\n3 passed, 0 failed, 0 skipped\n', 0, 1],
  ['3 passed, 0 failed, 0 skipped\n', null, 1],
  ['Running\n', 0, 1],
])('the output %j with exit code %s counts %i failures', (output, exitCode, failed) => {
  expect(parseOutcome(output, exitCode).failed).toBe(failed);
});

test('the report names the commit of each part and each reason to skip, and omits outdated results', () => {
  const skipped = parseOutcome('SKIPPED 1 test: requires go\n3 passed, 0 failed, 1 skipped', 0);
  const report = formatReport(
    PARTS,
    { default: PASSED, 'compat/xds': { ...PASSED, ...skipped } },
    'new',
  );
  expect(report).toMatch(/^to run +default$/m);
  expect(report).toMatch(/^ok +compat\/xds +old .*\nSKIPPED 1 test: requires go$/m);
  expect(report).toMatch(/\n1 of \d+ parts have passed.*\n3 passed, 0 failed, 1 skipped$/);
});
