/**
 * Tests that the release packages install into an empty directory and that the README's quick start
 * works. Installs the packed tarballs with this machine's registry. Every process sees only what a
 * new user would have installed.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { packPackages } from '../../../scripts/release/packages.mjs';
import { freeBasePort } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { install } from '../../support/system/install.js';
import { readCodeBlocks } from '../../support/system/languages.js';

const run = promisify(execFile);
const TIMEOUT_MS = 120_000;
const WAIT_OPTIONS = { timeout: 30_000, interval: 50 };
const INSTALL_MS = 600_000;
const SERVER_ONLY_PACKAGES = [
  'level',
  'classic-level',
  'hono',
  'pino',
  'commander',
  'yaml',
  'jose',
];
const UNDICI = 'undici@8.14.1';

let dir: string;
/** Directory of a project that has only undici and, as `rollcall`, `rollcall-client`. */
let clientOnlyProject: string;
/** Directory of a project that has both `rollcall` and `rollcall-client`. */
let fullProject: string;
let endpoints: string;
let skipReason: string | undefined;
let stop = async (): Promise<void> => {};

vi.setConfig({ testTimeout: TIMEOUT_MS });

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-installed-'));
  const [client, fullPackage] = packPackages(dir).map((name) => join(dir, name)) as [
    string,
    string,
  ];
  clientOnlyProject = createProject('application');
  fullProject = createProject('both');
  skipReason =
    (await install(clientOnlyProject, [`rollcall@file:${client}`, UNDICI])) ??
    (await install(fullProject, [client, fullPackage]));
  if (skipReason === undefined) await startCluster();
}, INSTALL_MS);

afterAll(async () => {
  await stop();
  rmSync(dir, { recursive: true, force: true });
}, TIMEOUT_MS);

beforeEach((context) => skipIfMissing(context, skipReason));

function createProject(name: string): string {
  const path = join(dir, name);
  mkdirSync(path);
  writeFileSync(join(path, 'package.json'), '{ "private": true, "type": "module" }');
  return path;
}

/** Starts a local cluster with the installed package's `rollcall dev`. */
async function startCluster(): Promise<void> {
  const base = await freeBasePort();
  const args = ['node_modules/.bin/rollcall', 'dev', '--base-port', String(base)];
  const dev = spawn(process.execPath, args, {
    cwd: fullProject,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(dev, 'exit');
  stop = async () => {
    dev.kill('SIGINT');
    await ended;
  };
  for await (const text of dev.stdout.setEncoding('utf8').iterator({ destroyOnReturn: false })) {
    [, endpoints = ''] = /^ready {2}(\S+)/m.exec(text) ?? [];
    if (endpoints !== '') break;
  }
  dev.stdout.resume();
  expect(endpoints).not.toBe('');
}

interface RunningProgram {
  readonly output: () => string;
  readonly ended: Promise<readonly [code: number | null, signal: string | null]>;
  readonly kill: (signal: NodeJS.Signals) => void;
}

function start(cwd: string, program: string): RunningProgram {
  const args = ['--input-type=module', '--eval', program];
  const env = { ...process.env, ROLLCALL_ENDPOINTS: endpoints, NODE_OPTIONS: '' };
  const child = spawn(process.execPath, args, { cwd, env });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = once(child, 'close') as Promise<[number | null, string | null]>;
  return { output: () => output, ended, kill: (signal) => void child.kill(signal) };
}

/** Runs a program, expects exit code 0 and returns its output. */
async function runToCompletion(cwd: string, program: string): Promise<string> {
  const running = start(cwd, program);
  const [code] = await running.ended;
  expect(code, running.output()).toBe(0);
  return running.output().trim();
}

test('rollcall-client installs no server-only dependency and no native addon', async () => {
  const found = SERVER_ONLY_PACKAGES.filter((name) =>
    existsSync(join(clientOnlyProject, 'node_modules', name)),
  );
  expect(found).toEqual([]);
  const { stdout } = await run('find', [
    join(clientOnlyProject, 'node_modules'),
    '-name',
    '*.node',
  ]);
  expect(stdout).toBe('');
});

test('the rollcall-client README installs the scoped package or its own tarball', () => {
  const readme = join(clientOnlyProject, 'node_modules', 'rollcall', 'README.md');
  const installs = [...readFileSync(readme, 'utf8').matchAll(/npm install ([^\s`]+)/g)];
  const tarball = readdirSync(dir).find((name) => name.startsWith('rollcall-client-'));
  expect(installs.map(([, target]) => target)).toEqual([
    'rollcall@npm:@acme/rollcall-client',
    `rollcall@file:../rollcall/${tarball}`,
  ]);
});

test("the rollcall-client README's server registers, its caller finds it, and it exits on SIGTERM", async () => {
  const [server, caller] = readCodeBlocks('scripts/release/client/README.md')
    .filter(({ language }) => language === 'js')
    .map(({ text }) => text) as [string, string];
  const serverProcess = start(clientOnlyProject, server);
  await vi.waitFor(() => expect(serverProcess.output()).toContain(' http://'), WAIT_OPTIONS);
  expect(await runToCompletion(clientOnlyProject, caller)).toBe('hello');
  serverProcess.kill('SIGTERM');
  expect(await serverProcess.ended).toEqual([0, null]);
});

test('fetch with the dispatcher and a separately installed undici reaches services and ordinary hosts', async () => {
  const program = `
    import { createServer } from 'node:http';
    import { connect } from 'rollcall';
    import { createDispatcher } from 'rollcall/http';
    const client = connect();
    const server = createServer((_, response) => response.end('hello'));
    const me = await client.register('by-fetch', server.listen(0));
    const dispatcher = createDispatcher(client);
    for (const url of ['http://by-fetch.rollcall/', \`http://127.0.0.1:\${server.address().port}/\`])
      console.log(await (await fetch(url, { dispatcher })).text());
    await dispatcher.close();
    await me.close();
    await client.close();
    server.close();`;
  expect(await runToCompletion(clientOnlyProject, program)).toBe('hello\nhello');
});

test('a program that loads both rollcall and rollcall-client gets one handler per signal, which deregisters the instances of both', async () => {
  const program = `
    import { createServer } from 'node:http';
    import * as client from 'rollcall-client';
    import * as whole from 'rollcall';
    for (const { connect } of [client, whole]) await connect().register('twice', createServer().listen(0));
    console.log(process.listenerCount('SIGTERM'), process.listenerCount('SIGINT'));`;
  const serverProcess = start(fullProject, program);
  await vi.waitFor(() => expect(serverProcess.output()).toBe('1 1\n'), WAIT_OPTIONS);
  serverProcess.kill('SIGTERM');
  expect(await serverProcess.ended).toEqual([0, null]);
});

test('isRollcallError from rollcall recognizes errors thrown by rollcall-client, and vice versa', async () => {
  const program = `
    import * as client from 'rollcall-client';
    import * as whole from 'rollcall';
    for (const [one, other] of [[client, whole], [whole, client]]) {
      const client = one.connect();
      await client.set('/nothing', 'x').catch((error) => console.log(other.isRollcallError(error, 'NO_NODE')));
      await client.close();
    }`;
  expect(await runToCompletion(fullProject, program)).toBe('true\ntrue');
});

test('the documentation shipped in the rollcall and rollcall-client packages has no broken file links', async () => {
  const brokenLinks = ['rollcall', 'rollcall-client'].flatMap((name) => {
    const packageDir = join(fullProject, 'node_modules', name);
    return [
      'README.md',
      'docs/guides/sdk.md',
      'docs/guides/balancing.md',
      'docs/guides/integrations.md',
      'docs/guides/recipes.md',
      'docs/reference/balancing.md',
      'docs/reference/sdk.md',
    ]
      .map((document) => join(packageDir, document))
      .filter((document) => existsSync(document))
      .flatMap((document) =>
        extractFileLinks(readFileSync(document, 'utf8'))
          .filter((link) => !existsSync(join(dirname(document), link)))
          .map((link) => `${name}: ${link}`),
      );
  });
  expect(brokenLinks).toEqual([]);
});

/** Returns the links in a Markdown text that point to local files. */
const extractFileLinks = (text: string): readonly string[] =>
  [...text.matchAll(/\]\(([^)\s]+)\)|\bsrc(?:set)?="([^"]+)"/g)]
    .map(([, link, source]) => (link ?? source)!.replace(/#.*/, ''))
    .filter((link) => link !== '' && !/^https?:/.test(link));
