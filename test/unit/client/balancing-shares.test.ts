/** Tests how simulated callers distribute their calls when one instance fails, and when all do. */
import { describe, expect, test } from 'vitest';
import { INITIAL_ROLLOUT } from '../../support/builders/rollouts.js';
import { sampleRows } from '../../support/runner/property-runs.js';
import {
  BalancingModel,
  createServers,
  sumCounts,
  TRAFFIC,
} from '../../support/simulation/balancing-model.js';

const CALLS = 20_000;

function expectWithinTenth(actual: number, expected: number): void {
  expect(Math.abs(actual / expected - 1)).toBeLessThan(0.1);
}

test.each([
  { policy: 'p2c', failureMs: 1 },
  { policy: 'p2c', failureMs: 5_000 },
  { policy: 'p2c-ewma', failureMs: 1 },
] as const)(
  'with $policy, an instance whose calls fail after $failureMs ms costs each quiet caller about one call',
  ({ policy, failureMs }) => {
    const servers = createServers(5, { failureMs });
    const model = new BalancingModel({
      ...TRAFFIC['40 quiet callers'],
      servers,
      policy,
      seed: 1,
    });
    model.run(600);
    servers[0]!.failureRate = 1;
    expect(sumCounts(model.run(1_600)).failures).toBeLessThanOrEqual(50);
  },
);

const ROWS = (['p2c', 'p2c-ewma'] as const).flatMap((policy) =>
  [0.2, 0.01].flatMap((failureRate) =>
    Object.entries(TRAFFIC)
      .reverse()
      .map(([name, traffic]) => ({ name, ...traffic, policy, failureRate, seed: 1 })),
  ),
);

describe.each(sampleRows(ROWS, ROWS.length))(
  '$policy with $name and a failure rate of $failureRate on all instances',
  ({ failureRate, ...options }) => {
    test('instances of equal weight receive equal shares', () => {
      const servers = createServers(5, { failureRate });
      const counts = new BalancingModel({ ...options, servers }).run(CALLS);
      for (const { requests } of counts) expectWithinTenth(requests, CALLS / 5);
    });

    test('the new version of a split receives its share', () => {
      const servers = [
        ...createServers(2, { failureRate, version: '8' }),
        ...createServers(5, { failureRate }),
      ];
      const model = new BalancingModel({ ...options, servers });
      model.setSplit({ ...INITIAL_ROLLOUT.split, weight: 10 });
      expectWithinTenth(sumCounts(model.run(CALLS).slice(0, 2)).requests, CALLS / 10);
    });
  },
);
