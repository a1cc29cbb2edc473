/**
 * Like disk-crash.test.ts, but with many crash points generated from the seed of the run.
 * Covers running members and members that start far behind the leader.
 */
import { afterAll, beforeAll, expect, inject, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  type ClusterUnderLoad,
  expectNoWritesLost,
  startLoadOn,
} from '../../support/fault-injection/cluster-under-load.js';
import {
  BUSY_DISK_LAUNCH,
  crashDuringStartup,
  crashWhileRunning,
} from '../../support/fault-injection/crash-points.js';
import { straceSkipReason } from '../../support/fault-injection/strace.js';
import { createSeededRandom } from '../../support/fault-injection/tcp-proxy.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { DEFAULT_SEED } from '../../tiers.mjs';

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
const seed = inject('seed');
const isFullRun = seed === DEFAULT_SEED;
/** Crash points of each kind. Other seeds take one per syscall, so that a regression seed is cheap. */
const POINTS = isFullRun ? 24 : 6;
const NTH_MAX = 40;

function generateCrashPoints(
  syscallGroups: readonly string[],
  salt: number,
): (readonly [number, string, number])[] {
  const next = createSeededRandom(seed * 1000 + salt);
  return Array.from({ length: POINTS }, (_, i) => {
    return [i, syscallGroups[i % syscallGroups.length]!, 1 + Math.floor(next() * NTH_MAX)] as const;
  });
}

/** The tests share a cluster. Nodes that remained would make each restart slower than the last. */
async function verifyAndDeleteWrites(fixture: ClusterUnderLoad): Promise<void> {
  await expectNoWritesLost(fixture);
  const { client, load } = fixture;
  // There can be more nodes than one recursive delete allows.
  for (;;) {
    const { nodes } = await client.list(load.parent, { limit: 1_000 });
    if (nodes.length === 0) return;
    await Promise.all(nodes.map(({ path }) => client.delete(path)));
  }
}

let reachedCount = 0;

for (const role of ['leader', 'follower'] as const) {
  test.for(generateCrashPoints(SYSCALLS_WHILE_RUNNING, role.length))(
    `A4, C20: crash point %i: no acknowledged write is lost when a ${role} is killed in syscall %s, call %i`,
    { timeout: 60_000 },
    async ([i, syscalls, nth], context) => {
      skipIfMissing(context, straceSkipReason);
      const fixture = await startLoadOn(cluster, { parent: `/${role}-${i}`, bytes: 200 });
      if (await crashWhileRunning(fixture, role, { calls: syscalls, nth })) reachedCount++;
      await verifyAndDeleteWrites(fixture);
    },
  );
}

test.for(generateCrashPoints(SYSCALLS_WHILE_STARTING, 0))(
  'C14: crash point %i: no acknowledged write is lost when a member catching up at startup is killed in syscall %s, call %i',
  { timeout: 60_000 },
  async ([i, syscalls, nth], context) => {
    skipIfMissing(context, straceSkipReason);
    const fixture = await startLoadOn(cluster, { parent: `/start-${i}`, bytes: 200 });
    if (await crashDuringStartup(fixture, { calls: syscalls, nth })) reachedCount++;
    await verifyAndDeleteWrites(fixture);
  },
);

test('A4, C14, C20: enough of the random crash points are actually reached', (context) => {
  skipIfMissing(context, straceSkipReason);
  expect(reachedCount).toBeGreaterThan(isFullRun ? POINTS : 0);
});
