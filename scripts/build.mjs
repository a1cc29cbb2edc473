/**
 * Build script. Compiles src/ into dist/, bundles the published files from there, and links the CLI
 * so that it runs from this directory. Deletes outputs whose source is gone, so that a deleted
 * module cannot be imported by accident.
 */
import { execFile } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleCommand, bundleLibrary } from './bundle.mjs';
import { collectDependencies } from './import-graph.mjs';
import {
  buildIsCurrent,
  computeSourcesFingerprint,
  listFiles,
  root,
  stampFile,
} from './staleness.mjs';
import { bundleWebUi } from './ui.mjs';

const COMPILED_FILE = /(\.d\.ts|\.js)(\.map)?$/;
const BUNDLE_DIRS = /^dist\/(command|library|ui)\//;
/**
 * Returns whether a file belongs to the web UI. The UI is bundled directly from its sources for
 * browsers, and no other code imports it.
 */
const isUiSource = (file) => file.startsWith('src/ui/');

const LIBRARY_DIR = join(root, 'dist', 'library');

const PROJECTS = ['tsconfig.json', 'tsconfig.library.json', 'src/ui/tsconfig.json'];

/** Throws when the sources do not compile. */
export async function build() {
  const fingerprint = computeSourcesFingerprint();
  rmSync(stampFile, { force: true });
  removeOrphans();
  rmSync(LIBRARY_DIR, { recursive: true, force: true });
  await Promise.all(PROJECTS.map(compile));
  writeFileSync(join(LIBRARY_DIR, 'package.json'), '{ "type": "commonjs" }\n');
  removeInternalDeclarations();
  await Promise.all([bundleCommand(), bundleLibrary(), bundleWebUi()]);
  writeFileSync(stampFile, fingerprint);
}

/** @returns {Promise<void>} */
function compile(config) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  return new Promise((resolve, reject) => {
    execFile(process.execPath, [compiler, '-p', join(root, config)], (error, stdout) => {
      if (error === null) resolve();
      else reject(new Error(`src/ does not compile\n${stdout}`));
    });
  });
}

/**
 * Deletes the .d.ts files that no entry point references. They are nine out of ten declaration
 * files, and a seventh of the package size.
 */
function removeInternalDeclarations() {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const entries = Object.values(exports).flatMap(({ types }) => types ?? []);
  const { files: publicDeclarations } = collectDependencies(
    entries.map((path) => join(root, path)),
  );
  const types = listFiles('dist/library').filter((path) => path.endsWith('.d.ts'));
  for (const path of types) if (!publicDeclarations.has(join(root, path))) rmSync(join(root, path));
}

/** Links the CLI into node_modules/.bin, so that `npx --no rollcall` works here. */
export function linkCommand() {
  const link = join(root, 'node_modules', '.bin', 'rollcall');
  const target = join(root, 'dist', 'command', 'main.js');
  const relativeTarget = relative(dirname(link), target);
  if (readLinkTarget(link) === relativeTarget) return;
  mkdirSync(dirname(link), { recursive: true });
  rmSync(link, { force: true });
  if (process.platform === 'win32') writeWindowsShims(link, relativeTarget);
  else symlinkSync(relativeTarget, link);
}

/** Writes scripts instead of the symbolic link, for which Windows requires a privilege. */
function writeWindowsShims(link, relativeTarget) {
  writeFileSync(`${link}.cmd`, `@node "%~dp0${relativeTarget}" %*\r\n`);
  // npx looks for the name without an extension, and Git Bash runs it.
  const posixTarget = relativeTarget.replaceAll('\\', '/');
  writeFileSync(link, `#!/bin/sh\nexec node "$(dirname "$0")/${posixTarget}" "$@"\n`);
  // The `start` script needs `exec`, or a POSIX shell would not pass on npm's signals. cmd.exe has
  // no such command, and finds this one in npm's PATH.
  writeFileSync(join(dirname(link), 'exec.cmd'), '@%*\r\n');
}

function readLinkTarget(link) {
  try {
    return readlinkSync(link);
  } catch {
    return undefined;
  }
}

function removeOrphans() {
  if (!existsSync(join(root, 'dist'))) return;
  const compiledFiles = listFiles('dist').filter(
    (file) => COMPILED_FILE.test(file) && !BUNDLE_DIRS.test(file),
  );
  const orphans = compiledFiles.filter((file) => !existsSync(toSourcePath(file)));
  for (const orphan of orphans) rmSync(join(root, orphan));
  // The compiler trusts its incremental build info even if outputs are missing. Deleting that file
  // forces it to emit everything again.
  const hasMissingOutput = listFiles('src').some(
    (file) => !isUiSource(file) && !toOutputPaths(file).every((path) => existsSync(path)),
  );
  if (orphans.length > 0 || hasMissingOutput) {
    rmSync(join(root, 'dist', '.tsbuildinfo'), { force: true });
  }
}

function toSourcePath(output) {
  return join(root, output.replace(/^dist/, 'src').replace(COMPILED_FILE, '.ts'));
}

function toOutputPaths(source) {
  const stem = join(root, source.replace(/^src/, 'dist').replace(/(\.d)?\.ts$/, ''));
  return [`${stem}.js`, `${stem}.d.ts`];
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  if (!buildIsCurrent()) await build();
  linkCommand();
}
