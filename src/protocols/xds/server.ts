/** The xDS server of a member. It is the control plane of gRPC's client-side load balancer. */
import type { ProtocolContext, ProtocolServer } from '../../api/protocol-adapter.js';
import { MemberXdsBackend } from './member-backend.js';
import { listenForXds } from './xds-server.js';

export function startXdsServer(context: ProtocolContext): Promise<ProtocolServer> {
  return listenForXds(context, {
    backend: new MemberXdsBackend(context),
    metrics: context.metrics,
  });
}
