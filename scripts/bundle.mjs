/**
 * Puts the compiled modules of the command line into dist/command, and those that other programs import into dist/library:
 * a few files in place of hundreds. Finding and loading each alone was a quarter of what a member needs to start, and the
 * names by which they found each other were a tenth of the package. Packages stay outside, so that they can be updated alone.
 */
import { chmodSync, readFileSync, rmSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import { rolldown } from 'rolldown';
import { minifySync } from 'rolldown/utils';
import { root } from './staleness.mjs';

const COMMAND = join(root, 'dist', 'command');
const LIBRARY = join(root, 'dist', 'library');

/** What is started by its path: the command, and what it starts itself, beside it. */
const STARTED = {
  main: 'cli/main.js',
  thread: 'cli/commands/bench/thread.js',
  'web-server': 'cli/demo/web-server.js',
};

/** Nearly every command needs most of them, and none of them loads a package: one file in place of thirty. */
const CORE = {
  name: 'core',
  test: /[\\/]dist[\\/](lib(?![\\/](fs|time)[\\/])|model|admission|codec|state|raft|gen(?![\\/]descriptors)|catalog)[\\/]/,
};

/** Smaller to load, and to download. Functions keep their names, for whoever reads a trace. */
const SMALL = { compress: true, mangle: { keepNames: true }, codegen: true };

/** Of members, which tests of applications start: nobody steps through them there. */
const OF_MEMBERS = /[\\/]dist[\\/](server|protocols|api|storage|state|raft|transport)[\\/]/;

/** As a part of a program in the older form, which has its names to itself. */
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
    // What nobody else loads is theirs as well, and so on.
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
    // Beside the entries: what they start, they find there.
    chunkFileNames: '[name].js',
    codeSplitting: { groups: [CORE] },
    minify: SMALL,
  });
  await bundle.close();
  chmodSync(join(COMMAND, 'main.js'), 0o755);
}

/** Each entry of the package at its place, what they share beside them, and all that a program runs readable, for whoever debugs it. */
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
    // The one form that every loader takes, so that there is never a second copy of it in a process.
    format: 'cjs',
    esModule: true,
    entryFileNames: '[name].js',
    chunkFileNames: 'shared/[name].js',
  });
  await bundle.close();
}
