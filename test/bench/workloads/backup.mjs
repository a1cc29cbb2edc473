/**
 * Backup workload: measures how a backup of many nodes affects write latency at 1000 writes per
 * second, and how long it takes to restore the file into a serving member.
 */
import { rmSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { end, makeTempDir, removeTempDir } from '../processes.mjs';
import { VALUE } from '../settings.mjs';
import { load } from './memory.mjs';

const WRITES_PER_SECOND = 1000;
const TICK_MS = 5;
const SETTLE_MS = 3_000;
/** Number of consecutive backups of the same state. */
const SAVES = 3;
const MB = 1_000_000;
const NODE = '/bench-backup';

export const backup = {
  name: 'backup',
  systems: ['rollcall'],
  cases: ({ nodes }) =>
    nodes.flatMap((count) => [
      {
        label: `${count} nodes, write p99 during a backup relative to baseline`,
        unit: '×',
        better: 'lower',
        goal: '≤ 1.3 ×',
        run: (context) => save({ ...context, count }),
      },
      {
        label: `${count} nodes, from backup file to serving`,
        unit: 'ms',
        better: 'lower',
        goal: count === 1_000_000 ? '≤ 15000 ms' : undefined,
        run: (context) => restore({ ...context, count }),
      },
    ]),
};

/**
 * Compares write p99 during each backup with the baselines before and after it, so that changing
 * machine load is not attributed to the backup.
 */
async function save({ system, settings, metered, progress, count }) {
  await load({ system, progress, count });
  await sleep(SETTLE_MS);
  const dir = makeTempDir();
  const writes = await startPacedWrites(system.client);
  const measureBaselineP99 = async () => {
    writes.takeP99();
    await sleep(settings.seconds * 1000);
    return writes.takeP99();
  };
  try {
    return await metered(async () => {
      const samples = [];
      let before = await measureBaselineP99();
      while (samples.length < SAVES) {
        const { tookMs, bytes } = await saveTo(join(dir, 'saved'), system);
        const duringMs = writes.takeP99();
        const after = await measureBaselineP99();
        samples.push({ tookMs, sizeMb: bytes / MB, leaderlessMs: (before + after) / 2, duringMs });
        before = after;
      }
      const values = samples.map(({ duringMs, leaderlessMs }) => duringMs / leaderlessMs);
      const [medianSample] = samples.sort((a, b) => a.tookMs - b.tookMs).slice(SAVES >> 1);
      return { values, details: medianSample };
    });
  } finally {
    await writes.stop();
    removeTempDir(dir);
  }
}

/**
 * Measures a restore. The original members are paused meanwhile, because in a real restore they
 * would be down.
 */
async function restore({ system, metered, progress, count }) {
  await load({ system, progress, count });
  const dir = makeTempDir();
  const file = join(dir, 'saved');
  try {
    await saveTo(file, system);
    for (const member of system.members) system.signal(member, 'SIGSTOP');
    const startMs = performance.now();
    await system.run('backup', 'restore', file, '--to', join(dir, 'r1'));
    const restoreMs = performance.now() - startMs;
    const { child, serving } = await system.startAlone('r1', dir);
    await serving;
    const value = performance.now() - startMs;
    await end(child);
    for (const member of system.members) system.signal(member, 'SIGCONT');
    return await metered(async () => ({
      value,
      details: { restoreMs, startMs: value - restoreMs },
    }));
  } finally {
    for (const member of system.members) system.signal(member, 'SIGCONT');
    removeTempDir(dir);
  }
}

async function saveTo(file, system) {
  rmSync(file, { force: true });
  const startMs = performance.now();
  await system.run('backup', 'save', file);
  return { tookMs: performance.now() - startMs, bytes: (await stat(file)).size };
}

/** Starts open-loop writes: each is sent on schedule, even if earlier ones are still pending. */
async function startPacedWrites(client) {
  await client.create(NODE, VALUE).catch(() => {});
  const inFlight = new Set();
  let latencies = [];
  const startMs = performance.now();
  let startedCount = 0;
  const write = () => {
    const dueMs = startMs + (startedCount++ * 1000) / WRITES_PER_SECOND;
    const pendingWrite = client
      .set(NODE, VALUE)
      .then(() => latencies.push(performance.now() - dueMs))
      .finally(() => inFlight.delete(pendingWrite));
    inFlight.add(pendingWrite);
  };
  const timer = setInterval(() => {
    while (startedCount < ((performance.now() - startMs) * WRITES_PER_SECOND) / 1000) write();
  }, TICK_MS);
  return {
    takeP99: () => {
      const sorted = latencies.sort((a, b) => a - b);
      latencies = [];
      return sorted[Math.floor(sorted.length * 0.99)];
    },
    stop: async () => {
      clearInterval(timer);
      await Promise.all(inFlight);
    },
  };
}
