/**
 * Benchmark of write throughput for many clients that each wait for one write before they send the
 * next: 100 clients in four processes, each with its own connection, spread over the members.
 * Compared with etcd through etcd3, its npm client.
 */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { combineResults } from '../generators/together.mjs';

const CLIENTS_SCRIPT = fileURLToPath(new URL('../generators/clients.mjs', import.meta.url));
const PROCESSES = 4;
const CLIENTS_PER_PROCESS = 25;

export const sdkClients = {
  name: 'sdk-clients',
  systems: ['rollcall', 'etcd'],
  cases: () => [
    {
      label: `${PROCESSES * CLIENTS_PER_PROCESS} clients, one write each`,
      unit: '/s',
      better: 'higher',
      goal: '≥ 1.2 × etcd',
      run,
    },
  ],
};

async function run({ system, settings, metered }) {
  const generators = Array.from({ length: PROCESSES }, () => startGenerator(CLIENTS_SCRIPT));
  const broadcast = (request) =>
    Promise.all(generators.map((generator, i) => generator.request(request(i))));
  const { name, endpoints } = system;
  try {
    await broadcast((i) => ({
      step: 'open',
      system: name,
      endpoints,
      count: CLIENTS_PER_PROCESS,
      id: i,
    }));
    const load = (seconds) => broadcast(() => ({ seconds }));
    await load(settings.warmUpSeconds);
    return await metered(async () => combineResults(await load(settings.seconds)));
  } finally {
    await Promise.all(generators.map((generator) => generator.end()));
  }
}
