/**
 * Compares the default load balancing with plain round robin in simulation, and checks that faulty
 * servers lose their traffic. `test/robustness/many-seeds/round-robin.test.ts` has all schedules.
 */
import { describe, expect, test } from 'vitest';
import { sampleRows } from '../../support/runner/property-runs.js';
import {
  type Fault,
  generateSchedule,
  listServers,
  type Schedule,
  shedsOverload,
} from '../../support/simulation/fault-schedule.js';
import {
  measureExcess,
  measureFailures,
  runSchedule,
} from '../../support/simulation/schedule-model.js';

const SEEDS = [144, ...listServers(24).map((i) => i + 1), 138].filter(
  (seed) => !shedsOverload(generateSchedule(seed)),
);

test.each(sampleRows(SEEDS, 6))(
  'the defaults fail no more calls than round robin in schedule %i',
  (seed) => expect(measureExcess(generateSchedule(seed))).toBe(0),
);

function createSchedule(fault: Partial<Fault>, fields: Partial<Schedule> = {}): Schedule {
  return {
    servers: 5,
    callers: 1,
    perSecond: 40,
    durationMs: 55_000,
    deadlineMs: 5_000,
    faults: [{ kind: 'test', servers: [0], fromMs: 15_000, untilMs: Infinity, ...fault }],
    ...fields,
  };
}

describe('errors that all instances share', () => {
  const outage = createSchedule(
    { servers: listServers(6), failureRate: 1, fromMs: 0, untilMs: 150_000 },
    { servers: 6, perSecond: 25, durationMs: 300_000, capacity: { kind: 'rate', shares: 3 } },
  );

  test.each([1, 2, 3])('no call fails after an outage, with seed %i', (seed) => {
    const { failures, events } = runSchedule(outage, seed);
    expect(failures).toBe(runSchedule(outage, seed, 'plain round robin').failures);
    const end = events.findLast(({ type }) => type === 'panic-ended')!;
    expect(end.time).toBeGreaterThan(150_000);
    expect(events.at(-1)!.time - end.time).toBeLessThan(3_000);
  });

  test.each([0.01, 0.2, 0.5, 0.8])('a rate of %d removes no instance once it is known', (rate) => {
    const route = { servers: listServers(6), failureRate: rate, fromMs: 0 };
    const { events } = runSchedule(createSchedule(route, { servers: 6, perSecond: 400 }), 1);
    expect(events.filter(({ time }) => time > 15_000)).toEqual([]);
  });

  test('do not hide an instance that fails every call', () => {
    const route = createSchedule({ servers: listServers(5), failureRate: 0.5, fromMs: 0 });
    const faults = [...route.faults, ...createSchedule({ failureRate: 1 }).faults];
    // With round robin, the instance would add 160 failed calls.
    const added = measureFailures({ ...route, faults }, {}, 5) - measureFailures(route, {}, 5);
    expect(added).toBeLessThan(25);
  });
});

test('an ejected instance that has recovered returns as soon as the others are overloaded', () => {
  const schedule = createSchedule(
    { failureRate: 1, untilMs: 18_000 },
    { servers: 2, capacity: { kind: 'rate', shares: 1.3 } },
  );
  const { events } = runSchedule(schedule, 1, { policy: 'round-robin' });
  expect(events[0]).toMatchObject({ id: '0', type: 'ejected' });
  expect(events.at(-1)).toMatchObject({ id: '0', type: 'readmitted' });
  expect(events.at(-1)!.time).toBeLessThan(20_000);
});

describe('one of five servers, to which round robin would send 320 calls,', () => {
  test.each([
    { name: 'fails', fault: { failureRate: 1 }, callers: 1, failuresMax: 9 },
    { name: 'fails', fault: { failureRate: 1 }, callers: 40, failuresMax: 41 },
    { name: 'hangs', fault: { latencyMs: Infinity }, callers: 1, failuresMax: 6 },
    { name: 'hangs', fault: { latencyMs: Infinity }, callers: 40, failuresMax: 41 },
  ])('$name, and $callers callers lose at most $failuresMax calls', (row) => {
    const schedule = createSchedule(row.fault, { callers: row.callers });
    expect(measureFailures(schedule, {}, 10)).toBeLessThanOrEqual(row.failuresMax);
  });

  test.each([
    [1, 35],
    [40, 260],
  ])('is slow, and %i callers send it at most %i calls', (callers, callsMax) => {
    const { slowCalls } = runSchedule(createSchedule({ latencyMs: 1_500 }, { callers }), 1);
    expect(slowCalls).toBeLessThanOrEqual(callsMax);
  });
});
