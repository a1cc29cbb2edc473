/**
 * Tests the conditions of `rollcall wait`. A wait ends once its condition holds, and "gone" is
 * never concluded from a view that may be stale.
 */
import { expect, it } from 'vitest';
import { describeProgress, isReached, type WaitGoal } from '../../../src/cli/commands/wait.js';
import type { DiscoveryState, InstanceState } from '../../../src/client/index.js';
import { instance } from '../../support/instance.js';

function view(state: DiscoveryState, instances: Readonly<Record<string, InstanceState>> = {}) {
  const list = Object.entries(instances).map(([id, each]) => instance({ id, state: each }));
  return { state, instances: list };
}

const THREE: WaitGoal = { type: 'up', id: undefined, min: 3 };
const BLUE: WaitGoal = { type: 'up', id: 'blue', min: 1 };
const NOBODY: WaitGoal = { type: 'gone', id: undefined };
const NO_BLUE: WaitGoal = { type: 'gone', id: 'blue' };

it.each<[WaitGoal, Parameters<typeof isReached>[1], boolean, string]>([
  [THREE, view('LIVE', { a: 'UP', b: 'UP', c: 'UP' }), true, 'three are UP'],
  [THREE, view('LIVE', { a: 'UP', b: 'UP', c: 'STARTING' }), false, 'STARTING is not UP'],
  [THREE, view('STALE', { a: 'UP', b: 'UP', c: 'UP' }), true, 'they were UP in the last known list'],
  [BLUE, view('LIVE', { blue: 'UP' }), true, 'that one is UP'],
  [BLUE, view('LIVE', { blue: 'DRAINING', green: 'UP' }), false, 'another is UP'],
  [NOBODY, view('CONFIRMED_EMPTY'), true, 'the cluster has confirmed it'],
  [NOBODY, view('LIVE'), false, 'not confirmed yet'],
  [NOBODY, view('STALE'), false, 'the view is stale'],
  [NOBODY, view('LIVE', { a: 'DOWN' }), false, 'DOWN is still there'],
  [NO_BLUE, view('LIVE', { green: 'UP' }), true, 'others may stay'],
  [NO_BLUE, view('STALE', { green: 'UP' }), false, 'the view is stale'],
  [NO_BLUE, view('LIVE', { blue: 'DRAINING' }), false, 'DRAINING is still there'],
  [NO_BLUE, view('CONFIRMED_EMPTY'), true, 'the service has no instances'],
  [NO_BLUE, view('LIVE'), false, 'not confirmed yet'],
])('the wait condition %j is met by the view %j: %s (%s)', (goal, seen, reached) => {
  expect(isReached(goal, seen)).toBe(reached);
});

it.each<[WaitGoal, Parameters<typeof isReached>[1], string]>([
  [THREE, view('LIVE', { a: 'UP' }), '1 of 3 UP'],
  [THREE, view('LIVE', { a: 'UP', b: 'UP', c: 'UP', d: 'UP' }), '4 UP'],
  [THREE, view('STALE', { a: 'UP' }), '1 of 3 UP, possibly stale'],
  [BLUE, view('LIVE', { blue: 'STARTING' }), 'blue is STARTING'],
  [BLUE, view('LIVE'), 'blue is not registered'],
  [NOBODY, view('LIVE', { a: 'DOWN', b: 'UP' }), '2 still registered'],
])('describes the progress of the wait condition %j in the view %j as: %s', (goal, seen, _summary) => {
  expect(describeProgress(goal, seen)).toMatchSnapshot();
});

it('a wait does not count a suspect instance as UP', () => {
  const seen = { state: 'LIVE', instances: [instance({ id: 'blue', suspect: true })] } as const;
  expect([isReached(BLUE, seen), isReached({ ...THREE, min: 1 }, seen)]).toEqual([false, false]);
  expect(describeProgress(BLUE, seen)).toBe('blue is SUSPECT');
});
