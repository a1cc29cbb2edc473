/**
 * Restarts three servers, one at a time, for each caller and each way to register. They have no
 * check, and open their port 10 s before they respond. Each caller has a service of its own, so that
 * no slower reader lengthens its drain wait. A reader of the whole catalog would do that too, so it
 * has a cluster of its own.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { describeMissingEngine, RealEngine } from '../../support/containers/real-engine.js';
import { printProgress, until } from '../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { COMPILE_TIMEOUT_MS, type Program } from '../../support/system/languages.js';
import { CALLERS, type Caller, DUBBO_SERVICES } from './callers.js';
import { drainAround, isCalled, SERVER_HOSTS, type ServerSlot, WAIT, WAYS } from './deployments.js';
import {
  ADDRESSES,
  Network,
  PROGRAMS,
  type Region,
  START_TIMEOUT_MS,
  type Target,
} from './network.js';

const SERVERS = [1, 2, 3];
const BOOT_MS = 10_000;
const LONG_REQUEST_MS = 8_000;
/** Callers have forgotten earlier servers once none of their calls has failed for this long. */
const QUIET_MS = 5_000;
const CREATE_TOKEN = 'access token create containers --role service';
const REGIONS: Readonly<Record<string, Region>> = {
  'spring-consul': 'west',
  'spring-eureka': 'north',
};

/** Dubbo's consumers can call only its providers, which register themselves. */
const isDubbo = ({ service }: Caller) => DUBBO_SERVICES.some((name) => name === service);
const OTHER_CALLERS = CALLERS.filter((caller) => !isDubbo(caller));
const DUBBO_CALLERS = CALLERS.filter((caller) => isDubbo(caller) && !caller.limits?.Drain);

function getTarget(name: string): Target {
  const caller = CALLERS.find((it) => it.name === name)!;
  return { service: isDubbo(caller) ? caller.service : name, region: REGIONS[name] ?? 'east' };
}

const listFailures = (network: Network, { name }: Caller, sinceMs: number) =>
  network.calls.get(name)!.filter(({ server, atMs }) => server === 'failed' && atMs >= sinceMs);

const untilQuiet = (network: Network, caller: Caller) =>
  until(
    () => listFailures(network, caller, performance.now() - QUIET_MS).length === 0,
    `the calls of ${caller.name} succeed`,
    START_TIMEOUT_MS,
  );

function expectNoFailure(network: Network, caller: Caller, sinceMs: number, way: string): void {
  const lines = listFailures(network, caller, sinceMs).map(({ line }) => line);
  const seconds = Math.round((performance.now() - sinceMs) / 1000);
  printProgress(`${way}, ${caller.name}: ${lines.length} failed in ${seconds} s ${lines[0] ?? ''}`);
  expect.soft(lines.slice(0, 3), `${way}, ${caller.name}`).toEqual([]);
}

/** Starts the member of a region, and the container engine and the agent of its servers' host. */
async function startRegion(network: Network, region: Region) {
  const host = SERVER_HOSTS[region];
  const engine = new RealEngine('podman', network.hosts.getNamespaceName(host));
  await Promise.all([network.startMember(region), engine.setUp()]);
  mkdirSync(join(network.directory, `${host}.d`));
  const token = network.write(`${host}.token`, await network.run(CREATE_TOKEN, region));
  const flags = `--name ${host} --data-dir ${host} --services ${host}.d --address ${ADDRESSES[host]}
    --containers ${engine.socketPath} --containers-token-file ${token} --insecure`;
  const runAgent = (args: string) =>
    network.exec(host, [process.execPath, MAIN, 'agent', ...args.split(/\s+/)], region);
  await runAgent(flags).until(/^ready/);
  const reload = async () => {
    const program = runAgent(`reload --data-dir ${host}`);
    expect(await program.ended, program.stderr).toBe(0);
  };
  return { engine, reload };
}

class DubboProviders {
  readonly #network: Network;
  readonly #jvm: Program;

  constructor(network: Network) {
    this.#network = network;
    this.#jvm = network.startJvm('servers', { role: 'servers' });
  }

  async start(): Promise<void> {
    for (const service of DUBBO_SERVICES)
      for (const server of SERVERS) {
        const address = this.#getAddress(service, server);
        this.#network.hosts.addAddress('servers', `${address}/16`);
        await this.#start(service, address);
      }
  }

  async restart(service: (typeof DUBBO_SERVICES)[number]): Promise<void> {
    for (const server of SERVERS) {
      const address = this.#getAddress(service, server);
      await drainAround(
        this.#network,
        { service, region: 'east' },
        `${address}:20880`,
        async () => {
          await this.#send(`stop ${address}`);
          await sleep(BOOT_MS);
          await this.#start(service, address);
        },
      );
    }
  }

  #getAddress(service: (typeof DUBBO_SERVICES)[number], server: number): string {
    return `10.2.${server}.${DUBBO_SERVICES.indexOf(service) + 1}`;
  }

  #start(service: string, address: string): Promise<void> {
    return this.#send(`start ${address} ${service} ${address}:20880 ${ADDRESSES.east} 1`);
  }

  #send(line: string): Promise<void> {
    this.#jvm.writeLine(line);
    return this.#network.untilDone(this.#jvm, line);
  }
}

async function checkDubbo(network: Network, providers: DubboProviders): Promise<void> {
  await Promise.all(DUBBO_CALLERS.map((caller) => untilQuiet(network, caller)));
  const sinceMs = performance.now();
  await Promise.all(DUBBO_SERVICES.map((service) => providers.restart(service)));
  for (const caller of DUBBO_CALLERS) {
    const calls = network.calls.get(caller.name)!;
    const start = calls.length;
    const hasCalledAll = () =>
      SERVERS.every((n) => calls.slice(start).some((it) => it.server === n));
    await until(hasCalledAll, `${caller.name} calls each server`, START_TIMEOUT_MS);
    expectNoFailure(network, caller, sinceMs, 'Dubbo');
  }
}

test(
  'a rolling restart fails no call, for each way to register and each caller',
  async (context) => {
    skipIfMissing(context, describeMissingEngine('podman'));
    const network = await Network.open(context);
    const regions = {
      east: await startRegion(network, 'east'),
      west: await startRegion(network, 'west'),
      north: await startRegion(network, 'north'),
    };
    const reloadAgents = () => Promise.all(Object.values(regions).map(({ reload }) => reload()));
    const providers = new DubboProviders(network);
    await providers.start();

    let lastOctet = 10;
    const deploy = async (caller: Caller, way: string) => {
      const target = getTarget(caller.name);
      const octet = lastOctet++;
      const slots = SERVERS.map((server): ServerSlot => {
        const address = `10.2.${server}.${octet}`;
        network.hosts.addAddress(SERVER_HOSTS[target.region], `${address}/16`);
        const protocol = caller.service === 'rpc' ? 'grpc' : 'http';
        const { engine } = regions[target.region];
        return { ...target, network, engine, address, protocol, id: `s${octet}-${server}` };
      });
      const deployments = await Promise.all(slots.map(WAYS[way]!));
      const expected = caller.limits?.['Spread over 4']?.servers ?? SERVERS;
      const untilCalled = () =>
        until(
          () => expected.every((server) => isCalled(slots[server - 1]!)),
          `${way}: ${caller.name} calls its servers`,
          START_TIMEOUT_MS,
        );
      return { caller, target, deployments, untilCalled };
    };

    let dubbo: Promise<void> | undefined;
    for (const way of Object.keys(WAYS)) {
      const cells = await Promise.all(OTHER_CALLERS.map((caller) => deploy(caller, way)));
      await reloadAgents();
      for (const { service, region } of cells.map(({ target }) => target))
        await network.run(`wait ${service} --min 3 ${WAIT}`, region);
      if (dubbo === undefined) {
        await network.startCallers(getTarget);
        dubbo = checkDubbo(network, providers);
      }
      const checks = cells.map(async ({ caller, deployments, untilCalled }) => {
        await untilCalled();
        await untilQuiet(network, caller);
        const sinceMs = performance.now();
        for (const deployment of deployments) await deployment.restart();
        await untilCalled();
        expectNoFailure(network, caller, sinceMs, way);
      });
      await Promise.all([...checks, dubbo]);

      // The control: every caller reports its calls as failed once it has no server.
      const removedAtMs = performance.now();
      await Promise.all(cells.flatMap(({ deployments }) => deployments.map((it) => it.remove())));
      await reloadAgents();
      const haveFailed = () =>
        OTHER_CALLERS.every((caller) => listFailures(network, caller, removedAtMs).length > 0);
      await until(haveFailed, 'the calls of each caller fail', START_TIMEOUT_MS);
    }
  },
  COMPILE_TIMEOUT_MS + 30 * 60_000,
);

test('a rolling restart without any setting cuts no request of 8 s from the SDK or the proxy', async (context) => {
  skipIfMissing(context, describeMissingEngine('podman'));
  const network = Network.openWithoutTools(context);
  const { engine, reload } = await startRegion(network, 'east');
  await network.startClientAgent();
  const deploy = async ([way, start]: [string, (typeof WAYS)[string]], i: number) => {
    const service = `web${i}`;
    const slots = SERVERS.map((server): ServerSlot => {
      const [address, id] = [`10.2.${server}.${10 + i}`, `s${i}-${server}`];
      network.hosts.addAddress('servers', `${address}/16`);
      const target = { service, region: 'east', protocol: 'http' } as const;
      return { ...target, network, engine, address, id, drainFlags: [] };
    });
    return { way, service, slots, deployments: await Promise.all(slots.map(start)) };
  };
  const cells = await Promise.all(Object.entries(WAYS).map(deploy));
  await reload();
  const checks = cells.map(async ({ way, service, slots, deployments }) => {
    await network.run(`wait ${service} --min 3 ${WAIT}`);
    const node = ['env', `WORK_MS=${LONG_REQUEST_MS}`, process.execPath];
    const args = ['10', `sdk:${service}:0`, `proxy:${service}:8658`];
    const callers = network.exec('client', [...node, join(PROGRAMS, 'callers.mjs'), ...args]);
    const untilCalled = () =>
      until(() => slots.every(isCalled), `${way}: all servers are called`, START_TIMEOUT_MS);
    await untilCalled();
    for (const deployment of deployments) await deployment.restart();
    await untilCalled();
    await sleep(LONG_REQUEST_MS + QUIET_MS);
    printProgress(`${way}, requests of 8 s: ${callers.lines.length} failed`);
    expect.soft([...callers.lines.slice(0, 3), callers.stderr], way).toEqual(['']);
  });
  await Promise.all(checks);
}, 600_000);
