/** The client port: the gRPC API, through which agents also reach the Consul adapter. */
import type {
  ForwardedConsulHandler,
  ProtocolContext,
  ProtocolServer,
} from './api/protocol-adapter.js';

export async function startClientPort(context: ProtocolContext): Promise<ProtocolServer> {
  const { startGrpcServer } = await import('./grpc/server.js');
  return startGrpcServer(withConsulHandler(context));
}

/** The adapter is loaded at the first request, because most clusters never receive one. */
export function withConsulHandler(context: ProtocolContext): ProtocolContext {
  let handler: Promise<ForwardedConsulHandler> | undefined;
  const load = async () =>
    (await import('./consul/forwarded-requests.js')).createForwardedHandler(context);
  return {
    ...context,
    serveConsul: async (request, agent) => {
      handler ??= load();
      return (await handler)(request, agent);
    },
  };
}
