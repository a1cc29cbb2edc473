/**
 * Measures the client-side memory cost of watching many services: the growth of one client after it
 * opens a live view of each service and picks from each once.
 */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';

const FOLLOWER = fileURLToPath(new URL('../generators/follower.mjs', import.meta.url));
const INSTANCES_PER_SERVICE = 10;
const REGISTER_CONCURRENCY = 100;

export const follow = {
  name: 'follow',
  systems: ['rollcall'],
  cases: ({ followed }) => [
    {
      label: `client with views of ${followed} services of ${INSTANCES_PER_SERVICE} instances`,
      unit: 'MB',
      better: 'lower',
      run: (context) => run({ ...context, followed }),
    },
  ],
};

async function run({ system, metered, followed }) {
  const services = Array.from({ length: followed }, (_, i) => `followed-${i}`);
  await registerAll(system.client, services);
  const generator = startGenerator(FOLLOWER);
  const { endpoints } = system;
  try {
    return await metered(async () => {
      const { before, after, readyMs } = await generator.request({ endpoints, services });
      const heapMb = after.heapMb - before.heapMb;
      return { value: after.residentMb - before.residentMb, details: { heapMb, readyMs } };
    });
  } finally {
    await generator.end();
  }
}

async function registerAll(client, services) {
  const pending = services.flatMap((service) =>
    Array.from({ length: INSTANCES_PER_SERVICE }, (_, i) => ({ service, i })),
  );
  const register = ({ service, i }) =>
    client.register(service, { port: i + 1 }, { id: `i${i}`, static: true });
  while (pending.length > 0)
    await Promise.all(pending.splice(0, REGISTER_CONCURRENCY).map(register));
}
