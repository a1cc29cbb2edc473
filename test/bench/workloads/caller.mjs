/**
 * Measures what the SDK costs an application: its CPU time for one HTTP call, and for one change
 * during a rolling deploy, while it picks an instance every 5 ms.
 */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';

const GENERATOR = fileURLToPath(new URL('../generators/caller.mjs', import.meta.url));

export const caller = {
  name: 'caller',
  systems: ['rollcall'],
  listeners: [],
  cases: ({ serviceSizes }) => [
    ...serviceSizes.map((count) => ({
      label: `CPU for a change in a service of ${count}`,
      unit: 'ms',
      better: 'lower',
      run: (context) => run(context, { count }, measureChanges),
    })),
    {
      label: 'CPU for an HTTP call',
      unit: '× BalancedPool',
      better: 'lower',
      goal: '≤ 1.15',
      run: (context) => run(context, { count: 3, listens: true }, measureCalls),
    },
  ],
};

async function run({ system: { sdk, endpoints }, settings, caseId, metered }, options, measure) {
  const [client, servers] = [startGenerator(GENERATOR), startGenerator(GENERATOR)];
  const target = { sdk, endpoints, service: `service-${caseId}`, ...options };
  try {
    await servers.request({ step: 'register', ...target });
    await client.request({ step: 'discover', ...target });
    return await metered(() => measure({ client, servers, sdk, ...settings }));
  } finally {
    await Promise.all([client.end(), servers.end()]);
  }
}

async function measureChanges({ client, servers, changes, warmUpSeconds }) {
  await client.request({ step: 'startPicking', warmUpSeconds });
  await servers.request({ step: 'replace', count: changes });
  const { cpuMs } = await client.request({ step: 'readExtraCpu' });
  return { value: cpuMs / (2 * changes) };
}

function measureCalls({ client, sdk, seconds }) {
  return client.request({ step: 'compareCalls', sdk, count: 1_000 * seconds });
}
