/**
 * Tests that a host is drained and rebooted under load without a failed call. Each of three hosts
 * has a member, an agent, and three services: one of the agent, one that registers with the SDK, and
 * one that registers with a member's Consul API.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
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

const PROGRAM = fileURLToPath(new URL('../../support/programs/host-reboot.mjs', import.meta.url));
const ADDRESSES: Readonly<Record<string, string>> = {
  h1: '10.78.0.1',
  h2: '10.78.0.2',
  h3: '10.78.0.3',
};
const HOSTS = Object.keys(ADDRESSES);
const ENDPOINTS = HOSTS.map((host) => `${ADDRESSES[host]}:8655`).join();
const SERVICES = ['plain', 'sdk', 'managed'];
const WAIT_MS = 90_000;

interface HostJson {
  readonly host: string;
  readonly state: string;
  readonly agents: readonly { readonly up: boolean }[];
  readonly instances: readonly { readonly service: string }[];
}

class Site {
  readonly #hosts = new Hosts();
  readonly #directory = temporaryDirectory();
  readonly #programs = new Map<string, Program[]>(HOSTS.map((host) => [host, []]));
  /** The host on which the operator runs commands. */
  operatorHost = HOSTS[0]!;

  constructor() {
    onTestFinished(() => this.#hosts.close());
    const service = { service: 'plain', port: 8000, checks: [{ url: '/', interval: '1s' }] };
    mkdirSync(join(this.#directory, 'services'), { mode: 0o700 });
    writeFileSync(join(this.#directory, 'services', 'plain.yaml'), JSON.stringify(service));
    for (const host of HOSTS) this.#hosts.add(host, `${ADDRESSES[host]}/24`);
  }

  #start(host: string, ...args: readonly string[]): Program {
    const program = this.#hosts.run(host, ...args);
    this.#programs.get(host)!.push(program);
    return program;
  }

  startRole(host: string, role: string): Program {
    return this.#start(host, PROGRAM, role, host, ENDPOINTS);
  }

  /** Starts everything but the agent. */
  boot(host: string): void {
    this.#hosts.ip(host, 'link', 'set', 'eth0', 'up');
    const peers = HOSTS.map((name) => `${name}=${ADDRESSES[name]}:8656`).join();
    const flags = ['--name', host, '--initial-members', peers, '--listen', ADDRESSES[host]!];
    const ports = ['--http-port', '8757', '--consul', '--consul-port', '8501', '--insecure'];
    const dataDir = join(this.#directory, `${host}-member`);
    this.#start(host, MAIN, 'serve', ...flags, ...ports, '--data-dir', dataDir);
    for (const service of SERVICES) this.startRole(host, service);
  }

  startAgent(host: string): void {
    const flags = ['--name', host, '--endpoints', ENDPOINTS, '--session-timeout', '10s'];
    const dataDir = ['--data-dir', join(this.#directory, `${host}-agent`)];
    const services = ['--services', join(this.#directory, 'services')];
    this.#start(host, MAIN, 'agent', ...flags, ...dataDir, ...services);
  }

  /** Disconnects the host first, so that no peer sees a connection close. */
  async powerOff(host: string): Promise<void> {
    this.#hosts.ip(host, 'link', 'set', 'eth0', 'down');
    const programs = this.#programs.get(host)!.splice(0);
    for (const program of programs) program.kill('SIGKILL');
    await Promise.all(programs.map(({ ended }) => ended));
  }

  async cli(...args: readonly string[]): Promise<string> {
    const endpoints = ['--endpoints', `${ADDRESSES[this.operatorHost]}:8655`];
    const result = await this.#hosts.runToCompletion(
      this.operatorHost,
      MAIN,
      ...args,
      ...endpoints,
    );
    if (result.code !== 0) throw new Error(`rollcall ${args.join(' ')} failed: ${result.err}`);
    return result.out;
  }

  /** Waits until `rollcall hosts` describes the three hosts as expected. */
  async untilListed(describeExpected: (host: string) => string): Promise<void> {
    const describe = ({ host, state, agents, instances }: HostJson) => {
      const agent = agents.some(({ up }) => up) ? 'up' : 'down';
      return `${host} ${state} ${agent} ${instances.map(({ service }) => service)}`;
    };
    const read = async () => JSON.parse(await this.cli('hosts', '-o', 'json')).map(describe);
    const expected = HOSTS.map((host) => `${host} ${describeExpected(host)}`);
    await expect.poll(read, { timeout: WAIT_MS, interval: 500 }).toEqual(expected);
  }
}

/** Waits until each caller has had a new response from each service on each of the hosts. */
async function untilCalled(callers: readonly Program[], hosts: readonly string[]): Promise<void> {
  const starts = callers.map(({ messages }) => messages.length);
  const hasCalledAll = ({ messages }: Program, i: number) => {
    const called = new Set(
      messages.slice(starts[i]).map(({ service, from }) => `${service} ${from}`),
    );
    return hosts.every((host) => SERVICES.every((service) => called.has(`${service} ${host}`)));
  };
  await until(() => callers.every(hasCalledAll), `all callers reach ${hosts}`, WAIT_MS);
}

test("no call fails while the leader's host is drained and rebooted, and none reaches it until it is undrained", async (context) => {
  skipIfMissing(context, describeMissingNamespaceSupport());
  const site = new Site();
  const UP = 'UP up managed,plain,sdk';
  for (const host of HOSTS) {
    site.boot(host);
    site.startAgent(host);
  }
  await site.untilListed(() => UP);
  const members: { name: string; role: string }[] = JSON.parse(
    await site.cli('members', '-o', 'json'),
  );
  const target = members.find(({ role }) => role === 'leader')!.name;
  const others = HOSTS.filter((host) => host !== target);
  const untilTargetIs = (text: string) => site.untilListed((host) => (host === target ? text : UP));
  site.operatorHost = others[0]!;
  const callers = others.map((host) => site.startRole(host, 'caller'));
  await untilCalled(callers, HOSTS);

  const output = await site.cli('drain', '--host', target, '--reason', 'reboot');
  for (const service of SERVICES) expect(output).toContain(`${service}: 2 of 3 remain UP`);
  const starts = callers.map(({ messages }) => messages.length);
  await site.powerOff(target);
  await untilTargetIs('DRAINING down managed');
  // The servers register before the agent is back.
  site.boot(target);
  await untilTargetIs('DRAINING down managed,sdk');
  await untilCalled(callers, others);
  site.startAgent(target);
  await untilTargetIs('DRAINING up managed,plain,sdk');
  await untilCalled(callers, others);
  const whileDrained = callers.flatMap(({ messages }, i) => messages.slice(starts[i]));
  expect(whileDrained.filter(({ from }) => from === target)).toEqual([]);

  await site.cli('undrain', '--host', target);
  await untilCalled(callers, HOSTS);
  const results = callers.flatMap(({ messages }) => messages);
  recordMeasurement('calls during a drain and reboot of a host', results.length);
  expect(results.filter(({ error }) => error !== undefined)).toEqual([]);
}, 300_000);
