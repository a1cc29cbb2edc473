/**
 * The REST API, for clients without gRPC. It has one route for each row of the route table.
 * Responses are JSON, except node values, which are returned as they are stored. Errors are RFC
 * 9457 problem documents.
 */
import { type Handler, Hono } from 'hono';
import { Rolls } from '../../api/cache/catalog-cache.js';
import { faultsTo } from '../../api/fault-isolation.js';
import { Pulse } from '../../api/shared-ticker.js';
import { KeptRegistrations } from '../../api/ttl-registration.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { DoorContext, DoorMetrics } from '../../server/protocol.js';
import { portsOf } from '../environment.js';
import { Waiters } from '../http-common/request-limits.js';
import { type Exchange, onlyHere } from './auth.js';
import { problem } from './problem.js';
import { sendJson } from './response.js';
import { openApiText } from './routes/openapi.js';
import { queryOf, type Request } from './routes/request.js';
import type { Parts, Route } from './routes/route.js';
import { wantsEvents } from './routes/sse-format.js';
import { ROUTES, ROUTES_TEXT } from './routes/table.js';

export interface HttpApi {
  readonly routes: Hono<Exchange>;
  readonly parts: Parts;
  /** Closes the API and ends all waiting requests. */
  close(): void;
}

export function createApi(door: Omit<DoorContext, 'listen'>): HttpApi {
  const { service, metrics, logger, tls, examiner } = door;
  const fault = faultsTo(logger);
  const ports = portsOf(door.time);
  const context = { service, fault, ports, pulse: new Pulse(ports) };
  const rolls = new Rolls(context);
  const kept = new KeptRegistrations(context);
  const { access, connections } = service;
  const given = { ports, pulse: context.pulse, access };
  const streams = { ...given, waiters: new Waiters(), unread: connections.unread };
  const member = { service, ports, tls, examiner };
  const parts = { context, rolls, kept, streams, member };
  const routes = new Hono<Exchange>();
  routes.onError((error, c) => problem(c, isRollcallError(error) ? error : fault(error)));
  for (const route of ROUTES)
    routes.on(route.verb, patternOf(route), answering(route, parts, metrics));
  for (const { path } of ROUTES) routes.all(patternOf({ path }), otherVerb(path));
  let document: Promise<string> | undefined;
  routes.get('/openapi.json', async (c) => {
    document ??= openApiText(ROUTES);
    return sendJson(c, await document);
  });
  routes.get('/', (c) => c.text(ROUTES_TEXT));
  return { routes, parts, close: () => rolls.close() };
}

/**
 * Converts an OpenAPI path to a Hono pattern. `{path}` becomes a wildcard, because a node path
 * contains slashes.
 */
function patternOf({ path }: Pick<Route, 'path'>): string {
  return path.replace('/{path}', '/*').replace(/\{(\w+)\}/g, ':$1');
}

function otherVerb(path: string): Handler<Exchange> {
  const verbs = ROUTES.flatMap((route) => (route.path === path ? route.verb : [])).join(', ');
  return (c) => {
    c.header('allow', verbs);
    const text = `method ${c.req.method} is not allowed for this path; use ${verbs}`;
    return problem(c, new RollcallError('UNIMPLEMENTED', text), 405);
  };
}

/**
 * Creates the handler for a route. Requests are recorded in metrics, except long polls and event
 * streams, whose duration is meaningless.
 */
function answering(
  route: Route,
  parts: Parts,
  metrics: Pick<DoorMetrics, 'request'>,
): Handler<Exchange> {
  const name = `HTTP/${route.verb} ${route.path}`;
  const { ports } = parts.context;
  return async (c) => {
    const startedMs = ports.nowMs();
    const count = (code: string) =>
      metrics.request(name, code, (ports.nowMs() - startedMs) / 1_000);
    try {
      const why = placeProblem(route, c, parts);
      if (why !== undefined) throw why;
      const query = queryOf(c, route.parameters);
      const response = await route.answer(c, parts, query);
      if (query.wait === undefined && !wantsEvents(c, query)) count('OK');
      return response;
    } catch (error) {
      count(isRollcallError(error) ? error.code : 'INTERNAL');
      throw error;
    }
  };
}

/**
 * Until access rules are enforced, only clients on the member's own machine may write or read
 * private data. Returns the error for any other client that tries.
 */
function placeProblem(
  { verb, isPrivate }: Route,
  c: Request,
  { context }: Parts,
): RollcallError | undefined {
  const isOpen = verb === 'GET' && isPrivate !== true;
  if (isOpen || c.get('visitor').isHere) return undefined;
  if (context.service.status().accessMode === 'enforce') return undefined;
  return onlyHere(verb === 'GET' ? 'returns node values' : 'accepts writes');
}
