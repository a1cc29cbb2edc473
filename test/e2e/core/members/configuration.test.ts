/**
 * Tests member configuration: it can be checked without starting the member, a valid one starts the
 * member, and an invalid one makes it exit immediately with the reason and a distinct exit code.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { exitMessage, normalizeOutput } from '../../../support/assertions/process-output.js';
import { connect } from '../../../support/client/connect.js';
import { freeBasePort, freePorts } from '../../../support/network/ports.js';
import { Process } from '../../../support/system/processes.js';

const dir = mkdtempSync(join(tmpdir(), 'rollcall-configuration-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

function writeLines(name: string, lines: readonly string[]): string {
  const path = join(dir, name);
  writeFileSync(path, `${lines.join('\n')}\n`);
  return path;
}

function start(args: readonly string[], variables: Record<string, string> = {}): Process {
  const environment = { ...process.env, NO_COLOR: '1', ...variables };
  const child = new Process(args, environment, { cwd: dir });
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await child.ended;
  });
  return child;
}

const data = join(dir, 'r1');
const MEMBERS = ['initial-members:', '  r1: 127.0.0.1:9656'];
const VALID_CONFIG = ['name: r1', `data-dir: ${data}`, ...MEMBERS];

test('config check prints every setting with its source as a table, JSON or YAML', async () => {
  const path = writeLines('good.yaml', [...VALID_CONFIG, 'http-port: 9657']);
  const check = ['config', 'check', path, '--join', '127.0.0.1:9700,127.0.0.1:9701'];
  const { code, out } = await start(check, { ROLLCALL_CLIENT_PORT: '9655' }).ended;
  expect(code).toBe(0);
  expect(out).toMatch(/^name +r1 +\S+good\.yaml:1$/m);
  expect(out).toMatch(/^initial-members +r1=127\.0\.0\.1:9656 +\S+good\.yaml:3$/m);
  expect(out).toMatch(/^join +127\.0\.0\.1:9700,127\.0\.0\.1:9701 +--join$/m);
  expect(out).toMatch(/^client-port +9655 +ROLLCALL_CLIENT_PORT$/m);
  expect(out).toMatch(/^peer-port +9656 +initial-members$/m);
  expect(out).toMatch(/^log-level +info +default$/m);
  expect(out).toMatch(/^backup-dir +none +default$/m);
  expect(out).not.toContain('undefined');
  const json = await start(['config', 'check', '--config', path, '-o', 'json']).ended;
  expect(JSON.parse(json.out)).toContainEqual({
    setting: 'initial-members',
    value: { r1: '127.0.0.1:9656' },
    source: `${path}:3`,
  });
  const yaml = await start(['config', 'check', path, '-o', 'yaml', '--name', 'r1']).ended;
  expect(yaml.out).toContain('- setting: name\n  value: r1\n  source: --name\n');
});

test('config check reports all errors at once and exits with 1, and serve exits with 2', async () => {
  const lines = ['nmae: r1', 'client-port: -1', 'listen: 0.0.0.0', ...MEMBERS];
  const path = writeLines('bad.yaml', lines);
  const check = await start(['config', 'check', path]).ended;
  expect(check.code).toBe(1);
  const serve = await start(['serve', '--config', path]).ended;
  expect(serve.code).toBe(2);
  for (const { err } of [check, serve]) {
    expect(normalizeOutput(err)).toMatchSnapshot();
    expect(err).not.toMatch(/^\s+at /m);
  }
});

test.each([
  ['below a file', () => join(writeLines('file', []), 'data')],
  ['in an unwritable directory', () => '/proc/rollcall'],
])(
  'serve exits with 1 and explains why when the data directory is %s',
  async (_description, getDataDir) => {
    const path = writeLines('place.yaml', ['name: r1', `data-dir: ${getDataDir()}`, ...MEMBERS]);
    const { code, err } = await start(['serve', '--config', path]).ended;
    expect(code).toBe(1);
    expect(normalizeOutput(exitMessage(err))).toMatchSnapshot();
    expect(err).not.toMatch(/^\s+at /m);
  },
);

test('a member starts and serves requests from the config file named by ROLLCALL_CONFIG', async () => {
  const [client, peer, http] = await freePorts(3);
  const path = writeLines('serve.yaml', [
    'name: r1',
    `data-dir: ${data}`,
    `initial-members: {r1: "127.0.0.1:${peer}"}`,
    `client-port: ${client}`,
    `http-port: ${http}`,
    'log-level: warn',
  ]);
  start(['serve'], { ROLLCALL_CONFIG: path });
  const sdkClient = connect(`127.0.0.1:${client}`);
  onTestFinished(() => sdkClient.close());
  expect((await sdkClient.get('/', { timeoutMs: 15_000 }))?.path).toBe('/');
});

test('rollcall dev does not pass member settings from the environment to its members', async () => {
  const base = await freeBasePort();
  const variables = {
    ROLLCALL_CONFIG: writeLines('none.yaml', ['nmae: r1']),
    ROLLCALL_LISTEN: 'nowhere',
  };
  const args = ['dev', '--members', '1', '--base-port', String(base), '--for', '20s'];
  const dev = start(args, { ...variables, TMPDIR: dir });
  const ready = await dev.until(({ lines }) => lines.find((line) => line.startsWith('ready  ')));
  expect(ready).toContain(`127.0.0.1:${base}`);
  dev.kill('SIGINT');
  expect((await dev.ended).code).toBe(0);
});
