/** The soak's faults. Each one checks the response to it, and then repairs it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { ADDRESSES, HOSTS, type Host, retry, type Server } from './deployment.js';
import { type Soak, stopServer } from './deploys.js';

interface Fault {
  /** The services whose calls may fail, because the fault is on the path of their requests. */
  readonly disrupts?: readonly string[];
  /** `host` is never host1, whose processes run throughout so that a leak can accumulate. */
  inject(soak: Soak, host: Host): Promise<unknown>;
}

const FAULT_MS = 20_000;

export const FAULTS: Readonly<Record<string, Fault>> = {
  'the leader is killed': {
    async inject(soak, host) {
      await transferLeadership(soak, host);
      await signal(soak, [host], 'KILL rollcall');
    },
  },
  'a server crashes, and another service takes its port': {
    disrupts: ['api'],
    async inject(soak, host) {
      const server = await breakServer(soak, host, 'SIGKILL');
      await soak.deployment.deregister(server);
      const successor = await soak.deployment.start({ service: 'batch', host, port: server.port });
      await soak.deployment.release(server);
      await soak.deployment.start({ service: 'api', host });
      await stopServer(soak, successor);
    },
  },
  'an agent restarts': {
    inject: ({ deployment }, host) => deployment.site.run(host, 'systemctl restart rollcall-agent'),
  },
  'the primary is replaced, and keeps its claim': { inject: failOver },
  'the leader hangs': {
    async inject(soak) {
      await transferLeadership(soak, 'host1');
      await hang(soak, ['host1'], 'rollcall');
    },
  },
  'a server is drained': {
    async inject(soak, host) {
      const server = findServer(soak, host);
      await soak.deployment.cli(`drain api/${server.id} --reason soak --for 5m`);
      await soak.traffic.exclude(server, 'is drained (E)');
      await sleep(FAULT_MS);
      await replaceServer(soak, server);
    },
  },
  'the quorum is lost': { inject: (soak, host) => hang(soak, ['host1', host], 'rollcall') },
  'a server hangs': {
    disrupts: ['api'],
    async inject(soak, host) {
      const server = findServer(soak, host);
      // A caller without a timeout waits until the server exits.
      const killed = sleep(FAULT_MS).then(() => server.process.kill('SIGKILL'));
      await Promise.all([breakServer(soak, host, 'SIGSTOP'), killed]);
      await replaceServer(soak, server);
    },
  },
  'an agent is killed': {
    disrupts: ['web', 'api'],
    inject: (soak, host) => signal(soak, [host], 'KILL rollcall-agent'),
  },
  'all servers fail their checks': { disrupts: ['api'], inject: failAllChecks },
  'two members are killed': { inject: (soak) => signal(soak, HOSTS.slice(1), 'KILL rollcall') },
  'an agent hangs': {
    disrupts: ['web', 'api'],
    inject: (soak, host) => hang(soak, [host], 'rollcall-agent'),
  },
  'a host is partitioned': {
    disrupts: ['web', 'api', 'db'],
    async inject({ deployment: { site } }, host) {
      const peers = HOSTS.filter((other) => other !== host).map((other) => ADDRESSES[other]);
      for (const peer of peers) site.hosts.drop(host, peer);
      await sleep(FAULT_MS);
      for (const peer of peers) site.hosts.stopDropping(host, peer);
    },
  },
};

/** Waits until all members and agents are ready, and all callers use all servers that they should. */
export async function expectRecovery({ deployment, traffic }: Soak): Promise<void> {
  await deployment.cli('status --wait --timeout 2m');
  for (const host of HOSTS) await retry(() => deployment.lookUp(host, 'api'));
  await traffic.expectReached(deployment.list('api'));
  await traffic.expectReached(deployment.list('db'));
}

function signal({ deployment }: Soak, hosts: readonly Host[], signalAndUnit: string) {
  const command = `systemctl kill --kill-whom main --signal ${signalAndUnit}`;
  return Promise.all(hosts.map((host) => deployment.site.run(host, command)));
}

async function hang(soak: Soak, hosts: readonly Host[], unit: string): Promise<void> {
  await signal(soak, hosts, `STOP ${unit}`);
  await sleep(FAULT_MS);
  await signal(soak, hosts, `CONT ${unit}`);
}

function transferLeadership({ deployment }: Soak, host: Host): Promise<string> {
  return retry(() => deployment.cli(`members transfer-leader ${host.replace('host', 'r')}`));
}

function findServer({ deployment }: Soak, host: Host): Server {
  return deployment.list('api').find((server) => server.host === host)!;
}

async function breakServer(soak: Soak, host: Host, name: NodeJS.Signals): Promise<Server> {
  const server = findServer(soak, host);
  server.process.kill(name);
  await soak.traffic.expectUnlisted(server, `has received ${name}`);
  return server;
}

async function replaceServer(soak: Soak, server: Server): Promise<void> {
  await soak.deployment.start({ service: server.service, host: server.host });
  await stopServer(soak, server);
}

async function failAllChecks(soak: Soak): Promise<void> {
  const servers = await Promise.all(HOSTS.map((host) => breakServer(soak, host, 'SIGUSR1')));
  await retry(async () => {
    const status = await soak.deployment.cli('status').catch(({ stdout }) => stdout);
    expect(status, 'F').toMatch(/\bapi\b.*\bdown\b|\bdown\b.*\bapi\b/i);
  });
  await Promise.all(servers.map((server) => replaceServer(soak, server)));
}

async function failOver(soak: Soak, host: Host): Promise<void> {
  const { deployment, traffic } = soak;
  const oldPrimary = deployment.list('db')[0]!;
  const replica = await deployment.start({ service: 'db', host, tags: { role: 'replica' } });
  await deployment.register({ ...replica, tags: { role: 'primary' } });
  await traffic.exclude(oldPrimary, 'is superseded (D)');
  await deployment.deregister(oldPrimary);
  await deployment.register(oldPrimary);
  await sleep(FAULT_MS);
  await stopServer(soak, oldPrimary);
}
