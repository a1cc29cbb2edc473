/**
 * Tests that PgBouncer moves its pooled connections to a new primary. It does so when a host name
 * resolves to another address, and `dns_zone_check_period` makes it resolve the name without
 * waiting for a new connection.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { addressOf, findMissingTool, run, Site, WAIT_MS } from '../../support/consul/site.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const PGBOUNCER = '/usr/sbin/pgbouncer';
const AS_NOBODY = 'unshare --ipc setpriv --reuid nobody --regid nogroup --clear-groups';
const POLL = { timeout: WAIT_MS, interval: 500 };
const TIMEOUT_MS = 900_000;

const BOUNCERS = [
  { port: 6432, host: 'primary.db.service.consul', period: 1 },
  { port: 6433, host: 'primary.db.rollcall.internal', period: 1 },
  // The control shows that nothing else moves the connections.
  { port: 6434, host: 'primary.db.service.consul', period: 0 },
];

function startPostgres(site: Site, host: string): void {
  const home = site.homePath(host);
  writeFileSync(`${home}/hba.conf`, 'host all all all trust\n');
  const settings = `-c hba_file=${home}/hba.conf -c dynamic_shared_memory_type=mmap`;
  site.shell(
    host,
    `chown nobody ${home}; ${AS_NOBODY} initdb -N -U postgres --locale C ${home}/data &&
     ${AS_NOBODY} postgres -D ${home}/data -h '*' -k ${home} ${settings}`,
  );
}

function startPgBouncer(site: Site, { port, host, period }: (typeof BOUNCERS)[number]): void {
  const [file, resolvConf] = [site.path(`${port}.ini`), site.path(`${port}.conf`)];
  writeFileSync(resolvConf, `nameserver ${addressOf('m1')}\n`);
  writeFileSync(
    file,
    `[databases]
postgres = host=${host} user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
resolv_conf = ${resolvConf}
dns_max_ttl = 1
dns_zone_check_period = ${period}
`,
  );
  site.shell('h3', `${AS_NOBODY} ${PGBOUNCER} ${file}`);
}

/** Returns the address of the server that a query reaches through each PgBouncer. */
async function listReachedServers(site: Site): Promise<string[]> {
  const psql = ['netns', 'exec', site.hosts.getNamespaceName('h3'), site.path('env/bin/psql')];
  const query = ['-h', '127.0.0.1', '-U', 'postgres', '-Atc', 'select inet_server_addr()'];
  const results = BOUNCERS.map(({ port }) => run('ip', [...psql, '-p', `${port}`, ...query]));
  return (await Promise.all(results)).map(({ stdout }) => stdout.trim());
}

test(
  'PgBouncer with dns_zone_check_period follows a new primary in both zones',
  async (context) => {
    skipIfMissing(context, existsSync(PGBOUNCER) ? findMissingTool() : 'pgbouncer');
    const site = new Site();
    await site.install('postgresql=15.18');
    const members = ['--initial-members', `m1=${addressOf('m1')}:8656`];
    site.start('m1', [...members, '--consul', '--dns-port', '53']);
    await expect.poll(() => site.cli('members'), POLL).toContain('leader');
    for (const host of ['h1', 'h2']) {
      startPostgres(site, host);
      const instance = ['--id', host, '--address', addressOf(host), '--port', '5432'];
      await site.cli('register', 'db', ...instance, '--tag', 'role=primary', '--static');
    }
    await site.cli('promote', 'db/h1');
    for (const bouncer of BOUNCERS) startPgBouncer(site, bouncer);
    const [first, second] = [addressOf('h1'), addressOf('h2')];
    await expect.poll(() => listReachedServers(site), POLL).toEqual([first, first, first]);
    await site.cli('promote', 'db/h2');
    await expect.poll(() => listReachedServers(site), POLL).toEqual([second, second, first]);
  },
  TIMEOUT_MS,
);
