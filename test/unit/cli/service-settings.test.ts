/**
 * Tests the hint that shows how to undo settings that were set for an unknown (perhaps misspelled)
 * service.
 */
import { expect, test } from 'vitest';
import { formatUndoCommand } from '../../../src/cli/commands/services.js';

test('the undo hint for a new service is one command that reverts all its settings', () => {
  expect(formatUndoCommand('helo', { expect: 3 })).toBe('rollcall services set helo --expect 0');
  const allFlags = {
    policy: 'p2c',
    minimumHealthy: 50,
    field: { 'x-owner': 'ann', 'x-team': 'a' },
  };
  expect(formatUndoCommand('helo', allFlags)).toBe(
    'rollcall services set helo --policy "" --minimum-healthy 0 --unset x-owner --unset x-team',
  );
  expect(formatUndoCommand('helo', { expect: 0, unset: ['x-owner'] })).toBeUndefined();
});

test('the undo hint unsets the suspect timeout, even if it was set to 0', () => {
  expect(formatUndoCommand('helo', { suspectTimeout: 0 })).toBe(
    'rollcall services set helo --unset suspectTimeoutMs',
  );
});
