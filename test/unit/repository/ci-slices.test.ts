/**
 * Checks that CI runs every test. CI splits the slow test suites into slices (groups that run as
 * separate jobs), and a suite that belongs to no slice would never run before a release.
 */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { NOT_SLICED, SLICES } from '../../../.ci/slices.mjs';

test('every entry of test/e2e, test/compat and test/robustness is assigned to a CI slice or listed as an exception', () => {
  const entries = ['e2e', 'compat', 'robustness'].flatMap((tier) =>
    readdirSync(new URL(`../../${tier}`, import.meta.url)).map((name) => `${tier}/${name}`),
  );
  expect([...Object.keys(SLICES), ...NOT_SLICED].sort()).toEqual(entries.sort());
});
