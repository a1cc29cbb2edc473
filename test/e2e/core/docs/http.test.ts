/**
 * Tests that each command in docs/reference/http.md behaves as documented, and that the documented
 * route list matches the member's routes.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { formatRoutes } from '../../../../src/protocols/http/router.js';
import { ROUTES } from '../../../../src/protocols/http/routes/route-table.js';
import { DocsShell } from '../../../support/docs/shell.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../../support/system/languages.js';

const DOC_URL = new URL('../../../../docs/reference/http.md', import.meta.url);
const COMMAND = /^\$ (curl .*)$/gm;
const ROUTE_LIST_PATTERN = /```text\n(.*?)```/s;
/** Contents of `.curlrc`. The time limit is needed because watch streams never end on their own. */
const CURL_CONFIG = 'max-time = 2\nwrite-out = "\\n%{http_code}"\n';
const CURL_TIMEOUT_EXIT_CODE = 28;
/** Matches the commands that a service's own token does not allow. */
const OPERATOR_COMMAND = /\/override|\/settings|\/events|reason=broken/;

test('every curl command in the HTTP reference returns 200 with the documented kind of body', async (context) => {
  skipIfMissing(context, hasCommand('curl --version') ? undefined : 'not installed: curl');
  const shell = await DocsShell.start();
  await writeFile(join(shell.dir, '.curlrc'), CURL_CONFIG);
  const markdown = await readFile(DOC_URL, 'utf8');
  const commands = [...markdown.matchAll(COMMAND)].map(([, command]) => command!);
  expect(commands.length).toBeGreaterThan(20);
  for (const command of commands) {
    const { body, status } = await runCurl(shell, command);
    expect(status, `${command}\n${body}`).toBe('200');
    if (command.includes('watch=true')) expect(body).toMatch(/^id: .+\nevent: snapshot\ndata: /);
    else if (command.includes('text/plain')) expect(body).toBe('http://127.0.0.1:8081\n');
    else if (command.endsWith('/limits')) expect(body).toBe('max=5');
    else expect(JSON.parse(body), command).toBeTypeOf('object');
  }
});

async function runCurl(shell: DocsShell, command: string) {
  const role = OPERATOR_COMMAND.test(command) ? 'operator' : 'service:web';
  const allowTimeout = ` || test $? = ${CURL_TIMEOUT_EXIT_CODE}`;
  const stdout = await shell.run(
    role,
    command + (command.includes('watch=true') ? allowTimeout : ''),
  );
  const end = stdout.lastIndexOf('\n');
  return { body: stdout.slice(0, end), status: stdout.slice(end + 1) };
}

test('the HTTP reference lists every route that the member serves', async () => {
  const [, list] = ROUTE_LIST_PATTERN.exec(await readFile(DOC_URL, 'utf8'))!;
  expect(list, 'put this list into docs/reference/http.md').toBe(formatRoutes(ROUTES));
});
