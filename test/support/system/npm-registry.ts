/** Runs Verdaccio on loopback as a company's private npm registry. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import { freePorts } from '../network/ports.js';
import { TEST_TIMEOUT_MS } from '../runner/timeouts.js';
import { RELEASE_DATE_CUTOFF } from './install.js';
import { createPnpmEnv } from './package-managers.js';

export const VERDACCIO = 'verdaccio@6.8.0';

export interface NpmRegistry {
  readonly url: string;
  /** An environment in which npm and pnpm use only this registry, with their own settings and caches. */
  readonly env: NodeJS.ProcessEnv;
  /** Makes a published package older than the date that pins the versions of all others. */
  backdate(name: string): void;
  /** Returns whether a client has requested a tarball of the package. */
  wasDownloaded(name: string): boolean;
  close(): Promise<void>;
}

/**
 * Starts the Verdaccio that is installed in `dir`. Packages that match `localNames` exist only there,
 * and all others are read from this machine's registry.
 */
export async function startNpmRegistry(
  dir: string,
  localNames: readonly string[],
): Promise<NpmRegistry> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const url = `http://${address}`;
  const log = join(dir, 'requests.log');
  const upstream = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim();
  const config = {
    listen: address,
    storage: join(dir, 'storage'),
    max_body_size: '100mb',
    uplinks: { upstream: { url: upstream, timeout: '5m', maxage: '1h' } },
    packages: {
      ...Object.fromEntries(localNames.map((name) => [name, { access: '$all', publish: '$all' }])),
      '**': { access: '$all', proxy: 'upstream' },
    },
    log: { type: 'file', path: log, format: 'json', level: 'http' },
  };
  writeFileSync(join(dir, 'config.yaml'), JSON.stringify(config));
  // npm publishes only with a token, even if the registry needs none.
  writeFileSync(join(dir, 'npmrc'), `//${address}/:_authToken=anonymous\n`);
  const args = ['node_modules/.bin/verdaccio', '--config', join(dir, 'config.yaml')];
  const child = spawn(process.execPath, args, { cwd: dir, stdio: ['ignore', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  const close = async () => {
    child.kill('SIGKILL');
    await exited;
  };
  try {
    await vi.waitFor(() => fetch(`${url}/-/ping`), { timeout: TEST_TIMEOUT_MS, interval: 200 });
  } catch (error) {
    await close();
    throw error;
  }
  return {
    url,
    env: createEnv(dir, url),
    backdate(name) {
      const file = join(config.storage, name, 'package.json');
      const metadata = JSON.parse(readFileSync(file, 'utf8'));
      for (const key of Object.keys(metadata.time)) metadata.time[key] = '2020-01-01T00:00:00.000Z';
      writeFileSync(file, JSON.stringify(metadata));
    },
    wasDownloaded: (name) => readFileSync(log, 'utf8').includes(`"/${name}/-/`),
    close,
  };
}

function createEnv(dir: string, url: string): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(p?npm|rollcall)_/i.test(name),
  );
  return {
    ...Object.fromEntries(inherited),
    // `npm test` adds this repository's commands, which a user does not have.
    PATH: process.env
      .PATH!.split(':')
      .filter((path) => !path.includes('node_modules'))
      .join(':'),
    NO_COLOR: '1',
    XDG_CONFIG_HOME: dir,
    npm_config_registry: url,
    npm_config_userconfig: join(dir, 'npmrc'),
    npm_config_cache: join(dir, 'cache'),
    npm_config_prefix: dir,
    npm_config_before: RELEASE_DATE_CUTOFF,
    npm_config_noproxy: '127.0.0.1',
    npm_config_prefer_offline: 'true',
    npm_config_ignore_scripts: 'true',
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
    pnpm_config_registry: url,
    pnpm_config_npmrc_auth_file: join(dir, 'npmrc'),
    ...createPnpmEnv(dir),
  };
}
