/**
 * The HTTP server: health checks, metrics, the REST API and the web UI. It only translates
 * requests; all data comes from the member's service and its metrics registry.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { getRequestListener } from '@hono/node-server';
import { type Context, Hono, type MiddlewareHandler } from 'hono';
import { matchedRoutes } from 'hono/route';
import { SERVICES_ROOT } from '../../common/codec/instance.js';
import type { Time } from '../../common/lib/environment.js';
import { formatHostPort, parseHostPort } from '../../common/lib/net/address.js';
import { startTimer } from '../../common/lib/time/timeout.js';
import {
  invalidArgument,
  isRollcallError,
  messageWithoutCode,
  RollcallError,
} from '../../common/model/errors.js';
import { HTTP_STALL_TIMEOUT_MS } from '../../common/model/limits.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import { connectionLimitError } from '../client-listener.js';
import { HostCheck } from '../http-common/host-check.js';
import { REQUEST_LISTENER_OPTIONS } from '../http-common/http-listener.js';
import { ResponseScheduler, serializePipelined } from '../http-common/request-limits.js';
import { RequestTimer } from '../http-common/request-timer.js';
import { SlowClientMonitor } from '../slow-clients.js';
import { type AcceptedConnection, TlsMux } from '../tls-mux.js';
import {
  getDisplayAddress,
  HttpAuthenticator,
  type HttpClient,
  type HttpEnv,
  hasNoRole,
} from './auth.js';
import { HttpConnectionAdmission } from './connection-admission.js';
import { Http2Adapter } from './http2.js';
import { HTTP_REQUEST_MS_MAX } from './limits.js';
import { problemResponse } from './problem-details.js';
import { createApi } from './rest-api.js';
import { serveLogin } from './ui/login.js';
import { serveOidcLogin } from './ui/oidc-login.js';
import { serveViews } from './ui/routes.js';
import { serveUiFiles } from './ui/static-files.js';

/** How long a slow or idle client may take to send its request headers. */
const HEADERS_TIMEOUT_MS = 10_000;
const TIMEOUT_CHECK_INTERVAL_MS = 2_000;

export async function startHttpServer(context: ProtocolContext): Promise<ProtocolServer> {
  const admission = new HttpConnectionAdmission(context.service, context.tls !== undefined);
  const { app, close: closeRoutes } = createRoutes(context, admission);
  const listener = getRequestListener(app.fetch, REQUEST_LISTENER_OPTIONS);
  const handleRequest = (request: IncomingMessage, response: ServerResponse) => {
    request.url = withoutPrefix(request.url!);
    return listener(request, response);
  };
  const timeouts = {
    headersTimeout: HEADERS_TIMEOUT_MS,
    requestTimeout: HTTP_REQUEST_MS_MAX,
    connectionsCheckingInterval: TIMEOUT_CHECK_INTERVAL_MS,
  };
  const slowClients = new SlowClientMonitor(
    context.service.connections.sendBufferBudget,
    context.time,
  );
  const server = createServer(timeouts, serializePipelined(handleRequest, slowClients));
  server.timeout = HTTP_STALL_TIMEOUT_MS;
  const http2 = new Http2Adapter(handleRequest, slowClients, context.time);
  const tlsMux = attachTlsMux({ server, http2 }, context, admission);
  const address = await listen(server, context.listen);
  return {
    address,
    close: (withinMs) => {
      tlsMux.close();
      closeRoutes();
      return close({ server, http2 }, withinMs, context.time);
    },
  };
}

const UNPREFIXED_PATH = /^\/(ui|api\/v1)([/?]|$)/;
const PROXY_PREFIX = /^\/.*?(?=\/(ui|api\/v1)([/?]|$))/;

/**
 * Strips the path prefix of a reverse proxy, which may serve the web UI under any path without
 * removing it.
 */
export function withoutPrefix(url: string): string {
  return UNPREFIXED_PATH.test(url) ? url : url.replace(PROXY_PREFIX, '');
}

/**
 * The authenticated identities or admission error of each accepted connection, by socket. Used to
 * authenticate every request except health probes.
 */
const acceptedConnections = new WeakMap<Socket, AcceptedConnection>();
/** Plaintext connections that have not been counted in metrics yet. */
const uncountedPlaintext = new WeakSet<Socket>();

interface HttpServers {
  readonly server: Server;
  readonly http2: Http2Adapter;
}

/**
 * Hands each connection to the HTTP/1.1 or HTTP/2 server, once TLS has been detected and the
 * protocol negotiated.
 */
function attachTlsMux(
  { server, http2 }: HttpServers,
  { tls, logger, time }: ProtocolContext,
  admission: HttpConnectionAdmission,
): TlsMux {
  const [handleHttp1] = server.listeners('connection');
  const tlsMux = new TlsMux({
    tls,
    logger,
    time,
    protocols: ['h2', 'http/1.1'],
    onConnection: (connection) => {
      const { socket } = connection;
      if (!(socket instanceof TLSSocket)) uncountedPlaintext.add(socket);
      acceptedConnections.set(socket, connection);
      if (socket instanceof TLSSocket && socket.alpnProtocol === 'h2') return http2.accept(socket);
      handleHttp1!.call(server, socket);
      if (socket.isPaused()) socket.resume();
    },
  });
  server.removeAllListeners('connection').on('connection', (socket) => {
    admission.add(socket);
    tlsMux.accept(socket);
  });
  return tlsMux;
}

/**
 * Returns the getting-started text served at /. Its examples use the address at which the client
 * reached the member.
 */
function renderGuide(c: Context): string {
  const baseUrl = getDisplayAddress(c.req.url);
  return `This is a member of a Rollcall service discovery cluster. Try:

curl ${baseUrl}/api/v1/services            all services and their health
curl ${baseUrl}/api/v1/services/NAME       one service and its instances
curl ${baseUrl}/api/v1/services/NAME/pick  one instance that is UP
curl ${baseUrl}/api/v1                     all routes of the REST API
curl -X PUT '${baseUrl}/api/v1/services/NAME/instances/ID?ttl=15s' -d '{"port": 8080}'  registers an instance

${baseUrl}/ui/ is for browsers, /metrics for Prometheus, /livez and /readyz are for probes.
`;
}

/** Creates the HTTP routes. Exported so that tests can use them without opening a port. */
export function createRoutes(
  context: Omit<ProtocolContext, 'listen'>,
  admission?: HttpConnectionAdmission,
): { readonly app: Hono<HttpEnv>; close(): void } {
  const { service, registry } = context;
  const api = createApi(context);
  const app = new Hono<HttpEnv>();
  const { onFault } = context.api;
  app.onError((error, c) => problemResponse(c, isRollcallError(error) ? error : onFault(error)));
  // Health probes need no authentication, because a prober may have no credentials and the
  // responses reveal only the member's health.
  app.get('/livez', (c) => c.text('ok\n'));
  app.get('/readyz', (c) => {
    const { hasQuorum, isQuarantined, isCorrupt, isAwaitingVoter } = service.status();
    if (isQuarantined) return c.text('in quarantine\n', 503);
    if (isCorrupt) return c.text('the state of the members has diverged\n', 503);
    if (!hasQuorum) return c.text('no quorum\n', 503);
    if (isAwaitingVoter)
      return c.text('a running voter has not connected to this member yet\n', 503);
    return c.text('ok\n');
  });
  app.get('/', (c) => {
    const isBrowser = c.req.header('accept')?.includes('text/html') === true;
    return isBrowser ? c.body(null, 302, { location: 'ui/' }) : c.text(renderGuide(c));
  });
  const authenticator = new HttpAuthenticator(context);
  const responseScheduler = new ResponseScheduler(
    context.time,
    service.connections.sendBufferBudget,
  );
  app.use((c, next) => {
    c.set('responseScheduler', responseScheduler);
    c.set('clientMemory', service.connections.memory);
    return next();
  });
  app.use(createSlowLogMiddleware(context));
  app.get('/ui/', redirectToHttps);
  serveUiFiles(app);
  serveLogin(app, authenticator);
  serveOidcLogin(app, authenticator, context);
  app.use(createAuthMiddleware(context, authenticator, admission));
  app.get('/metrics', async (c) => {
    // A member with open metrics does not identify the client.
    const identities = c.get('client')?.identities;
    const { access } = service;
    const text = await registry.metrics(
      (path) =>
        identities === undefined ||
        (access.allows(identities, 'read', path) && access.isVisibleByAcl(identities, path)),
    );
    return c.body(text, 200, { 'content-type': registry.contentType });
  });
  app.route('/api/v1', api.routes);
  const closeViews = serveViews(app, api.deps);
  app.notFound((c) => problemResponse(c, new RollcallError('NO_NODE', `${c.req.path} not found`)));
  return {
    app,
    close: () => {
      closeViews();
      api.close();
    },
  };
}

/** Creates the middleware that times each request to a route, for the slow request log. */
function createSlowLogMiddleware(
  context: Omit<ProtocolContext, 'listen'>,
): MiddlewareHandler<HttpEnv> {
  return async (c, next) => {
    const timer = new RequestTimer(context, c.env?.incoming?.socket);
    c.set('timer', timer);
    await next();
    const route = matchedRoutes(c).find(({ method }) => method !== 'ALL');
    if (route !== undefined)
      timer.finish(`HTTP/${route.method} ${route.path}`, c.req.path, getResultCode(c));
  };
}

/** Returns OK, the code of the error that the handler threw, or else the status of a rejection. */
function getResultCode({ error, res }: Context): string {
  if (error !== undefined) return isRollcallError(error) ? error.code : 'INTERNAL';
  return res.status < 400 ? 'OK' : String(res.status);
}

/**
 * Redirects a browser to HTTPS on the same port if the member requires TLS, before the user can
 * enter a token. A request from a proxy is not redirected, because it would return in plaintext.
 */
const redirectToHttps: MiddlewareHandler<HttpEnv> = async (c, next) => {
  const socket = c.env?.incoming?.socket;
  const needsTls = socket && acceptedConnections.get(socket)?.error?.reason === 'TLS_REQUIRED';
  if (!needsTls || c.req.header('x-forwarded-for') !== undefined) return next();
  const { hostname, port } = new URL(c.req.url);
  return c.body(null, 302, { location: `https://${hostname}:${port || 80}/ui/` });
};

/**
 * Matches "." and ".." path segments. URL normalization removes them, so the request would read or
 * delete a different path.
 */
const DOT_SEGMENT = /^[^?]*\/(\.|%2e){1,2}([/?]|$)/i;
const DOT_SEGMENT_MESSAGE = 'a URL path segment must not be "." or ".."';

/** Creates the middleware that authenticates and admits every request other than health probes. */
function createAuthMiddleware(
  context: Omit<ProtocolContext, 'listen'>,
  authenticator: HttpAuthenticator,
  admission?: HttpConnectionAdmission,
): MiddlewareHandler<HttpEnv> {
  const { service, metrics, isMetricsOpen } = context;
  const hostCheck = new HostCheck(context);
  return async (c, next) => {
    const request = c.env?.incoming;
    if (request === undefined) return next();
    const { socket } = request;
    if (uncountedPlaintext.delete(socket)) metrics.plaintext('http', socket);
    const isForMetrics = c.req.path === '/metrics';
    if (isForMetrics && isMetricsOpen === true) return next();
    const { error: connectionError, authenticatedIdentities = [] } =
      acceptedConnections.get(socket) ?? {};
    const sendError = isForMetrics ? plainTextError : problemResponse;
    if (DOT_SEGMENT.test(request.url!)) return sendError(c, invalidArgument(DOT_SEGMENT_MESSAGE));
    // If the connection itself was rejected when it was accepted, fail the request without checking
    // its token.
    if (connectionError !== undefined)
      return sendError(c, new RollcallError('DENIED', connectionError.message));
    const client = await authenticator.identify(request, authenticatedIdentities);
    if (client instanceof RollcallError) return sendError(c, client);
    const needsReadCheck = isForMetrics || (await hasNoRole(service, client));
    // Check permissions before the Host header, so that a client without a role gets 401 under any
    // host name and the web UI offers to sign in.
    const denial = needsReadCheck ? checkReadAll(service, client) : undefined;
    const error = denial ?? hostCheck.validate(request, client.identities);
    if (error !== undefined) return sendError(c, error);
    c.set('client', client);
    if (isForMetrics) return next();
    return admission?.admitAsClient(socket, client.identities) === false
      ? problemResponse(c, connectionLimitError())
      : next();
  };
}

/** Responds with a plain-text error, which Prometheus displays to its users as it is. */
function plainTextError(c: Context, error: RollcallError): Response {
  const text = `${messageWithoutCode(error)}\n`;
  if (error.code !== 'UNAUTHENTICATED') return c.text(text, error.retryable ? 503 : 403);
  return c.text(text, 401, { 'www-authenticate': 'Bearer realm="rollcall_metrics"' });
}

const TOKEN_HINT = 'send a token whose role has "read *", as "authorization: Bearer rct_…"';

/**
 * Returns an error unless the client may read `*`. Metrics require this because they name every
 * service.
 */
function checkReadAll(
  { access }: MemberApi,
  { identities, hasCredential }: HttpClient,
): RollcallError | undefined {
  const reason = access.checkAccess(identities, 'read', SERVICES_ROOT);
  if (reason === undefined) return undefined;
  const code = hasCredential ? 'DENIED' : 'UNAUTHENTICATED';
  return new RollcallError(code, `permission denied: ${reason}: ${TOKEN_HINT}`);
}

async function listen(server: Server, listenAddress: string): Promise<string> {
  const { host, port: requestedPort } = parseHostPort(listenAddress)!;
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen({ host, port: requestedPort }, resolve);
  });
  const { port } = server.address() as AddressInfo;
  return formatHostPort(host, port);
}

/**
 * Lets in-flight requests finish, then destroys the connections that are still open after
 * `withinMs`.
 */
async function close({ server, http2 }: HttpServers, withinMs: number, time: Time): Promise<void> {
  const serverClosed = new Promise<void>((resolve) => server.close(() => resolve()));
  server.closeIdleConnections();
  http2.close();
  const cancel = startTimer(time, withinMs, () => {
    server.closeAllConnections();
    http2.destroyAll();
  });
  await serverClosed;
  cancel();
}
