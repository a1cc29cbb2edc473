/**
 * Like disk-crash.test.ts, but with many crash points generated from a seed (ROLLCALL_DRILL_SEED).
 * Covers running members and members that start far behind the leader.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  expectNoWritesLost,
  startLoadOn,
} from '../../support/fault-injection/cluster-under-load.js';
import {
  BUSY_DISK_LAUNCH,
  crashDuringStartup,
  crashWhileRunning,
} from '../../support/fault-injection/crash-points.js';
import { seed } from '../../support/fault-injection/drill.js';
import { straceSkipReason } from '../../support/fault-injection/strace.js';
import { isSampled, sample } from '../../support/runner/sample.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

let cluster: ProcessCluster;
let closeCluster: (() => Promise<void>) | undefined;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    launch: BUSY_DISK_LAUNCH,
    onEnd: (cleanup) => {
      closeCluster = cleanup;
    },
  });
});

afterAll(() => closeCluster?.());

const SYSCALLS_WHILE_RUNNING = [
  'fdatasync',
  'fsync',
  'pwrite64,pwritev',
  'openat',
  'unlink,unlinkat',
  'write,writev,sendmsg',
];
const SYSCALLS_WHILE_STARTING = [
  'fdatasync',
  'fsync',
  'pwrite64,pwritev',
  'rename,renameat',
  'unlink,unlinkat',
  'openat',
];
const POINTS = 24;
const NTH_MAX = 40;

/**
 * Seeded random number generator (mulberry32), so that a crash point can be reproduced from its
 * seed.
 */
function createRandom(state: number): () => number {
  let a = state;
  return () => {
    a = (a + 0x6d2b79f5) | 0;
    let t = Math.imul(a ^ (a >>> 15), 1 | a);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

function generateCrashPoints(
  syscallGroups: readonly string[],
  salt: number,
): (readonly [number, string, number])[] {
  const next = createRandom(seed * 1000 + salt);
  return Array.from({ length: POINTS }, (_, i) => {
    return [i, syscallGroups[i % syscallGroups.length]!, 1 + Math.floor(next() * NTH_MAX)] as const;
  });
}

let reachedCount = 0;

for (const role of ['leader', 'follower'] as const) {
  test.for(sample(generateCrashPoints(SYSCALLS_WHILE_RUNNING, role.length), 1))(
    `A4, C20: crash point %i: no acknowledged write is lost when a ${role} is killed in syscall %s, call %i`,
    { timeout: 60_000 },
    async ([i, syscalls, nth], context) => {
      skipIfMissing(context, straceSkipReason);
      const fixture = await startLoadOn(cluster, { parent: `/${role}-${i}`, bytes: 200 });
      if (await crashWhileRunning(fixture, role, { calls: syscalls, nth })) reachedCount++;
      await expectNoWritesLost(fixture);
    },
  );
}

test.for(sample(generateCrashPoints(SYSCALLS_WHILE_STARTING, 0), 1))(
  'C14: crash point %i: no acknowledged write is lost when a member catching up at startup is killed in syscall %s, call %i',
  { timeout: 60_000 },
  async ([i, syscalls, nth], context) => {
    skipIfMissing(context, straceSkipReason);
    const fixture = await startLoadOn(cluster, { parent: `/start-${i}`, bytes: 200 });
    if (await crashDuringStartup(fixture, { calls: syscalls, nth })) reachedCount++;
    await expectNoWritesLost(fixture);
  },
);

test('A4, C14, C20: enough of the random crash points are actually reached', (context) => {
  skipIfMissing(context, straceSkipReason);
  context.skip(isSampled, 'only a sample of the crash points was run');
  expect(reachedCount).toBeGreaterThan(POINTS);
});
