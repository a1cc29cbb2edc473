/**
 * Nemesis for the client network. Injects routes blocked in one or both directions, high latency,
 * low bandwidth, connection resets, and members that redirect their clients.
 */
import type { Nemesis, SimCluster } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import { type ClientNet, clientNetOf, type Path } from './client-net.js';

type Fault = (random: SeededRandom, net: ClientNet, world: SimCluster['world']) => void;

const BLOCK_MS_MAX = 3_000;

const FAULTS: readonly (readonly [string, Fault])[] = [
  ['client requests blocked', (random, net, world) => block(random, net, world, ['out'])],
  ['client responses blocked', (random, net, world) => block(random, net, world, ['back'])],
  ['client cut off', (random, net, world) => block(random, net, world, ['out', 'back'])],
  ['connection reset', (random, net) => pickOrUndefined(random, net.links)?.reset()],
  ['clients redirected', (random, net) => redirectClients(random, net)],
  ['client link slow', (random, net) => slowDown(random, net)],
];

export function createClientFaults(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  const net = clientNetOf(cluster);
  if (random.below(4) === 0) return undefined;
  const faults = FAULTS.filter(() => random.below(2) === 0);
  const everyMs = 100 + random.below(1_200);
  return {
    start: () => {
      net.isInjectingFaults = true;
      const stop = cluster.world.every(everyMs, () => {
        if (faults.length === 0) return;
        const [faultName, fault] = random.pick(faults);
        cluster.world.count(faultName);
        fault(random, net, cluster.world);
      });
      return () => {
        stop();
        net.isInjectingFaults = false;
        for (const path of net.paths) heal(path);
      };
    },
  };
}

/** Partitions one client from one member, or from all members. */
function block(
  random: SeededRandom,
  net: ClientNet,
  world: SimCluster['world'],
  directions: readonly (keyof Path)[],
): void {
  const chosenPath = pickOrUndefined(random, net.paths);
  if (chosenPath === undefined) return;
  const paths = random.below(3) === 0 ? net.pathsOfSameClient(chosenPath) : [chosenPath];
  for (const path of paths) for (const direction of directions) path[direction].block();
  world.schedule(random.below(BLOCK_MS_MAX), () => {
    for (const path of paths) for (const direction of directions) path[direction].open();
  });
}

function redirectClients(random: SeededRandom, net: ClientNet): void {
  for (const listener of pickOrUndefined(random, net.listeners) ?? [])
    listener.redirectAllClients();
}

function slowDown(random: SeededRandom, net: ClientNet): void {
  const path = pickOrUndefined(random, net.paths);
  if (path === undefined) return;
  for (const route of [path.out, path.back]) {
    route.delayMsMax = random.pick([1, 20, 150]);
    route.bytesPerMs = random.pick([Number.POSITIVE_INFINITY, 50, 4]);
  }
}

function heal({ out, back }: Path): void {
  for (const route of [out, back]) {
    route.open();
    route.delayMsMax = 1;
    route.bytesPerMs = Number.POSITIVE_INFINITY;
  }
}

function pickOrUndefined<T>(random: SeededRandom, items: readonly T[]): T | undefined {
  return items.length === 0 ? undefined : random.pick(items);
}
