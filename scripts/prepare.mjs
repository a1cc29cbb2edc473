/**
 * npm's `prepare` script. It builds the package when npm packs it, links it, or installs it from a
 * git URL. It prints only errors, because the standard output of `npm pack` is a file name or JSON.
 * npm also calls `prepare` in an installed package when it links one, so package.json first checks
 * that this directory exists.
 */
import { copyFileSync, existsSync, mkdirSync, realpathSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { npm } from './npm.mjs';
import { installPackages, setUp } from './setup-steps.mjs';
import { root } from './staleness.mjs';

const { npm_command: command, npm_package_resolved: source, _PACOTE_NO_PREPARE_ } = process.env;

/** True if pnpm installs from a git URL. It builds its temporary clone by running `npm install`. */
const isStartedByPnpm =
  process.env.npm_config_user_agent?.startsWith('pnpm/') &&
  process.env.npm_execpath?.endsWith('npm-cli.js');

/**
 * True for `npm ci --omit=dev` and the like in a checkout. They have left out the bundler on
 * purpose. npm names a source only if the package is packed, or installed somewhere else.
 */
const isProductionInstall =
  ['ci', 'install'].includes(command) &&
  source === undefined &&
  !isStartedByPnpm &&
  !existsSync(join(root, 'node_modules', 'rolldown'));

/**
 * Repairs the target of `npm install --global GIT_URL`, if that command is running.
 *
 * npm 11 prepares its temporary clone with a second `npm install`, which inherits `--global`. That
 * replaces the target directory, with the dependencies in it, by a link to the clone, which is about
 * to be deleted (https://github.com/npm/cli/issues/6984). The first npm must not be unpacking
 * dependencies meanwhile. It unpacks a package that has `bundleDependencies` before all others,
 * which is the only reason why package.json has that field.
 */
function restoreGlobalTarget() {
  if (_PACOTE_NO_PREPARE_ === undefined || process.env.npm_config_global !== 'true') return;
  const target = join(npm(['root', '--global']).stdout.trim(), 'rollcall');
  if (!existsSync(target) || realpathSync(target) !== realpathSync(root)) return;
  rmSync(target);
  mkdirSync(target);
  const manifests = ['package.json', 'package-lock.json'];
  for (const name of manifests) copyFileSync(join(root, name), join(target, name));
  // TypeScript is an optional peer of a dependency, so `--omit=dev` alone would install it.
  installPackages(target, '--omit=dev', '--omit=optional');
  rmSync(join(target, 'package-lock.json'));
}

try {
  // `npx --no rollcall` in a checkout links it on each run, and must not build under running members.
  if (!isProductionInstall && command !== 'exec') await setUp();
  restoreGlobalTarget();
} catch (error) {
  process.stderr.write(`prepare: ${error.message}\n`);
  process.exit(1);
}
