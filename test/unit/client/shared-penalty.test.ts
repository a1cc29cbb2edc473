/** Tests how a caller applies shared penalties, and when it reports an overdue call. */
import { describe, expect, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import type { DiscoverOptions } from '../../../src/client/types.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { instance } from '../../support/builders/instance.js';
import { SynchronousTime } from '../../support/simulation/synchronous-time.js';
import { seededRandom } from './balancers/support.js';

function setUp(ids = ['a', 'b', 'c'], options: DiscoverOptions = {}) {
  const time = new SynchronousTime();
  const [penalized, reports] = [new Set<string>(), [] as string[]];
  const balancer = new LoadBalancer(
    {
      service: 's',
      time,
      random: seededRandom(),
      getSubsetSeed: () => 7,
      onHealthEvent: () => {},
      trackCalls: () => {},
      onNewVersionFailure: () => {},
      penalties: {
        isPenalized: (id) => penalized.has(id),
        reportOverdue: (id) => void reports.push(id),
      },
    },
    resolveBalancingConfig(options, UNSET_SETTINGS, ''),
  );
  balancer.setInstances(ids.map((id) => instance({ id })));
  const acquire = (id: string, connectOnly = false) =>
    balancer.acquire({ exclude: ids.filter((other) => other !== id), connectOnly })!;
  for (const id of [...ids, ...ids, ...ids]) acquire(id).report('ok', 10);
  const countPicks = (id: string) =>
    Array.from({ length: 3_000 }, () => balancer.pick()!).filter((it) => it.instance.id === id)
      .length;
  return { time, penalized, reports, acquire, countPicks };
}

describe.each(['p2c', 'p2c-ewma'] as const)('%s', (policy) => {
  test('a penalized instance gets no picks while the others are idle', () => {
    const { penalized, countPicks } = setUp(undefined, { policy });
    penalized.add('a');
    expect(countPicks('a')).toBe(0);
    penalized.clear();
    expect(countPicks('a')).toBeGreaterThan(800);
  });

  test('the penalty counts as one request', () => {
    const { penalized, acquire, countPicks } = setUp(undefined, { policy });
    penalized.add('a');
    for (const id of ['b', 'b', 'c', 'c']) acquire(id);
    expect(countPicks('a')).toBeGreaterThan(1_000);
  });

  test('it does not apply between two instances', () => {
    const { penalized, countPicks } = setUp(['a', 'b'], { policy });
    penalized.add('a');
    expect(countPicks('a')).toBeGreaterThan(1_300);
  });
});

test('a wait is reported once, after 250 ms or twice the slowest response', () => {
  const { time, reports, acquire } = setUp();
  acquire('a');
  time.advance(249);
  expect(reports).toEqual([]);
  time.advance(10_000);
  expect(reports).toEqual(['a']);
  acquire('b').report('ok', 1_000);
  acquire('c');
  time.advance(1_999);
  expect(reports).toEqual(['a']);
  time.advance(500);
  expect(reports).toEqual(['a', 'c']);
});

test('streams, tunnels, penalized instances and those that respond are not reported', () => {
  const { time, penalized, reports, acquire } = setUp(['a', 'b', 'c', 'd']);
  acquire('a').markResponded();
  acquire('b', true);
  penalized.add('c');
  acquire('c');
  acquire('d');
  acquire('d').report('error');
  time.advance(120_000);
  expect(reports).toEqual([]);
});
