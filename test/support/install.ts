/** Packages installed as by somebody who has nothing of this repository, and the same ones today and in a year. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';

const SETTINGS = new URL('../../.npmrc', import.meta.url);
/** What the packages need in their turn is no newer: a release of somebody else's fails no test. It is raised with the pins. */
const NEWEST = '2026-12-24';
const ASKED = [
  'install',
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--prefer-offline',
  `--before=${NEWEST}`,
];
const OFFLINE = /\b(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ETIMEDOUT|ENETUNREACH)\b/;

/** `packages`: archives, and names with exact versions. Answers why not when the registry is out of reach; anything else fails. */
export async function install(
  cwd: string,
  packages: readonly string[],
): Promise<string | undefined> {
  try {
    await promisify(execFile)('npm', [...ASKED, ...packages], { cwd, env: withoutOurSettings() });
    return undefined;
  } catch (error) {
    if (OFFLINE.test(String(error))) return 'the npm registry cannot be reached';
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

/** `npm test` hands the settings of this folder on to every npm below it. Those of the machine, as its registry, stay. */
function withoutOurSettings(): NodeJS.ProcessEnv {
  const env = { ...process.env };
  for (const [, name] of readFileSync(SETTINGS, 'utf8').matchAll(/^([\w-]+)=/gm))
    delete env[`npm_config_${name!.replaceAll('-', '_')}`];
  return env;
}
