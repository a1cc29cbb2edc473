/** Writing a backup to a pipe and to a full disk. */
import { execFileSync, execFile as start } from 'node:child_process';
import { lstatSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { writeBackup } from '../../../../src/backup/backup-file.js';
import { createSampleState, generateBackupBlocks } from '../../../support/backup.js';
import { skipIfMissing } from '../../../support/needs.js';
import { SmallDisk, tmpfsMissing } from '../../../support/small-disk.js';
import { temporaryDirectory } from '../../../support/temporary-directory.js';

const execFile = promisify(start);

test('writeBackup writes into a pipe or device instead of replacing it with a regular file', async () => {
  const folder = temporaryDirectory();
  await writeBackup(join(folder, 'whole'), generateBackupBlocks(createSampleState()));
  const whole = readFileSync(join(folder, 'whole'));
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const reading = execFile('cat', [pipe], { encoding: 'buffer', timeout: 10_000 });
  await writeBackup(pipe, generateBackupBlocks(createSampleState()));
  expect(lstatSync(pipe).isFIFO()).toBe(true);
  expect((await reading).stdout.equals(whole)).toBe(true);
});

test('writeBackup leaves no partial file when the disk is full', async (context) => {
  skipIfMissing(context, tmpfsMissing);
  const disk = SmallDisk.mount('tmpfs', 64 * 1024);
  async function* large() {
    yield* generateBackupBlocks(createSampleState());
    yield new Uint8Array(100_000);
  }
  const saved = writeBackup(join(disk.path, 'roll'), large());
  await expect(saved).rejects.toMatchObject({ code: 'ENOSPC' });
  expect(readdirSync(disk.path)).toEqual([]);
});
