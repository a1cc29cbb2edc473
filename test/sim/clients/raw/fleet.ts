/**
 * Creates the simulator's fleet of raw clients, which call the member's service interface directly.
 */
import type { Fleet, SimCluster } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import { EPH, LOG, OWN, SERVICES, SHARED, WEB } from './changes.js';
import { RawClient } from './client.js';

export function createRawFleet(cluster: SimCluster): Fleet {
  const clients: RawClient[] = [];
  cluster.onReplaced(() => {
    for (const client of clients) if (!client.isGone) client.die();
  });
  const sessionsExcept = (name: string) =>
    clients.flatMap((other) => (other.name === name || !other.session ? [] : [other.session]));
  return {
    name: 'raw',
    paths: [LOG, EPH, OWN, SERVICES, WEB, ...SHARED],
    checks: [],
    create: (name, random) => {
      const client = new RawClient({
        name,
        cluster,
        random,
        timeoutMs: random.pick([2_000, 4_000]),
        graceMs: random.pick([0, 300, 800]),
        isQuiet: random.below(4) === 0,
        isSlow: random.below(3) === 0,
        port: drawPort(clients, random),
        otherSessions: () => sessionsExcept(name),
      });
      clients.push(client);
      return client;
    },
  };
}

/**
 * Picks an instance port. Often reuses the port of an exited client, to simulate a server restart.
 */
function drawPort(clients: readonly RawClient[], random: SeededRandom): number {
  const exitedClients = clients.filter(({ isGone }) => isGone);
  const isRestart = exitedClients.length > 0 && random.below(2) === 0;
  return isRestart ? random.pick(exitedClients).options.port : 8_000 + clients.length;
}
