/** The xDS server of a member. It is the control plane of gRPC's client-side load balancer. */
import type { ProtocolContext, ProtocolServer } from '../../server/protocol-adapter.js';
import { MemberXdsBackend } from './member-backend.js';
import { listenForXds } from './xds-server.js';

export async function startXdsServer(context: ProtocolContext): Promise<ProtocolServer> {
  const backend = new MemberXdsBackend(context);
  const listener = await listenForXds(context, { backend, metrics: context.metrics });
  return {
    address: listener.address,
    close: async (withinMs) => {
      await listener.close(withinMs);
      backend.close();
    },
  };
}
