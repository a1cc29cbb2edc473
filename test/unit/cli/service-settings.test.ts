/**
 * Tests the hint that shows how to undo settings that were set for an unknown (perhaps misspelled)
 * service.
 */
import { expect, test } from 'vitest';
import { formatUndoCommand } from '../../../src/cli/commands/services.js';

test('what was set for a new service is undone by one command', () => {
  expect(formatUndoCommand('helo', { expect: 3 })).toBe('rollcall services set helo --expect 0');
  const all = { policy: 'p2c', minimumHealthy: 50, field: { 'x-owner': 'ann', 'x-team': 'a' } };
  expect(formatUndoCommand('helo', all)).toBe(
    'rollcall services set helo --policy "" --minimum-healthy 0 --unset x-owner --unset x-team',
  );
  expect(formatUndoCommand('helo', { expect: 0, unset: ['x-owner'] })).toBeUndefined();
});

test('the undo hint removes a suspect timeout, also one of 0', () => {
  expect(formatUndoCommand('helo', { suspectTimeout: 0 })).toBe(
    'rollcall services set helo --unset suspectTimeoutMs',
  );
});
