/**
 * Tests that simulated clusters exercise ZooKeeper clients end to end, from request bytes to the
 * tree and back. Runs the first seeds that include such clients and checks how many responses they
 * got.
 */
import { expect, test } from 'vitest';
import { RUN, runSeed } from '../../sim/run.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const SEED_COUNT = 3;
/**
 * Minimum number of responses per run. It is low enough for runs in which faults leave little time
 * to serve requests.
 */
const RESPONSES_MIN = 20;

const seeds: number[] = [];
for (let seed = 1; seeds.length < SEED_COUNT; seed++)
  if (drawSwarm(new World(seed)).clients.has('zookeeper')) seeds.push(seed);

test.each(seeds)('ZooKeeper clients are served despite all faults of seed %i', async (seed) => {
  const { problems, counts } = await runSeed({ seed, ...RUN });
  expect(problems, `npm run simulate -- --seed ${seed}`).toEqual([]);
  expect(counts.get('zookeeper responses')).toBeGreaterThan(RESPONSES_MIN);
});
