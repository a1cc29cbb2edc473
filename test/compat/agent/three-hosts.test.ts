/**
 * Tests that Python, Go and Java programs without any code for Rollcall serve and call each other
 * through agents on three hosts, through deploys, cluster failures and restarts of the agents.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import {
  describeMissingNamespaceSupport,
  Hosts,
  type Program,
} from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { hasCommand } from '../../support/system/languages.js';

const PROGRAMS = fileURLToPath(new URL('../../support/programs/plain', import.meta.url));
/** Each host is named after the language of its server and its caller. */
const ADDRESSES = { python: '10.77.0.1', go: '10.77.0.2', java: '10.77.0.3' };
type Host = keyof typeof ADDRESSES;
const HOSTS = Object.keys(ADDRESSES) as Host[];
const ENDPOINTS = HOSTS.map((host) => `${ADDRESSES[host]}:8655`).join();
const WEB = 'http://web.rollcall.internal/';
/** Twice the timeout of the agents' sessions. */
const OUTAGE_MS = 60_000;
const WAIT_MS = 90_000;

class Site {
  readonly #hosts = new Hosts();
  readonly #directory = temporaryDirectory();
  readonly members = new Map<string, Program>();
  readonly agents = new Map<Host, Program>();

  constructor() {
    onTestFinished(() => this.#hosts.close());
    for (const host of HOSTS) {
      this.#hosts.add(host, `${ADDRESSES[host]}/24`);
      mkdirSync(this.#path(host, 'services'), { recursive: true });
    }
    for (const name of ['server', 'caller'])
      execFileSync('go', ['build', '-o', this.#path(name), `${name}.go`], { cwd: PROGRAMS });
    execFileSync('javac', ['-d', this.#directory, 'Server.java', 'Caller.java'], { cwd: PROGRAMS });
  }

  #path(...names: string[]): string {
    return join(this.#directory, ...names);
  }

  startMember(host: Host): void {
    const peers = HOSTS.map((name) => `${name}=${ADDRESSES[name]}:8656`).join();
    const flags = ['--name', host, '--initial-members', peers, '--listen', ADDRESSES[host]];
    const local = ['--data-dir', this.#path(host, 'member'), '--http-port', '8757', '--insecure'];
    this.members.set(host, this.#hosts.run(host, MAIN, 'serve', ...flags, ...local));
  }

  startAgent(host: Host): void {
    const flags = ['--name', host, '--endpoints', ENDPOINTS, '--data-dir', this.#path(host, 'a')];
    const services = ['--services', this.#path(host, 'services')];
    this.agents.set(host, this.#hosts.run(host, MAIN, 'agent', ...flags, ...services));
  }

  startServer(host: Host, port: number): Program {
    const command = {
      python: ['python3', join(PROGRAMS, 'server.py')],
      go: [this.#path('server')],
      java: ['java', '-cp', this.#directory, 'Server'],
    }[host];
    return this.#hosts.exec(host, ...command, `${port}`);
  }

  writeServices(host: Host, ports: readonly number[]): void {
    const checks = [{ url: '/health', interval: '1s' }];
    const services = ports.map((port) => ({ service: 'web', port, checks }));
    writeFileSync(this.#path(host, 'services', 'web.yaml'), JSON.stringify(services));
  }

  async reload(host: Host, ports: readonly number[]): Promise<void> {
    this.writeServices(host, ports);
    await this.cli(host, 'agent', 'reload', '--data-dir', this.#path(host, 'a'));
  }

  startCaller(host: Host): Program {
    const variable = ['env', '-i', `PATH=${process.env.PATH}`, 'http_proxy=http://127.0.0.1:8658'];
    const properties = ['-Dhttp.proxyHost=127.0.0.1', '-Dhttp.proxyPort=8658'];
    const command = {
      python: [...variable, 'python3', join(PROGRAMS, 'caller.py')],
      go: [...variable, this.#path('caller')],
      java: ['java', ...properties, '-cp', this.#directory, 'Caller'],
    }[host];
    return this.#hosts.exec(host, ...command, WEB);
  }

  async cli(host: Host, ...args: readonly string[]): Promise<string> {
    const result = await this.#hosts.runToCompletion(host, MAIN, ...args, '--endpoints', ENDPOINTS);
    if (result.code !== 0) throw new Error(`rollcall ${args.join(' ')} failed: ${result.err}`);
    return result.out;
  }

  async list<Row>(...args: readonly string[]): Promise<Row[]> {
    return JSON.parse(await this.cli('go', ...args, '-o', 'json'));
  }

  async untilUp(count: number): Promise<void> {
    const isUp = async () => {
      const instances = await this.list<{ state: string }>('instances', 'web').catch(() => []);
      return instances.length === count && instances.every(({ state }) => state === 'UP');
    };
    await until(isUp, `${count} instances are UP`, WAIT_MS);
  }
}

/** Waits until each caller has had a new response from each of the servers. */
async function untilCalled(callers: readonly Program[], servers: readonly string[]) {
  const starts = callers.map(({ messages }) => messages.length);
  const hasCalledAll = ({ messages }: Program, i: number) =>
    servers.every((server) => messages.slice(starts[i]).some(({ from }) => from === server));
  await until(() => callers.every(hasCalledAll), `all callers reach ${servers}`, WAIT_MS);
}

async function stop(program: Program, signal: NodeJS.Signals): Promise<void> {
  program.kill(signal);
  await program.ended;
}

test('no request fails in a deploy or a cluster outage, and restarting agents removes no instance', async (context) => {
  const missing = ['python3', 'go', 'javac'].find((command) => !hasCommand(command));
  skipIfMissing(context, missing ?? describeMissingNamespaceSupport());
  const site = new Site();
  const oldServers = HOSTS.map((host) => {
    site.startMember(host);
    site.writeServices(host, [8000]);
    site.startAgent(host);
    return site.startServer(host, 8000);
  });
  await site.untilUp(3);
  const callers = HOSTS.map((host) => site.startCaller(host));
  await untilCalled(callers, ['python:8000', 'go:8000', 'java:8000']);

  for (const [i, host] of HOSTS.entries()) {
    site.startServer(host, 8001);
    await site.reload(host, [8000, 8001]);
    await untilCalled(callers, [`${host}:8001`]);
    await site.reload(host, [8001]);
    await site.untilUp(3);
    await stop(oldServers[i]!, 'SIGTERM');
  }
  const servers = HOSTS.map((host) => `${host}:8001`);

  const members = await site.list<{ name: string; role: string }>('members');
  await stop(site.members.get(members.find(({ role }) => role === 'leader')!.name)!, 'SIGKILL');
  await site.untilUp(3);
  await untilCalled(callers, servers);

  await Promise.all([...site.members.values()].map((member) => stop(member, 'SIGKILL')));
  await sleep(OUTAGE_MS);
  await untilCalled(callers, servers);
  const readInstances = () => site.list<{ incarnation: number }>('instances', 'web');
  for (const host of HOSTS) site.startMember(host);
  const areAgentsUp = async () => {
    const hosts = await site.list<{ agents: { up: boolean }[] }>('hosts').catch(() => []);
    return hosts.filter(({ agents }) => agents.some(({ up }) => up)).length === 3;
  };
  await until(areAgentsUp, 'all agents are up', WAIT_MS);
  // The sessions from before the outage expire within one timeout.
  await sleep(OUTAGE_MS / 2 + 2_000);
  await site.untilUp(3);
  await untilCalled(callers, servers);

  await Promise.all(callers.map((caller) => stop(caller, 'SIGKILL')));
  const results = callers.flatMap(({ messages }) => messages);
  recordMeasurement('requests through agents', results.length);
  expect(results.filter(({ error }) => error !== undefined)).toEqual([]);

  // An instance that left, or whose check changed, would have another incarnation or revision.
  const instances = await readInstances();
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await Promise.all([...site.agents.values()].map((agent) => stop(agent, signal)));
    for (const host of HOSTS) site.startAgent(host);
    await sleep(OUTAGE_MS / 2 + 2_000);
    expect(await readInstances()).toEqual(instances);
  }
}, 480_000);
