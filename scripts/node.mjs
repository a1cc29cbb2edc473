/**
 * Runs a script on a different Node.js version. The version is either an executable given by path,
 * or a release that `micromamba` installs from conda-forge and that is cached in
 * node_modules/.cache. Child processes of the script use the same Node.js, whether they start it by
 * path or by name.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { root } from './staleness.mjs';

const VERSION = /^\d+(\.\d+){0,2}$/;
const CACHE = join(root, 'node_modules', '.cache');
/**
 * Subdirectory that contains only a link to `node`, for use in PATH. Conda's bin directory has
 * other programs, such as openssl, that must not shadow those of the system.
 */
const NODE_ONLY_DIR = 'alone';

/**
 * Removes the `--node` option from the arguments. Its value is a version (24, 24.3, 24.3.1) or the
 * path of a Node.js executable.
 */
export function extractNodeOption(args) {
  const optionIndex = args.findIndex((arg) => arg === '--node' || arg.startsWith('--node='));
  if (optionIndex === -1) return { rest: args };
  const inlineValue = args[optionIndex].includes('=')
    ? args[optionIndex].slice('--node='.length)
    : undefined;
  const versionOrPath = inlineValue ?? args[optionIndex + 1] ?? '';
  if (!VERSION.test(versionOrPath) && !versionOrPath.includes('/'))
    throw new Error(
      `--node needs a version such as 24, or a path such as /usr/bin/node, not '${versionOrPath}'`,
    );
  return { versionOrPath, rest: args.toSpliced(optionIndex, inlineValue === undefined ? 2 : 1) };
}

/**
 * Runs the script on the requested Node.js and returns its exit code. Throws if that exact Node.js
 * is unavailable; there is no fallback to another version.
 */
export function runOnNode(versionOrPath, script, args) {
  const node = VERSION.test(versionOrPath)
    ? join(ensureNodeInstalled(versionOrPath), NODE_ONLY_DIR, 'node')
    : resolve(versionOrPath);
  process.stderr.write(`node   ${readNodeVersion(node)}\n`);
  const { status } = spawnSync(node, [script, ...args], {
    stdio: 'inherit',
    env: {
      ...process.env,
      PATH: [dirname(node), process.env.PATH].join(delimiter),
      // npm uses these variables to tell its child processes which Node.js executable to run.
      NODE: node,
      npm_node_execpath: node,
    },
  });
  return status ?? 1;
}

/**
 * Returns the directory of a Node.js release (bin, lib and so on, including npm). Installs the
 * release first if it is not cached.
 */
export function ensureNodeInstalled(version) {
  const dir = join(CACHE, `node-${version}`);
  if (!existsSync(join(dir, NODE_ONLY_DIR))) install(dir, version);
  return dir;
}

function readNodeVersion(node) {
  const { stdout, error } = spawnSync(node, ['--version'], { encoding: 'utf8' });
  const [, version] = /^v(\S+)$/m.exec(stdout ?? '') ?? [];
  if (version === undefined)
    throw new Error(`${node} is not a Node.js executable${error ? `: ${error.message}` : ''}`);
  return version;
}

function install(dir, version) {
  rmSync(dir, { recursive: true, force: true });
  const channelArgs = ['--override-channels', '--channel', 'conda-forge'];
  const prefixArgs = ['--root-prefix', join(CACHE, 'conda'), '--prefix', dir];
  const args = ['create', '--yes', '--quiet', ...channelArgs, ...prefixArgs, `nodejs=${version}`];
  const { status, stderr, error } = spawnSync('micromamba', args, { encoding: 'utf8' });
  if (status === 0) {
    // This directory marks the installation as complete, so it is created last. An interrupted
    // installation is then repeated on the next run.
    mkdirSync(join(dir, NODE_ONLY_DIR));
    symlinkSync('../bin/node', join(dir, NODE_ONLY_DIR, 'node'));
    return;
  }
  rmSync(dir, { recursive: true, force: true });
  if (error !== undefined && 'code' in error && error.code === 'ENOENT')
    throw new Error(
      `cannot install Node.js ${version} from conda-forge: micromamba was not found. Install micromamba, or pass an executable with --node /path/to/node`,
    );
  throw new Error(
    `micromamba could not install nodejs=${version} from conda-forge:\n${stderr ?? error}`,
  );
}
