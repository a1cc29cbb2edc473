/**
 * Workloads with many 100-byte nodes: a member's resident memory, the time from a restart after
 * kill -9 until it serves, and, with an emptied disk, the time until it votes again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { VALUE } from '../settings.mjs';
import { residentMb } from '../usage.mjs';

const CHILDREN_PER_PARENT = 1000;
const CREATES_PER_TRANSACTION = 500;
/** Time for the garbage collector to free what loading left behind. */
const SETTLE_MS = 3_000;

const loadedCounts = new WeakMap();

export const memory = {
  name: 'memory',
  systems: ['rollcall'],
  cases: ({ nodes }) =>
    nodes.map((count) => ({
      label: `${count} nodes, largest member`,
      unit: 'MB',
      better: 'lower',
      goal: count === 200_000 ? '≤ 250 MB' : undefined,
      run: (context) => measureMemory({ ...context, count }),
    })),
};

export const restart = {
  name: 'restart',
  systems: ['rollcall'],
  cases: ({ nodes }) =>
    nodes.flatMap((count) => [
      restartCase({ count, label: 'one member', goal: restartGoal(count), restart: restartOne }),
      restartCase({ count, label: 'one member, its disk emptied', restart: replaceOne }),
      restartCase({ count, label: 'all members', restart: ({ system }) => system.restartAll() }),
    ]),
};

const restartGoal = (count) => (count === 1_000_000 ? '≤ 6000 ms' : undefined);

function restartCase({ count, label, goal = undefined, restart: restartMembers }) {
  return {
    label: `${count} nodes, ${label}`,
    unit: 'ms',
    better: 'lower',
    goal,
    run: async (context) => {
      await load({ ...context, count });
      await sleep(SETTLE_MS);
      return context.metered(async () => ({ value: await restartMembers(context), details: {} }));
    },
  };
}

async function restartOne({ system }) {
  return system.restart(await findFollower(system));
}

/**
 * Returns the time until the replaced member votes again. For five seconds of it, the others wait
 * to see whether the old member responds.
 */
async function replaceOne({ system }) {
  const follower = await findFollower(system);
  const startMs = performance.now();
  await system.replace(follower);
  return performance.now() - startMs;
}

async function findFollower(system) {
  const leader = await system.leader();
  return system.members.find(({ name }) => name !== leader.name);
}

async function measureMemory({ system, metered, progress, count }) {
  await load({ system, progress, count });
  await sleep(SETTLE_MS);
  return metered(async () => {
    const sizes = system.members.map(({ pid }) => residentMb(pid)).sort((a, b) => a - b);
    return { value: sizes.at(-1), details: { middleMemberMb: sizes[1] } };
  });
}

/** Creates nodes until the system has `count` of them. Existing nodes are kept. */
async function load({ system, progress, count }) {
  for (let i = loadedCounts.get(system) ?? 0; i < count; i += CHILDREN_PER_PARENT) {
    await fillParent(system.client, i, Math.min(CHILDREN_PER_PARENT, count - i));
    if (i % 100_000 === 0 && i > 0) progress(`${i} nodes written`);
  }
  loadedCounts.set(system, Math.max(count, loadedCounts.get(system) ?? 0));
}

async function fillParent(client, from, size) {
  const parent = `/bench-${from}`;
  await client.create(parent, '');
  for (let i = 0; i < size; i += CREATES_PER_TRANSACTION) {
    await client.transact((t) => {
      const last = Math.min(i + CREATES_PER_TRANSACTION, size);
      for (let j = i; j < last; j++) t.create(`${parent}/node-${j}`, VALUE);
    });
  }
}
