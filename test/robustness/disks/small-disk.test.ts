/** Tests the `SmallDisk` helper that the disk failure tests rely on. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ext4Missing, SmallDisk } from '../../support/fault-injection/small-disk.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

test('a SmallDisk works again after a simulated power cut, even if another mount namespace still has it mounted', async (context) => {
  skipIfMissing(context, ext4Missing);
  const disk = SmallDisk.mount('ext4', 16 * 1024 * 1024);
  const file = join(disk.path, 'kept');
  writeFileSync(file, 'synced', { flush: true });
  const otherProcess = spawn('unshare', ['-m', 'sh', '-c', 'echo; exec sleep 60'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void otherProcess.kill('SIGKILL'));
  await once(otherProcess.stdout, 'data');
  disk.cutPower();
  expect(() => readFileSync(file)).toThrow('EIO');
  disk.powerOn();
  expect(readFileSync(file, 'utf8')).toBe('synced');
  rmSync(file);
});
