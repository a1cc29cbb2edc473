/** The agent's DNS listener. It serves the same zones as a member with Consul's API enabled. */

import type { Socket } from 'node:net';
import { Counter } from 'prom-client';
import { extractHost, unmapIpv4 } from '../../common/lib/net/address.js';
import { drainConnection } from '../../common/rpc/connection-drain.js';
import { listenForClients } from '../../protocols/client-listener.js';
import { DnsHandler } from '../../protocols/dns/handler.js';
import { serveTcpConnection } from '../../protocols/dns/tcp-connection.js';
import { UdpListener } from '../../protocols/dns/udp-listener.js';
import { createEnvironment } from '../../protocols/environment.js';
import { SlowClientMonitor } from '../../protocols/slow-clients.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { AgentContext, Listener } from '../context.js';
import { getClusterInfo } from './cluster-info.js';
import { AgentDnsBackend } from './dns-backend.js';
import { createListenerDeps } from './listener.js';

interface DnsOptions {
  readonly listen: string;
  readonly catalog: AgentCatalog;
}

export async function startDns(
  context: AgentContext,
  { listen, catalog }: DnsOptions,
): Promise<Listener> {
  const { time, logger } = context;
  const listenerDeps = createListenerDeps(context, listen);
  const queries = new Counter({
    name: 'rollcall_agent_dns_queries_total',
    help: 'DNS queries, by result: answered, refused, failed because the catalog is unavailable, or ignored because of rate limiting.',
    labelNames: ['result'],
    registers: [context.metrics],
  });
  const handler = new DnsHandler({
    backend: new AgentDnsBackend(catalog, getClusterInfo(context, catalog), extractHost(listen)),
    metrics: { dnsQuery: (result) => queries.inc({ result }) },
    logger,
    settings: context.network ? { from: context.network.allowedNetworks } : {},
    enabledProtocols: ['consul'],
    deps: createEnvironment(time),
  });
  const slowClients = new SlowClientMonitor(
    listenerDeps.service.connections.sendBufferBudget,
    time,
  );
  const tcpSockets = new Set<Socket>();
  const listener = await listenForClients(listenerDeps, {
    name: 'dns',
    isPlaintextOnly: true,
    onConnection: ({ socket, error }) => {
      const address = unmapIpv4(socket.remoteAddress ?? '');
      if (error !== undefined || !handler.clientLimiter.isAllowed(address))
        return void socket.destroy();
      tcpSockets.add(socket);
      socket.once('close', () => tcpSockets.delete(socket));
      void serveTcpConnection(handler, { socket, address }, slowClients);
    },
  });
  const fd = context.inheritedSockets?.claimDatagram(listener.address);
  const udp = await UdpListener.open(handler, listener.address, fd).catch((error: unknown) => {
    listener.close();
    throw error;
  });
  return {
    address: listener.address,
    close: async (timeoutMs) => {
      listener.close();
      udp.close();
      const options = { time, timeoutMs, isBusy: () => false };
      await Promise.all([...tcpSockets].map((socket) => drainConnection(socket, options)));
    },
  };
}
