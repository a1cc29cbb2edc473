/**
 * Builds and runs a copy of this checkout with Node.js for Windows, under Wine. Its Windows packages
 * are installed from Linux, because npm cannot open connections under Wine 8.
 */
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { freeBasePort } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';
import { MINUTE_MS } from '../../support/system/tools.js';
import { WINE_TOOLS, Wine } from '../../support/system/wine.js';

vi.setConfig({ testTimeout: 10 * MINUTE_MS, hookTimeout: 10 * MINUTE_MS });

const run = promisify(execFile);
const missingTool = WINE_TOOLS.find((name) => !hasCommand(name));
const NPM = `Z:${realpathSync(execFileSync('which', ['npm'], { encoding: 'utf8' }).trim())}`;
let wine: Wine;
let checkout: string;

beforeAll(() => {
  if (missingTool !== undefined) return undefined;
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-wine-'));
  wine = new Wine(dir);
  checkout = join(dir, 'my checkout');
  return () => wine.close().finally(() => rmSync(dir, { recursive: true }));
});

beforeAll(async () => {
  if (missingTool !== undefined) return;
  const { stdout } = await run('git', ['ls-files', '-co', '--exclude-standard'], { cwd: root });
  for (const file of stdout.trim().split('\n'))
    if (existsSync(join(root, file))) cpSync(join(root, file), join(checkout, file));
  await Promise.all([
    wine.install(),
    run('npm', ['ci', '--ignore-scripts', '--os=win32', '--cpu=x64'], { cwd: checkout }),
  ]);
});

beforeEach((context) => skipIfMissing(context, missingTool && `not installed: ${missingTool}`));

async function runNpm(args: readonly string[], variables = {}): Promise<string> {
  const npm = wine.startNode([NPM, ...args], checkout, variables);
  expect(await npm.exited, npm.readOutput()).toBe(0);
  await expect.poll(() => wine.listProcesses()).toEqual([]);
  return npm.readOutput();
}

test('npm start builds the project, becomes ready, and leaves no process', async () => {
  const output = await runNpm(['start', '--', '--for=30s', `--base-port=${await freeBasePort()}`]);
  expect(output).toMatch(/setup {2}built.*\nready .*[1-9]\d* requests succeeded, 0 failed/s);
});

test('the platform smoke test passes, and leaves no process', async () => {
  const variables = { ROLLCALL_TEST_BASE_PORT: `${await freeBasePort()}` };
  expect(await runNpm(['run', 'test:platform'], variables)).toMatch(/^✔ on Windows/m);
});

test('Ctrl-C lets a wrapped command finish its cleanup, and stops dev', async () => {
  const port = await freeBasePort();
  const start = (...args: string[]) =>
    wine.startNode(['dist/command/main.js', ...args], checkout, {
      ROLLCALL_ENDPOINTS: `127.0.0.1:${port}`,
    });
  const dev = start('dev', '--members=1', `--base-port=${port}`);
  await expect.poll(dev.readOutput).toMatch(/^ready /m);
  const server = `const server = http.createServer().listen(process.env.PORT);
    process.on('SIGINT', () => setTimeout(() => server.close(() => console.log('cleaned up')), 3000));`;
  const wrapper = start('register', 'web', '--', 'node', '-e', server);
  await expect.poll(wrapper.readOutput).toMatch(/ UP/);

  // Wine turns SIGINT into Ctrl-C, which a console sends to all its processes.
  const onConsole = wine.listProcesses().filter(({ command }) => command.includes('cleaned up'));
  expect(onConsole).toHaveLength(2);
  for (const { pid } of onConsole) process.kill(pid, 'SIGINT');
  expect(await wrapper.exited, wrapper.readOutput()).toBe(0);
  expect(wrapper.readOutput()).toMatch(/draining.*cleaned up.*deregistered/s);

  process.kill(dev.pid, 'SIGINT');
  expect(await dev.exited, dev.readOutput()).toBe(0);
  await expect.poll(() => wine.listProcesses()).toEqual([]);
});
