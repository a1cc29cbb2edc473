/**
 * Tests that disaster recovery and backup restore work in place when the data directory is a mount
 * point, as with container volumes. Nothing next to the directory can be written, and it cannot be
 * renamed. Uses real disks and real processes.
 */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { isMemberDataFile } from '../../../src/server/storage/data-dir-swap.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { ext4Missing, SmallDisk, tmpfsMissing } from '../../support/fault-injection/small-disk.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const DISK_BYTES = 96 * 1024 * 1024;
/**
 * Shell script that makes the parent directory of the mount point read-only and then runs its
 * arguments.
 */
const READ_ONLY_PARENT_SCRIPT =
  'mount --rbind "$0" "$0" && mount -o remount,bind,ro "$0" && exec "$@"';

async function runWithReadOnlyParent(disk: SmallDisk, ...args: readonly string[]): Promise<string> {
  const command = [process.execPath, MAIN, ...args];
  const unshareArgs = ['-m', 'sh', '-c', READ_ONLY_PARENT_SCRIPT, dirname(disk.path), ...command];
  const env = { ...process.env, NO_COLOR: '1' };
  const { stdout } = await promisify(execFile)('unshare', unshareArgs, { env });
  return stdout;
}

/**
 * Finds the subdirectory of `disk` into which the recover or restore command moved the member's old
 * data. Its path must appear in the command's `output`.
 */
function findOldDataDir(output: string, disk: SmallDisk): string | undefined {
  return readdirSync(disk.path)
    .map((name) => join(disk.path, name))
    .find((path) => output.includes(path) && existsSync(join(path, 'identity.json')));
}

test('recover and backup restore work in place when the data directory is a mount point', async (context) => {
  skipIfMissing(context, tmpfsMissing);
  // Prefer ext4, because the commands must cope with its `lost+found` directory, which only the
  // root user may read.
  const disk = SmallDisk.mount(ext4Missing === undefined ? 'ext4' : 'tmpfs', DISK_BYTES);
  const dataDir = (name: string) => (name === 'r1' ? disk.path : undefined);
  const cluster = await ProcessCluster.start({ dataDir });
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  await client.put('/kept', 'value');
  const originalFiles = readdirSync(disk.path).sort();
  const nonDataFiles = ['lock', 'lost+found'];
  expect(
    originalFiles.filter((name) => !isMemberDataFile(name) && !nonDataFiles.includes(name)),
  ).toEqual([]);
  await cluster.killAll();

  const command = ['recover', disk.path, '--to', disk.path];
  expect(await runWithReadOnlyParent(disk, ...command)).toContain('--accept-data-loss');
  expect(readdirSync(disk.path).sort()).toEqual(originalFiles);
  expect(
    findOldDataDir(await runWithReadOnlyParent(disk, ...command, '--accept-data-loss'), disk),
  ).toBeDefined();
  cluster.start('r1');
  await cluster.untilReady('r1');
  cluster.rejoinWithEmptyDisk('r2');
  await cluster.untilReady('r2', 40_000);
  expect(String(Buffer.from((await client.get('/kept'))!.data))).toBe('value');

  const file = join(cluster.dir, 'cluster.backup');
  await promisify(execFile)(process.execPath, [
    MAIN,
    'backup',
    'save',
    file,
    '--endpoints',
    cluster.member('r1').clientAddress,
  ]);
  await cluster.killAll();
  const restore = ['backup', 'restore', file, '--to', disk.path, '--name', 'r1'];
  await expect(runWithReadOnlyParent(disk, ...restore)).rejects.toMatchObject({
    stderr: mentioning('r1', 'rollcall recover'),
  });
  expect(
    findOldDataDir(await runWithReadOnlyParent(disk, ...restore, '--keep-old-data'), disk),
  ).toBeDefined();
  cluster.start('r1');
  await cluster.untilReady('r1');
  // Use a new client. A restored cluster has a new identity, and existing clients switch to it only
  // after the old cluster has been unreachable for a while.
  await using newClient = connect(cluster.member('r1').clientAddress);
  expect(String(Buffer.from((await newClient.get('/kept'))!.data))).toBe('value');
}, 180_000);
