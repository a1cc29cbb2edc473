/**
 * Tests scheduled backups: a recent backup always exists, no more than `keep` are retained, and the
 * last backup of any member is never deleted. Uses real directories that also contain unrelated
 * files and files dated by a wrong clock.
 */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { verifyBackup } from '../../../src/backup/backup-file.js';
import { BackupSchedule, type ScheduleOptions } from '../../../src/backup/schedule.js';
import { type ClusterEpoch, initialEpoch } from '../../../src/model/cluster-epoch.js';
import { asClusterId } from '../../../src/model/ids.js';
import { CLUSTER_ID, createSampleState, generateBackupBlocks } from '../../support/backup.js';
import { temporaryDirectory } from '../../support/temporary-directory.js';
import { useVirtualTimers, waitForIo } from '../../support/virtual-timers.js';

beforeEach(useVirtualTimers);

const HISTORY = initialEpoch(CLUSTER_ID);

/** Waits until this many schedules have finished their work and are waiting for the next backup. */
const idle = (schedules = 1) => waitForIo(() => vi.getTimerCount() === schedules);

async function advance(ms: number, schedules = 1): Promise<void> {
  await idle(schedules);
  vi.advanceTimersByTime(ms);
}

interface Running {
  readonly schedule: BackupSchedule;
  readonly warnings: readonly string[];
  /** Number of backups that have been started. */
  readonly attempts: number;
  stop(): Promise<void>;
}

/** Starts a backup schedule whose first `initialFailures` attempts fail. */
function run(options: Pick<ScheduleOptions, 'dir'> & Partial<ScheduleOptions>, fails = 0): Running {
  const warnings: string[] = [];
  const say = ({ event }: { readonly event: string }) => void warnings.push(event);
  const logger = { debug() {}, info() {}, warn: say, error: say };
  const stopping = new AbortController();
  let attempts = 0;
  async function* take() {
    if (attempts++ < fails) throw new Error('no quorum');
    yield* generateBackupBlocks(createSampleState());
  }
  const whose = { member: 'r1', cluster: 'shop', history: HISTORY };
  const schedule = new BackupSchedule({
    everyMs: 500,
    keep: 3,
    ...whose,
    takeBackup: take,
    logger,
    ...options,
  });
  const ended = schedule.run(stopping.signal);
  const stop = async () => {
    stopping.abort();
    await ended;
  };
  onTestFinished(stop);
  return {
    schedule,
    warnings,
    stop,
    get attempts() {
      return attempts;
    },
  };
}

/**
 * Returns the file name prefix of member r1's backups in the given cluster epoch, by taking one
 * backup.
 */
async function ownerOf(history: ClusterEpoch): Promise<string> {
  const dir = temporaryDirectory();
  const once = run({ dir, history, everyMs: 3_600_000 });
  await waitForIo(() => readdirSync(dir).some(isWhole));
  await once.stop();
  return readdirSync(dir)[0]!.replace(/\d{8}T\d{6}Z\.backup$/, '');
}

const isWhole = (file: string): boolean => file.endsWith('.backup');

test('a backup schedule keeps the newest backups, logs a failure, and leaves unrelated files alone', async () => {
  const dir = temporaryDirectory();
  const owner = await ownerOf(HISTORY);
  expect(owner).toMatch(/^shop-[0-9a-f]{8}-r1-$/);
  const others = [
    `${owner}notes.txt`,
    `${owner}a-20200101T000000Z.backup`,
    `${owner}a-20200101T000000Z.backup.unfinished-7`,
    `${owner}20200101T000000Z.backup.old`,
    'r1-20200101T000000Z.backup',
  ];
  const old = [`${owner}20200101T000000Z.backup`, `${owner}20200102T000000Z.backup`];
  const unfinished = `${owner}20200103T000000Z.backup.unfinished-7`;
  for (const name of [...others, ...old, unfinished]) writeFileSync(join(dir, name), '');
  const running = run({ dir, everyMs: 1_000 }, 1);
  await advance(1_000);
  await advance(1_000);
  await idle();
  expect(readdirSync(dir)).not.toContain(old[0]);
  await running.stop();
  const left = readdirSync(dir);
  expect(left).toEqual(expect.arrayContaining(others));
  const taken = left.filter((name) => !others.includes(name));
  expect(taken.length).toBeLessThanOrEqual(3);
  expect(await verifyBackup(join(dir, taken[1]!))).toMatchObject({ instances: 3 });
  expect(running.schedule.ageMs).toBeLessThan(10_000);
  expect(running.warnings).toEqual(['backup.failed']);
});

test('backups dated in the future are pruned first, and do not make the schedule run continuously', async () => {
  const dir = temporaryDirectory();
  const owner = await ownerOf(HISTORY);
  const ahead = [1, 2, 3].map((day) => `${owner}2999010${day}T000000Z.backup`);
  for (const name of ahead) writeFileSync(join(dir, name), '');
  const running = run({ dir, everyMs: 60_000 });
  await idle();
  expect(readdirSync(dir)).not.toContain(ahead[0]);
  // Regression check: with future-dated files present, the schedule used to take backups without
  // pausing.
  await advance(59_000);
  await idle();
  expect(running.attempts).toBe(1);
  const [taken, ...rest] = readdirSync(dir).sort();
  expect(rest).toEqual(ahead.slice(1));
  expect(await verifyBackup(join(dir, taken!))).toMatchObject({ instances: 3 });
});

test('a backup that is moved away is not retaken before the next one is due', async () => {
  const dir = temporaryDirectory();
  const running = run({ dir, everyMs: 60_000 });
  await idle();
  expect(readdirSync(dir).filter(isWhole)).toHaveLength(1);
  rmSync(join(dir, readdirSync(dir)[0]!));
  await advance(59_000);
  await idle();
  expect(running.attempts).toBe(1);
});

test('same-named members of different clusters or epochs each keep their own backups in one directory', async () => {
  const dir = temporaryDirectory();
  const histories = [
    HISTORY,
    initialEpoch(asClusterId('d'.repeat(32))),
    { ...HISTORY, generation: 2, mark: 'one' },
    { ...HISTORY, generation: 2, mark: 'other' },
  ];
  const all = histories.map((history) => run({ dir, history, keep: 1 }));
  await advance(500, all.length);
  await advance(500, all.length);
  await waitForIo(() => all.every(({ attempts }) => attempts === 3));
  for (const each of all) await each.stop();
  const owners = await Promise.all(histories.map(ownerOf));
  for (const owner of owners) {
    const own = readdirSync(dir).filter((file) => file.startsWith(owner) && isWhole(file));
    expect(own).toHaveLength(1);
  }
  expect(new Set(owners).size).toBe(histories.length);
});
