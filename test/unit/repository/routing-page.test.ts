import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { STATUS_REASONS } from '../../../src/common/model/instance-status.js';

test('the routing rule names every status reason', () => {
  const page = readFileSync('docs/reference/routing.md', 'utf8');
  expect(STATUS_REASONS.filter((reason) => !page.includes(`\`${reason}\``))).toEqual([]);
});
