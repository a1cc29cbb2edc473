/**
 * Installs Rollcall without a registry, from sources that were never built: a git URL, the same with
 * `--global`, and the file of `npm pack`. Each must run `rollcall dev` and the README's programs.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync } from 'node:fs';
import { readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { findBlock, findInlineCommand } from '../../support/docs/blocks.js';
import { killProcessGroup } from '../../support/docs/shell.js';
import { freeBasePort } from '../../support/network/ports.js';
import { envWithoutRepoNpmConfig } from '../../support/system/install.js';

const INSTALL_PAGE = 'docs/guides/install.md';
const [GIT_INSTALL, DEV] = findBlock('README.md', 'npm install git+', 'sh').split('\n');
const WAIT_OPTIONS = { timeout: 60_000, interval: 50 };

vi.setConfig({ testTimeout: 600_000 });

let dir: string;
let env: NodeJS.ProcessEnv;

const sh = async (cwd: string, script: string) =>
  (await promisify(execFile)('bash', ['-ec', script], { cwd: join(dir, cwd), env })).stdout;

const withUrl = (command: string) => command.replace(/git\+\S+/, `git+file://${dir}/origin`);

const COMMIT = 'git -c user.name=test -c user.email=test@example.com commit --quiet --message=test';

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-sources-'));
  // The checkout's own command must not be found.
  const path = process.env.PATH!.split(':').filter((entry) => !entry.includes('node_modules/.bin'));
  env = {
    ...envWithoutRepoNpmConfig(),
    TMPDIR: dir,
    npm_config_prefix: join(dir, 'global'),
    npm_config_prefer_offline: 'true',
    PATH: [join(dir, 'global', 'bin'), ...path].join(':'),
  };
  const files = await sh('.', `git -C '${root}' ls-files -z --cached --others --exclude-standard`);
  for (const file of files.split('\0'))
    if (file !== '' && existsSync(join(root, file)))
      cpSync(join(root, file), join(dir, 'origin', file));
  await sh('origin', `git init --quiet && git add --all && ${COMMIT}`);
}, 120_000);

afterAll(() => rm(dir, { recursive: true, force: true }), 120_000);

async function createProject(name: string): Promise<string> {
  mkdirSync(join(dir, name));
  await writeFile(join(dir, name, 'package.json'), '{ "type": "module" }');
  return name;
}

/** Starts a command in the background, and waits until it has printed `text`. */
async function start(project: string, command: string, text: string): Promise<void> {
  const child = spawn('bash', ['-c', command], { cwd: join(dir, project), env, detached: true });
  const closed = once(child, 'close');
  onTestFinished(async () => {
    killProcessGroup(child.pid!);
    await closed;
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
  await vi.waitFor(() => expect(output).toContain(text), WAIT_OPTIONS);
}

async function expectReadmeToWork(project: string, dev = DEV!): Promise<void> {
  await writeFile(join(dir, project, 'server.js'), findBlock('README.md', '.register(', 'js'));
  await writeFile(join(dir, project, 'caller.js'), findBlock('README.md', '.discover(', 'js'));
  await start(project, `${dev} --base-port ${await freeBasePort()}`, 'ready ');
  await start(project, 'node server.js', 'REGISTERED');
  expect((await sh(project, 'node caller.js')).trim()).toBe('hi');
}

test('a git URL installs the command and the SDK, also in production', async () => {
  const project = await createProject('from-git');
  await sh(project, `NODE_ENV=production ${withUrl(GIT_INSTALL!)}`);
  await expectReadmeToWork(project);
});

test('a git URL installs globally, and a later commit replaces that installation', async () => {
  const project = await createProject('from-global');
  const install = withUrl(findInlineCommand(INSTALL_PAGE, 'npm install --global git+'));
  await sh(project, install);
  expect(await sh(project, 'rollcall agent --help')).toContain('--services');

  await sh('origin', `echo later >> LICENSE && ${COMMIT} --all`);
  await sh(project, install);
  const packages = join(dir, 'global', 'lib', 'node_modules');
  expect(await readdir(packages)).toEqual(['rollcall']);
  expect(readFileSync(join(packages, 'rollcall', 'LICENSE'), 'utf8')).toMatch(/later\n$/);
  await sh(project, findInlineCommand(INSTALL_PAGE, 'npm install "$(npm root'));
  await expectReadmeToWork(project, 'rollcall dev');
});

test('a production install in a clone builds nothing, and `npm pack` then gives a working package', async () => {
  await sh('.', 'git clone --quiet origin rollcall');
  await sh('rollcall', 'npm ci --omit=dev');
  const built = ['dist', 'node_modules/rolldown'].map((path) => join(dir, 'rollcall', path));
  expect(built.filter((path) => existsSync(path))).toEqual([]);

  // Scripts parse this output, so the build must add nothing to it.
  const [{ filename }] = JSON.parse(await sh('rollcall', 'NODE_ENV=production npm pack --json'));
  const install = findInlineCommand(INSTALL_PAGE, `npm install ../rollcall/${filename}`);
  const project = await createProject('from-file');
  await sh(project, `${install} --ignore-scripts`);
  await expectReadmeToWork(project);
});

const GRPC_PROGRAM = `
  import * as grpc from '@grpc/grpc-js';
  import { connect } from 'rollcall';
  import { createGrpcTarget, installResolver } from 'rollcall/grpc';
  const same = (bytes) => bytes;
  const codecs = ['requestSerialize', 'requestDeserialize', 'responseSerialize', 'responseDeserialize'];
  const echo = { path: '/Echo/Echo', ...Object.fromEntries(codecs.map((name) => [name, same])) };
  const server = new grpc.Server();
  server.addService({ echo }, { echo: (call, done) => done(null, call.request) });
  server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), async (_, port) => {
    const client = connect();
    await client.register('echo' + port, createGrpcTarget(server, port));
    installResolver(client, process.argv[2] === 'own' ? { grpc } : {});
    const finish = (error, text) => { console.log(error?.message ?? String(text)); process.exit(); };
    try {
      const Echo = grpc.makeGenericClientConstructor({ echo });
      new Echo('rollcall:///echo' + port, grpc.credentials.createInsecure()).echo(Buffer.from('called'), finish);
    } catch (error) { finish(error); }
  });`;

const { dependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
const [, OLDEST_GRPC] = /^>=(\S+) /.exec(dependencies['@grpc/grpc-js'])!;
const NEWEST_GRPC = packages['node_modules/@grpc/grpc-js'].version;

async function createGrpcProject(version: string, name = `grpc-${version}`) {
  const project = await createProject(name);
  await sh(project, `npm pack --silent '${root}'`);
  await sh(project, `npm install --ignore-scripts --save-exact @grpc/grpc-js@${version} ./*.tgz`);
  await writeFile(join(dir, project, 'grpc.js'), GRPC_PROGRAM);
  const copies = await sh(project, 'npm ls --parseable @grpc/grpc-js');
  await expectReadmeToWork(project);
  return { project, copies: copies.trim().split('\n') };
}

test.each([OLDEST_GRPC, NEWEST_GRPC])(
  'an application with grpc-js %s shares its copy with Rollcall',
  async (version) => {
    const { project, copies } = await createGrpcProject(version);
    expect(copies).toHaveLength(1);
    expect(await sh(project, 'node grpc.js')).toBe('called\n');
  },
);

test('with a second copy of grpc-js, the error names it and a hint that works', async () => {
  const { project, copies } = await createGrpcProject(OLDEST_GRPC, 'two-copies');
  const nested = join(dir, project, 'node_modules/rollcall/node_modules/@grpc/grpc-js');
  cpSync(join(root, 'node_modules/@grpc/grpc-js'), nested, { recursive: true });
  const output = await sh(project, 'node grpc.js');
  expect(output).toContain(`${copies[0]}, because this process has several copies of grpc-js`);
  expect(output).toContain('installResolver(client, { grpc })');
  expect(await sh(project, 'node grpc.js own')).toBe('called\n');
});
