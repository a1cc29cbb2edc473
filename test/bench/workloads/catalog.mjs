/**
 * Benchmark of a catalog the size of a large company's: 10,000 instances in 100 services,
 * registered by 100 sessions. Measures the latency from one register call to the callback of each
 * of the service's 1000 subscribers.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connect } from '../../../dist/client/index.js';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { monotonicMs } from '../usage.mjs';
import { withRegistrars } from './registrars.mjs';

const DISCOVERERS = fileURLToPath(new URL('../generators/discoverers.mjs', import.meta.url));
const SESSIONS = 100;
const PROCESSES = 2;
const SUBSCRIBERS_PER_CLIENT = 10;
const SERVICE = 'service-0';
const PAUSE_MS = 50;

export const catalog = {
  name: 'catalog',
  systems: ['rollcall'],
  cases: ({ subscribers }) => [
    {
      label: `one join, ${subscribers} subscribers' callbacks`,
      unit: 'ms',
      better: 'lower',
      goal: subscribers === 1000 ? 'p50 ≤ 25 ms' : undefined,
      run,
    },
  ],
};

function run({ system, settings, metered }) {
  return withRegistrars({ system, settings, clients: SESSIONS }, async ({ register }) => {
    await register({ perClient: settings.services });
    return metered(() => measureJoinLatency({ system, settings }));
  });
}

async function measureJoinLatency({ system, settings }) {
  const generators = Array.from({ length: PROCESSES }, () => startGenerator(DISCOVERERS));
  const broadcast = (request) =>
    Promise.all(generators.map((generator) => generator.request(request)));
  const clients = Math.ceil(settings.subscribers / PROCESSES / SUBSCRIBERS_PER_CLIENT);
  const { address } = await system.leader();
  const client = connect(address, { learnMembers: false });
  try {
    const { endpoints } = system;
    await broadcast({
      step: 'open',
      endpoints,
      clients,
      perClient: SUBSCRIBERS_PER_CLIENT,
      service: SERVICE,
    });
    const times = [];
    const cpuShares = [];
    for (let i = 0; i < settings.changes; i++) {
      await sleep(PAUSE_MS);
      const joined = await joinOnce({ all: broadcast, client, id: `late-${i}` });
      times.push(...joined.times);
      cpuShares.push(joined.generatorCpu);
    }
    times.sort((a, b) => a - b);
    return {
      value: quantile(times, 0.5),
      details: { p99Ms: quantile(times, 0.99) },
      generatorCpu: Math.max(...cpuShares),
    };
  } finally {
    await Promise.all(generators.map((generator) => generator.end()));
    await client.close();
  }
}

/**
 * Registers one instance and measures the time until each subscriber sees it. Timing starts before
 * the register call, so it includes the commit.
 */
async function joinOnce({ all: broadcast, client, id }) {
  await broadcast({ step: 'expect', id });
  const pendingArrivals = broadcast({ step: 'collect' });
  const startMs = monotonicMs();
  const registration = await client.register(SERVICE, { address: '127.0.0.1', port: 9000 }, { id });
  const responses = await pendingArrivals;
  await registration.close();
  return {
    times: responses.flatMap(({ arrivals }) => arrivals.map((arrivalMs) => arrivalMs - startMs)),
    generatorCpu: Math.max(...responses.map((response) => response.generatorCpu)),
  };
}
