/** Builds the router of the REST API from a route table, with its listing and OpenAPI document. */
import { type Handler, Hono } from 'hono';
import { invalidArgument, isRollcallError, type RollcallError } from '../../common/model/errors.js';
import type { ProtocolMetrics } from '../api/protocol-adapter.js';
import { rejectIfDisconnected } from '../http-common/client-disconnect.js';
import type { HttpEnv } from './auth.js';
import { problemResponse } from './problem-details.js';
import { sendJson } from './response-writer.js';
import { renderOpenApi } from './routes/openapi.js';
import {
  parseQuery,
  parseWriteCondition,
  type Request,
  readJsonBody,
} from './routes/request-params.js';
import type { DiscoveryDeps, Route } from './routes/route-builders.js';
import { wantsEventStream } from './routes/sse-format.js';

interface RouterOptions<Deps> {
  readonly deps: Deps;
  readonly metrics: Pick<ProtocolMetrics, 'request'>;
  /** Returns an error if the client may not use the route at all. */
  readonly authorize?: (route: Route<Deps>, c: Request) => RollcallError | undefined;
  /** Responds to a request for a known path with a method that the path does not have. */
  readonly rejectMethod: (c: Request, allowedVerbs: string) => Response;
}

export function createRouter<Deps extends DiscoveryDeps>(
  routes: readonly Route<Deps>[],
  options: RouterOptions<Deps>,
): Hono<HttpEnv> {
  const { onFault } = options.deps.context;
  const router = new Hono<HttpEnv>();
  router.onError((error, c) => problemResponse(c, isRollcallError(error) ? error : onFault(error)));
  for (const route of routes)
    router.on(route.verb, toRoutePattern(route.path), createRouteHandler(route, options));
  for (const { path } of routes) {
    const verbs = routes.flatMap((route) => (route.path === path ? route.verb : [])).join(', ');
    router.all(toRoutePattern(path), (c) => {
      c.header('allow', verbs);
      return options.rejectMethod(c, verbs);
    });
  }
  let document: Promise<string> | undefined;
  router.get('/openapi.json', async (c) => {
    document ??= renderOpenApi(routes);
    return sendJson(c, await document);
  });
  const listing = formatRoutes(routes);
  router.get('/', (c) => c.text(listing));
  return router;
}

/** Returns a plain-text listing of the routes, one per line. */
function formatRoutes(routes: readonly Route<never>[]): string {
  return routes
    .map(({ verb, path, summary }) => `${verb.padEnd(6)} /api/v1${path.padEnd(42)} ${summary}\n`)
    .join('');
}

/**
 * Converts an OpenAPI path to a Hono pattern. `{path}` becomes a wildcard, because a node path
 * contains slashes.
 */
function toRoutePattern(path: string): string {
  return path.replace('/{path}', '/*').replace(/\{(\w+)\}/g, ':$1');
}

/**
 * Creates the handler for a route. Requests are recorded in metrics, except long polls and event
 * streams, whose duration is meaningless.
 */
function createRouteHandler<Deps extends DiscoveryDeps>(
  route: Route<Deps>,
  { deps, metrics, authorize }: RouterOptions<Deps>,
): Handler<HttpEnv> {
  const name = `HTTP/${route.verb} ${route.path}`;
  const { deps: env } = deps.context;
  return async (c) => {
    const startedMs = env.nowMs();
    const recordRequest = (code: string) =>
      metrics.request(name, code, (env.nowMs() - startedMs) / 1_000);
    try {
      const denial = authorize?.(route, c);
      if (denial !== undefined) throw denial;
      const query = parseQuery(c, route.parameters);
      if (route.verb !== 'GET') await rejectUnusedInput(route, c);
      const socket = route.verb === 'GET' ? undefined : c.env.incoming?.socket;
      if (socket !== undefined) await rejectIfDisconnected(socket, env);
      const pending = route.handle(c, deps, query);
      // A resumed stream may wait for its first event.
      const timer = wantsEventStream(c, query) ? c.get('timer') : undefined;
      const response = await (timer?.exclude(pending) ?? pending);
      if (query.wait === undefined && !wantsEventStream(c, query)) recordRequest('OK');
      return response;
    } catch (error) {
      const code = isRollcallError(error) ? error.code : 'INTERNAL';
      // Clients routinely abandon long polls.
      if (code !== 'ABORTED' || c.req.query('wait') === undefined) recordRequest(code);
      throw error;
    }
  };
}

/** Rejects input that a write would ignore, because its client may rely on it as a condition. */
async function rejectUnusedInput(
  { verb, path, headers }: Pick<Route, 'verb' | 'path' | 'headers'>,
  c: Request,
): Promise<void> {
  if (headers?.['if-match'] === undefined && parseWriteCondition(c) !== 'any')
    throw invalidArgument(`${verb} ${path} does not support if-match or if-none-match: omit it`);
  if (verb === 'DELETE' && Object.keys(await readJsonBody(c)).length > 0)
    throw invalidArgument(`${verb} ${path} takes no body: send its fields as query parameters`);
}
