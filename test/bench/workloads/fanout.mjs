/**
 * Fan-out workload: measures the end-to-end time from requesting one change until all N subscribers
 * have received it. There is no warm-up and one change per second: registrations are rare, and
 * thousands in a row would measure optimized code that no user ever runs. Subscribers are spread
 * over all members and run in two processes, or one per thousand.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { canAge } from '../aging.mjs';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { prepareZooKeeperFanout } from '../systems/zookeeper-client.mjs';
import { monotonicMs, residentMb } from '../usage.mjs';

const SUBSCRIBERS = fileURLToPath(new URL('../generators/subscribers.mjs', import.meta.url));
const PROCESSES_MIN = 2;
const SUBSCRIBERS_PER_PROCESS = 1000;
const REST_MS = 1_000;
const HOURS = 7;
const HUNDREDTH = 100;
const GOALS = new Map([[1000, { goal: 'p50 ≤ 25 ms' }]]);
/**
 * Number of HTTP event streams. Their goal is relative to the same number of gRPC subscribers in
 * the same round.
 */
const EVENT_STREAMS = 1000;

/** The ways to subscribe, and the systems that support each. */
const SUBSCRIBER_KINDS = [
  { api: 'subscription', noun: 'subscribers', systems: ['rollcall', 'etcd'] },
  { api: 'library', noun: 'callbacks of a library', systems: ['rollcall', 'etcd'] },
  {
    api: 'zookeeper',
    noun: "watchers over ZooKeeper's protocol",
    systems: ['rollcall', 'zookeeper'],
  },
];
const IN_MS = { unit: 'ms', better: 'lower' };

export const fanout = {
  name: 'fanout',
  isCold: true,
  systems: ['rollcall', 'etcd', 'zookeeper'],
  cases: ({ watchers }) => [
    ...SUBSCRIBER_KINDS.flatMap(({ api, noun, systems }) =>
      watchers.map((count) => ({
        ...IN_MS,
        label: `${count} ${noun}, delivered to all`,
        systems,
        goal: api === 'subscription' ? GOALS.get(count)?.goal : undefined,
        run: (context) => run({ ...context, count, measure, api }),
      })),
    ),
    ...watchers
      .filter((count) => count === EVENT_STREAMS)
      .map((count) => ({
        ...IN_MS,
        label: `${count} event streams over HTTP, delivered to all`,
        systems: ['rollcall'],
        goal: `≤ 1.5 × ${count} subscribers`,
        run: (context) => run({ ...context, count, measure, api: 'events' }),
      })),
    ...SUBSCRIBER_KINDS.map(({ api, noun, systems }) => ({
      ...IN_MS,
      label: `${watchers[0]} ${noun}, the first change after an idle minute`,
      systems,
      run: (context) => run({ ...context, count: watchers[0], measure: measureAfterMinute, api }),
    })),
    ...SUBSCRIBER_KINDS.map(({ api, noun }) => ({
      ...IN_MS,
      label: `${watchers[0]} ${noun}, the first change after an idle hour of the members`,
      systems: canAge ? ['rollcall'] : [],
      goal: '≤ 1.5 × the hundredth',
      run: (context) => run({ ...context, count: watchers[0], measure: measureAfterHours, api }),
    })),
  ],
};

async function run({ system, settings, metered, count, measure, api }) {
  const processes = Math.max(PROCESSES_MIN, Math.ceil(count / SUBSCRIBERS_PER_PROCESS));
  const generators = Array.from({ length: processes }, () => startGenerator(SUBSCRIBERS));
  const all = (request) =>
    Promise.all(generators.map((generator, i) => generator.request(request(i))));
  const fixture = await (api === 'zookeeper'
    ? prepareZooKeeperFanout(system)
    : system.prepareFanout());
  const { addresses = system.endpoints, ...subscriptionFields } = fixture[api];
  const subscription = {
    ...subscriptionFields,
    message: toBase64(subscriptionFields.message ?? ''),
  };
  try {
    const subscribersForProcess = (i) => Math.floor((count + i) / processes);
    const emptyMb = totalResidentMb(system);
    await all((i) => ({ step: 'open', addresses, count: subscribersForProcess(i), subscription }));
    const perSubscriberKb = ((totalResidentMb(system) - emptyMb) * 1000) / count;
    const result = await metered(() => measure({ ...settings, system, all, fixture, count }));
    return { ...result, details: { ...result.details, perSubscriberKb } };
  } finally {
    await Promise.all(generators.map((generator) => generator.end()));
    await fixture.close();
  }
}

const toBase64 = (bytes) => Buffer.from(bytes).toString('base64');

/** Returns the total resident memory of all members. */
const totalResidentMb = ({ members }) => members.reduce((sum, { pid }) => sum + residentMb(pid), 0);

async function measure({ all, fixture, count, changes }) {
  const [lastArrivals, medianArrivals, generatorCpus] = [[], [], []];
  for (let i = 0; i < changes; i++) {
    await sleep(REST_MS);
    const result = await changeOnce({ all, fixture, marker: `change-${i}-` });
    if (result.times.length !== count)
      throw new Error(`${result.times.length} of ${count} subscribers received the change`);
    lastArrivals.push(result.times.at(-1));
    medianArrivals.push(quantile(result.times, 0.5));
    generatorCpus.push(result.generatorCpu);
  }
  for (const values of [lastArrivals, medianArrivals, generatorCpus]) values.sort((a, b) => a - b);
  return {
    value: quantile(lastArrivals, 0.5),
    details: {
      p99Ms: quantile(lastArrivals, 0.99),
      middleSubscriberMs: quantile(medianArrivals, 0.5),
    },
    generatorCpu: quantile(generatorCpus, 0.5),
  };
}

async function measureAfterMinute({ all, fixture, minuteSeconds }) {
  await changeOnce({ all, fixture, marker: 'before-' });
  await sleep(minuteSeconds * 1000);
  const { times } = await changeOnce({ all, fixture, marker: 'minute-' });
  return { value: times.at(-1), details: {}, generatorCpu: 0 };
}

/**
 * Measures the first change after a simulated idle hour. The baseline is the changes around the
 * hundredth, each after the same short pause, so that only the idle hour differs.
 */
async function measureAfterHours({ system, all, fixture }) {
  const timeToLastArrival = async (marker, restMs) => {
    await sleep(restMs);
    return (await changeOnce({ all, fixture, marker })).times.at(-1);
  };
  const [afterIdleMs, warmMs] = [[], []];
  for (let i = 0; i < HUNDREDTH - HOURS; i++) await timeToLastArrival(`early-${i}-`, 0);
  for (let i = 0; i < HOURS; i++) warmMs.push(await timeToLastArrival(`later-${i}-`, REST_MS));
  for (let hour = 0; hour < HOURS; hour++) {
    await system.rest();
    afterIdleMs.push(await timeToLastArrival(`hour-${hour}-`, REST_MS));
  }
  for (const values of [afterIdleMs, warmMs]) values.sort((a, b) => a - b);
  const details = { longestMs: afterIdleMs.at(-1), hundredthMs: quantile(warmMs, 0.5) };
  return { value: quantile(afterIdleMs, 0.5), details, generatorCpu: 0 };
}

async function changeOnce({ all, fixture, marker }) {
  await all(() => ({ step: 'expect', marker }));
  const delivered = all(() => ({ step: 'collect' }));
  const startMs = monotonicMs();
  const [results] = await Promise.all([delivered, fixture.change(marker)]);
  return {
    times: results
      .flatMap(({ arrivals }) => arrivals.map((atMs) => atMs - startMs))
      .sort((a, b) => a - b),
    generatorCpu: Math.max(...results.map((generatorResult) => generatorResult.generatorCpu)),
  };
}
