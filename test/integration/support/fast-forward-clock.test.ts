/** The speed of the disk must not decide how much time a test skips. */
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { lockDirectory } from '../../../src/server/storage/data-dir-lock.js';
import { createLevelDatabases } from '../../../src/server/storage/level-state-database.js';
import { FastForwardClock } from '../../support/time/fast-forward-clock.js';

const VALUE = new Uint8Array(1_000_000);

const OPERATIONS: Record<string, (directory: string) => Promise<void>> = {
  'a file': async (directory) => {
    const file = await open(join(directory, 'file'), 'w');
    await file.write(VALUE);
    await file.sync();
    await file.close();
  },
  'the directory lock': async (directory) => (await lockDirectory(directory)).release(),
  'the state database': async (directory) => {
    const database = await createLevelDatabases(directory).open('state-1', 'create');
    await database.write([{ puts: [[Uint8Array.of(1), VALUE]], deletes: [] }], { durable: true });
    for await (const rows of database.rows()) expect(rows).toHaveLength(1);
    await database.close();
  },
};

test.each(Object.entries(OPERATIONS))('the clock waits for I/O on %s', async (_, run) => {
  const directory = await mkdtemp(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  // The first run loads modules, for which the clock does not wait.
  await run(directory);
  let isDone = false;
  const work = run(directory).then(() => {
    isDone = true;
  });
  await new FastForwardClock().advance(1);
  expect.soft(isDone).toBe(true);
  await work;
});
