/**
 * Nemesis for the client network. Injects routes blocked in one or both directions, high latency,
 * low bandwidth, connection resets, and members that redirect their clients.
 */
import type { Nemesis, SimCluster } from '../../parts.js';
import type { SeededRandom } from '../../world.js';
import { type ClientNet, clientNetOf, type Path } from './client-net.js';

type Fault = (random: SeededRandom, net: ClientNet, world: SimCluster['world']) => void;

const SILENT_MS_MAX = 3_000;

const FAULTS: readonly (readonly [string, Fault])[] = [
  ['client way blocked', (random, net, world) => block(random, net, world, ['out'])],
  ['client way back blocked', (random, net, world) => block(random, net, world, ['back'])],
  ['client cut off', (random, net, world) => block(random, net, world, ['out', 'back'])],
  ['connection reset', (random, net) => some(random, net.links)?.reset()],
  ['clients sent elsewhere', (random, net) => moveAll(random, net)],
  ['client way slow', (random, net) => slow(random, net)],
];

export function createClientFaults(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  const net = clientNetOf(cluster);
  if (random.below(4) === 0) return undefined;
  const faults = FAULTS.filter(() => random.below(2) === 0);
  const everyMs = 100 + random.below(1_200);
  return {
    start: () => {
      net.isDisturbed = true;
      const stop = cluster.world.every(everyMs, () => {
        if (faults.length === 0) return;
        const [what, fault] = random.pick(faults);
        cluster.world.count(what);
        fault(random, net, cluster.world);
      });
      return () => {
        stop();
        net.isDisturbed = false;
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
  ways: readonly (keyof Path)[],
): void {
  const one = some(random, net.paths);
  if (one === undefined) return;
  const paths = random.below(3) === 0 ? net.pathsBeside(one) : [one];
  for (const path of paths) for (const way of ways) path[way].block();
  world.schedule(random.below(SILENT_MS_MAX), () => {
    for (const path of paths) for (const way of ways) path[way].open();
  });
}

function moveAll(random: SeededRandom, net: ClientNet): void {
  for (const door of some(random, net.doors) ?? []) door.moveAll();
}

function slow(random: SeededRandom, net: ClientNet): void {
  const path = some(random, net.paths);
  if (path === undefined) return;
  for (const way of [path.out, path.back]) {
    way.delayMsMax = random.pick([1, 20, 150]);
    way.bytesPerMs = random.pick([Number.POSITIVE_INFINITY, 50, 4]);
  }
}

function heal({ out, back }: Path): void {
  for (const way of [out, back]) {
    way.open();
    way.delayMsMax = 1;
    way.bytesPerMs = Number.POSITIVE_INFINITY;
  }
}

function some<T>(random: SeededRandom, items: readonly T[]): T | undefined {
  return items.length === 0 ? undefined : random.pick(items);
}
