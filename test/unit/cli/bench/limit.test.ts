/**
 * Tests that `rollcall bench` names the bottleneck resource, and checks the load generator itself
 * first.
 */
import { createHistogram } from 'node:perf_hooks';
import { expect, test } from 'vitest';
import {
  computeUsage,
  describeBottleneck,
  describeFailures,
  isRateSustained,
  type LoadResult,
  mergeResults,
  type ResourceSample,
  type ResourceUsage,
} from '../../../../src/cli/commands/bench/results.js';

const member = { name: 'r1', role: 'leader', cores: 0.3, disk: 0.1, residentBytes: 1 };
const makeCost = (followerOverrides: object, machine = 0.5): ResourceUsage => ({
  members: [member, { ...member, name: 'r2', role: 'follower', ...followerOverrides }],
  machine,
});

test.each([
  ['the load generator, when its event loops are 97% busy', 0.97, makeCost({ cores: 1 })],
  ['the CPU of a follower that uses 95% of a core', 0.2, makeCost({ cores: 0.95 })],
  ['the disk of a follower that spends 90% of the time in fsync', 0.2, makeCost({ disk: 0.9 }, 1)],
  ['the CPUs of the local machine, when they are 99% busy', 0.2, makeCost({}, 0.99)],
  ['none, when no measured resource is saturated', 0.2, { members: [], machine: 0.1 }],
])('reports as the bottleneck: %s', (_summary, busy, cost) => {
  expect(describeBottleneck({ busy }, cost)).toMatchSnapshot();
});

test('omits the resource usage of a member that restarted between two readings', () => {
  const makeReading = (atMs: number, cpuSeconds: number): ResourceSample => ({
    atMs,
    members: [{ name: 'r1', role: 'leader', cpuSeconds, fsyncSeconds: 0, residentBytes: 5 }],
    machine: { busy: atMs, all: 2 * atMs },
  });
  expect(computeUsage(makeReading(1_000, 4), makeReading(3_000, 5))).toEqual({
    members: [expect.objectContaining({ name: 'r1', cores: 0.5, disk: 0, residentBytes: 5 })],
    machine: 0.5,
  });
  expect(computeUsage(makeReading(1_000, 4), makeReading(3_000, 1)).members).toEqual([]);
});

function makeOutcome(ms: number, failures: [string, number][] = [], unsent = 0): LoadResult {
  const all = createHistogram();
  for (let i = 0; i < 100; i++) all.record(ms * 1_000);
  const latencies = new Map([['all' as const, all]]);
  return { latencies, failures: new Map(failures), unsent, seconds: 1, busy: 0 };
}

test('a request rate counts as sustained when nearly all requests complete within one second', () => {
  expect(isRateSustained(makeOutcome(900))).toBe(true);
  expect(isRateSustained(makeOutcome(1_100))).toBe(false);
  expect(isRateSustained(makeOutcome(1, [['TIMEOUT', 1]]))).toBe(true);
  expect(isRateSustained(makeOutcome(1, [['TIMEOUT', 1]], 1))).toBe(false);
});

test('merges the latencies and failures of all worker threads into one result', () => {
  const merged = mergeResults([
    makeOutcome(10, [['TIMEOUT', 1]]),
    makeOutcome(30, [['TIMEOUT', 2]], 4),
  ]);
  expect(merged.latencies.get('all')!.count).toBe(200);
  expect(describeFailures(merged)).toMatchInlineSnapshot(`"failed: 3 TIMEOUT, 4 not sent"`);
  expect(describeFailures(makeOutcome(1))).toMatchInlineSnapshot(`"none failed"`);
});
