/**
 * The REST API, for clients without gRPC. It has one route for each row of the route table.
 * Responses are JSON, except node values, which are returned as they are stored. Errors are RFC
 * 9457 problem documents.
 */
import type { Hono } from 'hono';
import { RollcallError } from '../../common/model/errors.js';
import type { ProtocolContext } from '../api/protocol-adapter.js';
import { createEnvironment } from '../environment.js';
import { LongPollLimiter } from '../http-common/request-limits.js';
import { type HttpEnv, localOnlyError } from './auth.js';
import { problemResponse } from './problem-details.js';
import { createRouter } from './router.js';
import type { Request } from './routes/request-params.js';
import type { Route, RouteDeps } from './routes/route-builders.js';
import { ROUTES } from './routes/route-table.js';

export interface HttpApi {
  readonly routes: Hono<HttpEnv>;
  readonly deps: RouteDeps;
  /** Ends all waiting requests and streams. */
  close(): void;
}

export function createApi(protocolContext: Omit<ProtocolContext, 'listen'>): HttpApi {
  const { service, metrics, tls, diagnostics } = protocolContext;
  const { onFault, ticker, catalogCache, ttlRegistrations, listenerPorts } = protocolContext.api;
  const env = createEnvironment(protocolContext.time);
  const context = { service, onFault, deps: env, ticker };
  const { connections } = service;
  const streamBase = { deps: env, ticker };
  const longPollLimiter = new LongPollLimiter(connections.memory);
  const streams = {
    ...streamBase,
    longPollLimiter,
    sendBufferBudget: connections.sendBufferBudget,
  };
  const member = { service, deps: env, tls, diagnostics, listenerPorts };
  const getStaleAgeMs = () => {
    const { hasQuorum, ageMs } = service.leaderContact();
    return hasQuorum ? undefined : ageMs;
  };
  const deps = {
    context,
    catalogCache,
    ttlRegistrations,
    streams,
    member,
    getStaleAgeMs,
    getEpochAgeMs: () => service.status().epochAgeMs,
  };
  const routes = createRouter<RouteDeps>(ROUTES, {
    deps,
    metrics,
    authorize: (route, c) => checkLocalOnly(route, c, deps),
    rejectMethod,
  });
  return { routes, deps, close: () => longPollLimiter.close() };
}

function rejectMethod(c: Request, allowedVerbs: string): Response {
  const text = `method ${c.req.method} is not allowed for this path; use ${allowedVerbs}`;
  return problemResponse(c, new RollcallError('UNIMPLEMENTED', text), 405);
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
