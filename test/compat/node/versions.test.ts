/**
 * Runs the `npm test` tiers on the other supported Node.js release lines, installed from
 * conda-forge.
 */
import { expect, test } from 'vitest';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

test.for([22, 24, 26])(
  'the unit, protocol and smoke tests pass on Node.js %i',
  { timeout: 15 * MINUTE_MS },
  async (version, context) => {
    skipIfMissing(context, hasCommand('micromamba') ? undefined : 'not installed: micromamba');
    const testDirs = ['test/unit/', 'test/protocol/', 'test/smoke/'];
    const args = ['--node', version, '--tier', 'default', ...testDirs];
    expect(await runTool('scripts/test.mjs', ...args)).toMatch(
      new RegExp(`^node +${version}\\.`, 'm'),
    );
  },
);
