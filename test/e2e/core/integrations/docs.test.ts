/**
 * Runs the example programs of `docs/guides/integrations.md` as a reader would, against a running
 * service.
 */
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type DocsCluster, startDocsCluster } from '../../../support/docs/cluster.js';
import { freePorts } from '../../../support/network/ports.js';

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const GUIDE_TEXT = readFileSync(join(ROOT, 'docs', 'guides', 'integrations.md'), 'utf8');
const CODE_BLOCKS = [...GUIDE_TEXT.matchAll(/^```js\n([\s\S]*?)^```$/gm)].map(([, text]) => text!);
const run = promisify(execFile);

let dir: string;
let cluster: DocsCluster;
let server: Server;
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-integrations-'));
  mkdirSync(join(dir, 'node_modules'));
  symlinkSync(ROOT, join(dir, 'node_modules', 'rollcall'));
  for (const name of ['undici', 'fastify']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(dir, 'node_modules', name));
  }
  cluster = await startDocsCluster();
  env = await cluster.createEnv('service:web');
  server = createServer(({ url }, response) => response.end(`orders of ${url}`));
  await cluster.admin.register('orders', server.listen(0, '127.0.0.1'));
});

afterAll(async () => {
  await cluster.close();
  server.close();
  rmSync(dir, { recursive: true, force: true });
});

test.each([
  ['createDispatcher(', '200 orders of /today\n'],
  ['createFetch(', '200 orders of /today\n'],
  ['http.get(', 'orders of /today'],
])(
  'the integrations guide example that uses %s calls the service and exits',
  async (marker, expectedOutput) => {
    const [program, ...otherMatches] = CODE_BLOCKS.filter((text) => text.includes(marker));
    expect(otherMatches).toEqual([]);
    writeFileSync(join(dir, 'caller.mjs'), program!);
    const { stdout } = await run(process.execPath, ['caller.mjs'], { cwd: dir, env });
    expect(stdout).toBe(expectedOutput);
  },
);

test('the server example of the integrations guide registers the application and deregisters it on SIGTERM', async () => {
  const [port] = await freePorts(1);
  const program = CODE_BLOCKS.find((text) => text.includes('Fastify()'))!.replace(
    '8080',
    String(port),
  );
  writeFileSync(join(dir, 'server.mjs'), program);
  const child = spawn(process.execPath, ['server.mjs'], { cwd: dir, env });
  onTestFinished(() => void child.kill('SIGKILL'));
  const web = cluster.admin.discover('web');
  const { url } = (await web.ready({ timeoutMs: 20_000 })).pick();
  expect(await (await fetch(url, { headers: { connection: 'close' } })).text()).toBe('hello');
  const exited = new Promise((resolve) => child.once('exit', resolve));
  child.kill('SIGTERM');
  expect(await exited).toBe(0);
  await expect.poll(() => web.instances).toEqual([]);
});
