/** Goal: only instances that failed and were not replaced count as lost. */
import { expect, test } from 'vitest';
import { DEPARTURE_WINDOW_MS } from '../../../../../src/common/catalog/service-health.js';
import type { Departure, DepartureReason } from '../../../../../src/common/model/audit-records.js';
import type { Revision } from '../../../../../src/common/model/id-types.js';
import { InstanceLosses } from '../../../../../src/server/member/indexes/instance-losses.js';
import { rev } from '../../../../support/state/driver.js';

const REASONS: Record<string, DepartureReason> = { '-': 'closed', '!': 'expired', '/': 'revoked' };

/** In `history`, "+a" registers a, "-a" deregisters, "!a" expires and "/a" revokes it, at time 0. */
function lossesAfter(history: string): InstanceLosses {
  const present = new Map<string, { createRevision: Revision }>();
  const departures: Departure[] = [];
  for (const [i, step] of history.split(' ').entries()) {
    const [id, reason, revision] = [step.slice(1), REASONS[step[0]!], rev(i + 1)];
    if (reason === undefined) present.set(id, { createRevision: revision });
    else {
      departures.push({ ...present.get(id), id, reason, revision, time: 0 } as Departure);
      present.delete(id);
    }
  }
  return new InstanceLosses(departures, present, 0);
}

test.each([
  ['two crashes', 2, '+a +b +c !a !b'],
  ['a scale-down', 0, '+a +b +c -a -b'],
  ['a crash and a scale-down', 1, '+a +b +c !a -b'],
  ['a restart with the same id', 0, '+a +b !a +a'],
  ['a restart with a new id', 0, '+a +b !a +c'],
  ['two crashes of which the later one came back', 1, '+a +b +c !a !b +b'],
  ['a crash loop with new ids', 0, '+a !a +b !b +c !c +d'],
  ['a crash loop that ends in a crash', 1, '+a !a +b !b +c !c'],
  ['the revocation of one instance', 0, '+a +b /a'],
  ['the revocation of all instances', 2, '+a +b /a /b'],
  ['a crash, a restart and a clean exit', 0, '+a !a +a -a'],
])('after %s, the number of lost instances is %i', (_, lost, history) => {
  expect(lossesAfter(history).at(0).lost).toBe(lost);
});

test('a crashed instance stops counting as lost after a time window, but is still reported as the most recent deregistration', () => {
  const losses = lossesAfter('+a !a');
  expect(losses.at(DEPARTURE_WINDOW_MS - 1).lost).toBe(1);
  expect(losses.at(DEPARTURE_WINDOW_MS)).toEqual({
    lost: 0,
    lastDeparture: { ageMs: DEPARTURE_WINDOW_MS, isLoss: true },
  });
});
