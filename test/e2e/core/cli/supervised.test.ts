/**
 * Tests `SupervisedProcess`, which starts and restarts the child processes of a local development
 * cluster.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type SupervisedOptions, SupervisedProcess } from '../../../../src/cli/local-cluster.js';

/** Supervises a program given as source text, and records its output lines and exits in order. */
function supervise(program: string, options: Partial<SupervisedOptions> = {}) {
  const events: string[] = [];
  const waiters: (() => void)[] = [];
  const record = (event: string) => {
    events.push(event);
    for (const wake of waiters.splice(0)) wake();
  };
  const child = new SupervisedProcess({
    name: 'child',
    args: ['-e', program],
    onLine: record,
    onExit: (exitDescription, delayMs) => record(`${exitDescription} ${delayMs}`),
    ...options,
  });
  onTestFinished(() => child.stop());
  const waitForEvents = async (n: number) => {
    while (events.length < n) await new Promise<void>((wake) => waiters.push(wake));
    return events;
  };
  return { child, waitForEvents };
}

test('a supervised child that dies is restarted with exponential backoff', async () => {
  const { child, waitForEvents } = supervise('process.exit(7)');
  child.start();
  expect((await waitForEvents(3)).slice(0, 3)).toEqual(['exit 7 250', 'exit 7 500', 'exit 7 1000']);
});

test('a supervised child that was stopped is not restarted', async () => {
  const { child, waitForEvents } = supervise('console.log("up"); setInterval(() => {}, 1000)');
  child.start();
  await waitForEvents(1);
  await child.stop();
  expect(await waitForEvents(2)).toEqual(['up', 'SIGTERM undefined']);
  child.start();
  expect(child.pid).toBeUndefined();
});

test('a child sees its stdin close when the supervisor is killed', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const marker = join(dir, 'ended');
  const childScript = `process.stdin.resume().on('close', () =>
    require('fs').writeFileSync(${JSON.stringify(marker)}, 'yes')); console.log('up')`;
  const parent = spawn(process.execPath, [
    '-e',
    `const child = require('child_process').spawn(process.execPath, ['-e', ${JSON.stringify(childScript)}],
      { stdio: ['pipe', 'inherit', 'inherit'], detached: true });`,
  ]);
  onTestFinished(() => void parent.kill('SIGKILL'));
  await once(parent.stdout, 'data');
  const closed = once(parent.stdout, 'end');
  parent.stdout.resume();
  parent.kill('SIGKILL');
  await closed;
  expect(readFileSync(marker, 'utf8')).toBe('yes');
});
