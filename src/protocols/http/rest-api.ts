/**
 * The REST API, for clients without gRPC. It has one route for each row of the route table.
 * Responses are JSON, except node values, which are returned as they are stored. Errors are RFC
 * 9457 problem documents.
 */
import { type Handler, Hono } from 'hono';
import { CatalogCache } from '../../api/cache/catalog-cache.js';
import { createFaultHandler } from '../../api/fault-isolation.js';
import { SharedTicker } from '../../api/shared-ticker.js';
import { TtlRegistrations } from '../../api/ttl-registration.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { ProtocolContext, ProtocolMetrics } from '../../server/protocol-adapter.js';
import { createEnvironment } from '../environment.js';
import { LongPollLimiter } from '../http-common/request-limits.js';
import { type HttpEnv, localOnlyError } from './auth.js';
import { problemResponse } from './problem-details.js';
import { sendJson } from './response-writer.js';
import { renderOpenApi } from './routes/openapi.js';
import { parseQuery, type Request } from './routes/request-params.js';
import type { Route, RouteDeps } from './routes/route-builders.js';
import { ROUTES, ROUTES_TEXT } from './routes/route-table.js';
import { wantsEventStream } from './routes/sse-format.js';

export interface HttpApi {
  readonly routes: Hono<HttpEnv>;
  readonly deps: RouteDeps;
  /** Closes the API and ends all waiting requests. */
  close(): void;
}

export function createApi(protocolContext: Omit<ProtocolContext, 'listen'>): HttpApi {
  const { service, metrics, logger, tls, diagnostics } = protocolContext;
  const onFault = createFaultHandler(logger);
  const env = createEnvironment(protocolContext.time);
  const context = { service, onFault, deps: env, ticker: new SharedTicker(env) };
  const catalogCache = new CatalogCache(context);
  const ttlRegistrations = new TtlRegistrations(context);
  const { access, connections } = service;
  const streamBase = { deps: env, ticker: context.ticker, access };
  const streams = {
    ...streamBase,
    longPollLimiter: new LongPollLimiter(),
    sendBufferBudget: connections.sendBufferBudget,
  };
  const member = { service, deps: env, tls, diagnostics };
  const deps = { context, catalogCache, ttlRegistrations, streams, member };
  const routes = new Hono<HttpEnv>();
  routes.onError((error, c) => problemResponse(c, isRollcallError(error) ? error : onFault(error)));
  for (const route of ROUTES)
    routes.on(route.verb, toRoutePattern(route), createRouteHandler(route, deps, metrics));
  for (const { path } of ROUTES)
    routes.all(toRoutePattern({ path }), createMethodNotAllowedHandler(path));
  let document: Promise<string> | undefined;
  routes.get('/openapi.json', async (c) => {
    document ??= renderOpenApi(ROUTES);
    return sendJson(c, await document);
  });
  routes.get('/', (c) => c.text(ROUTES_TEXT));
  return { routes, deps, close: () => catalogCache.close() };
}

/**
 * Converts an OpenAPI path to a Hono pattern. `{path}` becomes a wildcard, because a node path
 * contains slashes.
 */
function toRoutePattern({ path }: Pick<Route, 'path'>): string {
  return path.replace('/{path}', '/*').replace(/\{(\w+)\}/g, ':$1');
}

function createMethodNotAllowedHandler(path: string): Handler<HttpEnv> {
  const verbs = ROUTES.flatMap((route) => (route.path === path ? route.verb : [])).join(', ');
  return (c) => {
    c.header('allow', verbs);
    const text = `method ${c.req.method} is not allowed for this path; use ${verbs}`;
    return problemResponse(c, new RollcallError('UNIMPLEMENTED', text), 405);
  };
}

/**
 * Creates the handler for a route. Requests are recorded in metrics, except long polls and event
 * streams, whose duration is meaningless.
 */
function createRouteHandler(
  route: Route,
  deps: RouteDeps,
  metrics: Pick<ProtocolMetrics, 'request'>,
): Handler<HttpEnv> {
  const name = `HTTP/${route.verb} ${route.path}`;
  const { deps: env } = deps.context;
  return async (c) => {
    const startedMs = env.nowMs();
    const recordRequest = (code: string) =>
      metrics.request(name, code, (env.nowMs() - startedMs) / 1_000);
    try {
      const denial = checkLocalOnly(route, c, deps);
      if (denial !== undefined) throw denial;
      const query = parseQuery(c, route.parameters);
      const response = await route.handle(c, deps, query);
      if (query.wait === undefined && !wantsEventStream(c, query)) recordRequest('OK');
      return response;
    } catch (error) {
      recordRequest(isRollcallError(error) ? error.code : 'INTERNAL');
      throw error;
    }
  };
}

/**
 * Until access rules are enforced, only clients on the member's own machine may write or read
 * private data. Returns the error for any other client that tries.
 */
function checkLocalOnly(
  { verb, isPrivate }: Route,
  c: Request,
  { context }: RouteDeps,
): RollcallError | undefined {
  const isOpen = verb === 'GET' && isPrivate !== true;
  if (isOpen || c.get('client').isLocalClient) return undefined;
  if (context.service.status().accessMode === 'enforce') return undefined;
  return localOnlyError(verb === 'GET' ? 'returns node values' : 'accepts writes');
}
