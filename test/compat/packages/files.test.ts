/**
 * Packs both packages in a clone that was never built, and installs the files with each package
 * manager, by the commands of the documents. Each installation must run the README's programs.
 */
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { findInlineCommand } from '../../support/docs/blocks.js';
import { type Project, useWorkspace } from '../../support/docs/installation.js';
import { NPM_11, NPM_12, PACKAGE_MANAGERS, PNPM } from '../../support/system/package-managers.js';

const INSTALL_PAGE = 'docs/guides/install.md';
const TIMEOUT_MS = 600_000;
const { version, dependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const FULL_FILE = `rollcall-${version}.tgz`;
const SDK_FILE = `rollcall-client-${version}.tgz`;
const PACK_SDK = findInlineCommand('README.md', 'npm run pack:');
const INSTALL_SDK = findInlineCommand(INSTALL_PAGE, 'npm install rollcall@file:');

vi.setConfig({ testTimeout: TIMEOUT_MS });

const workspace = useWorkspace();
let clone: Project;
/** What `npm ci --omit=dev` left in the clone, of the build and its tools. */
let builtByProductionInstall: string[];
let packOutput: string;
let packSdkOutput: string;

beforeAll(async () => {
  if (workspace.skipReason !== undefined) return;
  clone = await workspace.clone('rollcall', NPM_11);
  await clone.run('npm ci --omit=dev');
  const built = ['dist', 'node_modules/rolldown'];
  builtByProductionInstall = built.filter((path) => existsSync(join(clone.dir, path)));
  packOutput = await clone.run('NODE_ENV=production npm pack --json');
  const other = await workspace.clone('other', NPM_12);
  packSdkOutput = await other.run(PACK_SDK);
  cpSync(join(other.dir, SDK_FILE), join(clone.dir, SDK_FILE));
}, TIMEOUT_MS);

test('a production install in a clone builds nothing', () => {
  expect(builtByProductionInstall).toEqual([]);
});

test('the build adds nothing to the output of `npm pack`, which scripts parse', () => {
  expect(JSON.parse(packOutput)).toMatchObject([{ filename: FULL_FILE }]);
});

test('npm 11 and npm 12 pack the same files', async () => {
  const list = (file: string) => `tar -tzf ${file} | sort`;
  const [full, sdk] = [await clone.run(list(FULL_FILE)), await clone.run(list(SDK_FILE))];
  const other = workspace.open('other', NPM_12);
  expect(await other.run(`npm pack > /dev/null && ${list(FULL_FILE)}`)).toBe(full);
  const withNpm11 = workspace.open('other', NPM_11);
  expect(await withNpm11.run(`${PACK_SDK} > /dev/null && ${list(SDK_FILE)}`)).toBe(sdk);
});

test('the README, the guide and the packing command give the same installation commands', () => {
  const inGuide = (prefix: string) =>
    findInlineCommand('README.md', prefix).replace('/PATH', '../rollcall');
  expect(findInlineCommand(INSTALL_PAGE, 'npm run pack:')).toBe(PACK_SDK);
  expect(inGuide('npm install rollcall@file:')).toBe(INSTALL_SDK);
  expect(inGuide('npm install /PATH')).toBe(findInlineCommand(INSTALL_PAGE, 'npm install ../'));
  const printed = packSdkOutput.trim().split('\n').at(-1)!.trim().replaceAll('"', '');
  expect(printed.replace(/(?<=file:).*\/other/, '../rollcall')).toBe(INSTALL_SDK);
});

test.each(PACKAGE_MANAGERS)(
  '$name installs the file of `npm pack` without scripts, and again from the lock file',
  async (manager) => {
    const project = workspace.createProject(manager);
    const install = findInlineCommand(INSTALL_PAGE, `${manager.add} ../rollcall/${FULL_FILE}`);
    // npm 12 and pnpm run no script that has not been allowed.
    const flags = manager === NPM_11 ? '--ignore-scripts' : '';
    await project.run(`${install} ${flags}`);
    await project.run(`rm -r node_modules && ${manager.frozenInstall} ${flags}`);
    await project.expectReadmeToWork();
  },
);

test.each(PACKAGE_MANAGERS)(
  '$name installs the SDK alone with as many packages as the documents say, and again from the lock file',
  async (manager) => {
    const project = workspace.createProject(manager);
    await project.run(findInlineCommand(INSTALL_PAGE, `${manager.add} rollcall@file:`));
    await project.run(`rm -r node_modules && ${manager.frozenInstall}`);
    const list =
      manager === PNPM
        ? 'ls -d node_modules/.pnpm/*@*'
        : 'npm ls --all --parseable | grep /node_modules/';
    const packages = (await project.run(list)).trim().split('\n');
    for (const page of ['README.md', INSTALL_PAGE]) {
      const [, count] = /installs? (\d+) packages/.exec(readFileSync(join(root, page), 'utf8'))!;
      expect(packages).toHaveLength(Number(count));
    }
    await project.expectReadmeToWorkWithTestCluster();
  },
);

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

test('without grpc-js, rollcall/grpc of the SDK alone fails with a command that repairs it', async () => {
  const project = workspace.createProject(NPM_12);
  await project.run(INSTALL_SDK);
  const repair = findInlineCommand(INSTALL_PAGE, 'npm install "@grpc/grpc-js');
  const message = `rollcall/grpc needs the package @grpc/grpc-js, which is not installed. Run: ${repair}`;
  await expect(project.run(`node -e "import 'rollcall/grpc'"`)).rejects.toThrow(message);
  await expect(project.run(`node -e "require('rollcall/grpc')"`)).rejects.toThrow(message);
  await project.run(`node -e "require('rollcall/http/agent'); require('rollcall/metrics')"`);

  await project.run(repair);
  await project.startTestCluster();
  writeFileSync(join(project.dir, 'grpc.js'), GRPC_PROGRAM);
  expect(await project.run('node grpc.js')).toBe('called\n');
});

const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
const [, OLDEST_GRPC] = /^>=(\S+) /.exec(dependencies['@grpc/grpc-js'])!;
const NEWEST_GRPC = packages['node_modules/@grpc/grpc-js'].version;

async function createGrpcProject(grpcVersion: string) {
  const project = workspace.createProject(NPM_11);
  await project.run(
    `npm install --ignore-scripts --save-exact @grpc/grpc-js@${grpcVersion} ../rollcall/${FULL_FILE}`,
  );
  writeFileSync(join(project.dir, 'grpc.js'), GRPC_PROGRAM);
  const copies = await project.run('npm ls --parseable @grpc/grpc-js');
  await project.expectReadmeToWork();
  return { project, copies: copies.trim().split('\n') };
}

test(`an application with grpc-js ${NEWEST_GRPC} shares its copy with Rollcall`, async () => {
  const { project, copies } = await createGrpcProject(NEWEST_GRPC);
  expect(copies).toHaveLength(1);
  expect(await project.run('node grpc.js')).toBe('called\n');
});

test(`an application with grpc-js ${OLDEST_GRPC} shares its copy, and with a second copy the error names it and a hint that works`, async () => {
  const { project, copies } = await createGrpcProject(OLDEST_GRPC!);
  expect(copies).toHaveLength(1);
  expect(await project.run('node grpc.js')).toBe('called\n');

  const nested = join(project.dir, 'node_modules/rollcall/node_modules/@grpc/grpc-js');
  cpSync(join(root, 'node_modules/@grpc/grpc-js'), nested, { recursive: true });
  const output = await project.run('node grpc.js');
  expect(output).toContain(`${copies[0]}, because this process has several copies of grpc-js`);
  expect(output).toContain('installResolver(client, { grpc })');
  expect(await project.run('node grpc.js own')).toBe('called\n');
});
