/**
 * Benchmark of unary gRPC calls, as a client in any language makes them: durable writes of one
 * 100-byte node at the leader.
 */
import { h2load } from '../h2load.mjs';
import { makeTempDir, removeTempDir } from '../processes.mjs';
import { untilSteady } from '../warm-up.mjs';

const SHAPES = [
  { connections: 100, depth: 1, goal: '≥ 1.2 × etcd' },
  { connections: 100, depth: 10, goal: '≥ 1 × etcd' },
];
const INITIAL_REQUEST_COUNT = 1000;

export const unarySet = {
  name: 'unary-set',
  systems: ['rollcall', 'etcd'],
  prepare: (system) => system.prepareUnary(),
  cases: () =>
    SHAPES.map(({ goal, ...shape }) => ({
      label: `${shape.connections}x${shape.depth}`,
      unit: '/s',
      better: 'higher',
      goal,
      run: (context) => run({ ...context, shape }),
    })),
};

async function run({ system, settings, metered, shape }) {
  const { address } = await system.leader();
  const dir = makeTempDir(settings.dir);
  const load = (count) => h2load({ dir, address, call: system.unarySet, ...shape, count });
  try {
    const count = requestCountFor(settings.seconds, await warmUp(load, settings), shape);
    const result = await verifyWriteCount({ system, count }, () => metered(() => load(count)));
    return { ...result, value: result.perSecond, details: { meanMs: result.meanMs } };
  } finally {
    removeTempDir(dir);
  }
}

/**
 * Runs load in slices until the rate is steady, and returns the last rate. The first slice is
 * short, because the rate that determines a slice's request count is not known yet.
 */
function warmUp(load, settings) {
  return untilSteady(settings, async (seconds, rate) => {
    const count = rate === 0 ? INITIAL_REQUEST_COUNT : Math.ceil(rate * seconds);
    return (await load(count)).perSecond;
  });
}

/**
 * Returns the number of requests for a run of `seconds`. It is at least one per stream, because
 * fewer would reduce the concurrency.
 */
function requestCountFor(seconds, rate, { connections, depth }) {
  return Math.max(Math.ceil(seconds * rate), connections * depth);
}

/** Runs the load and verifies that every counted request produced a write. */
async function verifyWriteCount({ system, count }, load) {
  const before = await system.writes();
  const result = await load();
  const written = (await system.writes()) - before;
  if (written !== count) throw new Error(`${count} requests produced ${written} writes`);
  return result;
}
