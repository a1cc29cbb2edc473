/**
 * Benchmark of unary gRPC calls, as a client in any language makes them: durable writes and
 * linearizable reads of one 100-byte node at the leader, and the same load against a no-op server
 * as a baseline.
 */
import { h2load } from '../h2load.mjs';
import { makeFolder, removeFolder } from '../processes.mjs';
import { openChannel } from '../systems/channel.mjs';
import { untilSteady } from '../warm-up.mjs';

const SHAPES = [
  { connections: 100, depth: 1 },
  { connections: 100, depth: 10 },
];
const FIRST_REQUESTS = 1000;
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
  cases: () => casesOf('set', checkedByWrites),
};

export const unaryGet = {
  name: 'unary-get',
  systems: ['rollcall', 'etcd'],
  prepare: (system) => system.prepareUnary(),
  cases: () => casesOf('get', checkedByBytes),
};

export const unaryFloor = {
  name: 'unary-floor',
  systems: ['grpc-js'],
  cases: () => casesOf('floor', (_, load) => load()),
};

function casesOf(kind, checked) {
  return SHAPES.map((shape, i) => ({
    label: `${shape.connections}x${shape.depth}`,
    unit: '/s',
    better: 'higher',
    goal: GOALS[kind][i],
    run: (context) => run({ ...context, shape, kind, checked }),
  }));
}

async function run({ system, settings, metered, shape, kind, checked }) {
  const { address } = await system.leader();
  const folder = makeFolder(settings.dir);
  const load = (count) => h2load({ folder, address, call: system.unary[kind], ...shape, count });
  try {
    const count = countFor(settings.seconds, await warmUp(load, settings), shape);
    const found = await checked({ system, kind, address, count }, () => metered(() => load(count)));
    return { ...found, value: found.perSecond, details: { meanMs: found.meanMs } };
  } finally {
    removeFolder(folder);
  }
}

/**
 * Runs load in slices until the rate is steady, and returns the last rate. The first slice is
 * short, because the rate that determines a slice's request count is not known yet.
 */
function warmUp(load, settings) {
  return untilSteady(settings, async (seconds, rate) => {
    const count = rate === 0 ? FIRST_REQUESTS : Math.ceil(rate * seconds);
    return (await load(count)).perSecond;
  });
}

/**
 * Returns the number of requests for a run of `seconds`. It is at least one per stream, because
 * fewer would reduce the concurrency.
 */
function countFor(seconds, rate, { connections, depth }) {
  return Math.max(Math.ceil(seconds * rate), connections * depth);
}

/** Runs the load and verifies that every counted request produced a write. */
async function checkedByWrites({ system, count }, load) {
  const before = await system.writes();
  const found = await load();
  const written = (await system.writes()) - before;
  if (written !== count) throw new Error(`${count} requests produced ${written} writes`);
  return found;
}

/** Runs the load and verifies that every counted request received a complete response. */
async function checkedByBytes({ system, kind, address, count }, load) {
  const channel = openChannel(address);
  const reply = await channel.call(system.unary[kind].path, system.unary[kind].message);
  channel.close();
  const found = await load();
  const wanted = count * (FRAME_HEAD_BYTES + reply.length) * REPLY_BYTES_SHARE_MIN;
  if (found.replyBytes < wanted) {
    throw new Error(`expected ${count} responses of ${reply.length} bytes each, but received ${found.replyBytes} bytes`);
  }
  return found;
}
