/** Installs the package managers for which the documents give commands. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { install } from './install.js';

export interface PackageManager {
  readonly name: string;
  readonly command: 'npm' | 'pnpm';
  readonly version: string;
  /** The command that adds a dependency. */
  readonly add: string;
  /** The command that installs exactly the packages of the lock file. */
  readonly frozenInstall: string;
}

const NPM = { command: 'npm', add: 'npm install', frozenInstall: 'npm ci' } as const;
export const NPM_11: PackageManager = { ...NPM, name: 'npm 11', version: '11.21.3' };
export const NPM_12: PackageManager = { ...NPM, name: 'npm 12', version: '12.2.3' };
export const PNPM: PackageManager = {
  name: 'pnpm 12',
  command: 'pnpm',
  version: '12.32.0',
  add: 'pnpm add',
  frozenInstall: 'pnpm install --frozen-lockfile',
};
export const PACKAGE_MANAGERS = [NPM_11, NPM_12, PNPM];

const getAlias = ({ name }: PackageManager) => name.replace(' ', '-');

/** Returns the directory with the manager's commands, after `installPackageManagers(dir)`. */
export function getBinDir(dir: string, manager: PackageManager): string {
  return join(dir, 'managers', getAlias(manager));
}

/** Installs all managers under `dir`. Returns a reason to skip if the registry is unreachable. */
export async function installPackageManagers(dir: string): Promise<string | undefined> {
  const home = join(dir, 'managers');
  mkdirSync(home);
  writeFileSync(join(home, 'package.json'), '{}');
  const packages = PACKAGE_MANAGERS.map(
    (manager) => `${getAlias(manager)}@npm:${manager.command}@${manager.version}`,
  );
  for (const manager of PACKAGE_MANAGERS) {
    const binDir = getBinDir(dir, manager);
    const link = (name: string, owner: PackageManager, path: string) =>
      symlinkSync(join(home, 'node_modules', getAlias(owner), path), join(binDir, name));
    mkdirSync(binDir);
    // pnpm builds a git dependency with npm.
    const npm = manager === PNPM ? NPM_12 : manager;
    for (const name of ['npm', 'npx']) link(name, npm, `bin/${name}-cli.js`);
    if (manager === PNPM) link('pnpm', PNPM, 'pnpm');
  }
  return install(home, packages);
}

/** Returns the variables that keep pnpm's files under `dir`. */
export function createPnpmEnv(dir: string): NodeJS.ProcessEnv {
  return {
    pnpm_config_store_dir: join(dir, 'pnpm-store'),
    pnpm_config_cache_dir: join(dir, 'pnpm-cache'),
    pnpm_config_state_dir: join(dir, 'pnpm-state'),
    pnpm_config_update_notifier: 'false',
  };
}
