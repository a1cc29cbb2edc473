/**
 * Benchmark of unary gRPC calls, as a client in any language makes them: durable writes and
 * linearizable reads of one 100-byte node at the leader, and the same load against a no-op server
 * as a baseline.
 */
import { h2load } from '../h2load.mjs';
import { makeTempDir, removeTempDir } from '../processes.mjs';
import { openChannel } from '../systems/channel.mjs';
import { untilSteady } from '../warm-up.mjs';

const SHAPES = [
  { connections: 100, depth: 1 },
  { connections: 100, depth: 10 },
];
const INITIAL_REQUEST_COUNT = 1000;
const FRAME_HEAD_BYTES = 5;
/** Tolerance for the total response size. Responses vary by a byte or two as revisions grow. */
const REPLY_BYTES_SHARE_MIN = 0.95;

const GOALS = {
  floor: [],
  set: ['≥ 1.2 × etcd', '≥ 1 × etcd'],
  get: ['≥ 1 × etcd', '≥ 1 × etcd'],
};

export const unarySet = {
  name: 'unary-set',
  systems: ['rollcall', 'etcd'],
  prepare: (system) => system.prepareUnary(),
  cases: () => buildCases('set', verifyWriteCount),
};

export const unaryGet = {
  name: 'unary-get',
  systems: ['rollcall', 'etcd'],
  prepare: (system) => system.prepareUnary(),
  cases: () => buildCases('get', verifyReplyBytes),
};

export const unaryFloor = {
  name: 'unary-floor',
  systems: ['grpc-js'],
  cases: () => buildCases('floor', (_, load) => load()),
};

function buildCases(kind, verify) {
  return SHAPES.map((shape, i) => ({
    label: `${shape.connections}x${shape.depth}`,
    unit: '/s',
    better: 'higher',
    goal: GOALS[kind][i],
    run: (context) => run({ ...context, shape, kind, checked: verify }),
  }));
}

async function run({ system, settings, metered, shape, kind, checked: verify }) {
  const { address } = await system.leader();
  const dir = makeTempDir(settings.dir);
  const load = (count) => h2load({ dir, address, call: system.unary[kind], ...shape, count });
  try {
    const count = requestCountFor(settings.seconds, await warmUp(load, settings), shape);
    const result = await verify({ system, kind, address, count }, () => metered(() => load(count)));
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

/** Runs the load and verifies that every counted request received a complete response. */
async function verifyReplyBytes({ system, kind, address, count }, load) {
  const channel = openChannel(address);
  const reply = await channel.call(system.unary[kind].path, system.unary[kind].message);
  channel.close();
  const result = await load();
  const minBytes = count * (FRAME_HEAD_BYTES + reply.length) * REPLY_BYTES_SHARE_MIN;
  if (result.replyBytes < minBytes) {
    throw new Error(
      `expected ${count} responses of ${reply.length} bytes each, but received ${result.replyBytes} bytes`,
    );
  }
  return result;
}
