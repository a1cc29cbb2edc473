/**
 * Tests that members can write automatic backups in the deployments under cluster/, where almost
 * everything is read-only. Runs a real member inside the mounts that the systemd unit's settings
 * define, and checks the volumes of the Docker files.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { MAIN } from '../../support/clusters/processes.js';
import { getUnitSetting } from '../../support/clusters/systemd-unit.js';
import { tmpfsMissing } from '../../support/fault-injection/small-disk.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const CLUSTER_DIR = fileURLToPath(new URL('../../../cluster/', import.meta.url));
const read = (path: string): string => readFileSync(join(CLUSTER_DIR, path), 'utf8');

/**
 * Shell script that runs a member with the read-only mounts that systemd's ProtectSystem=strict
 * creates. It hides the host's real directories behind tmpfs mounts, so they are not modified.
 */
const SCRIPT = `
mount --make-rprivate /
mount -t tmpfs rollcall /var/lib && mkdir /var/lib/rollcall
mount -t tmpfs rollcall /var/backups && mkdir $MADE
for place in /var/lib/rollcall $WRITABLE; do mount --bind $place $place; done
for place in /var/lib /var/backups /; do mount -o remount,bind,ro $place; done
"$@" >&2 &
for try in $(seq 600); do
  ls $ROLLCALL_BACKUP_DIR | grep 'backup$' && break
  sleep 0.1
done
kill $!
wait
`;

test('the systemd unit lets a member write backups to the directory that tmpfiles.conf creates', async (context) => {
  skipIfMissing(context, tmpfsMissing);
  const [, dir] = /^#ROLLCALL_BACKUP_DIR=(.*)$/m.exec(read('systemd/member.env'))!;
  const [, createdDir] = /^d (\/var\/\S+) 0700 rollcall rollcall$/m.exec(
    read('systemd/tmpfiles.conf'),
  )!;
  const writable = getUnitSetting('ReadWritePaths').replace(/^-/, '');
  const [client, peer, http] = await freePorts(3);
  const ports = ['--client-port', `${client}`, '--peer-port', `${peer}`, '--http-port', `${http}`];
  const member = ['--name', 'r1', '--initial-members', `r1=127.0.0.1:${peer}`, ...ports];
  const command = [process.execPath, MAIN, 'serve', '--data-dir', '/var/lib/rollcall', ...member];
  const { stdout, stderr } = spawnSync('unshare', ['-m', 'sh', '-c', SCRIPT, 'sh', ...command], {
    env: { ...process.env, MADE: createdDir, WRITABLE: writable, ROLLCALL_BACKUP_DIR: dir },
    encoding: 'utf8',
  });
  expect(stdout, stderr).toMatch(/^rollcall-[0-9a-f]{8}-r1-\d{8}T\d{6}Z\.backup\n$/);
}, 90_000);

interface Service {
  readonly environment?: { readonly ROLLCALL_BACKUP_DIR?: string };
  readonly volumes?: readonly string[];
}

test('the Docker image owns the backup directory, and the compose file mounts a volume there', () => {
  const { services } = parse(read('docker/compose.yaml'), { merge: true }) as {
    readonly services: Readonly<Record<string, Service>>;
  };
  for (const name of ['r1', 'r2', 'r3']) {
    const { environment, volumes } = services[name]!;
    const dir = environment!.ROLLCALL_BACKUP_DIR!;
    expect(volumes).toContain(`backups:${dir}`);
    expect(read('docker/Dockerfile')).toContain(`--owner 10001 --group 10001 ${dir}\n`);
  }
});
