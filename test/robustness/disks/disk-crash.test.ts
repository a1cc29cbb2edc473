/**
 * Tests crash recovery: a member killed between any two system calls restarts from its disk, loses
 * no acknowledged write, and never falls back behind what clients have already seen. This file
 * covers a few crash points, and disk-crash-random.test.ts covers many.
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
import { straceSkipReason } from '../../support/fault-injection/strace.js';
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

/**
 * Maximum time to wait for a member to reach the system call at which the test kills it. Every case
 * in this file reaches its call eventually.
 */
const CRASH_TIMEOUT_MS = 60_000;

type CrashCase = readonly [
  id: string,
  role: 'leader' | 'follower',
  calls: string,
  nth: number,
  what: string,
];
const CRASH_CASES: readonly CrashCase[] = [
  ['A4', 'leader', 'pwrite64,pwritev', 12, 'a write of the log'],
  ['C20', 'leader', 'fsync,openat', 15, 'a checkpoint or a new segment'],
  ['A4', 'follower', 'pwrite64,pwritev', 9, 'a write of the log'],
  ['C14', 'follower', 'unlink,unlinkat', 2, 'a removal of trimmed log'],
];

test.for(CRASH_CASES)(
  '%s: no acknowledged write is lost when a %s is killed in syscall %s, call %i (%s)',
  { timeout: 120_000 },
  async ([id, role, calls, nth], context) => {
    skipIfMissing(context, straceSkipReason);
    const fixture = await startLoadOn(cluster, { parent: `/${id}-${role}-${nth}`, bytes: 200 });
    expect(await crashWhileRunning(fixture, role, { calls, nth, waitMs: CRASH_TIMEOUT_MS })).toBe(
      true,
    );
    await expectNoWritesLost(fixture);
  },
);

test.for([
  ['fdatasync', 8],
  ['rename,renameat', 4],
] as const)(
  'C14: no acknowledged write is lost when a member is killed in syscall %s, call %i, while it downloads a snapshot at startup',
  { timeout: 120_000 },
  async ([calls, nth], context) => {
    skipIfMissing(context, straceSkipReason);
    const fixture = await startLoadOn(cluster, { parent: `/start-${calls}-${nth}`, bytes: 200 });
    expect(await crashDuringStartup(fixture, { calls, nth, waitMs: CRASH_TIMEOUT_MS })).toBe(true);
    await expectNoWritesLost(fixture);
  },
);
