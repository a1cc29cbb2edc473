/** Tests on three hosts that a Redis primary gets no writes when it returns after a failover. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import {
  describeMissingNamespaceSupport,
  Hosts,
  type Program,
} from '../../support/network/hosts.js';
import { untilResults, WRITER } from '../../support/network/primary-writer.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { hasCommand } from '../../support/system/languages.js';

const ADDRESSES = { old: '10.78.0.1', new: '10.78.0.2', app: '10.78.0.3' };
type Host = keyof typeof ADDRESSES;
const HOSTS = Object.keys(ADDRESSES) as Host[];
const ENDPOINTS = HOSTS.map((host) => `${ADDRESSES[host]}:8655`).join();
const FIXED_PORT = 7000;
const MEMBER_DNS_PORT = 8753;
const WAIT_MS = 90_000;

interface InstanceRow {
  readonly id: string;
  readonly state: string;
  readonly annotations?: { readonly primary?: string };
}

class Site {
  readonly hosts = new Hosts();
  readonly #directory = temporaryDirectory();
  readonly #programs = new Map<Host, Program[]>();

  constructor() {
    onTestFinished(() => this.hosts.close());
    for (const host of HOSTS) {
      this.hosts.add(host, `${ADDRESSES[host]}/24`);
      mkdirSync(this.#path(host, 'services'), { recursive: true });
    }
  }

  #path(...names: string[]): string {
    return join(this.#directory, ...names);
  }

  writeServices(host: Host, services: object): void {
    writeFileSync(this.#path(host, 'services', 'db.yaml'), JSON.stringify(services));
  }

  /** Starts a member, an agent and, if it has flags for one, a Redis server. */
  boot(host: Host, redisFlags?: readonly string[]): void {
    const { hosts } = this;
    const peers = HOSTS.map((name) => `${name}=${ADDRESSES[name]}:8656`).join();
    const member = ['--initial-members', peers, '--listen', ADDRESSES[host], '--insecure'];
    member.push('--http-port', '8757', '--dns', '--dns-port', `${MEMBER_DNS_PORT}`);
    const agent = ['--endpoints', ENDPOINTS, '--services', this.#path(host, 'services')];
    agent.push('--address', ADDRESSES[host], '--session-timeout', '5s');
    const run = (command: string, flags: readonly string[]) =>
      hosts.run(
        host,
        MAIN,
        command,
        '--name',
        host,
        '--data-dir',
        this.#path(host, command),
        ...flags,
      );
    const redis = ['redis-server', '--dir', this.#path(host), '--protected-mode', 'no'];
    redis.push('--save', '', '--repl-diskless-sync-delay', '0');
    hosts.ip(host, 'link', 'set', 'eth0', 'up');
    const programs = [run('serve', member), run('agent', agent)];
    if (redisFlags !== undefined) programs.push(hosts.exec(host, ...redis, ...redisFlags));
    this.#programs.set(host, programs);
  }

  /** The link goes down first, so that no peer sees a connection close. */
  async powerOff(host: Host): Promise<void> {
    this.hosts.ip(host, 'link', 'set', 'eth0', 'down');
    for (const program of this.#programs.get(host)!) program.kill('SIGKILL');
    await Promise.all(this.#programs.get(host)!.map(({ ended }) => ended));
  }

  redis(host: Host, ...args: readonly string[]): string {
    const command = ['netns', 'exec', this.hosts.getNamespaceName(host), 'redis-cli', ...args];
    return execFileSync('ip', command, { encoding: 'utf8' }).trim();
  }

  async cli(host: Host, ...args: readonly string[]): Promise<string> {
    return (await this.hosts.runToCompletion(host, MAIN, ...args, '--endpoints', ENDPOINTS)).out;
  }

  reload(host: Host): Promise<string> {
    return this.cli(host, 'agent', 'reload', '--data-dir', this.#path(host, 'agent'));
  }

  async untilInstances(...expected: readonly string[]): Promise<void> {
    const listInstances = async () => {
      const json = await this.cli('app', 'instances', 'db', '-o', 'json');
      const rows: InstanceRow[] = JSON.parse(json || '[]');
      return rows
        .map(({ id, state, annotations }) => `${id} ${state} ${annotations?.primary ?? 'replica'}`)
        .sort();
    };
    await expect.poll(listInstances, { timeout: WAIT_MS }).toEqual(expected);
  }
}

const defineRedis = (id: Host, role: string) => {
  return {
    service: 'db',
    id,
    port: 6379,
    tags: { role },
    checks: [{ url: 'tcp://localhost:6379', interval: '500ms' }],
  };
};

test('a Redis primary whose host returns with its unchanged file after a failover gets no writes', async (context) => {
  skipIfMissing(
    context,
    hasCommand('redis-server') ? describeMissingNamespaceSupport() : 'redis-server',
  );
  const site = new Site();
  site.writeServices('old', defineRedis('old', 'primary'));
  site.writeServices('new', defineRedis('new', 'replica'));
  site.writeServices('app', { service: 'db', select: 'primary', listen: FIXED_PORT });
  site.boot('old', []);
  site.boot('new', ['--replicaof', ADDRESSES.old, '6379']);
  site.boot('app');
  await site.untilInstances('new UP replica', 'old UP current');
  const dns = { agentDns: '127.0.0.1:8600', memberDns: `${ADDRESSES.app}:${MEMBER_DNS_PORT}` };
  const options = JSON.stringify({ endpoints: ENDPOINTS, fixedPort: FIXED_PORT, ...dns });
  const writer = site.hosts.run('app', WRITER, options);
  await untilResults(writer, 'key', 5);

  await site.powerOff('old');
  site.redis('new', 'replicaof', 'no', 'one');
  site.writeServices('new', defineRedis('new', 'primary'));
  await site.reload('new');
  await site.untilInstances('new UP current');
  await untilResults(writer, 'key', 5);

  const start = writer.messages.length;
  site.boot('old', []);
  await site.untilInstances('new UP current', 'old UP superseded');
  await untilResults(writer, 'key', 100);
  const acknowledged = writer.messages.slice(start).flatMap(({ key }) => key ?? []);
  const stored = new Set<unknown>(site.redis('new', 'keys', '*').split('\n'));
  recordMeasurement('writes after the old primary returned', acknowledged.length);
  expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);
  expect(await site.cli('app', 'status')).toContain('not the primary has the primary tag');

  site.redis('new', 'shutdown', 'nosave');
  await site.untilInstances('new DOWN current', 'old UP superseded');
  await untilResults(writer, 'error', 20);
  expect(await site.cli('app', 'status')).toContain('no primary is UP');
  expect(site.redis('old', 'dbsize')).toBe('0');

  // The old primary gets no writes even while its successor's host restarts.
  await site.powerOff('new');
  await site.untilInstances('old UP superseded');
  await untilResults(writer, 'error', 5);
  site.boot('new', []);
  await site.untilInstances('new UP current', 'old UP superseded');
  await untilResults(writer, 'key', 5);
  expect(site.redis('old', 'dbsize')).toBe('0');

  await site.cli('app', 'promote', 'db/old');
  await untilResults(writer, 'key', 5);
}, 300_000);
