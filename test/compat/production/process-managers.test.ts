/**
 * Tests `rollcall register` under a real systemd and PM2. With the files of cluster/register, the
 * server is drained before its stop signal. Without their settings, the command names them.
 */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { checkSeaPrerequisites } from '../../../scripts/release/one-file.mjs';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { describeMissingSystemdSupport } from '../../support/clusters/systemd-host.js';
import { Site } from '../../support/docs/site.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { install } from '../../support/system/install.js';

const TIMEOUT_MS = 180_000;
const WAIT = { timeout: WAIT_TIMEOUT_MS };
/** On a stop signal, it prints the state that its instance has. */
const SERVER = `#!/bin/sh
trap 'echo "stopped as $(rollcall instances web | grep -o DRAINING)"; exit' INT TERM
while sleep 0.1; do :; done
`;
const readExample = (name: string) =>
  readFileSync(new URL(`../../../cluster/register/${name}`, import.meta.url), 'utf8');

test(
  'under systemd, `register` drains with the example unit, and warns without its KillMode',
  async (context) => {
    skipIfMissing(context, describeMissingSystemdSupport() ?? checkSeaPrerequisites());
    const site = new Site();
    await site.boot({ host1: '10.0.0.1' }, []);
    await site.run(
      'workstation',
      'scp release/rollcall-*-linux-* root@host1:/usr/local/bin/rollcall',
    );
    const run = (script: string) => site.runWithJournal('host1', script);
    const write = (path: string, text: string) => run(`cat > ${path} <<'END'\n${text}END`);
    await write('/usr/local/bin/web', SERVER);
    // Only root can query a systemd without D-Bus.
    const unit = readExample('web.service');
    const rootUnit = unit.replace('DynamicUser=yes', '');
    await write('/etc/systemd/system/web.service', unit);
    await write(
      '/etc/systemd/system/mixed.service',
      rootUnit.replace('register web', 'register b'),
    );
    await write(
      '/etc/systemd/system/plain.service',
      rootUnit.replace('KillMode=mixed', '').replace('register web', 'register c'),
    );
    await run(`chmod 755 /usr/local/bin/web
      systemd-run rollcall serve --name m --initial-members m=127.0.0.1:8656 --data-dir /root/data
      systemctl start web mixed plain`);
    await site.untilOutput('host1', 'journalctl -u web', 'STARTING at');
    await run('systemctl stop web');
    await site.untilOutput('host1', 'journalctl -u web', 'stopped as DRAINING');
    const readLog = (name: string) => run(`journalctl -u ${name}`);
    await expect.poll(() => readLog('plain'), WAIT).toMatch(/KillMode=mixed.*plain\.service/);
    await expect.poll(() => readLog('mixed'), WAIT).toContain('STARTING at');
    expect(await readLog('mixed')).not.toContain('KillMode');
  },
  TIMEOUT_MS,
);

test(
  'under PM2, `register` drains with the example file, and warns without its settings',
  async (context) => {
    const cwd = temporaryDirectory();
    const write = (name: string, text: string) =>
      writeFileSync(join(cwd, name), text, { mode: 0o755 });
    write('package.json', '{ "private": true }');
    skipIfMissing(context, await install(cwd, ['pm2@7.0.4']));
    const { endpoints } = await ProcessCluster.start({ members: 1 });
    write('web', SERVER);
    write('node_modules/.bin/rollcall', `#!/bin/sh\nexec "${process.execPath}" "${MAIN}" "$@"`);
    write('ecosystem.config.cjs', readExample('ecosystem.config.cjs'));
    const env = {
      PATH: `${cwd}/node_modules/.bin:${process.env.PATH}`,
      HOME: cwd,
      PM2_DISABLE_VERSION_CHECK: 'true',
      PM2_DISCRETE_MODE: 'true',
      ROLLCALL_ENDPOINTS: endpoints.join(),
    };
    const pm2 = (line: string) => promisify(execFile)('pm2', line.split(' '), { cwd, env });
    onTestFinished(async () => void (await pm2('kill')));
    const readLog = (name: string) => readFileSync(join(cwd, '.pm2/logs', `${name}.log`), 'utf8');
    await pm2('start ecosystem.config.cjs');
    await expect.poll(() => readLog('web-error'), WAIT).toContain('STARTING at');
    await pm2('stop web');
    await expect.poll(() => readLog('web-out'), WAIT).toContain('stopped as DRAINING');
    expect(readLog('web-error')).not.toContain('PM2');
    for (const [name, flag, missing] of [
      ['a', '--merge-logs', '--no-treekill --kill-timeout 150000'],
      ['b', '--no-treekill', '--kill-timeout 150000'],
    ]) {
      await pm2(
        `start rollcall --interpreter none --name ${name} ${flag} -- register ${name} -- sleep 600`,
      );
      await expect.poll(() => readLog(`${name}-error`), WAIT).toContain(`with ${missing}`);
    }
  },
  TIMEOUT_MS,
);
