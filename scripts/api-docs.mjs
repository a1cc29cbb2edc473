/**
 * Implements `npm run docs`: generates the HTML API reference for the package's entry points in
 * docs/api, using typedoc. The tooling is a separate package (scripts/docs) that is installed when
 * out of date, because typedoc needs the TypeScript compiler API and the product's compiler does
 * not provide it.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { npm } from './npm.mjs';
import { root } from './staleness.mjs';

const folder = join(root, 'scripts', 'docs');
const typedoc = join(folder, 'node_modules', 'typedoc');

const HERE = { cwd: folder, stdio: 'inherit' };

function endUnlessDone({ status }) {
  if (status !== 0) process.exit(status ?? 1);
}

function versionOf(file) {
  return JSON.parse(readFileSync(file, 'utf8')).version;
}

function isCurrent() {
  const lock = JSON.parse(readFileSync(join(folder, 'package-lock.json'), 'utf8'));
  const installed = join(typedoc, 'package.json');
  const wanted = lock.packages['node_modules/typedoc'].version;
  return existsSync(installed) && versionOf(installed) === wanted;
}

if (!isCurrent()) endUnlessDone(npm(['ci', '--no-progress'], HERE));
const options = ['--options', join(folder, 'typedoc.json')];
endUnlessDone(spawnSync(process.execPath, [join(typedoc, 'bin', 'typedoc'), ...options], HERE));
