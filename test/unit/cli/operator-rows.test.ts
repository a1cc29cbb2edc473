/**
 * Checks that the JSON fields of operator commands that scripts depend on stay exactly as
 * documented.
 */
import { expect, it } from 'vitest';
import {
  toOverrideJson,
  toServiceSummaryJson,
  toSessionJson,
  withIsoTime,
} from '../../../src/cli/json-output.js';
import { makeServiceSummary } from '../../support/builders/summary.js';
import { departure, NOW, override } from './why/departures.js';

const session = {
  id: 332,
  timeoutMs: 10_000,
  graceMs: 0,
  epoch: 1,
  detached: false,
  lastSeq: 4,
  lastRevision: 12,
  nodes: 2,
  label: 'worker pid 1',
  openedAt: NOW,
  member: 'r1',
};
const audit = {
  revision: 9,
  time: NOW,
  action: 'drain',
  subject: 'web/a',
  actor: 'x',
  reason: 'y',
};

it.each([
  [
    'session',
    toSessionJson(session),
    'id label member timeoutMs graceMs nodes detached openedTime epoch lastSeq lastRevision',
  ],
  [
    'departure',
    withIsoTime(departure()),
    'service id revision time reason address port sequence createRevision incarnation session ' +
      'sessionTimeoutMs graceMs member actor actorReason host',
  ],
  ['override', toOverrideJson(override()), 'service id action actor reason untilTime revision'],
  [
    'recorded operator action',
    withIsoTime({ ...audit, action: 'drain' }),
    'revision time action subject actor reason',
  ],
  [
    'service',
    toServiceSummaryJson(makeServiceSummary()),
    'service instances expected up starting draining down suspect missing health reason lost failedShare versions sinceTime',
  ],
])('the JSON row of a %s contains exactly the documented fields', (_, row, fields) => {
  expect(Object.keys(row).join(' ')).toBe(fields);
});

it('the JSON output for a drain or block without an expiry has untilTime null', () => {
  expect(toOverrideJson(override({ until: 0 }))).toMatchObject({ untilTime: null });
  expect(toOverrideJson(override())).toMatchObject({
    untilTime: new Date(NOW + 600_000).toISOString(),
  });
});
