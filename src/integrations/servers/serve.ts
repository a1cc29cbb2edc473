/**
 * `serve` starts an application, registers it, and keeps its catalog entry up to date. It validates
 * its arguments before opening anything, and closes what it opened if it fails.
 */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Server as SecureServer } from 'node:https';
import { constants } from 'node:os';
import type { Client } from '../../client/index.js';
import { PORT_MAX } from '../../lib/net/address.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { isHttpServer } from '../../lifecycle/http-drain.js';
import { endingOf, noteFastify } from '../../lifecycle/server-exit.js';
import { checkNames, type NamesOf } from '../../model/check-options.js';
import { STATED_FIELDS } from '../../model/instance.js';
import {
  type App,
  can,
  cannotListen,
  type ExpressLike,
  type FastifyLike,
  type GrpcServerLike,
  type HonoLike,
  type HttpServerLike,
  invalid,
  type Place,
  type RunningServer,
  type ServeOptions,
  type ServerDoor,
} from './apps.js';
import { openGrpc } from './grpc.js';
import { ServedApp } from './served.js';

/** Signals that a process cannot handle. */
const UNCAUGHT: ReadonlySet<string> = new Set(['SIGKILL', 'SIGSTOP']);

/**
 * Serves an Express, Fastify or Hono application, an `http(s).Server` or a gRPC server, and
 * registers it as an instance of `service`. Resolves once the server is listening and the first
 * registration attempt has succeeded or failed, which takes at most 5 s.
 *
 * @throws {RollcallError} INVALID_ARGUMENT for invalid options, an unsupported application, or a
 *   server that cannot listen. Also rejects with the registration's error if that is not transient
 *   or `requireRegistration` is set.
 * @example
 * ```ts
 * const server = await serve(client, 'web', app, { port: 8080, health: () => database.isOpen });
 * console.log(server.url);
 * ```
 */
export async function serve(
  client: Client,
  service: string,
  app: App,
  options: ServeOptions = {},
): Promise<RunningServer> {
  checkOptions(options);
  const door = await openDoor(app, options);
  const served = new ServedApp({ client, service, door, options });
  try {
    await served.start();
  } catch (error) {
    // Ignore cleanup errors, because the caller needs to see the original registration error.
    await served.stop().catch(() => undefined);
    throw error;
  }
  return served;
}

async function openDoor(app: App, options: ServeOptions): Promise<ServerDoor> {
  if (isHttpServer(app)) return openHttp(app, options);
  if (can<GrpcServerLike>(app, 'bindAsync', 'tryShutdown', 'forceShutdown', 'addService'))
    return openGrpc(app, options);
  if (can<FastifyLike>(app, 'listen', 'close', 'inject') && 'server' in app)
    return openFastify(app, options);
  if (typeof app === 'function' && can<ExpressLike>(app, 'listen', 'use'))
    return openHttp(createServer(app), options);
  if (can<HonoLike>(app, 'fetch', 'request')) return openHono(app, options);
  throw invalid(
    'the app argument must be an Express, Fastify or Hono application, an http.Server, ' + 'an https.Server or a Server of @grpc/grpc-js',
  );
}

function checkOptions(options: ServeOptions): void {
  checkNames('serve', options, SERVE_NAMES);
  const { port = 0, boundPort = 1, host = '', health, healthFailures = 1 } = options;
  check('port', isWhole(port, 0, PORT_MAX), `a port from 0 to ${PORT_MAX}`);
  check('boundPort', isWhole(boundPort, 1, PORT_MAX), `a port from 1 to ${PORT_MAX}`);
  const isHost = typeof host === 'string' && !host.includes('/');
  check('host', isHost, 'an IP address or a host name: callers cannot reach a unix socket');
  check('health', health === undefined || typeof health === 'function', 'a function');
  check('healthFailures', isWhole(healthFailures, 1, TIMER_MS_MAX), 'a positive integer');
  const { signals = [], healthNames = [] } = options;
  const areSignals = Array.isArray(signals) && signals.every(isSignal);
  check('signals', signals === false || areSignals, 'an array of catchable signals, or false');
  check('healthNames', Array.isArray(healthNames), 'an array of service names');
  const { healthIntervalMs = 1, drainWaitMs = 0, deadlineMs = 0 } = options;
  check('healthIntervalMs', isWhole(healthIntervalMs, 1, TIMER_MS_MAX), 'a positive integer (milliseconds)');
  check('drainWaitMs', isWhole(drainWaitMs, 0, TIMER_MS_MAX), 'a non-negative integer (milliseconds)');
  check('deadlineMs', isWhole(deadlineMs, 0, TIMER_MS_MAX), 'a non-negative integer (milliseconds)');
}

function check(option: string, isFit: boolean, wanted: string): void {
  if (!isFit) throw invalid(`option ${option} must be ${wanted}`);
}

function isSignal(name: string): boolean {
  return Object.hasOwn(constants.signals, name) && !UNCAUGHT.has(name);
}

function isWhole(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}

const SERVE_NAMES: NamesOf<ServeOptions> = {
  ...STATED_FIELDS,
  port: true,
  host: true,
  health: true,
  healthIntervalMs: true,
  healthFailures: true,
  drainWaitMs: true,
  deadlineMs: true,
  signals: true,
  requireRegistration: true,
  credentials: true,
  boundPort: true,
  healthNames: true,
  logger: true,
  id: true,
  advertise: true,
  takeover: true,
  static: true,
  sessionTimeoutMs: true,
  graceMs: true,
  consistency: true,
};

/** The wildcard listen addresses: dual-stack, and the fallback for hosts without IPv6. */
const [EVERY, EVERY_IPV4] = ['::', '0.0.0.0'];

/**
 * Starts a Fastify instance. Its own `close()` responds with 503 on connections that are still
 * open, so it is called only after the last one has closed.
 */
async function openFastify(app: FastifyLike, options: ServeOptions): Promise<ServerDoor> {
  const { server } = app;
  if (!isHttpServer(server)) throw invalid('a Fastify instance with HTTP/2 is not supported');
  noteFastify(app);
  if (server.listening) checkNoOther(server, options);
  else await listenFastify(app, options);
  return httpDoor(server as HttpServerLike, async () => void (await app.close()));
}

async function listenFastify(app: FastifyLike, { port = 0, host }: ServeOptions): Promise<void> {
  try {
    if (host === undefined) await listenEverywhere(app, port);
    else {
      // Resolve the name first. Otherwise Fastify would listen on each of its addresses with a
      // separate server.
      const { address } = await lookup(host);
      await app.listen({ port, host: address });
    }
  } catch (cause) {
    throw cannotListen(cause);
  }
}

async function listenEverywhere(app: FastifyLike, port: number): Promise<void> {
  try {
    await app.listen({ port, host: EVERY });
  } catch (error) {
    const { code } = error as { readonly code?: string };
    const isWithoutIpv6 = code === 'EAFNOSUPPORT' || code === 'EADDRNOTAVAIL';
    if (!isWithoutIpv6) throw error;
    await app.listen({ port, host: EVERY_IPV4 });
  }
}

/**
 * Starts an `http(s).Server` listening unless it already is, and returns an adapter that shuts it
 * down without losing requests.
 */
async function openHttp(server: HttpServerLike, options: ServeOptions): Promise<ServerDoor> {
  if (server.listening) checkNoOther(server, options);
  else await listen(server, options);
  return httpDoor(server, async () => undefined);
}

/** Creates the adapter for an HTTP server that is already listening. */
function httpDoor(server: HttpServerLike, close: () => Promise<void>): ServerDoor {
  return {
    place: listeningPlace(server),
    protocol: server instanceof SecureServer ? 'https' : 'http',
    ending: endingOf(server),
    say: () => undefined,
    close,
  };
}

async function listen(server: HttpServerLike, { port = 0, host }: ServeOptions): Promise<void> {
  server.listen(host === undefined ? { port } : { port, host });
  try {
    await once(server, 'listening');
  } catch (cause) {
    throw cannotListen(cause);
  }
}

/**
 * Throws if the options name a different address or port than the one on which the application is
 * already listening.
 */
function checkNoOther(server: HttpServerLike, { port, host }: ServeOptions): void {
  const place = listeningPlace(server);
  const isOther = port !== undefined && port !== 0 && port !== place.port;
  if (isOther || (host !== undefined && host !== place.address))
    throw invalid(`the server is already listening on ${place.address} port ${place.port}`);
}

function listeningPlace(server: HttpServerLike): Place {
  const place = server.address();
  if (place === null || typeof place === 'string')
    throw invalid('the server is not listening on a TCP port: callers cannot reach a unix socket');
  return { address: place.address, port: place.port };
}

/**
 * Starts an HTTP server for a Hono application. As always with Hono's Node.js server, its Request
 * and Response classes replace the global ones, because its middleware creates new instances of
 * them.
 */
async function openHono(app: HonoLike, options: ServeOptions): Promise<ServerDoor> {
  const { createAdaptorServer } = await load();
  const answer = app.fetch as (request: Request, bindings: object) => unknown;
  const server = createAdaptorServer({ fetch: (request, env) => answer.call(app, request, env) });
  return openHttp(server as HttpServerLike, options);
}

async function load(): Promise<typeof import('@hono/node-server')> {
  try {
    return await import('@hono/node-server');
  } catch (cause) {
    throw invalid('a Hono application needs the package @hono/node-server: install it', cause);
  }
}
