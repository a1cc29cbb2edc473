/**
 * Tests that the single-executable build of the CLI works without Node.js installed. It is built as
 * for a release, and runs from an empty directory with a minimal environment.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import {
  buildSingleExecutable,
  checkSeaPrerequisites,
} from '../../../scripts/release/one-file.mjs';
import { freeBasePort } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const WAIT_OPTIONS = { timeout: 30_000, interval: 50 };
const skipReason = checkSeaPrerequisites();

let dir: string;
let program: string;

vi.setConfig({ testTimeout: 90_000 });

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-one-file-'));
  if (skipReason === undefined) program = join(dir, await buildSingleExecutable(dir, '0.0.0'));
}, 300_000);

afterAll(() => rmSync(dir, { recursive: true, force: true }));

beforeEach((context) => skipIfMissing(context, skipReason));

function start(cwd: string, ...args: string[]) {
  const child = spawn(program, args, { cwd, env: { TMPDIR: cwd, PATH: '/usr/bin:/bin' } });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = once(child, 'close') as Promise<[number | null, string | null]>;
  return { output: () => output, ended, terminate: () => void child.kill('SIGTERM') };
}

test('the single executable runs three members with the web UI, registers a child process as an instance, and leaves no files behind', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'rollcall-one-file-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const base = await freeBasePort();
  const dev = start(cwd, 'dev', '--base-port', String(base));
  await vi.waitFor(() => expect(dev.output()).toContain('ready  '), WAIT_OPTIONS);

  const tcpServer = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void tcpServer.close());
  await once(tcpServer, 'listening');
  const { port } = tcpServer.address() as AddressInfo;
  const registerProcess = start(
    cwd,
    'register',
    'hello',
    '--port',
    `${port}`,
    '--',
    'sleep',
    '600',
  );
  await vi.waitFor(() => expect(registerProcess.output()).toContain(' UP'), WAIT_OPTIONS);
  const servicesCommand = start(cwd, 'services');
  expect(await servicesCommand.ended).toEqual([0, null]);
  expect(servicesCommand.output()).toMatch(/^hello +1 +1 UP/m);

  const uiUrl = `http://127.0.0.1:${base + 2}/ui/`;
  const document = await (await fetch(uiUrl)).text();
  const [script] = /assets\/[\w-]+\.js/.exec(document) ?? [];
  expect((await fetch(uiUrl + script)).status).toBe(200);
  const api = await (await fetch(`http://127.0.0.1:${base + 2}/api/v1/openapi.json`)).text();
  expect(api).toContain('"description"');

  registerProcess.terminate();
  expect(await registerProcess.ended).toEqual([null, 'SIGTERM']);
  dev.terminate();
  expect(await dev.ended).toEqual([0, null]);
  expect(readdirSync(cwd)).toEqual([]);
});
