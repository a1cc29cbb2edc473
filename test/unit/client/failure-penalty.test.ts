/** Tests how the P2C policies treat an instance whose last call failed. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import type { BalancingOptions, CallResult } from '../../../src/client/types.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import type { Release } from '../../../src/common/model/release.js';
import { instance } from '../../support/builders/instance.js';
import { toServiceNode } from '../../support/builders/release.js';
import { INITIAL_ROLLOUT } from '../../support/builders/rollouts.js';
import { TestTime } from '../../support/client/test-time.js';
import { seededRandom } from './balancers/support.js';

const A = instance({ id: 'a', zone: 'east', tags: { version: '7' } });
const B = instance({ id: 'b', zone: 'west', tags: { version: '7' } });
const NEW = instance({ id: 'new', tags: { version: '8' } });
const RESTARTED_A = { ...A, incarnation: asRevision(200) };
const MOSTLY_NEW = { split: { ...INITIAL_ROLLOUT.split, weight: 99.99 } };

describe.each(['p2c', 'p2c-ewma'] as const)('%s', (policy) => {
  /** Creates a balancer whose instances have all responded in 10 ms. */
  function setUp(instances = [A, B], balancing: BalancingOptions = {}, release: Release = {}) {
    const time = new TestTime();
    const balancer = new LoadBalancer(
      {
        service: 's',
        time,
        random: seededRandom(),
        getSubsetSeed: () => 7,
        onHealthEvent: () => {},
        trackCalls: () => {},
        onNewVersionFailure: () => {},
      },
      resolveBalancingConfig({ policy, balancing }, toServiceNode(release), ''),
    );
    onTestFinished(() => balancer.close());
    balancer.setInstances(instances);
    const acquire = (id: string) =>
      balancer.acquire({ exclude: ['a', 'b', 'new'].filter((other) => other !== id) })!;
    const call = (id: string, result: CallResult) =>
      acquire(id).report(result, result === 'error' ? 1 : 10);
    /** Returns the distinct IDs of some picks, by default too few to use up a penalty. */
    const pickIds = (count = 10) =>
      [...new Set(Array.from({ length: count }, () => balancer.pick()!.instance.id))].sort();
    for (const { id } of instances) call(id, 'ok');
    return { balancer, time, acquire, call, pickIds };
  }

  test('a failed instance loses 20 comparisons, even if no pick is reported', () => {
    const { call, pickIds } = setUp();
    call('a', 'error');
    expect(pickIds(20)).toEqual(['b']);
    expect(pickIds(40)).toEqual(['a', 'b']);
  });

  test('the penalty expires after a minute', async () => {
    const { time, call, pickIds } = setUp();
    call('a', 'error');
    await time.advance(59_999);
    call('b', 'ok');
    expect(pickIds()).toEqual(['b']);
    await time.advance(1);
    expect(pickIds()).toContain('a');
  });

  test.each([
    ['ok', ['a', 'b']],
    ['client_error', ['a', 'b']],
    ['cancelled', ['b']],
  ] as const)('after a failure and the result %s, picks go to %j', (result, ids) => {
    const { call, pickIds } = setUp();
    call('a', 'error');
    call('a', result);
    expect(pickIds()).toEqual(ids);
  });

  test('several failures weigh less than two active requests', () => {
    const { acquire, call, pickIds } = setUp();
    for (let i = 0; i < 3; i++) call('a', 'error');
    for (let i = 0; i < 2; i++) acquire('b');
    expect(pickIds()).toEqual(['a']);
  });

  test('the only instance is still called, and its penalty does not count toward its limit', () => {
    const { balancer, call } = setUp([A], { limits: { maxRequests: 1 } });
    call('a', 'error');
    expect(balancer.describe('a').active).toBe(0);
    expect(balancer.acquire()?.instance).toBe(A);
  });

  test('all instances are picked if all have failed', () => {
    const { call, pickIds } = setUp();
    call('a', 'error');
    call('b', 'error');
    expect(pickIds()).toEqual(['a', 'b']);
  });

  test('a new instance whose first call fails quickly is avoided', () => {
    const { balancer, call, pickIds } = setUp([A]);
    balancer.setInstances([A, B]);
    call('b', 'error');
    expect(pickIds()).toEqual(['a']);
  });

  test('the penalty outlasts an update of the instance, but not a takeover of its ID', () => {
    const { balancer, call, pickIds } = setUp();
    call('a', 'error');
    balancer.setInstances([{ ...A, tags: {} }, B]);
    expect(pickIds()).toEqual(['b']);
    balancer.setInstances([RESTARTED_A, B]);
    expect(pickIds()).toEqual(['a', 'b']);
  });

  test('a late failure of its predecessor does not count against a restarted instance', () => {
    const { balancer, acquire, pickIds } = setUp();
    const handle = acquire('a');
    balancer.setInstances([RESTARTED_A, B]);
    handle.report('error', 1);
    expect(pickIds()).toEqual(['a', 'b']);
  });

  test('a failure moves no call to another zone', () => {
    const { call, pickIds } = setUp([A, B], { zone: 'east' });
    call('a', 'error');
    expect(pickIds()).toEqual(['a']);
  });

  test('failures of another instance at most double the share of one in slow start', () => {
    const { balancer, call, pickIds } = setUp([A], {
      slowStartMs: 30_000,
      ejection: false,
      breaker: false,
    });
    balancer.setInstances([A, B]);
    call('b', 'ok');
    const ids = Array.from({ length: 1_000 }, () => {
      call('a', 'error');
      return pickIds(1)[0];
    });
    expect(ids.filter((id) => id === 'b').length).toBeLessThan(200);
  });

  test('a failure moves no call to the other version of a split', () => {
    const { call, pickIds } = setUp([A, B, NEW], {}, MOSTLY_NEW);
    call('new', 'error');
    expect(pickIds()).toEqual(['new']);
  });

  test.each([
    [99.99, ['new', 'new2']],
    [100, ['new2']],
  ])('at a split of %d, a failure of a new instance leaves the picks %j', (weight, ids) => {
    const split = { ...MOSTLY_NEW.split, weight };
    const { balancer, call, pickIds } = setUp([NEW], {}, { split });
    balancer.setInstances([A, B, NEW, { ...NEW, id: 'new2' }]);
    call('new2', 'ok');
    balancer.acquire({ exclude: ['new2'] })!.report('error', 1);
    expect(pickIds()).toEqual(ids);
  });

  test('calls that fall back to the old version avoid its failed instance', () => {
    const { call, pickIds } = setUp([A, B, NEW], {}, MOSTLY_NEW);
    for (let i = 0; i < 5; i++) call('new', 'error');
    call('a', 'error');
    expect(pickIds()).toEqual(['b']);
  });
});
