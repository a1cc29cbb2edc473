/** Tests `writeBackup` when the destination is a named pipe or a full disk. */
import { execFileSync, execFile as start } from 'node:child_process';
import { lstatSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { writeBackup } from '../../../../src/server/backup/backup-file.js';
import { createSampleState, generateBackupBlocks } from '../../../support/builders/backup.js';
import { SmallDisk, tmpfsMissing } from '../../../support/fault-injection/small-disk.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../../support/runner/temporary-directory.js';

const execFile = promisify(start);

test('writeBackup writes into a pipe or device instead of replacing it with a regular file', async () => {
  const dir = temporaryDirectory();
  await writeBackup(join(dir, 'whole'), generateBackupBlocks(createSampleState()));
  const expectedBytes = readFileSync(join(dir, 'whole'));
  const pipe = join(dir, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const pipeReader = execFile('cat', [pipe], { encoding: 'buffer', timeout: 10_000 });
  await writeBackup(pipe, generateBackupBlocks(createSampleState()));
  expect(lstatSync(pipe).isFIFO()).toBe(true);
  expect((await pipeReader).stdout.equals(expectedBytes)).toBe(true);
});

test('writeBackup leaves no partial file when the disk is full', async (context) => {
  skipIfMissing(context, tmpfsMissing);
  const disk = SmallDisk.mount('tmpfs', 64 * 1024);
  async function* oversizedBackup() {
    yield* generateBackupBlocks(createSampleState());
    yield new Uint8Array(100_000);
  }
  const pendingSave = writeBackup(join(disk.path, 'roll'), oversizedBackup());
  await expect(pendingSave).rejects.toMatchObject({ code: 'ENOSPC' });
  expect(readdirSync(disk.path)).toEqual([]);
});
