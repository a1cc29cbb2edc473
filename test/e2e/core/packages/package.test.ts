/**
 * Tests the package as it is published: packs it, unpacks it next to its dependencies in a separate
 * project, and uses it from there in every supported way.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';
import { type PackResult, pack } from '../../../support/system/npm-pack.js';

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const MODULES = join(ROOT, 'node_modules');
const TIMEOUT_MS = 30_000;
/**
 * Size limit that catches files packed by mistake, such as source maps. The package is about 2.45
 * MB: mostly the CLI, then the library, half of which is the server in `rollcall/testing`,
 * and then the documentation (0.33 MB), declarations, the web UI and the .proto files.
 */
const PACKED_BYTES_MAX = 2_550_000;

interface PackageJson {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
  readonly bin: Readonly<Record<string, string>>;
}

let project: string;
let packed: PackResult;
let manifest: PackageJson;
let cluster: TestCluster;

beforeAll(async () => {
  project = await mkdtemp(join(tmpdir(), 'rollcall-package-'));
  packed = await pack(project);
  await unpack(packed.filename);
  manifest = (await import(join(project, 'node_modules/rollcall/package.json'), JSON_MODULE))
    .default;
  await linkDependencies(Object.keys(manifest.dependencies));
  await write('package.json', '{ "name": "user", "private": true }');
  cluster = await startTestCluster({ members: 1 });
});

afterAll(async () => {
  await cluster?.close();
  await rm(project, { recursive: true, force: true });
});

const JSON_MODULE = { with: { type: 'json' } };

async function unpack(filename: string): Promise<void> {
  const target = join(project, 'node_modules/rollcall');
  await mkdir(target, { recursive: true });
  await run('tar', ['-xzf', join(project, filename), '-C', target, '--strip-components=1']);
}

/**
 * Links only the given dependencies into the project, so that importing an undeclared dependency
 * fails.
 */
async function linkDependencies(names: readonly string[]): Promise<void> {
  for (const name of names) {
    const link = join(project, 'node_modules', name);
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(MODULES, name), link);
  }
}

async function write(name: string, text: string): Promise<void> {
  await mkdir(dirname(join(project, name)), { recursive: true });
  await writeFile(join(project, name), text);
}

async function runNode(...args: readonly string[]): Promise<string> {
  const options = { cwd: project, timeout: TIMEOUT_MS, env: { ...process.env, NODE_OPTIONS: '' } };
  const { stdout } = await run(process.execPath, args, options);
  return stdout.trim();
}

const paths = (): readonly string[] => packed.files.map(({ path }) => path);

describe('the packed package', () => {
  test('the package contains all entry points, type declarations, proto files, the README and the license', () => {
    const entries = Object.values(manifest.exports).flatMap((entry) =>
      typeof entry === 'string' ? [entry] : Object.values(entry),
    );
    const declaredPaths = [...entries, ...Object.values(manifest.bin)].map((path) => path.slice(2));
    expect(paths()).toEqual(expect.arrayContaining([...declaredPaths, 'README.md', 'LICENSE']));
    expect(paths().filter((path) => path.startsWith('proto/')).length).toBeGreaterThan(3);
  });

  test('the package contains no tests, sources or source maps and stays under the size limit', () => {
    const allowed =
      /^(dist\/.*\.(js|d\.ts)|dist\/(ui|command)\/licenses\.txt|dist\/ui\/(index\.html|assets\/[\w-]+\.(css|svg))|proto\/.*\.proto|cluster\/render\/\w+\.mustache|node_modules\/mustache\/.*|README\.md|LICENSE|(dist\/(library|command)\/)?package\.json)$/;
    expect(paths().filter((path) => !allowed.test(path))).toEqual([]);
    expect(paths().filter((path) => /\.test\./.test(path))).toEqual([]);
    expect(packed.size).toBeLessThan(PACKED_BYTES_MAX);
  });

  test('the package rejects deep imports outside its exported entry points', async () => {
    await write('deep.mjs', "import 'rollcall/dist/client/connect.js';");
    await expect(runNode('deep.mjs')).rejects.toThrow('ERR_PACKAGE_PATH_NOT_EXPORTED');
  });
});

const USAGE_SNIPPET = `
  const client = connect(process.argv[2]);
  const registration = await client.register(process.argv[3], { address: '10.0.0.1', port: 80 });
  const { instances } = await client.instances(process.argv[3]);
  console.log(instances.map(({ url }) => url).join());
  await registration.close();
  await client.close();
`;

describe('a program that depends on the package', () => {
  test('an ES module can import the package and register an instance', async () => {
    await write('esm.mjs', `import { connect } from 'rollcall';${USAGE_SNIPPET}`);
    expect(await runNode('esm.mjs', cluster.endpoints.join(), 'esm')).toContain('10.0.0.1:80');
  });

  test('a CommonJS module can require the package and register an instance', async () => {
    const main = `const { connect, RollcallError } = require('rollcall');
      (async () => {${USAGE_SNIPPET}console.log(typeof RollcallError);})();`;
    await write('commonjs.cjs', main);
    const output = await runNode('commonjs.cjs', cluster.endpoints.join(), 'commonjs');
    expect(output).toMatch(/10\.0\.0\.1:80.*\nfunction/);
  });

  test('require and import of each entry point return the same module instance', async () => {
    // test/compat/client loads rollcall/nestjs in both ways, because it needs Nest.
    const main = `const entries = Object.keys(require('rollcall/package.json').exports)
        .filter((entry) => !entry.endsWith('.json') && entry !== './nestjs')
        .map((entry) => 'rollcall' + entry.slice(1));
      (async () => {
        for (const entry of entries) {
          const [required, imported] = [require(entry), await import(entry)];
          const names = Object.keys(required);
          const same = names.length > 0 && names.every((name) => required[name] === imported[name]);
          console.log(entry, same);
        }
      })();`;
    for (const name of ['undici', '@opentelemetry/api']) await linkDependencies([name]);
    await write('copies.cjs', main);
    const lines = (await runNode('copies.cjs')).split('\n');
    expect(lines.length).toBeGreaterThanOrEqual(7);
    expect(lines.filter((line) => !line.endsWith(' true'))).toEqual([]);
  });

  test('a program can start a test cluster from rollcall/testing', async () => {
    const main = `import { startTestCluster } from 'rollcall/testing';
      const cluster = await startTestCluster();
      const client = cluster.connect();
      console.log((await client.lock('/locks/a').acquire()).fencingToken > 0);
      await cluster.close();`;
    await write('testing.mjs', main);
    expect(await runNode('testing.mjs')).toBe('true');
    await write('testing.cjs', "console.log(typeof require('rollcall/testing').startTestCluster)");
    expect(await runNode('testing.cjs')).toBe('function');
  });

  test('importing the packed SDK loads no server, CLI or metrics dependency', async () => {
    const main = `import { registerHooks } from 'node:module';
      const urls = [];
      registerHooks({ load: (url, context, next) => (urls.push(url), next(url, context)) });
      await import('rollcall');
      console.log(urls.join('\\n'));`;
    await write('loads.mjs', main);
    const loaded = (await runNode('loads.mjs')).split('\n');
    expect(loaded.some((url) => url.includes('/rollcall/dist/library/client/'))).toBe(true);
    const packages =
      /\/node_modules\/(level|classic-level|commander|prom-client|hono|@hono|pino|valibot|yaml)\//;
    expect(loaded.filter((url) => packages.test(url))).toEqual([]);
  });
});

describe('the packaged rollcall command', () => {
  test('the packaged CLI runs through npx and connects to a cluster', async () => {
    const link = join(project, 'node_modules/.bin/rollcall');
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(project, 'node_modules/rollcall', manifest.bin.rollcall!), link);
    const options = { cwd: project, timeout: TIMEOUT_MS };
    const version = await run('npx', ['--offline', 'rollcall', '--version'], options);
    expect(version.stdout.trim()).toContain(manifest.version);
    const membersCommand = ['rollcall', 'members', '--endpoints', cluster.endpoints.join()];
    const members = await run('npx', ['--offline', ...membersCommand], options);
    expect(members.stdout).toContain('r1');
  });
});

const TYPED_SNIPPET = `
  import { connect, isRollcallError, type Client, type HeldLock } from 'rollcall';
  import { startTestCluster, type TestCluster } from 'rollcall/testing';
  export async function use(client: Client): Promise<number> {
    const held: HeldLock = await client.lock('/a').acquire({ timeoutMs: 0 });
    // @ts-expect-error: there is no such option
    client.lock('/a').acquire({ timeout: 0 });
    return held.fencingToken;
  }
  export async function start(): Promise<string> {
    const cluster: TestCluster = await startTestCluster({ members: 1 });
    try {
      return connect(cluster.endpoints).state;
    } catch (error) {
      return isRollcallError(error) ? error.code : 'other';
    }
  }
`;

describe('TypeScript', () => {
  test.each([
    ['nodenext', 'nodenext'],
    ['esnext', 'bundler'],
  ])(
    'TypeScript finds the types of rollcall and rollcall/testing with module %s, resolution %s',
    async (module, resolution) => {
      await write('typed.mts', TYPED_SNIPPET);
      const compiler = join(MODULES, 'typescript/bin/tsc');
      const options = [
        '--noEmit',
        '--strict',
        '--target',
        'es2022',
        '--lib',
        'es2023,esnext.disposable',
      ];
      const moduleOptions = ['--module', module, '--moduleResolution', resolution];
      const types = ['--types', 'node', '--typeRoots', join(MODULES, '@types')];
      expect(await runNode(compiler, ...options, ...moduleOptions, ...types, 'typed.mts')).toBe('');
    },
  );
});

test('the unpacked package has only the expected top-level entries and no local development files', async () => {
  const names = await readdir(join(project, 'node_modules/rollcall'));
  expect(names.sort()).toEqual([
    'LICENSE',
    'README.md',
    'cluster',
    'dist',
    'node_modules',
    'package.json',
    'proto',
  ]);
});
