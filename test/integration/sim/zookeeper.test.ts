/**
 * Tests that simulated clusters exercise ZooKeeper clients end to end, from request bytes to the
 * tree and back. Runs the first seeds that include such clients and checks how many responses they
 * got.
 */
import { expect, test } from 'vitest';
import { RUN, runSeed } from '../../sim/run.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const SEEDS = 3;
/**
 * Minimum number of responses per run. It is low enough for runs in which faults leave little time
 * to serve requests.
 */
const ANSWERS_MIN = 20;

function* seedsWithThem(): Iterable<number> {
  for (let seed = 1; ; seed++) if (drawSwarm(new World(seed)).clients.has('zookeeper')) yield seed;
}

test('simulated ZooKeeper clients are served despite all injected faults', async () => {
  let runs = 0;
  for (const seed of seedsWithThem()) {
    const { problems, counts } = await runSeed({ seed, ...RUN });
    expect(problems, `npm run simulate -- --seed ${seed}`).toEqual([]);
    expect(counts.get('zookeeper answers')).toBeGreaterThan(ANSWERS_MIN);
    if (++runs === SEEDS) return;
  }
});
