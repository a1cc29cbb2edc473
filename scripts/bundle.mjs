/**
 * Bundles the compiled CLI into dist/command and the library entry points into dist/library,
 * reducing hundreds of modules to a few files. Resolving and loading separate modules took a
 * quarter of a member's startup time, and their import and export names made up a tenth of the
 * package. Dependencies stay external, so that they can be updated independently, except for
 * `BUNDLED_PACKAGES`.
 */
import { chmodSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import { rolldown } from 'rolldown';
import { minifySync } from 'rolldown/utils';
import { CLI_PATCHES, createPatcher } from './module-patches.mjs';
import { root } from './staleness.mjs';

const CLI_OUT_DIR = join(root, 'dist', 'command');
const LIBRARY_OUT_DIR = join(root, 'dist', 'library');

/**
 * Modules that are started by file path: the CLI itself, and the programs that it spawns from the
 * same directory.
 */
const CLI_ENTRY_POINTS = {
  cli: 'cli/main.js',
  thread: 'cli/commands/bench/thread.js',
  'web-server': 'cli/demo/web-server.js',
};

/**
 * Packages that are bundled into the CLI, with their dependencies: commander, cross-spawn and the
 * gRPC stack. Loading their files took a quarter of the time of a command. valibot is one large
 * file, of which tree shaking leaves a member a small part.
 */
const BUNDLED_PACKAGES =
  /^(commander|@grpc|@js-sdsl|grpc-health-check|protobufjs|@protobufjs|long|lodash\.camelcase|valibot|cross-spawn|path-key|shebang-(command|regex))(\/|$)/;

/** Matches the pure modules, which import no package and which a member needs nearly all of. */
const CORE_MODULE_PATTERN =
  /[\\/]dist[\\/](server[\\/](state|raft)|common[\\/](lib(?![\\/](fs|time|memory)[\\/])|model|admission|codec|gen(?![\\/]descriptors)|catalog))[\\/]/;

/**
 * Minification options that reduce load time and download size. Function names are kept, so that
 * stack traces stay readable.
 */
const MINIFY_OPTIONS = {
  compress: true,
  mangle: { keepNames: true },
  // V8 stores and decodes ASCII source at one byte per character.
  codegen: { removeWhitespace: true, asciiOnly: true },
};

/**
 * Matches server modules. The library includes them only for the test cluster, where users do not
 * step through them, so they can be minified.
 */
const SERVER_MODULE_PATTERN = /[\\/]dist[\\/](server|protocols)[\\/]/;

/**
 * Minification options for a CommonJS chunk. Its top-level names are private to the chunk, so they
 * can be mangled too.
 */
const CJS_MINIFY_OPTIONS = {
  ...MINIFY_OPTIONS,
  mangle: { toplevel: true, keepNames: { class: true, function: false } },
};

const minifyServerChunksPlugin = {
  name: 'small-members',
  generateBundle: (_, files) => {
    const chunks = Object.values(files).filter(({ type }) => type === 'chunk');
    const serverChunks = new Set(
      chunks.filter(({ moduleIds }) => moduleIds.some((id) => SERVER_MODULE_PATTERN.test(id))),
    );
    const isOnlyUsedByServer = (chunk) => {
      const importers = chunks.filter(({ imports }) => imports.includes(chunk.fileName));
      return !chunk.isEntry && importers.every((importer) => serverChunks.has(importer));
    };
    // A chunk that only server chunks import is a server chunk too. Repeat until no more are found.
    for (let addedChunks = [...serverChunks]; addedChunks.length > 0;) {
      addedChunks = chunks.filter((chunk) => !serverChunks.has(chunk) && isOnlyUsedByServer(chunk));
      for (const chunk of addedChunks) serverChunks.add(chunk);
    }
    for (const chunk of serverChunks)
      chunk.code = minifySync(chunk.fileName, chunk.code, CJS_MINIFY_OPTIONS).code;
  },
};

const isPackage = (name) => !name.startsWith('.') && !isAbsolute(name);

function isExternalToCli(name, importer = '') {
  // grpc-js requires proto-loader only for its admin services, which Rollcall does not use.
  if (name === '@grpc/proto-loader' && importer.includes('grpc-js')) return true;
  return isPackage(name) && !BUNDLED_PACKAGES.test(name);
}

/**
 * Returns a plugin and the chunk groups that it fills from the import graph. Help loads `startup` and
 * `model`, a client command also `sdk`, and a member also `core`. Other modules get small chunks.
 */
function createCliChunks() {
  let startup, commands, sdk;
  function buildEnd() {
    const withImports = (ids) => {
      const modules = new Set(ids);
      for (const id of modules)
        for (const imported of this.getModuleInfo(id)?.importedIds ?? []) modules.add(imported);
      return modules;
    };
    const program = this.getModuleInfo(join(root, 'dist', 'cli', 'program.js'));
    startup = withImports(this.getModuleInfo(join(root, 'dist', CLI_ENTRY_POINTS.cli)).importedIds);
    commands = withImports(program.dynamicallyImportedIds);
    sdk = withImports([join(root, 'dist', 'client', 'index.js')]);
  }
  const groups = [
    { name: 'startup', test: (id) => startup.has(id) || (commands.has(id) && sdk.has(id)) },
    { name: 'sdk', test: (id) => sdk.has(id) },
    { name: 'model', test: (id) => CORE_MODULE_PATTERN.test(id) && commands.has(id) },
    { name: 'core', test: CORE_MODULE_PATTERN },
  ];
  return { plugin: { name: 'cli-chunks', buildEnd }, groups };
}

/** Bundles the CLI as CommonJS, the only format that the launcher can run from cached code. */
export async function bundleCommand() {
  const input = Object.fromEntries(
    Object.entries(CLI_ENTRY_POINTS).map(([name, file]) => [name, join(root, 'dist', file)]),
  );
  const patcher = createPatcher(CLI_PATCHES);
  const { plugin, groups } = createCliChunks();
  rmSync(CLI_OUT_DIR, { recursive: true, force: true });
  const chunks = await writeCliBundle({ input, plugins: [patcher.plugin, plugin] }, { groups });
  patcher.assertAllApplied();
  for (const { name } of groups)
    if (!chunks.some((chunk) => chunk.name === name))
      throw new Error(
        `no module belongs to the chunk "${name}": correct its pattern, or delete it`,
      );
  await writeCliBundle({ input: join(root, 'dist', 'cli', 'launcher', 'main.js') }, false);
  chmodSync(join(CLI_OUT_DIR, 'main.js'), 0o755);
  writeFileSync(join(CLI_OUT_DIR, 'package.json'), '{ "type": "commonjs" }\n');
  writeFileSync(join(CLI_OUT_DIR, 'licenses.txt'), collectLicenses(chunks));
}

async function writeCliBundle(options, codeSplitting) {
  const bundle = await rolldown({ ...options, platform: 'node', external: isExternalToCli });
  const { output } = await bundle.write({
    dir: CLI_OUT_DIR,
    format: 'cjs',
    strict: true,
    // Code that runs from the cache cannot use `import()`.
    dynamicImportInCjs: false,
    entryFileNames: '[name].js',
    // Keep the chunks next to the entry points, because they locate the programs that they spawn
    // relative to their own path.
    chunkFileNames: '[name].js',
    codeSplitting,
    minify: MINIFY_OPTIONS,
  });
  await bundle.close();
  return output;
}

/** Returns the licenses of the packages in the chunks, which must ship with their code. */
function collectLicenses(chunks) {
  const packageDirs = chunks
    .flatMap(({ moduleIds }) => moduleIds)
    .flatMap((id) => /.*node_modules\/(@[^/]+\/)?[^/]+/.exec(id.replaceAll('\\', '/'))?.[0] ?? []);
  const namesByText = new Map();
  for (const dir of [...new Set(packageDirs)].sort()) {
    const file = readdirSync(dir).find((name) => /^licen[cs]e/i.test(name));
    const text = readFileSync(join(dir, file), 'utf8').trim();
    namesByText.set(text, [...(namesByText.get(text) ?? []), dir.split('node_modules/').at(-1)]);
  }
  return [...namesByText].map(([text, names]) => `${names.join(', ')}\n\n${text}\n`).join('\n');
}

/**
 * Bundles each entry point of the package to its exported path, with shared chunks in shared/.
 * Client code is not minified, so that users can debug it.
 */
export async function bundleLibrary() {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const names = Object.values(exports).flatMap(({ default: path }) =>
    path === undefined ? [] : relative(LIBRARY_OUT_DIR, join(root, path)).replace(/\.js$/, ''),
  );
  const input = Object.fromEntries(names.map((name) => [name, join(root, 'dist', `${name}.js`)]));
  const plugins = [minifyServerChunksPlugin];
  const bundle = await rolldown({ input, platform: 'node', external: isPackage, plugins });
  await bundle.write({
    dir: LIBRARY_OUT_DIR,
    // CommonJS is the only format that both `import` and `require` can load, so a process never
    // ends up with two copies of the library.
    format: 'cjs',
    esModule: true,
    entryFileNames: '[name].js',
    chunkFileNames: 'shared/[name].js',
    // An entry point loads its chunks before other packages, and this one must precede undici.
    codeSplitting: { groups: [{ name: 'global-dispatcher', test: /global-dispatcher\.js$/ }] },
  });
  await bundle.close();
}
