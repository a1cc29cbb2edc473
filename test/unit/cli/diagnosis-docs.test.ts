/**
 * Checks that log-events.md lists exactly the warning and error log events, with their meanings, so
 * that operators can write alerts for them.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { LOG_EVENTS } from '../../../src/common/lib/environment.js';

test('log-events.md lists exactly the known log events, each with its meaning', () => {
  const text = readFileSync(
    new URL('../../../docs/reference/log-events.md', import.meta.url),
    'utf8',
  );
  const rows = text.split('\n').filter((line) => /^\| `[a-z_]+\.[a-z_]+` \|/.test(line));
  expect(rows).toEqual(
    Object.entries(LOG_EVENTS).map(([name, description]) => `| \`${name}\` | ${description} |`),
  );
  expect(Object.keys(LOG_EVENTS)).toEqual(Object.keys(LOG_EVENTS).sort());
});
