/** Tests that Patroni and `consul lock` never have two leaders, and that RabbitMQ forms one cluster. */
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { installPatroni, startPatroni } from '../../support/consul/patroni.js';
import {
  addressOf,
  findMissingTool,
  HOSTS,
  MEMBERS,
  run,
  Site,
  WAIT_MS,
} from '../../support/consul/site.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const MONITOR = resolve('test/support/programs/consul/primaries.py');
const POLL = { timeout: WAIT_MS, interval: 250 };

function startContenders(site: Site) {
  writeFileSync(site.path('holders'), '');
  for (const host of HOSTS) {
    startPatroni(site, host);
    // The kernel's file lock detects any overlap.
    const command = `exec 9>held; flock -n 9 || echo overlap >>holders; echo ${host} >>holders; exec sleep 3600`;
    site.shell(host, `while sleep 1; do consul lock job '${command}'; done`);
  }
  const { messages } = site.shell(
    'h1',
    `python ${MONITOR} ${HOSTS.map((host) => `${host}=${addressOf(host)}`).join(' ')}`,
  );
  const listPrimaries = (roles = messages.at(-1) ?? {}) =>
    HOSTS.filter((host) => roles[host] === 'primary');
  const listHolders = () => readFileSync(site.path('holders'), 'utf8').split('\n').slice(0, -1);
  return {
    listHolders,
    listLeaders: () => [...listPrimaries(), ...listHolders().slice(-1)],
    async untilSettled() {
      await expect
        .poll(() => Object.values(messages.at(-1) ?? {}).sort(), POLL)
        .toEqual(['primary', 'replica', 'replica']);
      await expect
        .poll(
          () =>
            run('flock', ['-n', site.path('held'), 'true']).then(
              () => 'free',
              () => 'held',
            ),
          POLL,
        )
        .toBe('held');
      expect(messages.filter((roles) => listPrimaries(roles).length > 1)).toEqual([]);
      expect(listHolders()).not.toContain('overlap');
    },
  };
}

async function measure(name: string, wait: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await wait();
  recordMeasurement(
    `seconds to new leaders after ${name}`,
    Math.round((performance.now() - startMs) / 1_000),
  );
}

test('Patroni and `consul lock` have one leader each through kills, a partition and a restore', async (context) => {
  skipIfMissing(context, findMissingTool());
  const site = new Site();
  await installPatroni(site, 'consul=1.7.3');
  await site.startAll();
  const { listLeaders, listHolders, untilSettled } = startContenders(site);
  const failOver = async (
    name: string,
    fault: (host: string) => unknown,
    repair: (host: string) => void,
  ) => {
    const old = new Set(listLeaders());
    for (const host of old) await fault(host);
    await measure(name, () =>
      expect.poll(() => listLeaders().filter((host) => !old.has(host)), POLL).toHaveLength(2),
    );
    for (const host of old) repair(host);
    await untilSettled();
  };
  await untilSettled();

  const leaders = listLeaders();
  for (const member of MEMBERS) {
    await site.kill(member);
    site.start(member);
    await expect.poll(() => site.cli('members'), POLL).toMatch(/follows m.*follows m/s);
  }
  expect(listLeaders()).toEqual(leaders);

  await failOver(
    'killed agents',
    (host) => site.kill(host),
    (host) => site.start(host),
  );
  // The backup names leaders that the partition then replaces.
  await site.cli('backup', 'save', site.path('backup'));
  const onLinks = (action: 'drop' | 'stopDropping') => (host: string) => {
    for (const member of MEMBERS) site.hosts[action](host, addressOf(member));
  };
  await failOver('a partition', onLinks('drop'), onLinks('stopDropping'));

  const holderCount = listHolders().length;
  await site.restore(site.path('backup'));
  await measure('a restore', async () => {
    await expect.poll(() => listHolders().length, POLL).toBeGreaterThan(holderCount);
    await untilSettled();
  });
}, 1_200_000);

test('two RabbitMQ nodes that start together form one cluster', async (context) => {
  skipIfMissing(context, findMissingTool());
  const site = new Site();
  await site.install('rabbitmq-server=4.2.5');
  await site.startAll();
  const nodes = HOSTS.slice(0, 2);
  const toEnvironment = (host: string) => {
    const home = site.path(`rabbit-${host}`);
    const files = `RABBITMQ_CONFIG_FILE=${home}.conf RABBITMQ_ENABLED_PLUGINS_FILE=${home}.plugins RABBITMQ_MNESIA_BASE=${home} RABBITMQ_LOG_BASE=${home}`;
    return `HOME=${site.path()} RABBITMQ_USE_LONGNAME=true RABBITMQ_NODENAME=rabbit@${addressOf(host)} ${files}`;
  };
  writeFileSync(site.path('.erlang.cookie'), 'test', { mode: 0o400 });
  for (const host of nodes) {
    const settings = [
      'peer_discovery_backend = consul',
      'consul.host = 127.0.0.1',
      `consul.svc_addr = ${addressOf(host)}`,
    ];
    writeFileSync(
      site.path(`rabbit-${host}.conf`),
      settings.map((line) => `cluster_formation.${line}\n`).join(''),
    );
    writeFileSync(site.path(`rabbit-${host}.plugins`), '[rabbitmq_peer_discovery_consul].');
    site.shell(host, `${toEnvironment(host)} rabbitmq-server >rabbit-${host}.log 2>&1`);
  }
  for (const host of nodes)
    await expect
      .poll(() => readFileSync(site.path(`rabbit-${host}.log`), 'utf8'), POLL)
      .toContain('completed with');
  const { messages } = site.shell(
    'h1',
    `${toEnvironment('h1')} rabbitmqctl cluster_status --formatter json`,
  );
  await expect.poll(() => messages[0]?.running_nodes, POLL).toHaveLength(2);
}, 600_000);
