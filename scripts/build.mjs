/**
 * Compiles src/ into dist/, bundles from there what is published, and makes the package's own command runnable from this
 * folder. Leaves no output behind whose source is gone: a deleted module must not be importable by luck.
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
import { reachableFrom } from './reachable.mjs';
import { buildIsCurrent, listFiles, root, sourcesFingerprint, stampFile } from './staleness.mjs';
import { bundlePage } from './ui.mjs';

const BUILT = /(\.d\.ts|\.js)(\.map)?$/;
const BUNDLED = /^dist\/(command|library|ui)\//;
/** Browsers run it: it is bundled from its sources, and nothing else imports it. */
const isOfPage = (file) => file.startsWith('src/ui/');

const LIBRARY = join(root, 'dist', 'library');

const PROJECTS = ['tsconfig.json', 'tsconfig.library.json', 'src/ui/tsconfig.json'];

/** Throws when the sources do not compile. */
export async function build() {
  const fingerprint = sourcesFingerprint();
  rmSync(stampFile, { force: true });
  removeOrphans();
  rmSync(LIBRARY, { recursive: true, force: true });
  await Promise.all(PROJECTS.map(compile));
  writeFileSync(join(LIBRARY, 'package.json'), '{ "type": "commonjs" }\n');
  removeInnerTypes();
  await Promise.all([bundleCommand(), bundleLibrary(), bundlePage()]);
  writeFileSync(stampFile, fingerprint);
}

function compile(config) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  return new Promise((resolve, reject) => {
    execFile(process.execPath, [compiler, '-p', join(root, config)], (error, stdout) => {
      if (error === null) resolve();
      else reject(new Error(`src/ does not compile\n${stdout}`));
    });
  });
}

/** Nine of ten declarations are of modules that no entry shows anything of: a seventh of the package. */
function removeInnerTypes() {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const entries = Object.values(exports).flatMap(({ types }) => types ?? []);
  const { files: shown } = reachableFrom(entries.map((path) => join(root, path)));
  const types = listFiles('dist/library').filter((path) => path.endsWith('.d.ts'));
  for (const path of types) if (!shown.has(join(root, path))) rmSync(join(root, path));
}

/** The command under node_modules/.bin, so that `npx rollcall` works in this folder. */
export function linkCommand() {
  const link = join(root, 'node_modules', '.bin', 'rollcall');
  const target = join(root, 'dist', 'command', 'main.js');
  const wanted = relative(dirname(link), target);
  if (currentTarget(link) === wanted) return;
  mkdirSync(dirname(link), { recursive: true });
  rmSync(link, { force: true });
  if (process.platform === 'win32') writeFileSync(`${link}.cmd`, `@node "${target}" %*\r\n`);
  else symlinkSync(wanted, link);
}

function currentTarget(link) {
  try {
    return readlinkSync(link);
  } catch {
    return undefined;
  }
}

function removeOrphans() {
  if (!existsSync(join(root, 'dist'))) return;
  const built = listFiles('dist').filter((file) => BUILT.test(file) && !BUNDLED.test(file));
  const orphans = built.filter((file) => !existsSync(sourceOf(file)));
  for (const orphan of orphans) rmSync(join(root, orphan));
  // The compiler believes its own notes; without them it writes everything again.
  const incomplete = listFiles('src').some(
    (file) => !isOfPage(file) && !existsSync(outputOf(file)),
  );
  if (orphans.length > 0 || incomplete) {
    rmSync(join(root, 'dist', '.tsbuildinfo'), { force: true });
  }
}

function sourceOf(output) {
  return join(root, output.replace(/^dist/, 'src').replace(BUILT, '.ts'));
}

function outputOf(source) {
  return join(root, source.replace(/^src/, 'dist').replace(/(\.d)?\.ts$/, '.js'));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  if (!buildIsCurrent()) await build();
  linkCommand();
}
