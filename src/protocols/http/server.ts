/**
 * The HTTP server: health checks, metrics, the REST API and the web UI. It only translates
 * requests; all data comes from the member's service and its metrics registry.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { getRequestListener } from '@hono/node-server';
import { type Context, Hono, type MiddlewareHandler } from 'hono';
import { SharedCount } from '../../admission/fair-share.js';
import { faultsTo } from '../../api/fault-isolation.js';
import { SERVICES_ROOT } from '../../codec/instance.js';
import type { Time } from '../../lib/environment.js';
import { formatHostPort, parseHostPort } from '../../lib/net/address.js';
import { startTimer } from '../../lib/time/timeout.js';
import { invalid, isRollcallError, RollcallError } from '../../model/errors.js';
import {
  HTTP_BODIES_BYTES_MAX,
  HTTP_REQUEST_MS_MAX,
  HTTP_UNREAD_MS_MAX,
} from '../../model/limits.js';
import { plainText } from '../../rpc/failure.js';
import type { DoorContext, OpenDoor } from '../../server/protocol.js';
import type { Service } from '../../server/service.js';
import { HostCheck } from '../http-common/host-check.js';
import { oneByOne, Turns } from '../http-common/request-limits.js';
import { full } from '../listener.js';
import { Unread } from '../slow-clients.js';
import { Entrance, type Guest } from '../tls-mux.js';
import { createApi } from './api.js';
import { addressIn, type Exchange, type Visitor, Visitors } from './auth.js';
import { Room } from './connection-admission.js';
import { Http2 } from './http2.js';
import { problem } from './problem.js';
import { servePage } from './ui/files.js';
import { serveSession } from './ui/login.js';
import { serveViews } from './ui/routes.js';

/** How long a slow or idle client may take to send its request headers. */
const HEADERS_TIMEOUT_MS = 10_000;
const CHECK_MS = 2_000;

export async function openHttpDoor(context: DoorContext): Promise<OpenDoor> {
  const room = new Room(context.service);
  const { app, close: endWaiting } = createRoutes(context, room);
  // Do not replace the global Request and Response, because a member may run inside a user's
  // application.
  const listener = getRequestListener(app.fetch, { overrideGlobalObjects: false });
  const answer = (request: IncomingMessage, response: ServerResponse) => {
    request.url = withoutPrefix(request.url!);
    return listener(request, response);
  };
  const timeouts = {
    headersTimeout: HEADERS_TIMEOUT_MS,
    requestTimeout: HTTP_REQUEST_MS_MAX,
    connectionsCheckingInterval: CHECK_MS,
  };
  const unread = new Unread(context.service.connections.unread, context.time);
  const server = createServer(timeouts, oneByOne(answer, unread));
  server.timeout = HTTP_UNREAD_MS_MAX;
  const http2 = new Http2(answer, unread, context.time);
  const entrance = letIn({ server, http2 }, context, room);
  const address = await listen(server, context.listen);
  return {
    address,
    close: (withinMs) => {
      entrance.close();
      endWaiting();
      return close({ server, http2 }, withinMs, context.time);
    },
  };
}

const OWN = /^\/(ui|api\/v1)([/?]|$)/;
const PREFIX = /^\/.*?(?=\/(ui|api\/v1)([/?]|$))/;

/**
 * Strips the path prefix of a reverse proxy, which may serve the web UI under any path without
 * removing it.
 */
export function withoutPrefix(url: string): string {
  return OWN.test(url) ? url : url.replace(PREFIX, '');
}

/** The client behind each connection, needed for any request other than a health probe. */
const guests = new WeakMap<Socket, Guest>();
/** Plaintext connections that have not been counted in metrics yet. */
const plain = new WeakSet<Socket>();

interface Speakers {
  readonly server: Server;
  readonly http2: Http2;
}

/**
 * Hands each connection to the HTTP/1.1 or HTTP/2 server, once TLS has been detected and the
 * protocol negotiated.
 */
function letIn(
  { server, http2 }: Speakers,
  { tls, logger, time }: DoorContext,
  room: Room,
): Entrance {
  const [speak] = server.listeners('connection');
  const entrance = new Entrance({
    tls,
    logger,
    time,
    protocols: ['h2', 'http/1.1'],
    welcome: (guest) => {
      const { socket } = guest;
      if (!(socket instanceof TLSSocket)) plain.add(socket);
      guests.set(socket, guest);
      if (socket instanceof TLSSocket && socket.alpnProtocol === 'h2') return http2.take(socket);
      speak!.call(server, socket);
      if (socket.isPaused()) socket.resume();
    },
  });
  server.removeAllListeners('connection').on('connection', (socket) => {
    room.add(socket);
    entrance.take(socket);
  });
  return entrance;
}

/**
 * Returns the getting-started text served at /. Its examples use the address at which the client
 * reached the member.
 */
function guide(c: Context): string {
  const at = addressIn(c.req.url);
  return `This is a member of a Rollcall service discovery cluster. Try:

curl ${at}/api/v1/services            all services and their health
curl ${at}/api/v1/services/NAME       one service and its instances
curl ${at}/api/v1/services/NAME/pick  one instance that is UP
curl ${at}/api/v1                     all routes of the REST API
curl -X PUT '${at}/api/v1/services/NAME/instances/ID?ttl=15s' -d '{"port": 8080}'  registers an instance

${at}/ui/ is for browsers, /metrics for Prometheus, /livez and /readyz are for probes.
`;
}

/** Creates the HTTP routes. Exported so that tests can use them without opening a port. */
export function createRoutes(
  context: Omit<DoorContext, 'listen'>,
  room?: Room,
): { readonly app: Hono<Exchange>; close(): void } {
  const { service, registry } = context;
  const api = createApi(context);
  const app = new Hono<Exchange>();
  const fault = faultsTo(context.logger);
  app.onError((error, c) => problem(c, isRollcallError(error) ? error : fault(error)));
  // Health probes need no authentication: they may have no certificate, and they reveal nothing
  // else.
  app.get('/livez', (c) => c.text('ok\n'));
  app.get('/readyz', (c) => {
    const { hasQuorum, isQuarantined, isCorrupt } = service.status();
    if (isQuarantined) return c.text('in quarantine\n', 503);
    if (isCorrupt) return c.text('the state of the members has diverged\n', 503);
    return hasQuorum ? c.text('ok\n') : c.text('no quorum\n', 503);
  });
  app.get('/', (c) => {
    const isBrowser = c.req.header('accept')?.includes('text/html') === true;
    return isBrowser ? c.body(null, 302, { location: 'ui/' }) : c.text(guide(c));
  });
  const visitors = new Visitors(context);
  const turns = new Turns(context.time, service.connections.unread);
  const bodies = new SharedCount(HTTP_BODIES_BYTES_MAX);
  app.use((c, next) => {
    c.set('turns', turns);
    c.set('bodies', bodies);
    return next();
  });
  servePage(app);
  serveSession(app, visitors);
  app.use(letting(context, visitors, room));
  app.get('/metrics', async (c) => {
    const text = await registry.metrics();
    return c.body(text, 200, { 'content-type': registry.contentType });
  });
  app.route('/api/v1', api.routes);
  const closeViews = serveViews(app, api.parts);
  app.notFound((c) => problem(c, new RollcallError('NO_NODE', `${c.req.path} not found`)));
  return {
    app,
    close: () => {
      closeViews();
      api.close();
    },
  };
}

/**
 * Matches "." and ".." path segments. URL normalization removes them, so the request would read or
 * delete a different path.
 */
const DOTS = /^[^?]*\/(\.|%2e){1,2}([/?]|$)/i;
const NO_DOTS = 'a URL path segment must not be "." or ".."';

/** Creates the middleware that authenticates and admits every request other than health probes. */
function letting(
  context: Omit<DoorContext, 'listen'>,
  visitors: Visitors,
  room?: Room,
): MiddlewareHandler<Exchange> {
  const { service, metrics, isMetricsOpen } = context;
  const hosts = new HostCheck(context);
  return async (c, next) => {
    const request = c.env?.incoming;
    if (request === undefined) return next();
    const { socket } = request;
    if (plain.delete(socket)) metrics.plaintext('http', socket);
    const isForMetrics = c.req.path === '/metrics';
    if (isForMetrics && isMetricsOpen === true) return next();
    const { problem: unwelcome, proven = [] } = guests.get(socket) ?? {};
    const answer = isForMetrics ? refusal : problem;
    if (DOTS.test(request.url!)) return answer(c, invalid(NO_DOTS));
    // The connection was rejected on admission, so no token can help.
    if (unwelcome !== undefined) return answer(c, new RollcallError('DENIED', unwelcome.message));
    const visitor = await visitors.identify(request, proven);
    if (visitor instanceof RollcallError) return answer(c, visitor);
    const isStranger = isForMetrics || (await isUnknown(service, visitor));
    // A client without a role gets 401 under any host name, so that the UI offers to sign in.
    const denial = isStranger ? readerProblem(service, visitor) : undefined;
    const why = denial ?? hosts.validate(request, visitor.identities);
    if (why !== undefined) return answer(c, why);
    if (isForMetrics) return next();
    c.set('visitor', visitor);
    return room?.isClient(socket, visitor.identities) === false ? problem(c, full()) : next();
  };
}

/**
 * Returns whether the client has no role. It catches up first, because the client may have just
 * been granted one through another member.
 */
async function isUnknown({ access }: Service, { identities }: Visitor): Promise<boolean> {
  if (access.isStranger(identities))
    await new Promise<void>((resolve) => access.whenCertain(resolve));
  return access.isStranger(identities);
}

/** Responds with a plain-text error, which Prometheus displays to its users as it is. */
function refusal(c: Context, error: RollcallError): Response {
  const text = `${plainText(error)}\n`;
  if (error.code !== 'UNAUTHENTICATED') return c.text(text, error.retryable ? 503 : 403);
  return c.text(text, 401, { 'www-authenticate': 'Bearer realm="rollcall_metrics"' });
}

const HOW = 'send a token whose role has "read *", as "authorization: Bearer rct_…"';

/**
 * Returns an error unless the client may read `*`. Metrics require this because they name every
 * service.
 */
function readerProblem(
  { access }: Service,
  { identities, hasProof }: Visitor,
): RollcallError | undefined {
  const why = access.problem(identities, 'read', SERVICES_ROOT);
  if (why === undefined) return undefined;
  const code = hasProof ? 'DENIED' : 'UNAUTHENTICATED';
  return new RollcallError(code, `permission denied: ${why}: ${HOW}`);
}

async function listen(server: Server, at: string): Promise<string> {
  const { host, port: wanted } = parseHostPort(at)!;
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen({ host, port: wanted }, resolve);
  });
  const { port } = server.address() as AddressInfo;
  return formatHostPort(host, port);
}

/**
 * Lets in-flight requests finish, then destroys the connections that are still open after
 * `withinMs`.
 */
async function close({ server, http2 }: Speakers, withinMs: number, time: Time): Promise<void> {
  const closed = new Promise<void>((resolve) => server.close(() => resolve()));
  server.closeIdleConnections();
  http2.close();
  const cancel = startTimer(time, withinMs, () => {
    server.closeAllConnections();
    http2.cut();
  });
  await closed;
  cancel();
}
