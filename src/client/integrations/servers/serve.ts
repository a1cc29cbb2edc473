/**
 * `serve` starts an application, registers it, and keeps its catalog entry up to date. It validates
 * its arguments before opening anything, and closes what it opened if it fails.
 */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Server as SecureServer } from 'node:https';
import { constants } from 'node:os';
import { validatePeriodicChecks } from '../../../common/health/local/check-options.js';
import { PORT_MAX } from '../../../common/lib/net/address.js';
import {
  check,
  checkInteger,
  getListenAddress,
  type OptionSchemaFor,
  validateOptionNames,
} from '../../../common/model/check-options.js';
import { invalidArgument } from '../../../common/model/errors.js';
import { REGISTRATION_FIELD_SCHEMA } from '../../../common/model/instance.js';
import { splitChecks } from '../../../common/model/periodic-check.js';
import type { CheckUpdate, Client } from '../../index.js';
import { isHttpServer } from '../../lifecycle/http-drain.js';
import { getGracefulShutdown, registerFastifyInstance } from '../../lifecycle/server-drainer.js';
import {
  type App,
  type ExpressLike,
  type FastifyLike,
  type GrpcServerLike,
  type HonoLike,
  type HttpServerLike,
  hasMethods,
  listenError,
  type RunningServer,
  type ServeOptions,
  type ServerAdapter,
} from './app-types.js';
import { startGrpcServer } from './grpc.js';
import { listPeriodicChecks, ServedApp } from './served-app.js';

/** Signals that a process cannot handle. */
const UNCATCHABLE_SIGNALS: ReadonlySet<string> = new Set(['SIGKILL', 'SIGSTOP']);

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
  validateOptions(options);
  const adapter = await startAdapter(app, options);
  const servedApp = new ServedApp({ client, service, adapter, options });
  try {
    await servedApp.start();
  } catch (error) {
    // Ignore cleanup errors, because the caller needs to see the original registration error.
    await servedApp.stop().catch(() => undefined);
    throw error;
  }
  return servedApp;
}

async function startAdapter(app: App, options: ServeOptions): Promise<ServerAdapter> {
  if (isHttpServer(app)) return startHttpServer(app, options);
  if (hasMethods<GrpcServerLike>(app, 'bindAsync', 'tryShutdown', 'forceShutdown', 'addService'))
    return startGrpcServer(app, options);
  if (hasMethods<FastifyLike>(app, 'listen', 'close', 'inject') && 'server' in app)
    return startFastify(app, options);
  if (typeof app === 'function' && hasMethods<ExpressLike>(app, 'listen', 'use'))
    return startHttpServer(createServer(app), options);
  if (hasMethods<HonoLike>(app, 'fetch', 'request')) return startHono(app, options);
  throw invalidArgument(
    'the app argument must be an Express, Fastify or Hono application, an http.Server, ' +
      'an https.Server or a Server of @grpc/grpc-js',
  );
}

function validateOptions(options: ServeOptions): void {
  validateOptionNames('serve', options, SERVE_OPTION_SCHEMA);
  const { port = 0, boundPort = 1, host = '', health, healthFailures = 1 } = options;
  checkInteger('port', port, 0, PORT_MAX);
  checkInteger('boundPort', boundPort, 1, PORT_MAX);
  const isHost = typeof host === 'string' && !host.includes('/');
  check('host', isHost, 'an IP address or a host name: callers cannot reach a unix socket');
  check('health', health === undefined || typeof health === 'function', 'a function');
  checkInteger('healthFailures', healthFailures, 1);
  const { signals = [], healthNames = [] } = options;
  const areSignals = Array.isArray(signals) && signals.every(isSignal);
  check('signals', signals === false || areSignals, 'an array of catchable signals, or false');
  check('healthNames', Array.isArray(healthNames), 'an array of service names');
  const { healthIntervalMs = 1, drainWaitMs = 0, deadlineMs = 0 } = options;
  checkInteger('healthIntervalMs', healthIntervalMs, 1);
  checkInteger('drainWaitMs', drainWaitMs, 0);
  checkInteger('deadlineMs', deadlineMs, 0);
  const { checks = [] } = options;
  check('checks', Array.isArray(checks), 'an array of health checks');
  validatePeriodicChecks(listPeriodicChecks(options), splitChecks<CheckUpdate>(checks).others);
}

function isSignal(name: string): boolean {
  return Object.hasOwn(constants.signals, name) && !UNCATCHABLE_SIGNALS.has(name);
}

const SERVE_OPTION_SCHEMA: OptionSchemaFor<ServeOptions> = {
  ...REGISTRATION_FIELD_SCHEMA,
  port: true,
  host: true,
  hostName: true,
  checks: true,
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
const [ALL_INTERFACES, ALL_IPV4_INTERFACES] = ['::', '0.0.0.0'];

/**
 * Starts a Fastify instance. Its own `close()` responds with 503 on connections that are still
 * open, so it is called only after the last one has closed.
 */
async function startFastify(app: FastifyLike, options: ServeOptions): Promise<ServerAdapter> {
  const { server } = app;
  if (!isHttpServer(server))
    throw invalidArgument('a Fastify instance with HTTP/2 is not supported');
  registerFastifyInstance(app);
  if (server.listening) assertListenAddressMatches(server, options);
  else await listenFastify(app, options);
  return createHttpAdapter(server as HttpServerLike, async () => void (await app.close()));
}

async function listenFastify(app: FastifyLike, { port = 0, host }: ServeOptions): Promise<void> {
  try {
    if (host === undefined) await listenOnAllInterfaces(app, port);
    else {
      // Resolve the name first. Otherwise Fastify would listen on each of its addresses with a
      // separate server.
      const { address } = await lookup(host);
      await app.listen({ port, host: address });
    }
  } catch (cause) {
    throw listenError(cause);
  }
}

async function listenOnAllInterfaces(app: FastifyLike, port: number): Promise<void> {
  try {
    await app.listen({ port, host: ALL_INTERFACES });
  } catch (error) {
    const { code } = error as { readonly code?: string };
    const isWithoutIpv6 = code === 'EAFNOSUPPORT' || code === 'EADDRNOTAVAIL';
    if (!isWithoutIpv6) throw error;
    await app.listen({ port, host: ALL_IPV4_INTERFACES });
  }
}

/**
 * Starts an `http(s).Server` listening unless it already is, and returns an adapter that shuts it
 * down without losing requests.
 */
async function startHttpServer(
  server: HttpServerLike,
  options: ServeOptions,
): Promise<ServerAdapter> {
  if (server.listening) assertListenAddressMatches(server, options);
  else await listen(server, options);
  return createHttpAdapter(server, async () => undefined);
}

/** Creates the adapter for an HTTP server that is already listening. */
function createHttpAdapter(server: HttpServerLike, close: () => Promise<void>): ServerAdapter {
  return {
    listenAddress: getListenAddress(server),
    protocol: server instanceof SecureServer ? 'https' : 'http',
    shutdown: getGracefulShutdown(server),
    setServing: () => undefined,
    close,
  };
}

async function listen(server: HttpServerLike, { port = 0, host }: ServeOptions): Promise<void> {
  server.listen(host === undefined ? { port } : { port, host });
  try {
    await once(server, 'listening');
  } catch (cause) {
    throw listenError(cause);
  }
}

/**
 * Throws if the options name a different address or port than the one on which the application is
 * already listening.
 */
function assertListenAddressMatches(server: HttpServerLike, { port, host }: ServeOptions): void {
  const listenAddress = getListenAddress(server);
  const isOtherPort = port !== undefined && port !== 0 && port !== listenAddress.port;
  if (isOtherPort || (host !== undefined && host !== listenAddress.address))
    throw invalidArgument(
      `the server is already listening on ${listenAddress.address} port ${listenAddress.port}`,
    );
}

/**
 * Starts an HTTP server for a Hono application. As usual, @hono/node-server replaces the global
 * Request and Response classes with its own, because Hono middleware creates instances of them.
 */
async function startHono(app: HonoLike, options: ServeOptions): Promise<ServerAdapter> {
  const { createAdaptorServer } = await loadHonoServer();
  const handleRequest = app.fetch as (request: Request, bindings: object) => unknown;
  const server = createAdaptorServer({
    fetch: (request, env) => handleRequest.call(app, request, env),
  });
  return startHttpServer(server as HttpServerLike, options);
}

async function loadHonoServer(): Promise<typeof import('@hono/node-server')> {
  try {
    return await import('@hono/node-server');
  } catch (cause) {
    throw invalidArgument(
      'a Hono application needs the package @hono/node-server: install it',
      cause,
    );
  }
}
