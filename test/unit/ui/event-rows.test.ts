/** Tests the rows of the web UI's event lists. */
import { expect, test } from 'vitest';
import type { Revision } from '../../../src/common/model/id-types.js';
import { toEventRow } from '../../../src/protocols/http/ui/events-view.js';

test.each([
  ['passing', 'a', true],
  ['warning', 'a', undefined],
  ['critical', 'a', undefined],
  ['passing', '', undefined],
] as const)('a %s health event of instance "%s" has isRecovery %s', (status, id, isRecovery) => {
  const row = toEventRow({
    type: 'health',
    time: 1,
    firstTime: 1,
    revision: 1 as Revision,
    count: 1,
    service: 'web',
    id,
    check: id,
    status,
    output: '',
  });
  expect(row.isRecovery).toBe(isRecovery);
});

test.each([
  ['hostDrain', '', 'ann', 'host drain'],
  ['overrideExpired', '', 'ann', 'override expired'],
  ['settings', 'policy: p2c → random', 'ann', 'settings'],
  ['settings', 'split version=8: none → 5 %', 'ann', 'split'],
  ['settings', 'split version=8: 5 % → 25 %', '', 'rollout'],
  ['settings', 'rollout version=8: running → paused', 'ann', 'rollout'],
] as const)(
  'the action %s with changes "%s" by "%s" is labeled %s',
  (action, changes, actor, kind) => {
    const entry = { action, changes, actor, subject: 'web', reason: '', revision: 1, time: 1 };
    const row = toEventRow({ type: 'audit', time: 1, entry });
    expect([row.kind, row.route.includes('tab=settings')]).toEqual([kind, kind === 'settings']);
  },
);
