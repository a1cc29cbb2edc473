/** Tests which lags a member has after a restart, and how often it writes them. */
import { expect, test, vi } from 'vitest';
import { DrainWaits } from '../../../../src/common/catalog/drain-wait.js';
import { ROOT } from '../../../../src/common/model/path.js';
import {
  SAVE_LAGS_MS,
  SAVED_LAGS_FILE,
  SavedLags,
} from '../../../../src/server/member/clients/saved-lags.js';
import { writeStoredJson } from '../../../../src/server/storage/checksummed-json-file.js';
import { isMemberDataFile } from '../../../../src/server/storage/data-dir-swap.js';
import { MemoryDisk } from '../../../../src/testing/memory-disk.js';
import { createLag } from '../../../support/builders/lag.js';
import { TestTime } from '../../../support/client/test-time.js';

async function startMember(disk = new MemoryDisk(), state = { hasQuorum: true }) {
  const time = new TestTime();
  const drainWaits = new DrainWaits(time, () => ({}));
  const warnings: string[] = [];
  const logger = { warn: ({ event }) => void warnings.push(event) };
  const saved = new SavedLags({ disk, time, logger, drainWaits, hasQuorum: () => state.hasQuorum });
  await saved.start();
  const getWaitMs = (service = 'web') => drainWaits.get(ROOT, service).waitMs;
  return { disk, time, drainWaits, warnings, saved, getWaitMs };
}

async function saveLag(fields = {}) {
  const { disk, drainWaits, saved } = await startMember();
  drainWaits.merge(createLag(fields));
  await saved.stop();
  return disk;
}

test('a member that was killed has the lags of its last save', async () => {
  const { disk, time, drainWaits } = await startMember();
  drainWaits.merge(createLag({ lagMs: 67_000, isCaching: true, reader: 'Eureka' }));
  drainWaits.merge(createLag({ service: undefined, lagMs: 90_000 }));
  await time.advance(SAVE_LAGS_MS);
  const restarted = await startMember(disk);
  expect(restarted.drainWaits.get(ROOT, 'web')).toEqual({ waitMs: 67_000, cause: 'Eureka' });
  expect(restarted.getWaitMs('api')).toBe(20_000);
});

test('a restored lag lasts until its reader has polled twice, and then leaves the file', async () => {
  const disk = await saveLag({ lagMs: 110_000, isCaching: true });
  const { time, getWaitMs } = await startMember(disk);
  await time.advance(2 * 110_000);
  expect(getWaitMs()).toBe(110_000);
  await time.advance(20_000);
  expect([getWaitMs(), (await startMember(disk)).getWaitMs()]).toEqual([250, 250]);
});

test('a restored lag does not age while the member waits for a quorum', async () => {
  const state = { hasQuorum: false };
  const { time, getWaitMs } = await startMember(await saveLag(), state);
  await time.advance(600_000);
  state.hasQuorum = true;
  await time.advance(120_000);
  expect(getWaitMs()).toBe(5_000);
  await time.advance(20_000);
  expect(getWaitMs()).toBe(250);
});

test('a member writes nothing without lags, and once for steady ones', async () => {
  const { disk, time, drainWaits } = await startMember();
  using rename = vi.spyOn(disk, 'rename');
  await time.advance(60_000);
  expect(await disk.list()).toEqual([]);
  for (let i = 0; i < 100; i++) {
    drainWaits.merge(createLag({ reader: `client ${i}` }));
    await time.advance(SAVE_LAGS_MS);
  }
  expect(rename).toHaveBeenCalledOnce();
});

test('a failed write is reported once, and repeated until it succeeds', async () => {
  const { disk, time, drainWaits, warnings } = await startMember();
  const open = vi.spyOn(disk, 'open').mockRejectedValue(new Error('ENOSPC'));
  drainWaits.merge(createLag());
  await time.advance(3 * SAVE_LAGS_MS);
  open.mockRestore();
  await time.advance(SAVE_LAGS_MS);
  expect(warnings).toEqual(['drain.lags_not_saved']);
  expect((await startMember(disk)).getWaitMs()).toBe(5_000);
});

test('a write that hangs is not joined by others', async () => {
  const { disk, time, drainWaits } = await startMember();
  using open = vi.spyOn(disk, 'open').mockReturnValue(new Promise(() => {}));
  drainWaits.merge(createLag());
  await time.advance(10 * SAVE_LAGS_MS);
  expect(open).toHaveBeenCalledOnce();
});

test.each([{}, { lags: [{ ...createLag(), scope: 'other' }] }, { lags: [null] }])(
  'a file with %j is reported and ignored',
  async (value) => {
    const disk = new MemoryDisk();
    await writeStoredJson(disk, SAVED_LAGS_FILE, value);
    const { warnings, getWaitMs, saved } = await startMember(disk);
    expect([warnings, getWaitMs()]).toEqual([['drain.lags_unreadable'], 250]);
    await saved.stop();
    expect((await startMember(disk)).warnings).toEqual([]);
  },
);

test("the file belongs to the member's data", () => {
  expect([SAVED_LAGS_FILE, `${SAVED_LAGS_FILE}.tmp`].map(isMemberDataFile)).toEqual([true, true]);
});
