/** The steps that turn a clone into a working checkout. Each is skipped if it is up to date. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { npm } from './npm.mjs';
import { buildIsCurrent, documentsAreCurrent, packagesAreCurrent, root } from './staleness.mjs';

/** Throws unless the running Node.js satisfies `engines.node` in package.json: `>=MAJOR.MINOR`. */
function checkNode() {
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const minimum = engines.node.slice('>='.length);
  if (process.versions.node.localeCompare(minimum, 'en', { numeric: true }) >= 0) return;
  throw new Error(
    `Rollcall requires Node.js ${engines.node}, but this is ${process.versions.node}`,
  );
}

/**
 * Flags that override the settings of the npm that started this script, such as those of
 * `npm install --global` or `npm pack --dry-run`. No script runs, so `prepare` cannot call itself.
 */
const INSTALL_FLAGS = [
  '--no-global',
  '--location=project',
  '--no-dry-run',
  '--package-lock',
  '--ignore-scripts',
  '--no-progress',
];

/**
 * Installs the packages of the lock file in `dir`.
 *
 * @param {...string} selection Flags that say which packages, such as `--omit=dev`.
 */
export function installPackages(dir, ...selection) {
  // The compiler's binary is an optional package, and an inherited `include` overrules `--omit`.
  const env = { ...process.env, npm_config_omit: '', npm_config_include: '' };
  const { status, stdout, stderr } = npm(['ci', ...INSTALL_FLAGS, ...selection], { cwd: dir, env });
  if (status === 0) return;
  throw new Error(
    `npm ci failed in ${dir}; is the registry reachable?\n${stdout ?? ''}${stderr ?? ''}`,
  );
}

/**
 * Installs, builds and links. `runStep` receives each step that is needed, with its labels.
 *
 * @param {(progressLabel: string, doneLabel: string, work: () => unknown) => unknown} runStep
 */
export async function setUp(runStep = (_progressLabel, _doneLabel, work) => work()) {
  checkNode();
  const install = () => installPackages(root, '--include=dev');
  if (!packagesAreCurrent()) await runStep('installing packages', 'packages installed', install);
  // Import the build script only now, because it may depend on the packages that were just
  // installed.
  const { build, linkCommand } = await import('./build.mjs');
  if (!buildIsCurrent()) await runStep('building', 'built', build);
  const { bundleWebUi } = await import('./ui.mjs');
  if (!documentsAreCurrent()) await runStep('building', 'built', bundleWebUi);
  linkCommand();
}
