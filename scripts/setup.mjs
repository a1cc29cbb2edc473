/**
 * Setup step that `npm start` and `npm test` run first. It installs, builds and links, and skips
 * whatever is up to date. A fresh clone therefore needs only Node.js and npm, and later runs take
 * milliseconds.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { npm } from './npm.mjs';
import { buildIsCurrent, packagesAreCurrent, root } from './staleness.mjs';

/**
 * Throws unless the running Node.js satisfies `engines.node` in package.json. Supports the forms
 * `^major.minor…` (one release line) and `>=major…` (that line and all later ones).
 */
function checkNode() {
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const [major, minor] = process.versions.node.split('.').map(Number);
  const isSupported = engines.node.split(' || ').some((part) => {
    const [, form, least, leastMinor] = /^(\^|>=)(\d+)\.(\d+)/.exec(part);
    return major === Number(least) ? minor >= Number(leastMinor) : form === '>=' && major > least;
  });
  if (isSupported) return;
  throw new Error(`Rollcall requires Node.js ${engines.node}, but this is ${process.versions.node}`);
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

let said = false;

/**
 * Runs one setup step. All steps share one output line, which shows a label while the step runs and
 * its duration afterwards.
 */
async function step(doing, done, work) {
  const lead = said ? '   ' : '';
  const ahead = process.stdout.isTTY ? `${lead}setup  ${doing} …` : '';
  process.stdout.write(ahead);
  const start = Date.now();
  await work();
  const seconds = Math.max(1, Math.round((Date.now() - start) / 1000));
  process.stdout.write('\b \b'.repeat(ahead.length));
  process.stdout.write(`${lead}setup  ${done} (${seconds} s)`);
  said = true;
}

async function setup() {
  checkNode();
  if (!packagesAreCurrent()) await step('installing packages', 'packages installed', install);
  // Import the build script only now, because it may depend on the packages that were just
  // installed.
  const { build, linkCommand } = await import('./build.mjs');
  if (!buildIsCurrent()) await step('building', 'built', build);
  linkCommand();
}

try {
  await setup();
  if (said) process.stdout.write('\n');
} catch (error) {
  process.stderr.write(`\nsetup: ${error.message}\n`);
  process.exit(1);
}
