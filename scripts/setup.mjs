/**
 * Setup step that `npm start` and `npm test` run first. It installs, builds and links, and skips
 * whatever is up to date. A fresh clone therefore needs only Node.js and npm, and later runs take
 * milliseconds.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { npm } from './npm.mjs';
import { buildIsCurrent, documentsAreCurrent, packagesAreCurrent, root } from './staleness.mjs';

/**
 * Throws unless the running Node.js satisfies `engines.node` in package.json. Supports the forms
 * `^major.minor…` (one release line) and `>=major…` (that line and all later ones).
 */
function checkNode() {
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const [major, minor] = process.versions.node.split('.').map(Number);
  const isSupported = engines.node.split(' || ').some((part) => {
    const [, operator, minMajor, minMinor] = /^(\^|>=)(\d+)\.(\d+)/.exec(part);
    return major === Number(minMajor)
      ? minor >= Number(minMinor)
      : operator === '>=' && major > Number(minMajor);
  });
  if (isSupported) return;
  throw new Error(
    `Rollcall requires Node.js ${engines.node}, but this is ${process.versions.node}`,
  );
}

function install() {
  const { status, stdout, stderr } = npm(['ci', '--no-progress'], {
    cwd: root,
    // Override a production setting inherited from `npm --production` or NODE_ENV, because the
    // compiler is a dev dependency.
    env: { ...process.env, NODE_ENV: 'development', npm_config_omit: '' },
  });
  if (status === 0) return;
  throw new Error(`npm ci failed; is the registry reachable?\n${stdout ?? ''}${stderr ?? ''}`);
}

let hasPrinted = false;

/**
 * Runs one setup step. All steps share one output line, which shows a label while the step runs and
 * its duration afterwards.
 */
async function runStep(progressLabel, doneLabel, work) {
  const indent = hasPrinted ? '   ' : '';
  const progressText = process.stdout.isTTY ? `${indent}setup  ${progressLabel} …` : '';
  process.stdout.write(progressText);
  const start = Date.now();
  await work();
  const seconds = Math.max(1, Math.round((Date.now() - start) / 1000));
  process.stdout.write('\b \b'.repeat(progressText.length));
  process.stdout.write(`${indent}setup  ${doneLabel} (${seconds} s)`);
  hasPrinted = true;
}

async function setup() {
  checkNode();
  if (!packagesAreCurrent()) await runStep('installing packages', 'packages installed', install);
  // Import the build script only now, because it may depend on the packages that were just
  // installed.
  const { build, linkCommand } = await import('./build.mjs');
  if (!buildIsCurrent()) await runStep('building', 'built', build);
  const { bundleWebUi } = await import('./ui.mjs');
  if (!documentsAreCurrent()) await runStep('building', 'built', bundleWebUi);
  linkCommand();
}

try {
  await setup();
  if (hasPrinted) process.stdout.write('\n');
} catch (error) {
  process.stderr.write(`\nsetup: ${error.message}\n`);
  process.exit(1);
}
