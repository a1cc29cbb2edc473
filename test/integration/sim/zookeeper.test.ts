/**
 * Goal: clients that speak ZooKeeper's protocol have their part in simulated clusters, from the bytes of their
 * requests to the tree and back. Method: the first seeds that draw them, and how much they were answered.
 */
import { expect, test } from 'vitest';
import { RUN, runSeed } from '../../sim/run.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const SEEDS = 3;
/** Of a run in which faults leave little room. */
const ANSWERS_MIN = 20;

function* seedsWithThem(): Iterable<number> {
  for (let seed = 1; ; seed++) if (drawSwarm(new World(seed)).clients.has('zookeeper')) yield seed;
}

test("clients of ZooKeeper's protocol are served through all faults", async () => {
  let runs = 0;
  for (const seed of seedsWithThem()) {
    const { problems, counts } = await runSeed({ seed, ...RUN });
    expect(problems, `npm run simulate -- --seed ${seed}`).toEqual([]);
    expect(counts.get('zookeeper answers')).toBeGreaterThan(ANSWERS_MIN);
    if (++runs === SEEDS) return;
  }
});
