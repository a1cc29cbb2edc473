/**
 * Tests the hint that shows how to undo settings that were set for an unknown (perhaps misspelled)
 * service.
 */
import { expect, test } from 'vitest';
import { formatUndoCommand } from '../../../src/cli/commands/services.js';

test('after `services set` on an unknown service, the CLI suggests one command that reverts all the settings', () => {
  expect(formatUndoCommand('helo', { expect: 3 })).toBe('rollcall services set helo --expect 0');
  const allFlags = {
    policy: 'p2c',
    minimumHealthy: 50,
    field: { 'x-owner': 'ann', 'x-team': 'a' },
  };
  expect(formatUndoCommand('helo', allFlags)).toBe(
    "rollcall services set helo --policy '' --minimum-healthy 0 --unset x-owner --unset x-team",
  );
  expect(formatUndoCommand('helo', { expect: 0, unset: ['x-owner'] })).toBeUndefined();
});

test('the command suggested for undoing `services set --suspect-timeout` unsets the field, even if it was set to 0', () => {
  expect(formatUndoCommand('helo', { suspectTimeout: 0 })).toBe(
    'rollcall services set helo --unset suspectTimeoutMs',
  );
});
