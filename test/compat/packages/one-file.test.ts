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
import { skipIfMissing } from '../../support/needs.js';
import { freeBasePort } from '../../support/ports.js';

const PATIENCE = { timeout: 30_000, interval: 50 };
const missing = checkSeaPrerequisites();

let folder: string;
let program: string;

vi.setConfig({ testTimeout: 90_000 });

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-one-file-'));
  if (missing === undefined) program = join(folder, await buildSingleExecutable(folder, '0.0.0'));
}, 300_000);

afterAll(() => rmSync(folder, { recursive: true, force: true }));

beforeEach((context) => skipIfMissing(context, missing));

function start(cwd: string, ...args: string[]) {
  const child = spawn(program, args, { cwd, env: { TMPDIR: cwd, PATH: '/usr/bin:/bin' } });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = once(child, 'close') as Promise<[number | null, string | null]>;
  return { output: () => output, ended, end: () => void child.kill('SIGTERM') };
}

test('the single executable runs three members with the web UI, registers a wrapped program, and leaves no files', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'rollcall-one-file-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const base = await freeBasePort();
  const dev = start(cwd, 'dev', '--base-port', String(base));
  await vi.waitFor(() => expect(dev.output()).toContain('ready  '), PATIENCE);

  const listening = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void listening.close());
  await once(listening, 'listening');
  const { port } = listening.address() as AddressInfo;
  const serving = start(cwd, 'register', 'hello', '--port', `${port}`, '--', 'sleep', '600');
  await vi.waitFor(() => expect(serving.output()).toContain(' UP'), PATIENCE);
  const asked = start(cwd, 'services');
  expect(await asked.ended).toEqual([0, null]);
  expect(asked.output()).toMatch(/^hello +1 +1 UP/m);

  const page = `http://127.0.0.1:${base + 2}/ui/`;
  const document = await (await fetch(page)).text();
  const [script] = /assets\/[\w-]+\.js/.exec(document) ?? [];
  expect((await fetch(page + script)).status).toBe(200);
  const api = await (await fetch(`http://127.0.0.1:${base + 2}/api/v1/openapi.json`)).text();
  expect(api).toContain('"description"');

  serving.end();
  expect(await serving.ended).toEqual([null, 'SIGTERM']);
  dev.end();
  expect(await dev.ended).toEqual([0, null]);
  expect(readdirSync(cwd)).toEqual([]);
});
