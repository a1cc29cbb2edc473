/**
 * Benchmark of write stalls during membership changes: the cluster grows from three to five
 * members, every disk is replaced once, and it shrinks back to three. Ten writers send 1000 writes
 * per second in total, and each result is the longest gap between acknowledgements during one
 * change. Each joining member is killed once while it joins. `node test/tools/drill.mjs
 * recovery/replaced-disks` separately verifies that no data is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startWrites } from '../writes.mjs';

const WRITERS = 10;
const PACE_MS = 10;
const PAUSE_MS = 1_000;
const JOINING_MEMBERS = ['new1', 'new2'];

const isJoiningMember = ({ name }) => JOINING_MEMBERS.includes(name);

/** The membership changes, in order. Each starts from the cluster that the previous one left. */
const CHANGES = [
  {
    label: 'a member joins, 3 to 5',
    goal: 'median ≤ 100 ms',
    steps: async (system) => JOINING_MEMBERS.map((name) => () => system.add(name)),
  },
  {
    label: 'a disk is replaced',
    goal: 'median ≤ 100 ms',
    steps: async (system) => {
      const leader = await system.leader();
      const others = system.members.filter(({ name }) => name !== leader.name);
      return others.map((member) => () => system.replace(member));
    },
  },
  {
    label: "the leader's disk is replaced",
    goal: '≤ 900 ms',
    steps: async (system) => [async () => system.replace(await system.leader())],
  },
  {
    label: 'a member is removed, 5 to 3',
    goal: 'median ≤ 100 ms',
    steps: async (system) =>
      system.members.filter(isJoiningMember).map((member) => () => system.remove(member)),
  },
];

export const replace = {
  name: 'replace',
  systems: ['rollcall', 'etcd'],
  cases: () =>
    CHANGES.map(({ label, goal, steps }) => ({
      label,
      unit: 'ms',
      better: 'lower',
      goal,
      run: (context) => run({ ...context, label, steps }),
    })),
};

async function run({ system, metered, progress, label, steps }) {
  const writers = await Promise.all(Array.from({ length: WRITERS }, () => system.openWriter()));
  const load = startWrites(writers, PACE_MS);
  const gaps = [];
  try {
    await sleep(PAUSE_MS);
    const result = await metered(async () => {
      for (const step of await steps(system)) {
        const startMs = performance.now();
        await step();
        const durationMs = performance.now() - startMs;
        await sleep(PAUSE_MS);
        gaps.push(load.longestGapMs(startMs));
        progress(
          `${system.name}, ${label}: ${gaps.at(-1).toFixed(0)} ms, in ${durationMs.toFixed(0)} ms`,
        );
      }
    });
    return { ...result, values: gaps, details: {} };
  } finally {
    await load.stop();
  }
}
