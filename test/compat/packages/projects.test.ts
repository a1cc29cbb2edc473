/**
 * Tests the bundler section of docs/reference/sdk.md. The packed package is installed like any
 * other, with its dependencies from the registry, and the example programs are built and run in
 * common project setups. Bundles run in an otherwise empty directory.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { install } from '../../support/system/install.js';
import { findCommands, findProgram, readCodeBlocks } from '../../support/system/languages.js';
import { pack } from '../../support/system/npm-pack.js';

const run = promisify(execFile);
const BLOCKS = ['docs/reference/sdk.md', 'docs/guides/testing.md'].flatMap(readCodeBlocks);
/** Path of the Vite CLI, which is installed as a dependency of the test runner. */
const VITE = fileURLToPath(new URL('../../../node_modules/vite/bin/vite.js', import.meta.url));
const PACKAGES = [
  'esbuild@0.28.2',
  'ts-node@10.9.2',
  'typescript@5.9.3',
  '@types/node@26.6.13',
  'jest@30.5.2',
];
const INSTALL_MS = 600_000;
const TIMEOUT_MS = 120_000;

let project: string;
let bundleDir: string;
let cluster: TestCluster;
let skipReason: string | undefined;

beforeAll(async () => {
  project = mkdtempSync(join(tmpdir(), 'rollcall-projects-'));
  bundleDir = mkdtempSync(join(tmpdir(), 'rollcall-bundles-'));
  writeFileSync(join(project, 'package.json'), '{ "name": "user", "private": true }');
  const { filename } = await pack(project);
  skipReason = await install(project, [join(project, filename), ...PACKAGES]);
  cluster = await startTestCluster({ members: 1 });
  for (const file of ['app.ts', 'discovery.test.js'])
    writeFileSync(join(project, file), findProgram(BLOCKS, file));
  writeFileSync(join(project, 'grpc.ts'), GRPC_PROGRAM);
}, INSTALL_MS);

afterAll(async () => {
  await cluster?.close();
  for (const dir of [project, bundleDir]) rmSync(dir, { recursive: true, force: true });
}, TIMEOUT_MS);

const GRPC_PROGRAM = `
import * as grpc from '@grpc/grpc-js';
import { connect } from 'rollcall';
import { createGrpcTarget, installResolver } from 'rollcall/grpc';

const same = (bytes: Buffer): Buffer => bytes;
const codecs = { requestSerialize: same, requestDeserialize: same, responseSerialize: same, responseDeserialize: same };
const say = { path: '/test.Greeter/Say', requestStream: false, responseStream: false, ...codecs };

async function main(): Promise<void> {
  const client = connect();
  const server = new grpc.Server();
  const handleSay = (_: unknown, done: grpc.sendUnaryData<Buffer>) => done(null, Buffer.from('hello by gRPC'));
  server.addService({ say }, { say: handleSay });
  const port = await new Promise<number>((resolve) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_, bound) => resolve(bound)));
  const registration = await client.register('greeter', createGrpcTarget(server, port));
  installResolver(client, { health: true });
  const greeter = new grpc.Client('rollcall:///greeter', grpc.credentials.createInsecure());
  const response = await new Promise((resolve, reject) => {
    const done = (error: unknown, value?: Buffer) => (error ? reject(error) : resolve(value));
    greeter.makeUnaryRequest(say.path, same, same, Buffer.from('?'), done);
  });
  console.log(String(response));
  greeter.close();
  await registration.shutdown();
  await client.close();
}

void main();
`;

const COMMONJS_PROGRAM = `
const { createServer } = require('node:http');
const { connect } = require('rollcall');

async function main() {
  const client = connect();
  const server = createServer((_, response) => response.end('hello'));
  const me = await client.register('plain', server.listen(0));
  const plain = await client.discover('plain').ready();
  console.log(await plain.run(async ({ url }) => (await fetch(url)).text()));
  await me.close();
  await client.close();
  server.close();
}

void main();
`;

beforeEach((context) => skipIfMissing(context, skipReason));
vi.setConfig({ testTimeout: TIMEOUT_MS });

/**
 * Runs a shell command from the guide with the project's tools on the PATH, and returns its output.
 */
async function shell(line: string, cwd = project): Promise<string> {
  const env = {
    ...process.env,
    PATH: `${join(project, 'node_modules/.bin')}:${process.env.PATH}`,
    ROLLCALL_ENDPOINTS: cluster.endpoints.join(),
    NODE_ENV: undefined,
  };
  const { stdout, stderr } = await run('bash', ['-c', line], { cwd, env, timeout: TIMEOUT_MS });
  return `${stdout}${stderr}`.trim();
}

function writeTsconfig(overrides: object): void {
  const files = ['app.ts', 'grpc.ts'];
  const compilerOptions = { types: ['node'], ...overrides };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }));
}

const BUNDLES = [
  ['CommonJS', 'app.cjs'],
  ['ES modules', 'app.mjs'],
] as const;

test.each(BUNDLES)(
  'an esbuild bundle in %s format runs without any other file',
  async (_, file) => {
    const build = findCommands(BLOCKS, `--outfile=${file}`);
    for (const [source, expectedOutput] of [
      ['app', 'hello'],
      ['grpc', 'hello by gRPC'],
    ] as const) {
      const output = join(bundleDir, file.replace('app', source));
      await shell(build.replace('app.ts', `${source}.ts`).replace(`=${file}`, `=${output}`));
      expect(await shell(`node ${output}`, bundleDir)).toBe(expectedOutput);
    }
  },
);

test.each([
  ['node16', 'node16'],
  ['preserve', 'bundler'],
])('TypeScript 5 finds the types with module %s, resolution %s', async (module, resolution) => {
  writeTsconfig({ module, moduleResolution: resolution, target: 'es2022', strict: true });
  expect(await shell('tsc --noEmit -p .')).toBe('');
});

test('ts-node runs the example program in a CommonJS project', async () => {
  const settings = BLOCKS.find(({ language }) => language === 'json')!.text;
  writeTsconfig((JSON.parse(settings) as { compilerOptions: object }).compilerOptions);
  expect(await shell(findCommands(BLOCKS, 'ts-node'))).toBe('hello');
});

test('Jest loads the package without extra configuration and starts a test cluster', async () => {
  expect(await shell('jest --rootDir . discovery.test.js')).toContain('1 passed');
});

test('a Vite SSR build of the example runs, both with external and with bundled dependencies', async () => {
  const build = findCommands(BLOCKS, 'vite build').replace('vite', `node ${VITE}`);
  await shell(build);
  expect(await shell('node out/app.mjs || node out/app.js')).toBe('hello');
  writeFileSync(join(project, 'vite.config.mjs'), 'export default { ssr: { noExternal: true } };');
  await shell(build.replace('--outDir out', `--outDir ${bundleDir}/vite`));
  expect(await shell('node vite/app.mjs', bundleDir)).toBe('hello');
});

test("a plain CommonJS program can register and call a service with require('rollcall')", async () => {
  writeFileSync(join(project, 'plain.js'), COMMONJS_PROGRAM);
  expect(await shell('node plain.js')).toBe('hello');
});
