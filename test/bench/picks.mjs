/**
 * Microbenchmark of the load balancers, by policy and list size: the cost of one pick, and the cost
 * of one list change plus the next pick. The latter is measured for the policy alone and for a full
 * view with health checks and candidate selection. Reports medians of several rounds, in one
 * process, on built code.
 * Usage: node test/bench/picks.mjs [-- <policy>…]
 */

import { UNSET_SETTINGS } from '../../dist/catalog/service-view.js';
import { LoadTracker } from '../../dist/client/balancers/load-tracker.js';
import { createPolicy } from '../../dist/client/balancers/policies.js';
import { resolveBalancingConfig } from '../../dist/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../dist/client/discovery/load-balancer.js';
import { systemRandom } from '../../dist/lib/system-random.js';
import { POLICY_NAMES } from '../../dist/model/settings.js';

const SIZES = [10, 1_000, 20_000];
const ROUNDS = 9;
/** Duration of one round, which is long compared with the clock's resolution. */
const ROUND_MS = 20;
/** Duration at which a batch of calls stops growing. */
const BATCH_MS = 1;
/** Requests in flight per instance, so that no instance is picked just for being idle. */
const ACTIVE = 2;
const KEYS = Array.from({ length: 4096 }, (_, i) => ({ key: `customer/${i}/orders` }));

const nowMs = () => performance.now();
const policyOptions = { random: systemRandom, nowMs, boundedLoad: 125 };
/** Clock whose timers never fire, since none would be due within a round. */
const time = {
  nowMs,
  wallMs: nowMs,
  after: () => () => {},
  every: () => () => {},
  defer: () => () => {},
};

/**
 * Creates an instance from one literal. Instances that are created by spreading defaults are much
 * slower to read, which would dominate the measurements.
 *
 * @returns {import('../../dist/model/instance.js').Instance}
 */
function createInstance(i) {
  const address = `10.0.${i >> 8}.${i & 255}`;
  return {
    service: 's',
    id: `${address}-8080`,
    address,
    port: 8080,
    ports: {},
    protocol: 'http',
    basePath: '',
    url: `http://${address}:8080`,
    weight: 100,
    zone: '',
    host: '',
    tags: {},
    state: 'UP',
    registeredAt: 0,
    sequence: i,
    revision: i,
    createRevision: i,
    ordinal: 0,
    incarnation: i,
    overridden: false,
  };
}

function createCandidates(size, loads) {
  return Array.from({ length: size }, (_, i) => {
    const instance = createInstance(i);
    const load = loads.getOrCreate(instance.id);
    load.active = ACTIVE;
    load.latency.add(5 + (i % 7), performance.now());
    return { instance, load, weight: 100 };
  });
}

function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

/** Median of rounds, in ns per call of `run`. The first round warms up and does not count. */
function measure(run) {
  const rounds = [];
  let batch = 1;
  for (let round = 0; round <= ROUNDS; round++) {
    const start = performance.now();
    let calls = 0;
    while (performance.now() - start < ROUND_MS) {
      const batchStart = performance.now();
      for (let i = 0; i < batch; i++) run(calls + i);
      calls += batch;
      // Batches amortize the cost of reading the clock. Slow calls would only overrun the round.
      if (performance.now() - batchStart < BATCH_MS) batch = Math.min(1024, batch * 2);
    }
    if (round > 0) rounds.push(((performance.now() - start) * 1e6) / calls);
  }
  return median(rounds);
}

function pickCost(name, size) {
  const picker = createPolicy(name, policyOptions).createPicker(
    createCandidates(size, new LoadTracker()),
  );
  const isKeyed = name === 'ring-hash' || name === 'rendezvous';
  return measure((call) => picker.pick(isKeyed ? KEYS[call & 4095] : undefined));
}

/**
 * Returns the cost of a list change in microseconds, alternately removing and re-adding one
 * instance.
 */
function changeCost(name, size) {
  const policy = createPolicy(name, policyOptions);
  const full = createCandidates(size, new LoadTracker());
  const withoutOne = full.toSpliced(size >> 1, 1);
  policy.createPicker(full);
  return (
    measure((call) => policy.createPicker(call % 2 === 0 ? withoutOne : full).pick(KEYS[0])) / 1_000
  );
}

function viewChangeCost(balancer, size) {
  const deps = {
    service: 's',
    time,
    random: systemRandom,
    getSubsetSeed: () => 0,
    onHealthEvent: () => {},
    trackCalls: () => {},
    onNewVersionFailure: () => {},
  };
  const view = new LoadBalancer(deps, resolveBalancingConfig({ balancer }, UNSET_SETTINGS, ''));
  const full = Array.from({ length: size }, (_, i) => createInstance(i));
  const withoutOne = full.toSpliced(size >> 1, 1);
  const change = (call) => {
    view.setInstances(call % 2 === 0 ? withoutOne : full);
    view.pick(KEYS[0]);
  };
  return measure(change) / 1_000;
}

const requestedPolicies = process.argv.slice(2);
const names = requestedPolicies.length > 0 ? requestedPolicies : POLICY_NAMES;
const columns = (metric, cost) =>
  Object.fromEntries(
    SIZES.map((size) => [`${metric}, ${size}`, Number(cost(size).toPrecision(3))]),
  );
const rows = names.map((name) => ({
  policy: name,
  ...columns('ns/pick', (size) => pickCost(name, size)),
  ...columns('µs/change', (size) => changeCost(name, size)),
  ...columns('µs/change of a view', (size) => viewChangeCost(name, size)),
}));
console.table(rows);
