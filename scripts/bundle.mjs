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

const COMMAND = join(root, 'dist', 'command');
const LIBRARY = join(root, 'dist', 'library');

/**
 * Modules that are started by file path: the CLI itself, and the programs that it spawns from the
 * same directory.
 */
const STARTED = {
  main: 'cli/main.js',
  thread: 'cli/commands/bench/thread.js',
  'web-server': 'cli/demo/web-server.js',
};

/**
 * A single chunk for about thirty core modules. Nearly every command needs most of them, and none
 * imports an external package.
 */
const CORE = {
  name: 'core',
  test: /[\\/]dist[\\/](lib(?![\\/](fs|time)[\\/])|model|admission|codec|state|raft|gen(?![\\/]descriptors)|catalog)[\\/]/,
};

/**
 * Minification options that reduce load time and download size. Function names are kept, so that
 * stack traces stay readable.
 */
const SMALL = { compress: true, mangle: { keepNames: true }, codegen: true };

/**
 * Matches server modules. The library includes them only for the test cluster, where users do not
 * step through them, so they can be minified.
 */
const OF_MEMBERS = /[\\/]dist[\\/](server|protocols|api|storage|state|raft|transport)[\\/]/;

/**
 * Minification options for a CommonJS chunk. Its top-level names are private to the chunk, so they
 * can be mangled too.
 */
const SMALL_PART = {
  ...SMALL,
  mangle: { toplevel: true, keepNames: { class: true, function: false } },
};

const smallMembers = {
  name: 'small-members',
  generateBundle: (_, files) => {
    const chunks = Object.values(files).filter(({ type }) => type === 'chunk');
    const theirs = new Set(
      chunks.filter(({ moduleIds }) => moduleIds.some((id) => OF_MEMBERS.test(id))),
    );
    const isTheirs = (chunk) => {
      const users = chunks.filter(({ imports }) => imports.includes(chunk.fileName));
      return !chunk.isEntry && users.every((user) => theirs.has(user));
    };
    // A chunk that only server chunks import is a server chunk too. Repeat until no more are found.
    for (let found = [...theirs]; found.length > 0; ) {
      found = chunks.filter((chunk) => !theirs.has(chunk) && isTheirs(chunk));
      for (const chunk of found) theirs.add(chunk);
    }
    for (const chunk of theirs)
      chunk.code = minifySync(chunk.fileName, chunk.code, SMALL_PART).code;
  },
};

const isPackage = (name) => !name.startsWith('.') && !isAbsolute(name);

export async function bundleCommand() {
  const input = Object.fromEntries(
    Object.entries(STARTED).map(([name, file]) => [name, join(root, 'dist', file)]),
  );
  const bundle = await rolldown({ input, platform: 'node', external: isPackage });
  rmSync(COMMAND, { recursive: true, force: true });
  await bundle.write({
    dir: COMMAND,
    entryFileNames: '[name].js',
    // Keep the chunks next to the entry points, because they locate the programs that they spawn
    // relative to their own path.
    chunkFileNames: '[name].js',
    codeSplitting: { groups: [CORE] },
    minify: SMALL,
  });
  await bundle.close();
  chmodSync(join(COMMAND, 'main.js'), 0o755);
}

/**
 * Bundles each entry point of the package to its exported path, with shared chunks in shared/.
 * Client code is not minified, so that users can debug it.
 */
export async function bundleLibrary() {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const names = Object.values(exports).flatMap(({ default: path }) =>
    path === undefined ? [] : relative(LIBRARY, join(root, path)).replace(/\.js$/, ''),
  );
  const input = Object.fromEntries(names.map((name) => [name, join(root, 'dist', `${name}.js`)]));
  const plugins = [smallMembers];
  const bundle = await rolldown({ input, platform: 'node', external: isPackage, plugins });
  await bundle.write({
    dir: LIBRARY,
    // CommonJS is the only format that both `import` and `require` can load, so a process never
    // ends up with two copies of the library.
    format: 'cjs',
    esModule: true,
    entryFileNames: '[name].js',
    chunkFileNames: 'shared/[name].js',
  });
  await bundle.close();
}
