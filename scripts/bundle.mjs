/**
 * Bundles the compiled CLI into dist/command and the library entry points into dist/library,
 * reducing hundreds of modules to a few files. Resolving and loading separate modules took a
 * quarter of a member's startup time, and their import and export names made up a tenth of the
 * package. Dependencies stay external, so that they can be updated independently.
 */
import { chmodSync, readFileSync, rmSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import { rolldown } from 'rolldown';
import { minifySync } from 'rolldown/utils';
import { root } from './staleness.mjs';

const CLI_OUT_DIR = join(root, 'dist', 'command');
const LIBRARY_OUT_DIR = join(root, 'dist', 'library');

/**
 * Modules that are started by file path: the CLI itself, and the programs that it spawns from the
 * same directory.
 */
const CLI_ENTRY_POINTS = {
  main: 'cli/main.js',
  thread: 'cli/commands/bench/thread.js',
  'web-server': 'cli/demo/web-server.js',
};

/**
 * A single chunk for about thirty core modules. Nearly every command needs most of them, and none
 * imports an external package.
 */
const CORE_CHUNK = {
  name: 'core',
  test: /[\\/]dist[\\/](lib(?![\\/](fs|time)[\\/])|model|admission|codec|state|raft|gen(?![\\/]descriptors)|catalog)[\\/]/,
};

/**
 * Minification options that reduce load time and download size. Function names are kept, so that
 * stack traces stay readable.
 */
const MINIFY_OPTIONS = { compress: true, mangle: { keepNames: true }, codegen: true };

/**
 * Matches server modules. The library includes them only for the test cluster, where users do not
 * step through them, so they can be minified.
 */
const SERVER_MODULE_PATTERN =
  /[\\/]dist[\\/](server|protocols|api|storage|state|raft|transport)[\\/]/;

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
    for (let addedChunks = [...serverChunks]; addedChunks.length > 0; ) {
      addedChunks = chunks.filter((chunk) => !serverChunks.has(chunk) && isOnlyUsedByServer(chunk));
      for (const chunk of addedChunks) serverChunks.add(chunk);
    }
    for (const chunk of serverChunks)
      chunk.code = minifySync(chunk.fileName, chunk.code, CJS_MINIFY_OPTIONS).code;
  },
};

const isPackage = (name) => !name.startsWith('.') && !isAbsolute(name);

export async function bundleCommand() {
  const input = Object.fromEntries(
    Object.entries(CLI_ENTRY_POINTS).map(([name, file]) => [name, join(root, 'dist', file)]),
  );
  const bundle = await rolldown({ input, platform: 'node', external: isPackage });
  rmSync(CLI_OUT_DIR, { recursive: true, force: true });
  await bundle.write({
    dir: CLI_OUT_DIR,
    entryFileNames: '[name].js',
    // Keep the chunks next to the entry points, because they locate the programs that they spawn
    // relative to their own path.
    chunkFileNames: '[name].js',
    codeSplitting: { groups: [CORE_CHUNK] },
    minify: MINIFY_OPTIONS,
  });
  await bundle.close();
  chmodSync(join(CLI_OUT_DIR, 'main.js'), 0o755);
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
  });
  await bundle.close();
}
