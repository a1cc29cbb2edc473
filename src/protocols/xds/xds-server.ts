/** The xDS listener, which a member and an agent run over their own backends. */

import { RejectionLogThrottle } from '../../common/security/rejection-log-throttle.js';
import { createFaultHandler } from '../api/fault-isolation.js';
import type { ProtocolMetrics, ProtocolServer } from '../api/protocol-adapter.js';
import { type ListenerDeps, listenForClients } from '../client-listener.js';
import { KEEPALIVE, WireServer } from '../grpc-common/connection.js';
import { ConnectionRejector } from '../grpc-common/connection-rejector.js';
import { shuttingDownError, toCallStatus } from '../grpc-common/error-status.js';
import { rejectCall, withSafeDecoders } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { RequestScheduler } from '../request-scheduler.js';
import { type AdsContext, AdsStream } from './ads-stream.js';
import type { XdsBackend } from './backend.js';
import { acceptStream } from './client-stream.js';
import { Failover } from './failover.js';
import {
  XDS_REQUEST_BYTES_MAX,
  XDS_SESSION_MEMORY_MB,
  XDS_STREAMS_PER_CONNECTION_MAX,
} from './limits.js';
import { LrsStream } from './lrs-stream.js';
import { ADS_SERVICE, LRS_SERVICE } from './schema.js';

export interface XdsOptions {
  readonly backend: XdsBackend;
  readonly metrics: Pick<ProtocolMetrics, 'xdsUpdate'>;
}

/** Starts the listener. Rejects with the system error if it cannot listen. */
export async function listenForXds(
  deps: ListenerDeps,
  options: XdsOptions,
): Promise<ProtocolServer> {
  const { time, service } = deps;
  const context = createContext(deps, options);
  const server = new WireServer({
    ...KEEPALIVE,
    time,
    messageBytesMax: XDS_REQUEST_BYTES_MAX,
    streamsMax: XDS_STREAMS_PER_CONNECTION_MAX,
    sessionMegabytes: XDS_SESSION_MEMORY_MB,
    fault: (error) => toCallStatus(context.onFault(error)),
    memory: service.connections.memory,
    sendBufferBudget: service.connections.sendBufferBudget,
    // A token arrives only with a stream's first request.
    isUnauthorized: () => true,
  });
  server.add(withSafeDecoders(ADS_SERVICE), {
    StreamAggregatedResources: (call: ServerCall) =>
      acceptStream(call, context, (client) => new AdsStream(context, call, client)),
  });
  server.add(withSafeDecoders(LRS_SERVICE), {
    StreamLoadStats: (call: ServerCall) =>
      acceptStream(call, context, (client) => new LrsStream(context, call, client)),
  });
  const rejector = new ConnectionRejector();
  const failover = new Failover(time, () => options.backend.isIsolated?.() === true);
  const listener = await listenForClients(deps, {
    name: 'xds',
    protocols: ['h2'],
    onConnection: ({ socket, authenticatedIdentities, error, keep }) => {
      if (error !== undefined) return rejector.reject(socket, error);
      const address = socket.remoteAddress ?? '';
      if (!failover.admit(address)) return void socket.destroy();
      const connection = server.accept(socket, { authenticatedIdentities, keep });
      socket.once('close', failover.track({ address, abort: () => connection.abort() }));
    },
  });
  return {
    address: listener.address,
    close: async (withinMs) => {
      listener.close();
      for (const call of [...context.calls]) rejectCall(shuttingDownError(), call);
      await server.close(withinMs);
    },
  };
}

function createContext(
  { time, logger, service }: ListenerDeps,
  { backend, metrics }: XdsOptions,
): AdsContext {
  const openLogThrottle = new RejectionLogThrottle();
  const logThrottle = new RejectionLogThrottle();
  return {
    backend,
    time,
    onFault: createFaultHandler(logger),
    calls: new Set(),
    scheduler: new RequestScheduler(time),
    memory: service.connections.memory,
    onOpen: ({ address, node: { id, kind, userAgent } }) => {
      if (kind !== 'other') return;
      if (!openLogThrottle.shouldLog({ peer: `${address}:`, reason: kind }, time.nowMs())) return;
      logger.info(
        { event: 'xds.unweighted_client', peer: address, node: id, userAgent },
        'an xDS client uses a library that may ignore weights and traffic splits',
      );
    },
    onSent: () => metrics.xdsUpdate('sent'),
    onRejected: ({ address, node }, { type, reason }) => {
      metrics.xdsUpdate('rejected');
      if (!logThrottle.shouldLog({ peer: `${address}:`, reason }, time.nowMs())) return;
      logger.warn(
        { event: 'xds.update_rejected', peer: address, node: node.id, type, reason },
        'an xDS client rejected an update and keeps its previous configuration',
      );
    },
  };
}
