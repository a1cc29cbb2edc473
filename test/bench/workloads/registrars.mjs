/** Starts and controls the generator processes of the workloads with registered clients. */
import { fileURLToPath } from 'node:url';
import { Etcd3 } from 'etcd3';
import { startGenerator } from '../generators/generator.mjs';

const REGISTRARS = fileURLToPath(new URL('../generators/registrars.mjs', import.meta.url));
const PROCESSES_MIN = 2;
/** Keeps each process well below the usual limits on open files. */
const CLIENTS_PER_PROCESS = 7_500;

/**
 * Starts the generators of `clients` clients, calls `use` with their controls, and ends them. The
 * clients use the system's own library, unless `isLight` selects the light session client.
 */
export async function withRegistrars({ system, settings, clients, isLight = false }, use) {
  const processes = Math.max(PROCESSES_MIN, Math.ceil(clients / CLIENTS_PER_PROCESS));
  const generators = Array.from({ length: processes }, () =>
    startGenerator(REGISTRARS, { namespaces: settings.namespaces }),
  );
  const broadcast = (request) =>
    Promise.all(generators.map((generator, i) => generator.request(request(i))));
  const library = system.name === 'etcd' ? 'etcd3' : 'sdk';
  const firstClient = (i) => Math.floor((clients * i) / processes);
  const register = async ({ offset = 0, ...options }) => {
    const responses = await broadcast((i) => ({
      step: 'open',
      kind: isLight ? 'light' : library,
      sdk: system.sdk,
      endpoints: system.endpoints,
      first: offset + firstClient(i),
      end: offset + firstClient(i + 1),
      services: settings.services,
      ...options,
    }));
    return { generatorCpu: Math.max(...responses.map(({ generatorCpu }) => generatorCpu)) };
  };
  const count = async () => {
    const counts = await broadcast(() => ({ step: 'count' }));
    const sum = (name) => counts.reduce((total, response) => total + response[name], 0);
    return {
      lost: sum('lost'),
      detached: sum('detached'),
      removed: sum('removed'),
      connections: sum('connections'),
    };
  };
  const rebalance = () => broadcast(() => ({ step: 'rebalance' }));
  try {
    return await use({ register, count, rebalance });
  } finally {
    await Promise.all(generators.map((generator) => generator.end()));
  }
}

/** Returns the number of instances in a cluster, not counting suspects. */
export async function countInstances(system) {
  if (system.name === 'etcd') {
    const client = new Etcd3({ hosts: (await system.leader()).address });
    return client
      .getAll()
      .prefix('/services/')
      .count()
      .finally(() => client.close());
  }
  const services = await system.client.services({ timeoutMs: 60_000 });
  return services.reduce((total, { instances, suspect }) => total + instances - suspect, 0);
}
