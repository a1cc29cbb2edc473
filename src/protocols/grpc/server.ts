/**
 * The gRPC server, with the public API, the health service and reflection. It sets the limits
 * (message size, streams and memory per connection, keepalive) and handles graceful shutdown:
 * streams are told to reconnect elsewhere before connections close. A rejected connection gets an
 * error on its first call, with the reason and when to retry.
 */
import { constants, performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import type { Server, ServiceDefinition } from '@grpc/grpc-js';
import { HealthImplementation } from 'grpc-health-check';
import type { Time } from '../../lib/environment.js';
import type { RollcallError } from '../../model/errors.js';
import { CONNECTIONS_REFUSED_AT_ONCE_MAX, REQUEST_BYTES_MAX } from '../../model/limits.js';
import { services } from '../../rpc/definitions.js';
import type { Listening } from '../../rpc/listen.js';
import type { DoorContext, OpenDoor } from '../../server/protocol.js';
import type { Service } from '../../server/service.js';
import { portsOf } from '../environment.js';
import { listenForClients } from '../listener.js';
import { createContext, type GrpcContext } from './context.js';
import { identitiesOf } from './principal.js';
import { tolerant } from './recovery-interceptor.js';
import { reflect, reflectionServices } from './reflection.js';
import { handled } from './services.js';
import { callStatus, moving } from './status.js';
import { trailersOf } from './wire/call.js';
import { WireServer } from './wire/connection.js';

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
const KEEPALIVE: Keepalive = { everyMs: 10_000, timeoutMs: 5_000 };

export async function openGrpcDoor(
  context: DoorContext,
  { everyMs, timeoutMs } = KEEPALIVE,
): Promise<OpenDoor> {
  const { service, metrics, logger, tls, ownerHash, examiner, time } = context;
  const given = { service, metrics, logger, tls, ownerHash, examiner };
  const shared = createContext({ ...given, ports: portsOf(time) });
  const server = new WireServer({
    everyMs,
    timeoutMs,
    time,
    messageBytesMax: REQUEST_BYTES_MAX + REQUEST_SLACK_BYTES,
    streamsMax: STREAMS_PER_CONNECTION_MAX,
    sessionMegabytes: SESSION_MEMORY_MB,
    fault: (error) => callStatus(shared.fault(error)),
    calls: service.connections.calls,
    unread: service.connections.unread,
    isStranger: (caller) => service.access.isStranger(identitiesOf(caller)),
  });
  addServices(server, shared);
  const health = addHealth(server, service, time);
  const listening = await letIn(server, context).catch((error: unknown) => {
    health.stop();
    throw error;
  });
  return {
    address: listening.address,
    close: async (withinMs) => {
      health.leave();
      listening.close();
      for (const call of [...shared.longCalls]) call.fail(moving());
      await server.close(withinMs);
      health.stop();
      shared.callers.close();
      shared.rolls.close();
    },
  };
}

function addServices(server: WireServer, context: GrpcContext): void {
  for (const { definition, handlers } of handled(context)) server.add(definition, handlers);
  for (const reflection of reflectionServices())
    server.add(tolerant(reflection), { ServerReflectionInfo: reflect });
}

/**
 * How long a rejected connection stays open, so that the client can send a call and read the error.
 */
const REFUSAL_MS = 1_000;

/** Starts the client listener. Rejects with the system error if it cannot listen. */
function letIn(server: WireServer, context: DoorContext): Promise<Listening> {
  const refusal = new Refusal();
  return listenForClients(context, {
    name: 'client',
    protocols: ['h2'],
    welcome: ({ socket, proven, problem, keep }) => {
      if (problem === undefined) server.accept(socket, { proven, keep });
      else refusal.take(socket, problem);
    },
  });
}

/** Responds to calls on rejected connections with the error, then closes the connections. */
class Refusal {
  #count = 0;

  take(socket: Socket, problem: RollcallError): void {
    socket.on('error', () => {});
    if (this.#count >= CONNECTIONS_REFUSED_AT_ONCE_MAX) {
      socket.destroy();
      return;
    }
    this.#count++;
    const timer = setTimeout(() => socket.destroy(), REFUSAL_MS);
    socket.once('close', () => {
      clearTimeout(timer);
      this.#count--;
    });
    const session = performServerHandshake(socket);
    session.on('error', () => {});
    session.on('stream', (stream) => answer(stream, problem));
  }
}

function answer(stream: ServerHttp2Stream, problem: RollcallError): void {
  stream.on('error', () => {});
  stream.respond(
    {
      [constants.HTTP2_HEADER_STATUS]: 200,
      [constants.HTTP2_HEADER_CONTENT_TYPE]: 'application/grpc+proto',
      ...trailersOf(callStatus(problem)),
    },
    { endStream: true },
  );
  stream.session?.close();
}

const POLL_MS = 250;

interface Health {
  /** Reports NOT_SERVING from now on. */
  leave(): void;
  stop(): void;
}

/**
 * Adds the standard gRPC health service. It reports NOT_SERVING while this member has no leader
 * with a quorum, so that health-checking clients go elsewhere.
 */
function addHealth(server: WireServer, service: Service, time: Time): Health {
  // The empty name is the health of the member as a whole.
  const names = ['', ...Object.keys(services).map((name) => `rollcall.v1.${name}`)];
  const implementation = new HealthImplementation();
  let isLeaving = false;
  let shown: boolean | undefined;
  const show = (): void => {
    const { hasQuorum, isQuarantined, isCorrupt } = service.status();
    const isServing = !isLeaving && hasQuorum && !isQuarantined && !isCorrupt;
    if (isServing === shown) return;
    shown = isServing;
    const status = isServing ? 'SERVING' : 'NOT_SERVING';
    for (const name of names) implementation.setStatus(name, status);
  };
  show();
  implementation.addToServer(registryOf(server));
  return {
    leave: () => {
      isLeaving = true;
      show();
    },
    stop: time.every(POLL_MS, show),
  };
}

/**
 * Adapts the server to the subset of grpc-js's `Server` interface that the health implementation
 * uses.
 */
function registryOf(server: WireServer): Server {
  const addService = (definition: ServiceDefinition, handlers: object): void => {
    const methods = Object.values(definition).map((method) => [method.originalName, method]);
    server.add(Object.fromEntries(methods), handlers);
  };
  return { addService } as unknown as Server;
}
