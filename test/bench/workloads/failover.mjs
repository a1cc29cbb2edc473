/**
 * Failover workload: measures how long no write is acknowledged after the leader is killed or
 * hangs. One sequential writer sends 200 writes per second, and the result is the longest gap after
 * each fault. Against etcd each system uses its own client; against ZooKeeper both use the same
 * one. The tests, not this benchmark, verify that no write is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../processes.mjs';
import { openZooKeeperWriter } from '../systems/zookeeper-writer.mjs';
import { startWrites } from '../writes.mjs';

const PACE_MS = 5;
/** Delay before each fault, so that all members have caught up. */
const SETTLE_MS = 2_000;
const AFTERMATH_MS = 2_000;

const FAULTS = [
  { label: 'leader killed -9', signal: 'SIGKILL', goal: 'median ≤ 150 ms' },
  { label: 'leader hung', signal: 'SIGSTOP', goal: 'median ≤ 900 ms' },
];

const WRITERS = [
  { suffix: '', systems: ['rollcall', 'etcd'], open: (system) => system.openWriter() },
  {
    suffix: ", ZooKeeper's protocol",
    systems: ['rollcall', 'zookeeper'],
    open: ({ members }) => openZooKeeperWriter(members.map(({ zooKeeperPort }) => zooKeeperPort)),
  },
];

export const failover = {
  name: 'failover',
  systems: ['rollcall', 'etcd', 'zookeeper'],
  cases: () => [
    ...WRITERS.flatMap(({ suffix, systems, open }) =>
      FAULTS.map((fault) => ({
        label: `${fault.label}${suffix}`,
        unit: 'ms',
        better: 'lower',
        goal: fault.goal,
        systems,
        run: (context) => run({ ...context, fault, open }),
      })),
    ),
    {
      label: 'idle leader hung',
      unit: 'ms',
      better: 'lower',
      goal: '≤ 0.6 × etcd',
      systems: ['rollcall', 'etcd'],
      run: runIdle,
    },
  ],
};

/** Times the first write after a leader hangs that has had none for a minute. */
async function runIdle({ system, settings, metered }) {
  const writer = await system.openWriter();
  await writer.write();
  await sleep(settings.minuteSeconds * 1000);
  const leader = await system.leader();
  try {
    return await metered(async () => {
      system.signal(leader, 'SIGSTOP');
      const startMs = performance.now();
      const tryWrite = () =>
        writer.write().then(
          () => true,
          () => false,
        );
      await until(tryWrite, 'a write is acknowledged');
      const value = performance.now() - startMs;
      await system.restart(leader);
      return { value };
    });
  } finally {
    await writer.close();
  }
}

async function run({ system, settings, metered, progress, fault, open }) {
  const load = startWrites(await open(system), PACE_MS);
  const gaps = [];
  try {
    const usage = await metered(async () => {
      for (let i = 0; i < settings.kills; i++) {
        gaps.push(await injectFault({ system, load, fault }));
        progress(`${system.name}, ${fault.label}: ${gaps.at(-1).toFixed(0)} ms`);
      }
    });
    return { ...usage, values: gaps, details: {} };
  } finally {
    await load.stop();
  }
}

async function injectFault({ system, load, fault }) {
  await sleep(SETTLE_MS);
  const leader = await system.leader();
  const startMs = performance.now();
  system.signal(leader, fault.signal);
  await until(() => load.lastMs() > startMs + AFTERMATH_MS, 'writes are acknowledged again');
  const gapMs = load.longestGapMs(startMs);
  await system.restart(leader);
  return gapMs;
}
