/**
 * Tests that each command in docs/reference/http.md behaves as documented, and that the documented
 * route list matches the member's routes.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { formatRoutes } from '../../../../src/protocols/http/router.js';
import { ROUTES } from '../../../../src/protocols/http/routes/route-table.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { hasCommand } from '../../../support/languages.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { skipIfMissing } from '../../../support/skip-if-missing.js';

const DOC_URL = new URL('../../../../docs/reference/http.md', import.meta.url);
const COMMAND = /^\$ (curl .*)$/gm;
const ROUTE_LIST_PATTERN = /```text\n(.*?)```/s;
/** Contents of `.curlrc`. The time limit is needed because watch streams never end on their own. */
const CURL_CONFIG = 'max-time = 2\nwrite-out = "\\n%{http_code}"\n';
const CURL_TIMEOUT_EXIT_CODE = 28;

test('every curl command in the HTTP reference returns 200 with the documented kind of body', {
  timeout: 60_000,
}, async (context) => {
  skipIfMissing(context, hasCommand('curl --version') ? undefined : 'not installed: curl');
  const harness = await Harness.start({ extraListeners: [startHttpServer] });
  const home = await mkdtemp(join(tmpdir(), 'rollcall-curl-'));
  onTestFinished(async () => {
    await harness.stop();
    await rm(home, { recursive: true });
  });
  await writeFile(join(home, '.curlrc'), CURL_CONFIG);
  const port = harness.member.protocolServers[1]!.address.split(':')[1]!;
  const markdown = await readFile(DOC_URL, 'utf8');
  const commands = [...markdown.matchAll(COMMAND)].map(([, command]) => command!);
  expect(commands.length).toBeGreaterThan(20);
  for (const command of commands) {
    const { body, status } = await runCurl(command.replaceAll('8657', port), home);
    expect(status, `${command}\n${body}`).toBe('200');
    if (command.includes('watch=true')) expect(body).toMatch(/^id: .+\nevent: snapshot\ndata: /);
    else if (command.includes('text/plain')) expect(body).toBe('http://127.0.0.1:8081\n');
    else if (command.endsWith('/limits')) expect(body).toBe('max=5');
    else expect(JSON.parse(body), command).toBeTypeOf('object');
  }
});

async function runCurl(command: string, home: string) {
  const env = { ...process.env, CURL_HOME: home };
  const { stdout } = await promisify(execFile)('bash', ['-c', command], { env }).catch((error) => {
    if (error.code === CURL_TIMEOUT_EXIT_CODE && command.includes('watch=true')) return error;
    throw error;
  });
  const end = stdout.lastIndexOf('\n');
  return { body: stdout.slice(0, end) as string, status: stdout.slice(end + 1) as string };
}

test('the HTTP reference lists every route that the member serves', async () => {
  const [, list] = ROUTE_LIST_PATTERN.exec(await readFile(DOC_URL, 'utf8'))!;
  expect(list, 'put this list into docs/reference/http.md').toBe(formatRoutes(ROUTES));
});
