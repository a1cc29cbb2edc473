/** Supervision of the child processes of a local cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type SupervisedOptions, SupervisedProcess } from '../../../../src/cli/local-cluster.js';

/** Supervises a program given as source text, and records its output lines and exits in order. */
function supervise(program: string, options: Partial<SupervisedOptions> = {}) {
  const seen: string[] = [];
  const waiting: (() => void)[] = [];
  const see = (what: string) => {
    seen.push(what);
    for (const wake of waiting.splice(0)) wake();
  };
  const child = new SupervisedProcess({
    name: 'child',
    args: ['-e', program],
    onLine: see,
    onExit: (how, delayMs) => see(`${how} ${delayMs}`),
    ...options,
  });
  onTestFinished(() => child.stop('SIGKILL'));
  const count = async (n: number) => {
    while (seen.length < n) await new Promise<void>((wake) => waiting.push(wake));
    return seen;
  };
  return { child, count };
}

test('a supervised child that dies is restarted with exponential backoff', async () => {
  const { child, count } = supervise('process.exit(7)');
  child.start();
  expect((await count(3)).slice(0, 3)).toEqual(['exit 7 250', 'exit 7 500', 'exit 7 1000']);
});

test('a supervised child that was stopped is not restarted', async () => {
  const { child, count } = supervise('console.log("up"); setInterval(() => {}, 1000)');
  child.start();
  await count(1);
  await child.stop();
  expect(await count(2)).toEqual(['up', 'SIGTERM undefined']);
  child.start();
  expect(child.pid).toBeUndefined();
});

test('a child sees its stdin close when the supervisor is killed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const marker = join(folder, 'ended');
  const waits = `process.stdin.resume().on('close', () =>
    require('fs').writeFileSync(${JSON.stringify(marker)}, 'yes')); console.log('up')`;
  const parent = spawn(process.execPath, [
    '-e',
    `const child = require('child_process').spawn(process.execPath, ['-e', ${JSON.stringify(waits)}],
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
