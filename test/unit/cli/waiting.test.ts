/**
 * Tests the conditions of `rollcall wait`. A wait ends once its condition holds, and "gone" is
 * never concluded from a view that may be stale.
 */
import { expect, it } from 'vitest';
import { describeProgress, isReached, type WaitGoal } from '../../../src/cli/commands/wait.js';
import type { DiscoveryState, InstanceState } from '../../../src/client/index.js';
import { instance } from '../../support/builders/instance.js';

function makeView(state: DiscoveryState, instances: Readonly<Record<string, InstanceState>> = {}) {
  const list = Object.entries(instances).map(([id, instanceState]) =>
    instance({ id, state: instanceState }),
  );
  return { state, instances: list };
}

const THREE_UP: WaitGoal = { type: 'up', id: undefined, min: 3 };
const BLUE_UP: WaitGoal = { type: 'up', id: 'blue', min: 1 };
const ALL_GONE: WaitGoal = { type: 'gone', id: undefined };
const BLUE_GONE: WaitGoal = { type: 'gone', id: 'blue' };

it.each<[WaitGoal, Parameters<typeof isReached>[1], boolean, string]>([
  [THREE_UP, makeView('LIVE', { a: 'UP', b: 'UP', c: 'UP' }), true, 'three are UP'],
  [THREE_UP, makeView('LIVE', { a: 'UP', b: 'UP', c: 'STARTING' }), false, 'STARTING is not UP'],
  [
    THREE_UP,
    makeView('STALE', { a: 'UP', b: 'UP', c: 'UP' }),
    true,
    'they were UP in the last known list',
  ],
  [BLUE_UP, makeView('LIVE', { blue: 'UP' }), true, 'that one is UP'],
  [BLUE_UP, makeView('LIVE', { blue: 'DRAINING', green: 'UP' }), false, 'another is UP'],
  [ALL_GONE, makeView('CONFIRMED_EMPTY'), true, 'the cluster has confirmed it'],
  [ALL_GONE, makeView('LIVE'), false, 'not confirmed yet'],
  [ALL_GONE, makeView('STALE'), false, 'the view is stale'],
  [ALL_GONE, makeView('LIVE', { a: 'DOWN' }), false, 'DOWN is still there'],
  [BLUE_GONE, makeView('LIVE', { green: 'UP' }), true, 'others may stay'],
  [BLUE_GONE, makeView('STALE', { green: 'UP' }), false, 'the view is stale'],
  [BLUE_GONE, makeView('LIVE', { blue: 'DRAINING' }), false, 'DRAINING is still there'],
  [BLUE_GONE, makeView('CONFIRMED_EMPTY'), true, 'the service has no instances'],
  [BLUE_GONE, makeView('LIVE'), false, 'not confirmed yet'],
])(
  '`rollcall wait` with the condition %j and the instance list %j finishes: %s (%s)',
  (goal, serviceView, reached) => {
    expect(isReached(goal, serviceView)).toBe(reached);
  },
);

it.each<[WaitGoal, Parameters<typeof isReached>[1], string]>([
  [THREE_UP, makeView('LIVE', { a: 'UP' }), '1 of 3 UP'],
  [THREE_UP, makeView('LIVE', { a: 'UP', b: 'UP', c: 'UP', d: 'UP' }), '4 UP'],
  [THREE_UP, makeView('STALE', { a: 'UP' }), '1 of 3 UP, possibly stale'],
  [BLUE_UP, makeView('LIVE', { blue: 'STARTING' }), 'blue is STARTING'],
  [BLUE_UP, makeView('LIVE'), 'blue is not registered'],
  [ALL_GONE, makeView('LIVE', { a: 'DOWN', b: 'UP' }), '2 still registered'],
])('describes the progress of the wait condition %j (case %#)', (goal, serviceView, summary) => {
  expect(describeProgress(goal, serviceView)).toBe(summary);
});

it('`rollcall wait` does not count a timed-out (suspect) instance as UP', () => {
  const serviceView = {
    state: 'LIVE',
    instances: [instance({ id: 'blue', suspect: true })],
  } as const;
  expect([
    isReached(BLUE_UP, serviceView),
    isReached({ ...THREE_UP, min: 1 }, serviceView),
  ]).toEqual([false, false]);
  expect(describeProgress(BLUE_UP, serviceView)).toBe('blue is SUSPECT');
});

it('`rollcall wait` counts only instances with traffic, unless no instance has a port', () => {
  const goal = { ...THREE_UP, min: 2, needsTraffic: true };
  const toView = (...fields: object[]) =>
    ({
      state: 'LIVE',
      instances: fields.map((it, i) => instance({ id: `i${i}`, ...it })),
    }) as const;
  expect(describeProgress(goal, toView({}, { weight: 0 }, { port: 0 }))).toBe(
    '1 of 2 UP (and 2 without traffic)',
  );
  expect(isReached(goal, toView({ weight: 0 }, { weight: 0 }))).toBe(true);
  expect(isReached(goal, toView({ port: 0 }, { port: 0 }))).toBe(true);
});
