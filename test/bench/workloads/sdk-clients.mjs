/**
 * Benchmark of write throughput for many clients that each wait for one write before they send the
 * next: 100 clients in four processes, each with its own connection, spread over the members.
 * Compared with etcd through etcd3, its npm client.
 */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { together } from '../generators/together.mjs';

const CLIENTS = fileURLToPath(new URL('../generators/clients.mjs', import.meta.url));
const PROCESSES = 4;
const CLIENTS_EACH = 25;

export const sdkClients = {
  name: 'sdk-clients',
  systems: ['rollcall', 'etcd'],
  cases: () => [
    {
      label: `${PROCESSES * CLIENTS_EACH} clients, one write each`,
      unit: '/s',
      better: 'higher',
      goal: '≥ 1.2 × etcd',
      run,
    },
  ],
};

async function run({ system, settings, metered }) {
  const generators = Array.from({ length: PROCESSES }, () => startGenerator(CLIENTS));
  const all = (request) => Promise.all(generators.map((one, i) => one.ask(request(i))));
  const { name, endpoints } = system;
  try {
    await all((i) => ({ step: 'open', system: name, endpoints, count: CLIENTS_EACH, id: i }));
    const load = (seconds) => all(() => ({ seconds }));
    await load(settings.warmUpSeconds);
    return await metered(async () => together(await load(settings.seconds)));
  } finally {
    await Promise.all(generators.map((one) => one.end()));
  }
}
