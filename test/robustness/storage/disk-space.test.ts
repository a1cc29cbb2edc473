/** The disk use of a state directory whose rows form a queue, as those of the value history do. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLevelDatabases } from '../../../src/server/storage/level-state-database.js';
import type { Row, StateView } from '../../../src/server/storage/state-database.js';
import { createMeta } from '../../support/contract/state-database.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const MIB = 1024 * 1024;
const VALUE = new Uint8Array(MIB / 16);
/** Each checkpoint adds 1 MiB to the queue. */
const CHECKPOINTS = 256;
const LIVE_MIB = 32;

const listKeys = (checkpoint: number) =>
  Array.from({ length: MIB / VALUE.length }, (_, i) => Uint8Array.of(10, checkpoint, i));

function getSizeMib(path: string): number {
  const stat = (name: string) => statSync(join(path, name), { throwIfNoEntry: false });
  return readdirSync(path).reduce((sum, name) => sum + (stat(name)?.size ?? 0), 0) / MIB;
}

test.each([
  { name: 'in one run', perRun: CHECKPOINTS, hasBackups: false },
  { name: 'across frequent restarts', perRun: 16, hasBackups: false },
  { name: 'while a backup is always open', perRun: CHECKPOINTS, hasBackups: true },
  { name: 'with both restarts and backups', perRun: 16, hasBackups: true },
])('the space of deleted rows is reclaimed $name', async ({ perRun, hasBackups }) => {
  const directory = temporaryDirectory();
  const databases = createLevelDatabases(directory);
  let state = await databases.open('state-1', 'create');
  const sizes: number[] = [];
  let backup: StateView | undefined;
  for (let i = 0; i < CHECKPOINTS; i++) {
    const puts = listKeys(i).map((key): Row => [key, VALUE]);
    const deletes = i < LIVE_MIB ? [] : listKeys(i - LIVE_MIB);
    await state.write([{ puts, deletes }], { durable: true, meta: createMeta(i + 1) });
    if (hasBackups && i % 4 === 0) {
      await backup?.close();
      backup = await state.view();
    }
    const isRestart = (i + 1) % perRun === 0;
    if (isRestart) await state.close();
    sizes.push(getSizeMib(join(directory, 'state-1')));
    if (!isRestart) continue;
    state = await databases.open('state-1', 'existing');
    let rowCount = 0;
    for await (const rows of state.rows()) rowCount += rows.length;
    expect(rowCount).toBe(Math.min(i + 1, LIVE_MIB) * puts.length);
  }
  await state.close();
  // The size rises between compactions, and during one.
  expect(Math.min(...sizes.slice(-2 * LIVE_MIB))).toBeLessThan(2 * LIVE_MIB);
});
