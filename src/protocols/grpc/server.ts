/**
 * The gRPC door: one server with the public API, health and reflection. Owns its bounds (message sizes,
 * streams and memory a connection, keepalive) and its end: streams are told to move before the
 * connections are closed. Connections that it is not to serve are turned away with an answer to their first call that says
 * why and when to try again.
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

/** A connection is asked for a sign of life this often, and dropped without one. */
export interface Keepalive {
  readonly everyMs: number;
  readonly timeoutMs: number;
}

/** Room for the message around the largest body. */
const REQUEST_SLACK_BYTES = 64 * 1024;
/** One stream carries a whole client; this leaves room for callers that open a call for each watch. */
const STREAMS_PER_CONNECTION_MAX = 10_000;
/** Megabytes of HTTP/2 state a connection may take: several of the largest requests at once. */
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

/** For the refused: time to ask, and to read the answer. */
const REFUSAL_MS = 1_000;

/** Rejects with the code of the system when it cannot listen. */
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

/** Answers every call of refused connections, and ends them. */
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
  /** NOT_SERVING from now on. */
  leave(): void;
  stop(): void;
}

/** The standard health service. Whatever asks it goes elsewhere while no leader with a quorum stands behind this member. */
function addHealth(server: WireServer, service: Service, time: Time): Health {
  // The first stands for the member as a whole.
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

/** As much of grpc-js' server as the implementation knows. */
function registryOf(server: WireServer): Server {
  const addService = (definition: ServiceDefinition, handlers: object): void => {
    const methods = Object.values(definition).map((method) => [method.originalName, method]);
    server.add(Object.fromEntries(methods), handlers);
  };
  return { addService } as unknown as Server;
}
