/**
 * Tests that new data replaces a member's old data atomically, wherever a crash interrupts the
 * swap. The test reproduces each intermediate state with the same renames on a real disk, then
 * opens it.
 */
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readDataDirIdentity } from '../../../src/server/data-dir.js';
import {
  isMemberDataFile,
  lockAndFinishSwap,
  replaceData,
} from '../../../src/storage/data-dir-swap.js';
import { openStorage } from '../../../src/storage/open.js';
import { storeMember } from '../../support/storage/stored-member.js';

const STAMP = '20261223T184500Z';

async function idOf(directory: string): Promise<string> {
  const storage = await openStorage(directory);
  const { memberId } = storage.identity!;
  await storage.openLog();
  await storage.close();
  return memberId;
}

interface Disk {
  readonly directory: string;
  readonly made: string;
  /** The member IDs of the old data and of the new data. */
  readonly ids: readonly [string, string];
}

async function prepare(): Promise<Disk> {
  const directory = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const made = join(directory, 'unfinished-1');
  await storeMember(await openStorage(directory), { trim: false });
  // Create the new data after opening the old, because opening removes unfinished staging
  // directories.
  await storeMember(await openStorage(made), { trim: false });
  const storage = await openStorage(made);
  const own = storage.identity!;
  await storage.close();
  mkdirSync(join(directory, 'backups'));
  return { directory, made, ids: [(await readDataDirIdentity(directory))!.memberId, own.memberId] };
}

const namesIn = (directory: string): string[] => readdirSync(directory).sort();

test('replaceData moves the old data into a before-* directory and leaves unrelated files in place', async () => {
  const { directory, made } = await prepare();
  const former = namesIn(directory).filter(isMemberDataFile);
  const before = await replaceData(directory, made, STAMP);
  expect(before).toBe(join(directory, `before-${STAMP}`));
  expect(namesIn(before!)).toEqual(former);
  const beside = namesIn(directory).filter((name) => !isMemberDataFile(name));
  expect(beside).toEqual(['backups', `before-${STAMP}`, 'lock']);
  expect(await replaceData(join(directory, 'backups'), before!, STAMP)).toBeUndefined();
});

/**
 * Performs the steps of the swap one at a time, so that a test can stop after any of them to
 * simulate a crash.
 */
function* steps({ directory, made }: Disk): Generator<void> {
  const [next, arriving, before] = ['next', 'arriving', 'before'].map((kind) =>
    join(directory, `${kind}-${STAMP}`),
  ) as [string, string, string];
  const moveAll = function* (from: string, to: string) {
    for (const name of readdirSync(from).filter(isMemberDataFile))
      yield renameSync(join(from, name), join(to, name));
  };
  yield renameSync(made, next);
  yield mkdirSync(before);
  yield* moveAll(directory, before);
  yield renameSync(next, arriving);
  yield* moveAll(arriving, directory);
}

test('a crash at any step of a data directory swap leaves either the complete old or the complete new data', async () => {
  for (let done = 0, isOver = false; !isOver; done++) {
    const disk = await prepare();
    const doing = steps(disk);
    for (let i = 0; i < done; i++) isOver = doing.next().done === true;
    if (done % 2 === 0) await lockAndFinishSwap(disk.directory);
    const [former, made] = disk.ids;
    expect([done, await idOf(disk.directory)]).toEqual([done, done === 0 ? former : made]);
    const left = namesIn(disk.directory).filter((name) => !isMemberDataFile(name));
    const aside = done === 0 ? [] : [`before-${STAMP}`];
    expect(left).toEqual(['backups', ...aside, 'lock']);
    if (done > 0) expect(await idOf(join(disk.directory, aside[0]!))).toBe(former);
  }
});

test('opening a data directory removes an unfinished staging directory', async () => {
  const { directory } = await prepare();
  writeFileSync(join(directory, 'unfinished-1', 'identity.json'), 'half');
  await idOf(directory);
  expect(namesIn(directory)).not.toContain('unfinished-1');
});
