/**
 * Tests outlier detection: ejection by consecutive errors and by success rate, the ejection time,
 * and the maximum share of ejected instances.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { EjectionConfig } from '../../../../src/client/balancers/config.js';
import {
  createOutlierState,
  findOutliers,
  getMaxEjected,
  OutlierDetector,
  type OutlierState,
} from '../../../../src/client/health/outlier-detection.js';
import { EJECTION_OPTIONS } from './fixtures.js';

function setUpDetector(count: number, overrides: Partial<EjectionConfig> = {}) {
  const tracks = Array.from({ length: count }, () => createOutlierState(0));
  const ejections = new OutlierDetector<OutlierState>({ ...EJECTION_OPTIONS, ...overrides });
  ejections.resize(count, 0);
  const fail = (track: OutlierState, times: number, atMs: number): (string | undefined)[] =>
    Array.from({ length: times }, () => ejections.recordResult(track, true, atMs));
  return { tracks, ejections, fail };
}

/**
 * Builds call counts for instances that each had 100 calls, with the given numbers of successes.
 */
function countsFromSuccessRates(...successPercents: number[]): { calls: number; errors: number }[] {
  return successPercents.map((success) => ({ calls: 100, errors: 100 - success }));
}

describe('ejection', () => {
  test('an instance is ejected immediately after five consecutive errors, and a success resets the count', () => {
    const { tracks, ejections, fail } = setUpDetector(10);
    fail(tracks[0]!, 4, 0);
    ejections.recordResult(tracks[0]!, false, 0);
    expect(fail(tracks[0]!, 4, 0).every((reason) => reason === undefined)).toBe(true);
    expect(ejections.recordResult(tracks[0]!, true, 0)).toMatchInlineSnapshot(
      `"5 consecutive errors"`,
    );
    expect([tracks[0]!.isEjected, tracks[0]!.ejectedUntilMs]).toEqual([true, 30_000]);
  });

  test('consecutive errors do not eject an instance when consecutiveErrors is 0', () => {
    const { tracks, fail } = setUpDetector(10, { consecutiveErrors: 0 });
    fail(tracks[0]!, 1_000, 0);
    expect(tracks[0]!.isEjected).toBe(false);
  });

  test("an instance's ejection time grows with each ejection up to maxMs, and shrinks while it stays healthy", () => {
    const { tracks, ejections, fail } = setUpDetector(10, { maxMs: 70_000 });
    const [track] = tracks as [OutlierState];
    const durationsMs: number[] = [];
    let nowMs = 0;
    const ejectAndReadmit = (): void => {
      fail(track, 5, nowMs);
      durationsMs.push(track.ejectedUntilMs - nowMs);
      nowMs = track.ejectedUntilMs;
      ejections.readmit(track, nowMs);
    };
    for (let i = 0; i < 4; i++) ejectAndReadmit();
    expect(durationsMs).toEqual([30_000, 60_000, 70_000, 70_000]);
    nowMs += 3 * EJECTION_OPTIONS.sweepMs;
    ejectAndReadmit();
    expect(durationsMs.at(-1)).toBe(60_000);
    nowMs += 100 * EJECTION_OPTIONS.sweepMs;
    ejectAndReadmit();
    expect(durationsMs.at(-1)).toBe(30_000);
  });

  test('an ejection lasts at least baseMs even if maxMs is lower', () => {
    const { tracks, fail } = setUpDetector(10, { baseMs: 50_000, maxMs: 20_000 });
    fail(tracks[0]!, 5, 0);
    expect(tracks[0]!.ejectedUntilMs).toBe(50_000);
  });

  test('a readmitted instance starts with an error count of zero', () => {
    const { tracks, ejections, fail } = setUpDetector(10);
    fail(tracks[0]!, 5, 0);
    fail(tracks[0]!, 100, 1);
    ejections.readmit(tracks[0]!, 30_000);
    fail(tracks[0]!, 4, 30_000);
    expect(tracks[0]!.isEjected).toBe(false);
  });

  test.each([
    [0, 10, 0, 'no instances'],
    [1, 100, 0, 'never all instances'],
    [2, 10, 1, 'one is allowed if another remains'],
    [2, 0, 1, 'one is allowed even at 0 percent'],
    [10, 10, 1, 'the configured percentage'],
    [19, 10, 1, 'rounded down'],
    [20, 10, 2, 'an exact multiple'],
    [10, 100, 9, 'never all instances'],
    [20_000, 50, 10_000, 'a large service'],
  ])(
    'with %i instances and a limit of %i %%, at most %i are ejected: %s',
    (count, percent, maxEjected) => {
      expect(getMaxEjected(count, percent)).toBe(maxEjected);
    },
  );

  test('when maxPercent of the instances are ejected, another failing instance is ejected only after one is readmitted', () => {
    const { tracks, ejections, fail } = setUpDetector(10);
    fail(tracks[0]!, 5, 0);
    expect(fail(tracks[1]!, 50, 0).every((reason) => reason === undefined)).toBe(true);
    ejections.readmit(tracks[0]!, 30_000);
    expect(ejections.recordResult(tracks[1]!, true, 30_000)).toMatchInlineSnapshot(
      `"51 consecutive errors"`,
    );
  });

  test('only instances that are UP are ejected and count toward maxPercent', () => {
    const { tracks, ejections, fail } = setUpDetector(10);
    tracks[0]!.isUp = false;
    fail(tracks[0]!, 9, 0);
    expect(tracks[0]!.isEjected).toBe(false);
    fail(tracks[1]!, 5, 0);
    tracks[1]!.isUp = false;
    expect(ejections.resize(8, 1)).toEqual([]);
    fail(tracks[2]!, 5, 1);
    expect(tracks[2]!.isEjected).toBe(true);
    tracks[1]!.isUp = true;
    expect(ejections.resize(9, 2)).toEqual([tracks[1]]);
  });

  test('when the service shrinks, the instances whose ejection ends soonest are readmitted first', () => {
    const { tracks, ejections, fail } = setUpDetector(40);
    for (const [i, track] of tracks.slice(0, 4).entries()) fail(track, 5, i);
    expect(tracks.filter(({ isEjected }) => isEjected).length).toBe(4);
    expect(ejections.resize(29, 10)).toEqual(tracks.slice(0, 2));
    expect(ejections.resize(1, 10)).toEqual(tracks.slice(2, 4));
  });

  test('the periodic outlier check is scheduled only after a call, and only if ejection by success or failure rate is enabled', () => {
    const { tracks, ejections } = setUpDetector(10);
    expect(ejections.sweepAtMs).toBe(Infinity);
    ejections.recordResult(tracks[0]!, false, 500);
    expect(ejections.sweepAtMs).toBe(500 + EJECTION_OPTIONS.sweepMs);
    ejections.sweepIfDue(tracks, 500 + EJECTION_OPTIONS.sweepMs);
    expect(ejections.sweepAtMs).toBe(Infinity);
    const withoutRateRule = setUpDetector(10, { deviations: 0 });
    withoutRateRule.ejections.recordResult(withoutRateRule.tracks[0]!, false, 0);
    expect(withoutRateRule.ejections.sweepAtMs).toBe(Infinity);
  });

  test('the periodic outlier check ejects the worst instance that is UP, and resets the call counts', () => {
    const { tracks, ejections } = setUpDetector(10, { consecutiveErrors: 0, failurePercent: 50 });
    const recordCalls = (track: OutlierState, errors: number, atMs: number): void => {
      for (let i = 0; i < 100; i++) ejections.recordResult(track, i < errors, atMs);
    };
    for (const [i, errors] of [99, 90, 60, 0, 0, 0].entries()) recordCalls(tracks[i]!, errors, 0);
    tracks[0]!.isUp = false;
    const [verdict, ...otherVerdicts] = ejections.sweepIfDue(tracks, EJECTION_OPTIONS.sweepMs);
    expect([verdict?.state, otherVerdicts.length]).toEqual([tracks[1], 0]);
    expect(ejections.sweepIfDue(tracks, 1e9)).toEqual([]);
    for (const track of tracks) recordCalls(track, 0, 20_000);
    expect(ejections.sweepIfDue(tracks, 30_000)).toEqual([]);
  });
});

describe('outliers', () => {
  const findOutlierIndexes = (
    counts: { calls: number; errors: number }[],
    overrides = {},
  ): number[] =>
    findOutliers(counts, { ...EJECTION_OPTIONS, ...overrides }).map(({ state }) =>
      counts.indexOf(state),
    );

  test('an outlier has a success rate more than the configured standard deviations below the mean', () => {
    // The mean is 91.5 and the standard deviation 18.5, so the threshold is 56.3.
    expect(
      findOutlierIndexes(countsFromSuccessRates(100, 100, 100, 100, 100, 99, 98, 97, 83, 38)),
    ).toEqual([9]);
    expect(
      findOutlierIndexes(countsFromSuccessRates(100, 100, 100, 100, 100, 99, 98, 97, 83, 38), {
        deviations: 3,
      }),
    ).toEqual([]);
  });

  test('there is no outlier when all instances have the same success rate, however low', () => {
    expect(findOutlierIndexes(countsFromSuccessRates(10, 10, 10, 10, 10, 10))).toEqual([]);
    expect(findOutlierIndexes(countsFromSuccessRates(100, 100, 100, 100, 100))).toEqual([]);
  });

  test('a few errors that chance explains make no outlier', () => {
    expect(findOutlierIndexes(countsFromSuccessRates(100, 100, 100, 100, 98))).toEqual([]);
    expect(findOutlierIndexes(countsFromSuccessRates(100, 100, 100, 100, 90))).toEqual([4]);
  });

  test('outliers are detected only with the minimum number of instances, each with the minimum number of calls', () => {
    const fiveInstances = countsFromSuccessRates(100, 100, 100, 100, 0);
    expect(findOutlierIndexes(fiveInstances)).toEqual([4]);
    expect(findOutlierIndexes(fiveInstances.slice(1))).toEqual([]);
    expect(findOutlierIndexes([...fiveInstances.slice(1), { calls: 99, errors: 0 }])).toEqual([]);
  });

  test('with failurePercent set, instances at or above that failure rate are outliers, worst first', () => {
    const options = { deviations: 0, failurePercent: 60 };
    expect(findOutlierIndexes(countsFromSuccessRates(40, 41, 10, 20, 100), options)).toEqual([
      2, 3, 0,
    ]);
    expect(findOutlierIndexes(countsFromSuccessRates(0, 0, 0, 0, 0), { deviations: 0 })).toEqual(
      [],
    );
  });
});

test('under random operations, the number of ejected instances never exceeds maxPercent', async () => {
  const step = fc.record({
    elapsedMs: fc.nat(20_000),
    trackIndex: fc.nat(50),
    errors: fc.nat(120),
    up: fc.option(fc.nat(50), { freq: 6, nil: undefined }),
  });
  const options = { consecutiveErrors: 3, minRequests: 10, failurePercent: 50, baseMs: 15_000 };
  await fc.assert(
    fc.property(fc.nat(100), fc.array(step, { maxLength: 60 }), (maxPercent, steps) => {
      const { tracks, ejections } = setUpDetector(30, { ...options, maxPercent });
      let nowMs = 0;
      for (const { elapsedMs, trackIndex, errors, up } of steps) {
        nowMs += elapsedMs;
        for (const due of tracks)
          if (due.isEjected && due.ejectedUntilMs <= nowMs) ejections.readmit(due, nowMs);
        ejections.sweepIfDue(tracks, nowMs);
        if (up !== undefined) {
          for (const [i, track] of tracks.entries()) track.isUp = (i * 7 + trackIndex) % 30 < up;
          ejections.resize(tracks.filter(({ isUp }) => isUp).length, nowMs);
        }
        const track = tracks[trackIndex % tracks.length]!;
        for (let i = 0; i < 120; i++) ejections.recordResult(track, i >= 120 - errors, nowMs);
        const upTracks = tracks.filter(({ isUp }) => isUp);
        const ejectedCount = upTracks.filter(({ isEjected }) => isEjected).length;
        expect(ejectedCount).toBeLessThanOrEqual(Math.max(1, (upTracks.length * maxPercent) / 100));
        if (upTracks.length > 0) expect(ejectedCount).toBeLessThan(upTracks.length);
      }
    }),
  );
});
