/**
 * HTTP server for compatibility APIs, which emulate another product so that its clients work
 * unchanged. It handles the HTTP concerns: connections, authentication, request bodies, long polls
 * and responses. The `CompatApi` supplies the routes and their content.
 */

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { type Context, type Handler, Hono } from 'hono';
import { unmapIpv4 } from '../../common/lib/net/address.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import {
  HTTP_BODY_BYTES_MAX,
  HTTP_IMMEDIATE_RESPONSE_BYTES_MAX,
} from '../../common/model/limits.js';
import type { TokenValidator } from '../../common/security/auth/token-authenticator.js';
import type { Principal } from '../api/member-fanout.js';
import type { ProtocolMetrics, ProtocolServer } from '../api/protocol-adapter.js';
import { type Client, connectionLimitError, type ListenerDeps } from '../client-listener.js';
import { writeBody } from './body-writer.js';
import { rejectIfDisconnected } from './client-disconnect.js';
import type { CompatApi, CompatRequest, CompatResponse, CompatRoute } from './compat-api.js';
import type { HostCheck } from './host-check.js';
import { startHttpListener } from './http-listener.js';
import { HTTP_COMPRESSION_BYTES_MIN, HTTP_SMALL_RESPONSE_BYTES_MAX } from './limits.js';
import { LongPollLimiter, ResponseScheduler, readBody } from './request-limits.js';
import { RequestTimer } from './request-timer.js';
import type { ResponseBody } from './response-body.js';
import { encodeOnce, findBody, internBody } from './response-body-cache.js';
import type { ResponseLease } from './response-lease.js';

/** The process that serves a compatibility API: a member or an agent. */
export interface CompatBackend<Deps> extends ListenerDeps {
  readonly metrics: Pick<ProtocolMetrics, 'request' | 'slow' | 'plaintext'>;
  /** The dependencies that the routes receive. */
  readonly deps: Deps;
  readonly hostCheck: Pick<HostCheck, 'validate'>;
  isAccessEnforced(): Promise<boolean>;
  /** Rejects if the credential is invalid. */
  authenticate(authorization: string, socket: Socket): Promise<Authentication>;
  /** Rejects with DENIED unless the client may use the routes that are not public. */
  authorize(principal: Principal): Promise<void>;
  /** Logs an unexpected error, and returns the error for the client. */
  onFault(error: unknown): RollcallError;
}

export interface Authentication {
  readonly identities: readonly string[];
  /** Absent on an agent, which receives nothing from the cluster for an invalid token. */
  readonly validate?: TokenValidator | undefined;
}

interface CompatEnv {
  Bindings: { readonly incoming: IncomingMessage; readonly outgoing: ServerResponse };
}

/** Captures the query of a request target, with its question mark. */
const QUERY_PATTERN = /^[^?#]*(\?[^#]*)/;

export async function startCompatListener<Deps>(
  context: CompatBackend<Deps>,
  api: CompatApi<Deps>,
): Promise<ProtocolServer> {
  const dispatcher = new CompatDispatcher(context, api);
  const listener = await startHttpListener(context, {
    name: api.name,
    fetch: dispatcher.app.fetch,
    clients: dispatcher.clients,
  });
  const stopBackgroundTasks = api.startBackgroundTasks?.(context.deps);
  return {
    address: listener.address,
    close: async (withinMs) => {
      stopBackgroundTasks?.();
      dispatcher.close();
      await listener.close(withinMs);
    },
  };
}

/** Returns false if there is no credential, or only a leftover one while access is not enforced. */
export async function needsAuthentication(
  authorization: string,
  api: Pick<CompatApi, 'isForeignCredential'>,
  backend: Pick<CompatBackend<unknown>, 'isAccessEnforced'>,
): Promise<boolean> {
  if (authorization === '') return false;
  return !api.isForeignCredential?.(authorization) || (await backend.isAccessEnforced());
}

/** Authenticates requests and dispatches them to the handlers in the API's route table. */
class CompatDispatcher<Deps> {
  readonly app = new Hono<CompatEnv>({ strict: false });
  /** The client behind each open connection. */
  readonly clients = new Map<Socket, Client>();
  readonly #context: CompatBackend<Deps>;
  readonly #api: CompatApi<Deps>;
  readonly #waiters: LongPollLimiter;
  readonly #responseScheduler: ResponseScheduler;

  constructor(context: CompatBackend<Deps>, api: CompatApi<Deps>) {
    const { service, time, onFault } = context;
    this.#context = context;
    this.#api = api;
    this.#waiters = new LongPollLimiter(service.connections.memory);
    this.#responseScheduler = new ResponseScheduler(time, service.connections.sendBufferBudget);
    for (const route of api.routes) this.app.on(route.verb, route.path, this.#createHandler(route));
    this.app.notFound((c) => {
      const text = `${c.req.method} ${c.req.path} is not supported by Rollcall's ${api.name} compatibility API; see docs/compatibility/${api.name}.md`;
      return this.#send(c, api.toErrorResponse(new RollcallError('UNIMPLEMENTED', text)));
    });
    this.app.onError((error, c) => {
      return this.#send(c, api.toErrorResponse(isRollcallError(error) ? error : onFault(error)));
    });
  }

  close(): void {
    this.#waiters.close();
  }

  /**
   * Creates the handler for a route. Requests are recorded in metrics, except long polls, whose
   * duration is meaningless.
   */
  #createHandler(route: CompatRoute<Deps>): Handler<CompatEnv> {
    const { metrics, time } = this.#context;
    const name = `${this.#api.name}/${route.verb} ${route.path}`;
    return async (c) => {
      const startedMs = time.nowMs();
      const recordRequest = () => metrics.request(name, code, (time.nowMs() - startedMs) / 1_000);
      const timer = new RequestTimer(this.#context, c.env.incoming.socket);
      let code = 'OK';
      let hasWaited = false;
      try {
        const request = await this.#buildRequest(c, timer, () => {
          hasWaited = true;
        });
        if (route.isPublic !== true) await this.#requireRole(request);
        if (route.verb !== 'GET') await rejectIfDisconnected(c.env.incoming.socket, time);
        const response = await route.handle(request, this.#context.deps);
        const tokenError = hasWaited ? request.validate?.() : undefined;
        if (tokenError !== undefined) throw tokenError;
        if (!hasWaited) recordRequest();
        return await this.#send(c, response, request.lease, hasWaited);
      } catch (error) {
        code = isRollcallError(error) ? error.code : 'INTERNAL';
        // Clients routinely abandon long polls.
        if (!hasWaited || code !== 'ABORTED') recordRequest();
        throw error;
      } finally {
        timer.finish(name, c.req.path, code);
      }
    };
  }

  /** Rejects with DENIED unless the client has a role in the namespace of the request. */
  #requireRole(request: CompatRequest): Promise<void> {
    const principal = this.#api.getPrincipal?.(request) ?? { identities: request.identities };
    return this.#context.authorize(principal);
  }

  async #buildRequest(
    c: Context<CompatEnv>,
    timer: RequestTimer,
    onWait: () => void,
  ): Promise<CompatRequest & Pick<Authentication, 'validate'>> {
    const { incoming } = c.env;
    const { headers } = incoming;
    const query = new URLSearchParams(QUERY_PATTERN.exec(incoming.url!)?.[1]);
    rejectBrowserWrites(incoming);
    const { identities, address, validate } = await this.#identify(incoming, query);
    const hostError = this.#context.hostCheck.validate(incoming, identities);
    if (hostError !== undefined) throw hostError;
    const bytes = async (bytesMax: number) => {
      const { memory } = this.#context.service.connections;
      const body = await readBody(c.env, { memory, identities }, bytesMax);
      // A client can delay its body until its token has expired or been rotated.
      const tokenError = validate?.();
      if (tokenError !== undefined) throw tokenError;
      return body;
    };
    const lease = this.#responseScheduler.leaseFor(c.env.outgoing, identities);
    return {
      pathParams: c.req.param(),
      // A request through a proxy may have an absolute URL.
      rawPath: incoming.url!.replace(/^https?:\/\/[^/]*|\?.*/gs, ''),
      query,
      headers,
      connection: incoming.socket,
      identities,
      address,
      validate,
      lease,
      signal: incoming.method === 'GET' ? undefined : c.req.raw.signal,
      text: async () => (await bytes(HTTP_BODY_BYTES_MAX)).toString('utf8'),
      bytes,
      longPoll: async (task) => {
        onWait();
        const closing = new AbortController();
        const abort = () => closing.abort();
        const release = this.#waiters.acquire(incoming.socket, identities, abort, c.env.outgoing);
        // The signal of `c.req.raw` would create a whole Request for each waiting query.
        if (lease.isAbandoned) abort();
        c.env.outgoing.once('close', abort);
        try {
          const result = await timer.exclude(task(closing.signal));
          await this.#responseScheduler.wait();
          return result;
        } finally {
          c.env.outgoing.off('close', abort);
          release();
        }
      },
    };
  }

  async #identify(
    { socket, headers }: IncomingMessage,
    query: URLSearchParams,
  ): Promise<Pick<CompatRequest, 'identities' | 'address'> & Pick<Authentication, 'validate'>> {
    const { error: admissionError, authenticatedIdentities, keep } = this.clients.get(socket)!;
    // If the connection itself was rejected when it was accepted, fail the request with that error
    // without checking its token.
    if (admissionError !== undefined) throw admissionError;
    const address = unmapIpv4(socket.remoteAddress ?? '');
    const authorization = this.#api.getAuthorization({ headers, query }) ?? '';
    const token = (await needsAuthentication(authorization, this.#api, this.#context))
      ? await this.#context.authenticate(authorization, socket)
      : undefined;
    const identities = [`ip:${address}`, ...authenticatedIdentities, ...(token?.identities ?? [])];
    if (keep(identities)) return { identities, address, validate: token?.validate };
    throw connectionLimitError();
  }

  /**
   * Writes the response directly to the connection, bypassing the extra stream that Hono's Node.js
   * adapter would use.
   */
  async #send(
    c: Context<CompatEnv>,
    { status = 200, headers, body = '' }: CompatResponse,
    lease = this.#responseScheduler.leaseFor(c.env.outgoing, []),
    hasWaited = false,
  ): Promise<Response> {
    const { incoming, outgoing } = c.env;
    if (lease.isAbandoned) return RESPONSE_ALREADY_SENT;
    const plainBody = internBody(body);
    // The response to a write must not be replaced by an error that says that nothing was applied.
    const mayReject = status === 200 && incoming.method === 'GET';
    if (mayReject) lease.hold(plainBody);
    else lease.holdAdmitted(plainBody);
    const isLargeBody = plainBody.length >= HTTP_COMPRESSION_BYTES_MIN;
    const shouldCompress =
      isLargeBody && /\bgzip\b/.test(String(incoming.headers['accept-encoding']));
    const sentBody = shouldCompress ? await this.#compress(plainBody, lease) : plainBody;
    const { length } = sentBody;
    // Spread the responses to blocking queries over several event-loop iterations, because all
    // queries that share a body resume at once when it has been encoded.
    if (hasWaited || length > HTTP_IMMEDIATE_RESPONSE_BYTES_MAX)
      await this.#responseScheduler.wait(length);
    if (mayReject && length > HTTP_SMALL_RESPONSE_BYTES_MAX)
      await lease.retryWhileFull(() => lease.admitWriter());
    lease.holdAdmitted(sentBody);
    const allHeaders: OutgoingHttpHeaders = Object.assign({}, headers);
    if (shouldCompress) allHeaders['content-encoding'] = 'gzip';
    if (status !== 204) allHeaders['content-length'] = length;
    outgoing.writeHead(status, allHeaders);
    writeBody(outgoing, sentBody, lease, this.#responseScheduler);
    return RESPONSE_ALREADY_SENT;
  }

  async #compress(body: ResponseBody, lease: ResponseLease): Promise<ResponseBody> {
    const compress = (shared: ResponseLease) => body.gzip(this.#context.time, shared);
    return findBody(body, 'gzip') ?? encodeOnce(body, 'gzip', lease, compress);
  }
}

/**
 * CSRF protection. Rejects writes that carry an Origin header, because any website could send them
 * through a visitor's browser to a member on that machine.
 */
function rejectBrowserWrites({ method, headers }: IncomingMessage): void {
  if (method === 'GET' || headers.origin === undefined) return;
  throw new RollcallError('DENIED', 'write requests from web pages are not allowed on this port');
}
