/**
 * Measures one instance joining a service of ten, until all streams have received it: the time, and
 * the CPU of all servers including the acknowledgements. Rollcall's figures include the commit on
 * three members; go-control-plane is one process that stores nothing. The instance leaves again
 * between measurements.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { cpuSeconds, monotonicMs } from '../usage.mjs';

const SUBSCRIBERS = fileURLToPath(new URL('../generators/xds-subscribers.mjs', import.meta.url));
const SERVICE = 'web';
const INSTANCES = 10;
/** The pause after a change, in which the servers receive its acknowledgements. */
const REST_MS = 400;

const APIS = [
  {
    api: 'xds',
    noun: 'xDS streams',
    systems: ['rollcall', 'go-control-plane'],
    goal: '≤ 1.5 × Subscribe, ≤ 1 × go-control-plane',
  },
  { api: 'subscribe', noun: 'Subscribe streams', systems: ['rollcall'] },
];

export const xdsFanout = {
  name: 'xds-fanout',
  isCold: true,
  systems: ['rollcall', 'go-control-plane'],
  listeners: ['xds'],
  cases: ({ subscribers }) =>
    APIS.flatMap(({ api, noun, systems, goal }) => {
      const toMetric = (name, field) => ({
        label: `${subscribers} ${noun}, ${name}`,
        unit: 'ms',
        systems,
        goal,
        select: (result) => ({ ...result, value: result[field] }),
      });
      return sharedCases(
        (context) => run(context, api),
        [toMetric('delivered to all', 'medianMs'), toMetric('CPU per change', 'cpuMs')],
      );
    }),
};

const toInstance = (id, index) => ({ id, address: '127.0.0.1', port: 8000 + index });

async function run({ system, settings, metered }, api) {
  const generator = startGenerator(SUBSCRIBERS);
  const registry = await system.openRegistry(SERVICE);
  try {
    for (let i = 0; i < INSTANCES; i++) await registry.register(toInstance(`instance-${i}`, i));
    const addresses = system.members.map((member) =>
      api === 'xds' ? member.xdsAddress : member.address,
    );
    const count = settings.subscribers;
    await generator.request({ step: 'expect', marker: `instance-${INSTANCES - 1}` });
    await generator.request({ step: 'open', api, addresses, service: SERVICE, count });
    return await metered(() => measure({ system, generator, registry, changes: settings.changes }));
  } finally {
    await generator.end();
    await registry.close();
  }
}

async function measure({ system, generator, registry, changes }) {
  const totalCpuMs = () => system.members.reduce((sum, { pid }) => sum + cpuSeconds(pid) * 1000, 0);
  const [times, generatorCpus] = [[], []];
  let cpuMs = 0;
  for (let i = 0; i < changes; i++) {
    const instance = toInstance(`change-${i}-`, INSTANCES);
    await sleep(REST_MS);
    await generator.request({ step: 'expect', marker: instance.id });
    const delivered = generator.request({ step: 'collect' });
    const cpuBeforeMs = totalCpuMs();
    const startMs = monotonicMs();
    const [result] = await Promise.all([delivered, registry.register(instance)]);
    times.push(result.lastArrivalMs - startMs);
    generatorCpus.push(result.generatorCpu);
    await sleep(REST_MS);
    cpuMs += totalCpuMs() - cpuBeforeMs;
    await registry.deregister(instance);
  }
  for (const values of [times, generatorCpus]) values.sort((a, b) => a - b);
  return {
    medianMs: quantile(times, 0.5),
    cpuMs: cpuMs / changes,
    details: { p99Ms: quantile(times, 0.99) },
    generatorCpu: quantile(generatorCpus, 0.5),
  };
}
