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

const docsToolDir = join(root, 'scripts', 'docs');
const typedoc = join(docsToolDir, 'node_modules', 'typedoc');

/** @type {import('node:child_process').SpawnSyncOptions} */
const SPAWN_OPTIONS = { cwd: docsToolDir, stdio: 'inherit' };

function exitOnFailure({ status }) {
  if (status !== 0) process.exit(status ?? 1);
}

function readPackageVersion(file) {
  return JSON.parse(readFileSync(file, 'utf8')).version;
}

function isTypedocCurrent() {
  const lock = JSON.parse(readFileSync(join(docsToolDir, 'package-lock.json'), 'utf8'));
  const installedManifest = join(typedoc, 'package.json');
  const lockedVersion = lock.packages['node_modules/typedoc'].version;
  return existsSync(installedManifest) && readPackageVersion(installedManifest) === lockedVersion;
}

if (!isTypedocCurrent()) exitOnFailure(npm(['ci', '--no-progress'], SPAWN_OPTIONS));
const options = ['--options', join(docsToolDir, 'typedoc.json')];
exitOnFailure(
  spawnSync(process.execPath, [join(typedoc, 'bin', 'typedoc'), ...options], SPAWN_OPTIONS),
);
