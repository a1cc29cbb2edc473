/** The DNS server of a member. It resolves service names over UDP and TCP on the same port. */

import { unmapIpv4 } from '../../common/lib/net/address.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import { listenForClients } from '../client-listener.js';
import { createEnvironment } from '../environment.js';
import { SlowClientMonitor } from '../slow-clients.js';
import { DnsHandler } from './handler.js';
import { MemberDnsBackend } from './member-backend.js';
import { serveTcpConnection } from './tcp-connection.js';
import { UdpListener } from './udp-listener.js';

export async function startDnsServer(context: ProtocolContext): Promise<ProtocolServer> {
  const backend = new MemberDnsBackend(context);
  const handler = new DnsHandler({ ...context, backend, deps: createEnvironment(context.time) });
  const slowClients = new SlowClientMonitor(
    context.service.connections.sendBufferBudget,
    context.time,
  );
  const listener = await listenForClients(context, {
    name: 'dns',
    isPlaintextOnly: true,
    onConnection: ({ socket, error, keep }) => {
      const address = unmapIpv4(socket.remoteAddress ?? '');
      // DNS has no way to report an error before a query arrives, so just close the connection.
      if (error !== undefined || !handler.clientLimiter.isAllowed(address))
        return void socket.destroy();
      keep([`ip:${address}`]);
      void serveTcpConnection(handler, { socket, address }, slowClients);
    },
  });
  const udp = await UdpListener.open(handler, listener.address).catch((error: unknown) => {
    listener.close();
    backend.close();
    throw error;
  });
  return {
    address: listener.address,
    close: async () => {
      udp.close();
      listener.close();
      backend.close();
    },
  };
}
