/**
 * Measures a rolling deploy of a large service: every instance is replaced, at an even pace, while
 * as many gRPC clients subscribe to the service (etcd: watch its prefix). A replacement is two
 * changes: the new instance registers, and then the old one deregisters. Changes start on schedule,
 * even if earlier ones are pending, and their latency includes the commit.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { toInstanceId } from '../generators/change-numbers.mjs';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { cpuPercent, monotonicMs } from '../usage.mjs';

const SUBSCRIBERS = fileURLToPath(new URL('../generators/deploy-subscribers.mjs', import.meta.url));
const SERVICE = 'web';

export const deploy = {
  name: 'deploy',
  systems: ['rollcall', 'etcd'],
  listeners: [],
  cases: ({ replaced, subscribers, deploySeconds }) => {
    const label = `${replaced} instances in ${deploySeconds} s, ${subscribers} subscribers`;
    return sharedCases(measure, [
      {
        label: `${label}, CPU`,
        unit: '% of a core',
        goal: '≤ 1 × etcd',
        select: (result) => ({ ...result, value: cpuPercent(result) }),
      },
      {
        label: `${label}, p99 until the last has a change`,
        unit: 'ms',
        goal: '≤ 250 ms',
        select: (result) => ({ ...result, value: result.details.p99Ms }),
      },
    ]);
  },
};

/** Even-numbered changes add an instance, and odd-numbered changes remove one. */
const isAddition = (changeNumber) => changeNumber % 2 === 0;

function toInstance(changeNumber) {
  return {
    service: SERVICE,
    id: toInstanceId(changeNumber),
    address: `10.${changeNumber >> 8}.${changeNumber & 255}.1`,
    port: 8080,
    tags: { version: isAddition(changeNumber) ? '8' : '7' },
  };
}

async function measure({ system, settings, metered }) {
  const instances = Array.from({ length: 2 * settings.replaced }, (_, i) => toInstance(i));
  const registry = await system.openRegistry(SERVICE);
  const generator = startGenerator(SUBSCRIBERS);
  try {
    await Promise.all(instances.filter((_, i) => !isAddition(i)).map(registry.register));
    const message = Buffer.from(registry.subscription.message).toString('base64');
    await generator.request({
      step: 'open',
      endpoints: system.endpoints,
      count: settings.subscribers,
      changes: instances.length,
      subscription: { ...registry.subscription, message },
    });
    return await metered(async () => {
      const startsMs = await applyChanges(registry, instances, settings.deploySeconds);
      const { lastArrivalsMs, generatorCpu } = await generator.request({ step: 'collect' });
      const times = lastArrivalsMs.map((atMs, i) => atMs - startsMs[i]).sort((a, b) => a - b);
      const [p50Ms, p99Ms] = [quantile(times, 0.5), quantile(times, 0.99)];
      return { generatorCpu, details: { p50Ms, p99Ms, longestMs: times.at(-1) } };
    });
  } finally {
    await generator.end();
    await registry.close();
  }
}

/** Applies one change for each instance within `seconds`, and returns when each was requested. */
async function applyChanges(registry, instances, seconds) {
  const firstMs = monotonicMs();
  const [startsMs, outcomes] = [[], []];
  for (const [i, instance] of instances.entries()) {
    await sleep(Math.max(0, firstMs + (i * seconds * 1000) / instances.length - monotonicMs()));
    startsMs.push(monotonicMs());
    const change = isAddition(i) ? registry.register(instance) : registry.deregister(instance);
    outcomes.push(
      change.then(
        () => undefined,
        (error) => error,
      ),
    );
  }
  const error = (await Promise.all(outcomes)).find(Boolean);
  if (error !== undefined) throw error;
  return startsMs;
}
