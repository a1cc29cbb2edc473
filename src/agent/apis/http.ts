/** The agent's HTTP listener: the read and watch routes of the REST API, metrics and probes. */

import type { Socket } from 'node:net';
import { Hono, type MiddlewareHandler } from 'hono';
import { AggregatorRegistry, Counter, type Registry } from 'prom-client';
import { extractHost, unmapIpv4 } from '../../common/lib/net/address.js';
import { NO_TOKEN } from '../../common/model/access.js';
import { isRollcallError } from '../../common/model/errors.js';
import { createFaultHandler } from '../../protocols/api/fault-isolation.js';
import { SharedTicker } from '../../protocols/api/shared-ticker.js';
import type { Client, ListenerDeps } from '../../protocols/client-listener.js';
import type { HttpEnv } from '../../protocols/http/auth.js';
import { problemResponse } from '../../protocols/http/problem-details.js';
import { createRouter } from '../../protocols/http/router.js';
import type { Request } from '../../protocols/http/routes/request-params.js';
import { startHttpListener } from '../../protocols/http-common/http-listener.js';
import { LongPollLimiter, ResponseScheduler } from '../../protocols/http-common/request-limits.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { AgentContext, Listener } from '../context.js';
import type { LocalIdentities } from '../local-instances.js';
import { AGENT_ROUTES, type AgentRouteDeps, createMembersOnlyError } from './http-routes.js';
import { createHostCheck, createListenerDeps, parseBearerToken } from './listener.js';

export interface HttpApiOptions {
  /** The address, as HOST:PORT. */
  readonly listen: string;
  readonly catalog: AgentCatalog;
  readonly identities: LocalIdentities;
  /** The registries whose sum `/metrics` serves. Default: that of the context. */
  readonly registries?: readonly Registry[];
  /** Returns the reason why the agent is not ready, or undefined if it is. */
  getReadiness(): string | undefined;
  /** Returns the problems that do not affect readiness. */
  getWarnings?(): readonly string[];
}

type SendBufferBudget = ListenerDeps['service']['connections']['sendBufferBudget'];

const GUIDE = `This is a Rollcall agent. /api/v1 lists the routes of its REST API.
/metrics is for Prometheus, /livez and /readyz are for probes.
`;

export async function startHttpApi(
  context: AgentContext,
  options: HttpApiOptions,
): Promise<Listener> {
  const listenerDeps = createListenerDeps(context, options.listen);
  const { memory, sendBufferBudget } = listenerDeps.service.connections;
  const clients = new Map<Socket, Client>();
  const onFault = createFaultHandler(context.logger);
  const app = new Hono<HttpEnv>();
  app.onError((error, c) => problemResponse(c, isRollcallError(error) ? error : onFault(error)));
  addProbes(app, options);
  app.use(createClientMiddleware(context, options, clients, sendBufferBudget));
  app.get('/', (c) => c.text(GUIDE));
  if (context.network === undefined) addMetrics(app, options.registries ?? [context.metrics]);
  const longPollLimiter = new LongPollLimiter(memory);
  // On the `--listen` address, the default is that address's token.
  const defaultClient = context.connect(context.network === undefined ? { token: NO_TOKEN } : {});
  const resources = { memory, sendBufferBudget, longPollLimiter, defaultClient };
  app.route('/api/v1', createApi(context, options.catalog, resources));
  app.notFound(rejectRoute);
  const listener = await startHttpListener(listenerDeps, {
    name: 'http',
    fetch: app.fetch,
    clients,
  });
  return {
    address: listener.address,
    close: async (timeoutMs) => {
      longPollLimiter.close('the agent is stopping: send the request again');
      await listener.close(timeoutMs);
      await defaultClient.close();
    },
  };
}

/** Serves only metrics and probes, to any client that can reach the address. */
export function startMetricsApi(
  context: AgentContext,
  options: Required<Pick<HttpApiOptions, 'listen' | 'registries' | 'getReadiness' | 'getWarnings'>>,
): Promise<Listener> {
  const network = {
    host: extractHost(options.listen),
    allowedNetworks: '0.0.0.0/0,::/0',
    admit: () => true,
  };
  const deps = createListenerDeps({ ...context, network }, options.listen);
  const hostCheck = createHostCheck(context);
  const clients = new Map<Socket, Client>();
  const app = new Hono<HttpEnv>();
  addProbes(app, options);
  app.use(async (c, next) => {
    const request = c.env.incoming!;
    const error = clients.get(request.socket)?.error ?? hostCheck.validate(request);
    return error === undefined ? next() : problemResponse(c, error);
  });
  addMetrics(app, options.registries);
  return startHttpListener(deps, { name: 'metrics', fetch: app.fetch, clients });
}

function addProbes(
  app: Hono<HttpEnv>,
  options: Pick<HttpApiOptions, 'getReadiness' | 'getWarnings'>,
): void {
  app.get('/livez', (c) => c.text('ok\n'));
  app.get('/readyz', (c) => {
    const reason = options.getReadiness();
    const warnings = (options.getWarnings?.() ?? []).map((text) => `warning: ${text}\n`);
    return c.text(`${reason ?? 'ok'}\n${warnings.join('')}`, reason === undefined ? 200 : 503);
  });
}

function addMetrics(app: Hono<HttpEnv>, registries: readonly Registry[]): void {
  app.get('/metrics', async (c) => {
    const values = await Promise.all(registries.map((registry) => registry.getMetricsAsJSON()));
    const sum = AggregatorRegistry.aggregate(values);
    return c.body(await sum.metrics(), 200, { 'content-type': sum.contentType });
  });
}

function rejectRoute(c: Request): Response {
  return problemResponse(c, createMembersOnlyError(`${c.req.method} ${c.req.path}`));
}

interface ApiResources extends Pick<AgentRouteDeps, 'memory' | 'defaultClient'> {
  readonly sendBufferBudget: SendBufferBudget;
  readonly longPollLimiter: LongPollLimiter;
}

function createApi(
  context: AgentContext,
  catalog: AgentCatalog,
  { memory, defaultClient, sendBufferBudget, longPollLimiter }: ApiResources,
): Hono<HttpEnv> {
  const { time, logger } = context;
  const requests = new Counter({
    name: 'rollcall_agent_http_requests_total',
    help: 'Requests to the REST API, except long polls and event streams, by route and error code.',
    labelNames: ['method', 'code'],
    registers: [context.metrics],
  });
  const deps: AgentRouteDeps = {
    agent: context,
    context: { deps: time, onFault: createFaultHandler(logger) },
    catalogCache: catalog,
    getEpochAgeMs: () => context.client.getEpochAgeMs(),
    authorizers: catalog,
    defaultClient,
    memory,
    streams: {
      deps: time,
      ticker: new SharedTicker(time),
      longPollLimiter,
      sendBufferBudget,
    },
  };
  return createRouter(AGENT_ROUTES, {
    deps,
    metrics: { request: (method, code) => requests.inc({ method, code }) },
    rejectMethod: rejectRoute,
  });
}

/** Creates the middleware that admits and identifies the client of every request but probes. */
function createClientMiddleware(
  context: AgentContext,
  { identities: localIdentities }: HttpApiOptions,
  clients: ReadonlyMap<Socket, Client>,
  sendBufferBudget: SendBufferBudget,
): MiddlewareHandler<HttpEnv> {
  const hostCheck = createHostCheck(context);
  const responseScheduler = new ResponseScheduler(context.time, sendBufferBudget);
  return async (c, next) => {
    const request = c.env.incoming!;
    const error = clients.get(request.socket)?.error ?? hostCheck.validate(request);
    if (error !== undefined) throw error;
    const { authorization } = request.headers;
    const address = unmapIpv4(request.socket.remoteAddress ?? '');
    const identities = [`ip:${address}`];
    const hasCredential = authorization !== undefined;
    if (hasCredential) identities.push(localIdentities.identify(parseBearerToken(authorization)));
    c.set('client', {
      identities,
      address,
      isLocalClient: context.network === undefined,
      hasCredential,
    });
    c.set('responseScheduler', responseScheduler);
    await next();
  };
}
