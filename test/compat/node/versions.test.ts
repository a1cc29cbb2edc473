/** Runs the `npm test` tiers on the oldest supported Node.js that conda-forge has. */
import { expect, test } from 'vitest';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

test.for(['26.1'])(
  'the unit, protocol and smoke tests pass on Node.js %s',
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
