/**
 * Builds the CLI as a Node.js single executable application (SEA), which runs without an installed
 * Node.js. The executable is a copy of the Node.js binary with the bundled CLI injected. Files that
 * the CLI reads from its package are embedded as assets. Only LevelDB's native addon is briefly
 * written to disk, and only when a member runs.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import { CLI_PATCHES, createPatcher, replaceOrThrow } from '../module-patches.mjs';
import { listFiles, root } from '../staleness.mjs';

const CLI_DIR = join(root, 'dist', 'cli');
const MODULES = join(root, 'node_modules');

const PROGRAM = 'main.cjs';
const CODE_CACHE_ASSET = 'compiled';
const WARMUP_SCRIPT = join(root, 'scripts', 'release', 'rehearsal.mjs');

/**
 * Programs that are normally started by their file path. In the single executable, these file names
 * select the embedded program.
 */
const PROGRAMS = {
  'main.js': join(CLI_DIR, 'main.js'),
  'web-server.js': join(CLI_DIR, 'demo', 'web-server.js'),
};
const ENTRY = '\0entry';
const FILES = '\0files';
const LEVEL = 'level.node';
const THREAD = 'thread.js';

/**
 * Source of the entry point. It emulates `node FILE` for Rollcall programs that spawn each other.
 * It also accepts its own path as the first argument, which `rollcall register` passes when it
 * restarts itself under a shell.
 */
const entrySource = `
  import { basename, dirname } from 'node:path';
  const programs = {
    ${Object.entries(PROGRAMS)
      .map(([name, path]) => `'${name}': () => import(${JSON.stringify(path)}),`)
      .join('\n')}
  };
  const self = process.execPath;
  const args = process.argv.slice(2);
  const [first = ''] = args;
  const isOurs = first === self || (dirname(first) === dirname(self) && basename(first) in programs);
  if (isOurs) args.shift();
  process.argv = [self, isOurs ? first : self, ...args];
  (programs[basename(first)] ?? programs['main.js'])();`;

/**
 * Returns the source of a replacement for node:fs/promises that serves embedded assets. It is used
 * where a member reads files from its own package.
 */
const generateFilesModule = (names) => `
  import { getAsset, getRawAsset } from 'node:sea';
  const names = ${JSON.stringify(names)};
  const named = (path) => names.find((name) => path.endsWith('/' + name));
  export async function readFile(path, encoding) {
    const name = named(path);
    if (name === undefined) throw new Error('embedded file not found: ' + path);
    return encoding ? getAsset(name, encoding) : Buffer.from(getRawAsset(name));
  }
  export const readdir = async (path) =>
    names.filter((name) => path.endsWith(name.replace(/\\/[^/]*$/, ''))).map((name) => name.replace(/.*\\//, ''));`;

/**
 * Source of the startup script, which runs the bundled CLI with its V8 code cache. Without the
 * cache, compilation took a third of a member's startup time.
 */
const BOOTSTRAP_SOURCE = `
  const { dirname } = require('node:path');
  const { getAsset, getRawAsset } = require('node:sea');
  const { Script } = require('node:vm');
  const cachedData = Buffer.from(getRawAsset('${CODE_CACHE_ASSET}'));
  const script = new Script(getAsset('${PROGRAM}', 'utf8'), { filename: '${PROGRAM}', cachedData });
  script.runInThisContext()(require, process.execPath, dirname(process.execPath));`;

/**
 * Source of a script that verifies that V8 accepts the code cache. V8 otherwise rejects a cache
 * silently and recompiles.
 */
const VERIFY_CODE_CACHE = `
  const { readFileSync } = require('node:fs');
  const { Script } = require('node:vm');
  const [, program, compiled] = process.argv;
  const script = new Script(readFileSync(program, 'utf8'), { cachedData: readFileSync(compiled) });
  if (script.cachedDataRejected) throw new Error('V8 rejected the generated code cache');`;

/**
 * Source of the loader for LevelDB's native addon. The OS can load an addon only from a file, so
 * the loader writes it to a private temporary directory and deletes that right after loading.
 */
const LOAD_LEVEL = `
  const { mkdtempSync, rmSync, writeFileSync } = require('node:fs');
  const { tmpdir } = require('node:os');
  const { join } = require('node:path');
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-'));
  try {
    const file = join(folder, '${LEVEL}');
    writeFileSync(file, Buffer.from(require('node:sea').getRawAsset('${LEVEL}')), { flag: 'wx', mode: 0o500 });
    process.dlopen(module, file);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }`;

/**
 * Source patches that modules need in the single executable, keyed by the suffix of the module
 * path.
 */
const MODULE_PATCHES = {
  ...CLI_PATCHES,
  '/dist/cli/commands/bench/worker-pool.js': (code) =>
    `import { getAsset } from 'node:sea';\n${replaceOrThrow(
      code,
      "new Worker(new URL('./thread.js', import.meta.url), { workerData })",
      `new Worker(getAsset('${THREAD}', 'utf8'), { workerData, eval: true })`,
    )}`,
  '/dist/protocols/http/ui/static-files.js': (code) =>
    replaceOrThrow(code, 'node:fs/promises', 'own:files'),
  '/dist/protocols/http/routes/openapi.js': (code) =>
    replaceOrThrow(code, 'node:fs/promises', 'own:files'),
  '/classic-level/binding.js': () => LOAD_LEVEL,
};

const createSeaPlugin = (names) => ({
  name: 'in-one-file',
  resolveId: (id) => (id === ENTRY ? id : id === 'own:files' ? FILES : undefined),
  load: (id) =>
    id === ENTRY ? entrySource : id === FILES ? generateFilesModule(names) : undefined,
});

async function bundle(input, file, plugins) {
  const build = await rolldown({ input, platform: 'node', plugins });
  await build.write({ file, format: 'cjs', codeSplitting: false, minify: true });
  await build.close();
}

/**
 * Runs the bundled CLI once to generate its V8 code cache, and returns the path of the cache file.
 * First wraps the code in the file `program` in a function.
 */
function buildCodeCache(node, program, levelAddonPath, workDir) {
  writeFileSync(
    program,
    `(function (require, __filename, __dirname) {${readFileSync(program, 'utf8')}\n})`,
  );
  const codeCachePath = join(workDir, CODE_CACHE_ASSET);
  // Use a random loopback address, on which the member's default ports are free. All of 127.0.0.0/8
  // is local.
  const host = `127.${[254, 254, 253].map((max) => 1 + Math.floor(Math.random() * max)).join('.')}`;
  const memberArgs = ['--name', 'r1', '--listen', host, '--initial-members', `r1=${host}:8656`];
  run(
    node,
    WARMUP_SCRIPT,
    program,
    levelAddonPath,
    codeCachePath,
    'serve',
    '--data-dir',
    join(workDir, 'data'),
    ...memberArgs,
  );
  run(node, '--eval', VERIFY_CODE_CACHE, program, codeCachePath);
  return codeCachePath;
}

/**
 * Runs a program and shows its output only if it fails. The environment is empty, so that no V8
 * options or member settings leak in.
 */
const run = (program, ...args) =>
  execFileSync(program, args, { stdio: 'pipe', env: {}, encoding: 'utf8' });

/**
 * Returns the reason why a single executable cannot be built from this Node.js binary, or undefined
 * if it can. A dynamically linked Node.js would need its shared libraries at run time.
 */
export function checkSeaPrerequisites(node = process.execPath) {
  if (process.platform !== 'linux') return 'the single executable can only be built on Linux';
  const variables = JSON.parse(run(node, '--print', 'JSON.stringify(process.config.variables)'));
  const sharedLibraries = Object.entries(variables).filter(
    ([name, value]) => name.startsWith('node_shared') && (value === true || value === 'true'),
  );
  return sharedLibraries.length === 0
    ? undefined
    : `${node} depends on shared libraries: use an official Node.js build from nodejs.org`;
}

/**
 * Builds the single executable for the CPU architecture of `node`, which must be able to run on
 * this machine. Returns the file name.
 */
export async function buildSingleExecutable(outDir, version, node = process.execPath) {
  const workDir = mkdtempSync(join(tmpdir(), 'rollcall-one-file-'));
  try {
    const names = [...listFiles('dist/ui'), ...listFiles('proto/rollcall/v1')];
    const program = join(workDir, PROGRAM);
    const patcher = createPatcher(MODULE_PATCHES);
    const plugins = [createSeaPlugin(names), patcher.plugin];
    await bundle(ENTRY, program, plugins);
    await bundle(join(CLI_DIR, 'commands', 'bench', THREAD), join(workDir, THREAD), plugins);
    patcher.assertAllApplied();
    const architecture = run(node, '--print', 'process.arch').trim();
    const prebuilds = join(MODULES, 'classic-level', 'prebuilds', `linux-${architecture}`);
    const file = architecture === 'arm64' ? 'classic-level.armv8.node' : 'classic-level.node';
    const levelAddonPath = join(prebuilds, file);
    const name = `rollcall-${version}-linux-${architecture}`;
    writeFileSync(join(workDir, 'start.cjs'), BOOTSTRAP_SOURCE);
    const settings = {
      main: join(workDir, 'start.cjs'),
      output: join(outDir, name),
      disableExperimentalSEAWarning: true,
      assets: {
        ...Object.fromEntries(names.map((name) => [name, join(root, name)])),
        [PROGRAM]: program,
        [CODE_CACHE_ASSET]: buildCodeCache(node, program, levelAddonPath, workDir),
        [THREAD]: join(workDir, THREAD),
        [LEVEL]: levelAddonPath,
      },
    };
    writeFileSync(join(workDir, 'sea.json'), JSON.stringify(settings));
    run(node, '--build-sea', join(workDir, 'sea.json'));
    return name;
  } finally {
    rmSync(workDir, { recursive: true, force: true });
  }
}
