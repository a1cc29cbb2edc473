/** Tests how `test:all` and `test:release` resume, and what they count as passed. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SLICES } from '../../../.ci/slices.mjs';
import { root } from '../../../scripts/staleness.mjs';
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

test('test:all has every slice, and test:release a real program of each foreign protocol', () => {
  expect(getNames(PARTS)).toEqual(expect.arrayContaining(Object.keys(SLICES)));
  const { args } = RELEASE_PARTS.find(({ name }) => name === 'foreign-protocols')!;
  for (const protocol of ['consul', 'eureka', 'xds', 'zookeeper', 'dns'])
    expect(args.join()).toContain(`/${protocol}`);
  expect(args.filter((file) => !existsSync(join(root, file)))).toEqual([]);
});

test('test:release resumes on the same commit, and accepts no pass from another', () => {
  const results = Object.fromEntries(RELEASE_PARTS.map(({ name }) => [name, PASSED]));
  expect(listPending(RELEASE_PARTS, results, 'old')).toEqual([]);
  const interrupted = { [RELEASE_PARTS[0]!.name]: PASSED };
  expect(listPending(RELEASE_PARTS, interrupted, 'old')).toEqual(RELEASE_PARTS.slice(1));
  expect(listPending(RELEASE_PARTS, results, 'new')).toEqual(RELEASE_PARTS);
});

test('a skipped test fails a part of test:release, but not a slice of test:all', () => {
  const results = { 'compat/upgrade': { ...PASSED, skipped: 1 } };
  expect(getNames(listPending(RELEASE_PARTS, results, 'old'))[0]).toBe('compat/upgrade');
  expect(getNames(listPending(PARTS, results, 'old'))).not.toContain('compat/upgrade');
});

test('after a fix, the failed part and the tiers of CI run again', () => {
  const results = { ...ALL_PASSED, 'compat/xds': { ...PASSED, failed: 1 } };
  expect(getNames(listPending(PARTS, results, 'old'))).toEqual(['compat/xds']);
  expect(getNames(listPending(PARTS, results, 'new')).join()).toBe(
    'compat/xds,default,api,integration,e2e/core',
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

test('the report names the commit of each last pass and each reason to skip, and omits outdated results', () => {
  const skipped = parseOutcome('SKIPPED 1 test: requires go\n3 passed, 0 failed, 1 skipped', 0);
  const results = {
    default: PASSED,
    'compat/xds': { ...PASSED, ...skipped },
    'compat/site': { ...PASSED, commit: 'new', failed: 1 },
  };
  const lastPasses = { default: 'old', 'compat/site': 'older' };
  const report = formatReport(PARTS, { results, lastPasses }, 'new');
  expect(report).toMatch(/^to run +default +last pass old$/m);
  expect(report).toMatch(/^not ok +compat\/site +last pass older /m);
  expect(report).toMatch(/^ok +compat\/xds +last pass none .*\nSKIPPED 1 test: requires go$/m);
  expect(report).toMatch(/\n1 of \d+ parts have passed.*\n5 passed, 1 failed, 1 skipped$/);
});
