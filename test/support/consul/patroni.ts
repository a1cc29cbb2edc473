/** Runs Patroni on the hosts of a site, configured as in the guide to primaries. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { findBlock } from '../docs/blocks.js';
import type { Program } from '../network/hosts.js';
import { addressOf, run, type Site } from './site.js';

/** Installs Patroni, PostgreSQL and further packages from conda-forge. */
export async function installPatroni(site: Site, ...packages: string[]): Promise<void> {
  await site.install(...packages, 'postgresql=15.18', 'python=3.12', 'pip');
  await run(site.path('env/bin/pip'), [
    'install',
    '-q',
    'patroni==4.1.5',
    'py-consul==1.8.0',
    'psycopg2-binary==2.9.10',
  ]);
}

/** Starts or restarts Patroni with its default timing. `dcs` has further cluster-wide settings. */
export function startPatroni(site: Site, host: string, dcs: object = {}): Program {
  const [address, home] = [addressOf(host), site.path(`pg-${host}`)];
  const user = { username: 'postgres' };
  const config = {
    name: host,
    restapi: { listen: `${address}:8008`, connect_address: `${address}:8008` },
    bootstrap: {
      dcs: { postgresql: { use_pg_rewind: true }, ...dcs },
      initdb: ['no-sync', { locale: 'C' }],
    },
    postgresql: {
      listen: `${address}:5432`,
      connect_address: `${address}:5432`,
      data_dir: `${home}/data`,
      pgpass: `${home}/pgpass`,
      authentication: { superuser: user, replication: user },
      parameters: { unix_socket_directories: home, dynamic_shared_memory_type: 'mmap' },
      pg_hba: ['host all,replication all all trust'],
    },
  };
  const lines = Object.entries(config).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`);
  const recipe = findBlock('docs/guides/primary.md', '# patroni.yml', 'yaml');
  mkdirSync(home, { recursive: true });
  writeFileSync(`${home}/patroni.yml`, recipe + lines.join(''));
  const asNobody = `HOME=${home} unshare --ipc setpriv --reuid nobody --regid nogroup --clear-groups`;
  return site.shell(
    host,
    `chown nobody ${home}; ${asNobody} patroni ${home}/patroni.yml >>${home}.log 2>&1`,
  );
}
