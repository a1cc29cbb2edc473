/**
 * Compares the failed calls with and without shared penalties, in virtual time. Each server has one
 * worker and a queue, so calls miss their deadline if the others cannot replace an avoided server.
 */
import { expect, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { instance } from '../../support/builders/instance.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import { createSharedPenalties } from '../../support/simulation/schedule-model.js';
import { SynchronousTime } from '../../support/simulation/synchronous-time.js';
import { seededRandom } from '../../unit/client/balancers/support.js';

const [FAULT_AT_MS, END_MS, DEADLINE_MS, SEEDS] = [30_000, 120_000, 2_000, 100];
const USUAL = { servers: 3, callers: 200, workMs: 100, load: 0.8, faulty: 0, forMs: 0, poison: 0 };
type Scenario = typeof USUAL;

function countFailures(scenario: Scenario, seed: number, isShared: boolean): number {
  const { servers, workMs, load, faulty, forMs, poison } = scenario;
  const time = new SynchronousTime();
  const [traffic, random] = [seededRandom(seed), seededRandom(~seed)];
  const shared = createSharedPenalties(time, servers);
  const instances = Array.from({ length: servers }, (_, i) => instance({ id: String(i) }));
  const ignore = () => {};
  const deps = {
    service: 'web',
    time,
    random,
    penalties: isShared ? shared.source : undefined,
    getSubsetSeed: () => 0,
    onHealthEvent: ignore,
    trackCalls: ignore,
    onNewVersionFailure: ignore,
  };
  const callers = Array.from({ length: scenario.callers }, () => {
    const balancer = new LoadBalancer(deps, resolveBalancingConfig({}, UNSET_SETTINGS, ''));
    balancer.setInstances(instances);
    return balancer;
  });
  const freeAtMs = instances.map(() => 0);
  const sendPoison = () => shared.monitors[0]!.onRequest('/', () => false)();
  for (let atMs = FAULT_AT_MS; poison > 0 && atMs < END_MS; atMs += 20_000)
    for (let i = 0; i < poison; i++) time.after(atMs + 10 * i, sendPoison);
  let failures = 0;
  while (time.nowMs() < END_MS) {
    time.advance((-Math.log(1 - traffic.below(2 ** 32) / 2 ** 32) * workMs) / (servers * load));
    const call = callers[traffic.below(callers.length)]!.acquire()!;
    const [index, nowMs] = [Number(call.instance.id), time.nowMs()];
    const isFaulty = index < faulty && nowMs >= FAULT_AT_MS && nowMs < FAULT_AT_MS + forMs;
    const waitMs = Math.max(0, freeAtMs[index]! - nowMs) + workMs;
    const succeeds = !isFaulty && waitMs <= DEADLINE_MS;
    if (succeeds) freeAtMs[index] = nowMs + waitMs;
    else failures++;
    let hasSucceeded = false;
    const onClose = shared.monitors[index]!.onRequest('/', () => hasSucceeded);
    time.after(isFaulty ? 1 : Math.min(waitMs, DEADLINE_MS), () => {
      hasSucceeded = succeeds;
      onClose();
      call.report(succeeds ? 'ok' : 'error');
    });
  }
  return failures;
}

function compare(name: string, changes: Partial<Scenario>) {
  const [alone, shared] = [false, true].map((isShared) => {
    let sum = 0;
    for (let seed = 1; seed <= SEEDS; seed++)
      sum += countFailures({ ...USUAL, ...changes }, seed, isShared);
    return sum / SEEDS;
  }) as [number, number];
  recordMeasurement(name, `${shared} failed calls, and ${alone} without shared penalties`);
  return { alone, shared };
}

test.each<[string, Partial<Scenario>]>([
  ['no fault', {}],
  ['no fault at 95 % load', { load: 0.95 }],
  ['bursts of poison requests', { poison: 5 }],
  ['bursts of poison requests at slow servers', { poison: 5, workMs: 200, load: 0.73 }],
  ['a shared outage', { faulty: 3, forMs: 10_000 }],
  ['a fault of 3 s', { faulty: 1, forMs: 3_000 }],
  ['a fault of 3 s at slow servers', { faulty: 1, forMs: 3_000, workMs: 200, load: 0.73 }],
  ['a fault of 10 s', { faulty: 1, forMs: 10_000 }],
  ['a fault of 30 s for 1,000 callers', { faulty: 1, forMs: 30_000, callers: 1_000 }],
  ['a lasting fault', { faulty: 1, forMs: END_MS }],
  ['a fault of one of two', { faulty: 1, forMs: 30_000, servers: 2, callers: 1_000 }],
])('shared penalties add no failed calls: %s', { timeout: 300_000 }, (name, changes) => {
  const { alone, shared } = compare(name, changes);
  expect(shared).toBeLessThanOrEqual(1.02 * alone + 0.1);
});

test('with spare capacity, they save most failed calls', { timeout: 300_000 }, () => {
  const scenario = { faulty: 1, forMs: 40_000, servers: 5, load: 0.2, callers: 60 };
  const { alone, shared } = compare('a fault with spare capacity', scenario);
  expect(shared).toBeLessThan(alone / 3);
});
