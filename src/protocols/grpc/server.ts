/**
 * The gRPC server, with the public API, the health service and reflection. It sets the limits
 * (message size, streams and memory per connection, keepalive) and handles graceful shutdown:
 * streams are asked to reconnect elsewhere before connections close. A rejected connection gets an
 * error on its first call, with the reason and when to retry.
 */
import type { EventEmitter } from 'node:events';
import type { Server, ServiceDefinition } from '@grpc/grpc-js';
import { HealthImplementation } from 'grpc-health-check';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { REQUEST_BYTES_MAX } from '../../common/model/limits.js';
import { services } from '../../common/rpc/service-definitions.js';
import type { BoundListener } from '../../common/rpc/tcp-listener.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import { createFence } from '../api/session-operations.js';
import { listenForClients } from '../client-listener.js';
import { createEnvironment } from '../environment.js';
import { KEEPALIVE, WireServer } from '../grpc-common/connection.js';
import { ConnectionRejector } from '../grpc-common/connection-rejector.js';
import { shuttingDownError, toCallStatus } from '../grpc-common/error-status.js';
import { getIdentities } from '../grpc-common/principal.js';
import { withSafeDecoders } from '../grpc-common/recovery-interceptor.js';
import { createContext, type GrpcContext } from './adapter-context.js';
import { handleReflection, reflectionServices } from './reflection.js';
import { createServiceBindings } from './service-bindings.js';

/**
 * HTTP/2 keepalive settings: each connection is pinged every `everyMs`, and closed if it does not
 * respond within `timeoutMs`.
 */
export interface Keepalive {
  readonly everyMs: number;
  readonly timeoutMs: number;
}

/** Allowance for the message envelope around the largest request body. */
const REQUEST_SLACK_BYTES = 64 * 1024;
/**
 * Maximum concurrent streams per connection. The SDK needs only one; the rest is for clients that
 * open a call for each watch.
 */
const STREAMS_PER_CONNECTION_MAX = 10_000;
/**
 * Maximum HTTP/2 session memory per connection, in megabytes: enough for several of the largest
 * requests at once.
 */
const SESSION_MEMORY_MB = 64;

export async function startGrpcServer(
  context: ProtocolContext,
  { everyMs, timeoutMs }: Keepalive = KEEPALIVE,
): Promise<ProtocolServer> {
  const { service, api, metrics, tls, diagnostics, time, serveConsul } = context;
  const contextOptions = { service, api, metrics, tls, diagnostics, serveConsul };
  const grpcContext = createContext({ ...contextOptions, deps: createEnvironment(time) });
  const server = new WireServer({
    everyMs,
    timeoutMs,
    time,
    messageBytesMax: REQUEST_BYTES_MAX + REQUEST_SLACK_BYTES,
    streamsMax: STREAMS_PER_CONNECTION_MAX,
    sessionMegabytes: SESSION_MEMORY_MB,
    fault: (error) => toCallStatus(grpcContext.onFault(error)),
    memory: service.connections.memory,
    sendBufferBudget: service.connections.sendBufferBudget,
    isUnauthorized: (caller) => service.access.hasNoRole(getIdentities(caller)),
  });
  addServices(server, grpcContext);
  const health = addHealth(server, service, time);
  const listener = await startListening(server, context, grpcContext).catch((error: unknown) => {
    health.stop();
    throw error;
  });
  return {
    address: listener.address,
    close: async (withinMs) => {
      health.markShuttingDown();
      listener.close();
      for (const call of [...grpcContext.longCalls]) call.fail(shuttingDownError());
      await server.close(withinMs);
      health.stop();
      grpcContext.callers.close();
    },
  };
}

function addServices(server: WireServer, context: GrpcContext): void {
  for (const { definition, handlers } of createServiceBindings(context))
    server.add(definition, handlers);
  for (const reflection of reflectionServices())
    server.add(withSafeDecoders(reflection), { ServerReflectionInfo: handleReflection });
}

/** Starts the client listener. Rejects with the system error if it cannot listen. */
function startListening(
  server: WireServer,
  context: ProtocolContext,
  grpcContext: GrpcContext,
): Promise<BoundListener> {
  const rejector = new ConnectionRejector();
  return listenForClients(context, {
    name: 'client',
    protocols: ['h2'],
    onConnection: ({ socket, authenticatedIdentities, error, keep }) => {
      if (error === undefined)
        server.accept(socket, { authenticatedIdentities, keep, fence: createFence(grpcContext) });
      else rejector.reject(socket, error);
    },
  });
}

const POLL_MS = 250;

interface Health {
  /** Reports NOT_SERVING from now on. */
  markShuttingDown(): void;
  stop(): void;
}

/**
 * Adds the standard gRPC health service. It reports NOT_SERVING while this member has no leader
 * with a quorum, so that health-checking clients go elsewhere.
 */
function addHealth(server: WireServer, service: MemberApi, time: Time): Health {
  // The empty name is the health of the member as a whole.
  const names = ['', ...Object.keys(services).map((name) => `rollcall.v1.${name}`)];
  const implementation = new HealthImplementation();
  let isShuttingDown = false;
  let reportedServing: boolean | undefined;
  const updateStatus = (): void => {
    const { hasQuorum, isQuarantined, isCorrupt } = service.status();
    const isServing = !isShuttingDown && hasQuorum && !isQuarantined && !isCorrupt;
    if (isServing === reportedServing) return;
    reportedServing = isServing;
    const status = isServing ? 'SERVING' : 'NOT_SERVING';
    for (const name of names) implementation.setStatus(name, status);
  };
  // The status is polled only while it is watched, because the timer would wake an idle member.
  let watchCount = 0;
  let stopPolling: Cancel | undefined;
  const addService = (definition: ServiceDefinition, handlers: HealthHandlers): void => {
    const withCurrentStatus =
      (handler: HealthHandler): HealthHandler =>
      (call, respond) => {
        updateStatus();
        handler(call, respond);
      };
    const watch: HealthHandler = (call, respond) => {
      if (watchCount++ === 0) stopPolling = time.every(POLL_MS, updateStatus);
      call.once('cancelled', () => {
        if (--watchCount === 0) stopPolling?.();
      });
      handlers.watch(call, respond);
    };
    const methods = Object.values(definition).map((method) => [method.originalName, method]);
    server.add(Object.fromEntries(methods), {
      check: withCurrentStatus(handlers.check),
      list: withCurrentStatus(handlers.list),
      watch: withCurrentStatus(watch),
    });
  };
  // `addService` is the only method of grpc-js's `Server` that the implementation uses.
  implementation.addToServer({ addService } as unknown as Server);
  return {
    markShuttingDown: () => {
      isShuttingDown = true;
      updateStatus();
    },
    stop: () => stopPolling?.(),
  };
}

type HealthHandler = (call: EventEmitter, respond: unknown) => void;
type HealthHandlers = Readonly<Record<'check' | 'list' | 'watch', HealthHandler>>;
