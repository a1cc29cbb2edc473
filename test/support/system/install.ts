/**
 * Installs third-party packages reproducibly, and as a user would, without this repository's npm
 * settings.
 */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';

const NPMRC = new URL('../../../.npmrc', import.meta.url);
/**
 * Transitive dependencies must have been published before this date, so that a third-party release
 * cannot break a test. Advance it when the pinned versions are updated.
 */
export const RELEASE_DATE_CUTOFF = '2027-01-09T18:15:00Z';
const NPM_INSTALL_ARGS = [
  'install',
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--prefer-offline',
  `--before=${RELEASE_DATE_CUTOFF}`,
];
const NETWORK_ERROR = /\b(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ETIMEDOUT|ENETUNREACH)\b/;

/**
 * Installs npm packages, given as tarballs or as names with exact versions. Returns a reason to
 * skip the test if the registry is unreachable, and throws on any other failure.
 */
export async function install(
  cwd: string,
  packages: readonly string[],
): Promise<string | undefined> {
  try {
    await promisify(execFile)('npm', [...NPM_INSTALL_ARGS, ...packages], {
      cwd,
      env: envWithoutRepoNpmConfig(),
    });
    return undefined;
  } catch (error) {
    if (NETWORK_ERROR.test(String(error))) return 'the npm registry cannot be reached';
    throw error;
  }
}

/**
 * Installs exactly these Python packages into `target`. Returns the environment in which `python3`
 * finds them, and in `missing` why they could not be installed.
 */
export async function installPython(target: string, packages: readonly string[]) {
  const options = ['--quiet', '--no-deps', '--no-compile', '--target', target];
  const missing = await promisify(execFile)('python3', [
    '-m',
    'pip',
    'install',
    ...options,
    ...packages,
  ]).then(
    () => undefined,
    (error: Error) => `pip could not fetch ${packages[0]}: ${error.message.slice(0, 200)}`,
  );
  return { env: { ...process.env, PYTHONPATH: target, PYTHONDONTWRITEBYTECODE: '1' }, missing };
}

/**
 * Returns the environment without this repository's npm settings, which `npm test` passes on to
 * child npm processes. Machine-wide settings, such as the registry, are kept.
 */
export function envWithoutRepoNpmConfig(): NodeJS.ProcessEnv {
  const env = { ...process.env };
  for (const [, name] of readFileSync(NPMRC, 'utf8').matchAll(/^([\w-]+)=/gm))
    delete env[`npm_config_${name!.replaceAll('-', '_')}`];
  return env;
}
