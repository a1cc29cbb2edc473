/**
 * Tests that a member or a local cluster logs the cause and cleans up, whichever signal stops it.
 * Sends real signals.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../support/network/ports.js';
import { Process, Processes } from '../../../support/system/processes.js';

const processes = new Processes();
afterAll(() => processes.stopAll());

function createTempDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-ends-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

it.each(['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGUSR2'] as const)(
  'a member shuts down gracefully on %s and logs the signal',
  async (name) => {
    const [client, peer, http] = await freePorts(3);
    const member = processes.start(
      'serve',
      '--name',
      'r1',
      '--data-dir',
      createTempDir(),
      '--client-port',
      `${client}`,
      '--initial-members',
      `r1=127.0.0.1:${peer}`,
      '--http-port',
      `${http}`,
    );
    await member.until(({ lines }) => lines.find((line) => line.startsWith('ready')));
    // Send the signal twice, as happens with Ctrl-C under npm, which forwards a signal that the
    // terminal has already sent.
    member.kill(name);
    member.kill(name);
    const { code, err } = await member.ended;
    expect(code).toBe(0);
    expect(err).toContain(`"cause":"${name}"`);
  },
);

it('rollcall dev stops and removes its files on SIGQUIT', async () => {
  const dir = createTempDir();
  const [base] = await freePorts(1);
  const args = ['dev', '--members', '1', '--base-port', String(base)];
  const dev = new Process(args, { ...process.env, TMPDIR: dir }, { cwd: dir });
  onTestFinished(() => dev.kill('SIGKILL'));
  await dev.until(({ lines }) => lines.find((line) => line.startsWith('ready')));
  expect(existsSync(join(dir, '.rollcall'))).toBe(true);
  dev.kill('SIGQUIT');
  expect((await dev.ended).code).toBe(0);
  expect(existsSync(join(dir, '.rollcall'))).toBe(false);
});
