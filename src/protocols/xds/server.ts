/** The xDS server of a member. It is the control plane of gRPC clients and of Envoy. */

import { parseHostPort } from '../../common/lib/net/address.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import { MemberXdsBackend } from './member-backend.js';
import { listenForXds } from './xds-server.js';

export async function startXdsServer(context: ProtocolContext): Promise<ProtocolServer> {
  const server = await listenForXds(context, {
    backend: new MemberXdsBackend(context),
    metrics: context.metrics,
  });
  context.api.listenerPorts.xds = parseHostPort(server.address)!.port;
  return server;
}
