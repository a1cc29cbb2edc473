/** Tests that each command in docs/reference/http.md behaves as documented. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { DocsShell } from '../../../support/docs/shell.js';
import { until } from '../../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';
import { hasCommand } from '../../../support/system/languages.js';

const DOC_URL = new URL('../../../../docs/reference/http.md', import.meta.url);
const COMMAND = /^\$ (curl .*)$/gm;
/** Contents of `.curlrc`. The time limit is needed because watch streams never end on their own. */
const CURL_CONFIG = 'max-time = 2\nwrite-out = "\\n%{http_code}"\n';
const CURL_TIMEOUT_EXIT_CODE = 28;
/** Matches the commands that a service's own token does not allow. */
const OPERATOR_COMMAND = /\/override|\/settings|\/split|\/rollout|\/events|reason=broken/;

/** Matches the commands that depend on the state of a release, which have a test of their own. */
const RELEASE_COMMAND = /\/services\/shop\//;

async function readCommands(): Promise<string[]> {
  const markdown = await readFile(DOC_URL, 'utf8');
  return [...markdown.matchAll(COMMAND)].map(([, command]) => command!);
}

test('every curl command in the HTTP reference returns 200 with the documented kind of body', async (context) => {
  skipIfMissing(context, hasCommand('curl --version') ? undefined : 'not installed: curl');
  const shell = await DocsShell.start();
  await writeFile(join(shell.dir, '.curlrc'), CURL_CONFIG);
  const commands = (await readCommands()).filter((command) => !RELEASE_COMMAND.test(command));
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

test('curl alone starts, pauses, resumes and undoes a rollout, through a change of settings and of the leader', async (context) => {
  skipIfMissing(context, hasCommand('curl --version') ? undefined : 'not installed: curl');
  const shell = await DocsShell.start({ members: 3 });
  await writeFile(join(shell.dir, '.curlrc'), CURL_CONFIG.replace('= 2', '= 30'));
  const { admin: client, processes } = shell.cluster;
  const commands = await readCommands();
  const releaseCommands = commands.filter((command) => RELEASE_COMMAND.test(command));
  expect(releaseCommands).toHaveLength(7);
  const [idle, start, show, pause, resume, undo, end] = releaseCommands;
  const setExpected = commands.find((it) => it.includes('/settings'))!.replace('/web/', '/shop/');
  const curl = async (command: string | undefined, expectedStatus = '200') => {
    const { body, status } = await runCurl(shell, command!);
    expect(status, `${command}\n${body}`).toBe(expectedStatus);
    return JSON.parse(body);
  };
  const register = (version: string) =>
    client.register(
      'shop',
      { address: '10.0.0.1', port: Number(version) },
      { id: version, static: true, tags: { version } },
    );
  const expectServed = (ids: readonly string[]) =>
    expect
      .poll(async () =>
        (await curl(show!.replace('/release', ''))).instances.map(({ id }: { id: string }) => id),
      )
      .toEqual(ids);

  await register('7');
  await curl(idle);
  expect(await curl(start, '409')).toMatchObject({ code: 'FAILED_PRECONDITION' });
  await register('8');
  await curl(setExpected);
  await expectServed(['7']);
  expect((await curl(start)).release.rollout).toMatchObject({
    state: 'running',
    steps: [5, 25, 100],
  });
  await expect
    .poll(async () => (await curl(show)).split.weight, { timeout: WAIT_TIMEOUT_MS })
    .toBe(5);
  await expectServed(['7', '8']);
  const paused = (await curl(pause)).release.rollout;
  expect(paused.state).toBe('paused');
  await curl(setExpected);
  const leader = await until(async () => (await client.status()).leader, 'a leader');
  await processes.kill(leader);
  await processes.restart(leader);
  await expect
    .poll(() => curl(show), { timeout: WAIT_TIMEOUT_MS })
    .toMatchObject({ rollout: paused });
  expect((await curl(resume)).release.rollout.state).toBe('running');
  expect((await curl(undo)).release).toMatchObject({
    split: { weight: 0 },
    rollout: { state: 'rolled_back', reason: 'slow pages' },
  });
  await expectServed(['7']);
  expect(await curl(end, '409')).toMatchObject({
    code: 'CONFIRMATION_REQUIRED',
    hint: 'stop it first, or add ?force=true',
  });
  await client.deregister('shop', '8');
  expect((await curl(end)).release.split).toBeNull();
  expect((await client.admin.service('shop')).settings.fields).toEqual({ expected: '3' });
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
