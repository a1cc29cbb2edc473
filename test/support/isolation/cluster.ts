/** One member with every listener and enforced access control, and two agents. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { expect, onTestFinished } from 'vitest';
import { Agent, type AgentOptions } from '../../../src/agent/agent.js';
import type { Client } from '../../../src/client/index.js';
import { parseHostPort } from '../../../src/common/lib/net/address.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startXdsServer } from '../../../src/protocols/xds/server.js';
import { startZooKeeperServer } from '../../../src/protocols/zookeeper/server.js';
import { connect } from '../client/connect.js';
import { RecordedEngine } from '../containers/recorded-engine.js';
import { Harness, NOOP_LOGGER } from '../protocols/grpc/harness.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';

export const MEMBER_LISTENERS = {
  http: startHttpServer,
  consul: startConsulServer,
  eureka: startEurekaServer,
  zookeeper: startZooKeeperServer,
  xds: startXdsServer,
  dns: startDnsServer,
};
const AGENT_PORTS = { http: 0, consul: 0, xds: 0, dns: 0 };
/** The address of the agent with `--listen`. It has a role, which that agent's clients do not. */
const LISTEN_HOST = '127.0.0.9';

export type AgentAddresses = Record<keyof typeof AGENT_PORTS, string>;
export type IsolationCluster = Awaited<ReturnType<typeof startIsolationCluster>>;

/** Returns an address through which the member sees connections come from LISTEN_HOST. */
async function startRelay(member: string): Promise<string> {
  const server = createServer({ noDelay: true }, (socket) => {
    const upstream = createConnection({
      ...parseHostPort(member)!,
      localAddress: LISTEN_HOST,
      noDelay: true,
    });
    pipeline(socket, upstream, socket, () => {});
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function enforceAccess({ admin: { access } }: Client, grants: readonly string[]) {
  await access.setRole('client', grants);
  // ZooKeeper has no tokens, so each token has a user with its name as the password.
  const createToken = async (name: string, ...roles: string[]) => {
    const hash = createHash('sha1').update(`${name}:${name}`).digest('base64');
    await access.setRoles(`digest:${name}:${hash}`, roles);
    return access.createToken(name, { roles });
  };
  const tokens = {
    admin: await createToken('admin', 'admin'),
    agent: await createToken('agent', 'service'),
    victim: await createToken('victim', 'service', 'service:vault'),
    client: await createToken('client', 'client'),
  };
  await access.setRoles(`ip:${LISTEN_HOST}`, ['operator']);
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  return tokens;
}

async function startAgent(
  settings: Pick<AgentOptions['settings'], 'host' | 'address' | 'containers'>,
  options: Omit<AgentOptions, 'settings' | 'ports'>,
): Promise<Agent> {
  const agent = await Agent.start({
    ...options,
    ports: AGENT_PORTS,
    settings: {
      ...settings,
      servicesDir: undefined,
      dataDir: temporaryDirectory(),
      sessionTimeoutMs: 600_000,
      allowsLocalRegistration: false,
      stickyHeader: 'x-user',
    },
  });
  onTestFinished(() => agent.close());
  return agent;
}

/** The token `client` has the grants. It is also the token of containers and of `--listen`. */
export async function startIsolationCluster(
  grants: readonly string[],
  { host, address }: { readonly host: string; readonly address: string },
) {
  const harness = await Harness.start({ extraListeners: Object.values(MEMBER_LISTENERS) });
  onTestFinished(() => harness.stop());
  await harness.advanceUntil(() => harness.member.service.clusterVersion >= 8);
  const admin = connect(harness.address, {
    token: (await harness.readDataFile('owner.token')).trim(),
  });
  onTestFinished(() => admin.close());
  const tokens = await enforceAccess(admin, grants);
  const tokenFile = join(temporaryDirectory(), 'token');
  writeFileSync(tokenFile, tokens.client);
  const engine = new RecordedEngine();
  await engine.start();
  const agentLog: string[] = [];
  const log = (...entry: unknown[]) => void agentLog.push(JSON.stringify(entry));
  const options = {
    clientOptions: { token: tokens.agent },
    logger: { ...NOOP_LOGGER, warn: log, error: log },
  };
  const agents = [
    await startAgent(
      { host, address, containers: { socketPath: engine.socketPath, tokenFile } },
      { ...options, endpoints: harness.address },
    ),
    await startAgent(
      { host: 'listen', address: LISTEN_HOST },
      {
        ...options,
        endpoints: await startRelay(harness.address),
        network: { host: LISTEN_HOST, allowedNetworks: '127.0.0.0/8', tokenFile },
      },
    ),
  ] as const;
  await expect.poll(async () => (await admin.admin.host(host))?.name ?? agentLog).toBe(host);
  const member = Object.fromEntries(
    Object.keys(MEMBER_LISTENERS).map((name, i) => [
      name,
      harness.member.protocolServers[i + 1]!.address,
    ]),
  ) as Record<keyof typeof MEMBER_LISTENERS, string>;
  const listen = Object.fromEntries(
    Object.entries(agents[1].addresses).map(([name, bound]) => [
      name,
      bound.replace('127.0.0.1', LISTEN_HOST),
    ]),
  ) as AgentAddresses;
  const loopback = agents[0].addresses as AgentAddresses;
  return { harness, admin, tokens, engine, agents, agentLog, member, loopback, listen };
}
