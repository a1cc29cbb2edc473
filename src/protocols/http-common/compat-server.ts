/**
 * HTTP server for compatibility APIs, which emulate another product so that its clients work
 * unchanged. It handles the HTTP concerns: connections, authentication, request bodies, long polls
 * and responses. The `CompatApi` supplies the routes and their content.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { getRequestListener } from '@hono/node-server';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { type Context, type Handler, Hono } from 'hono';
import { SharedCount } from '../../admission/fair-share.js';
import { Rolls } from '../../api/cache/catalog-cache.js';
import { faultsTo } from '../../api/fault-isolation.js';
import { converse } from '../../api/local-client.js';
import { whenJudged } from '../../api/member.js';
import { Pulse } from '../../api/shared-ticker.js';
import { KeptRegistrations } from '../../api/ttl-registration.js';
import { madeOnce } from '../../lib/collections/group-by.js';
import type { Time } from '../../lib/environment.js';
import { plainAddress } from '../../lib/net/address.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import {
  HTTP_ANSWER_AT_ONCE_BYTES_MAX,
  HTTP_BODIES_BYTES_MAX,
  HTTP_BODY_BYTES_MAX,
  HTTP_GUEST_IDLE_MS_MAX,
  HTTP_PACKED_BYTES_MIN,
  HTTP_UNREAD_MS_MAX,
} from '../../model/limits.js';
import { Bearers } from '../../security/auth/token-authenticator.js';
import type { DoorContext, OpenDoor } from '../../server/protocol.js';
import { portsOf } from '../environment.js';
import { type Client, full, isFromThisMachine, listenForClients } from '../listener.js';
import { Unread } from '../slow-clients.js';
import type { Answer, Asked, Backing, GuestApi, GuestRoute } from './compat-api.js';
import { HostCheck } from './host-check.js';
import { oneByOne, readBody, Turns, Waiters } from './request-limits.js';

interface Exchange {
  Bindings: { readonly incoming: IncomingMessage; readonly outgoing: ServerResponse };
}

const TIMEOUTS = {
  // A slow or idle client may not hold a connection for longer than these timeouts.
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  connectionsCheckingInterval: 2_000,
  // Keep idle connections open for long: a client that reuses a connection the server has just
  // closed gets a failed request.
  keepAliveTimeout: HTTP_GUEST_IDLE_MS_MAX,
};
const CLOSING_LOOK_MS = 20;

export async function openGuestDoor(context: DoorContext, api: GuestApi): Promise<OpenDoor> {
  const desk = new Desk(context, api);
  const unread = new Unread(context.service.connections.unread, context.time);
  const answer = getRequestListener(desk.app.fetch, { overrideGlobalObjects: false });
  const server = createServer(TIMEOUTS, oneByOne(answer, unread));
  server.timeout = HTTP_UNREAD_MS_MAX;
  const listening = await listenForClients(context, {
    name: api.name,
    protocols: ['http/1.1'],
    welcome: (client) => {
      desk.clients.set(client.socket, client);
      client.socket.once('close', () => desk.clients.delete(client.socket));
      server.emit('connection', client.socket);
      if (client.socket.isPaused()) client.socket.resume();
    },
  });
  // This server never listens itself; sockets are handed to it. Node.js enforces request timeouts
  // only after the 'listening' event.
  server.emit('listening');
  const end = api.begin?.(desk.backing);
  return {
    address: listening.address,
    close: async (withinMs) => {
      listening.close();
      end?.();
      desk.close();
      await close(server, desk.clients, { time: context.time, withinMs });
    },
  };
}

/**
 * Lets in-flight requests finish, then destroys the connections that are still open after
 * `withinMs`.
 */
async function close(
  server: Server,
  open: ReadonlyMap<Socket, unknown>,
  { time, withinMs }: { readonly time: Time; readonly withinMs: number },
): Promise<void> {
  const untilMs = time.nowMs() + withinMs;
  while (open.size > 0 && time.nowMs() < untilMs) {
    server.closeIdleConnections();
    await new Promise<void>((resolve) => void time.after(CLOSING_LOOK_MS, resolve));
  }
  for (const socket of open.keys()) socket.destroy();
  // This stops the server's own connection-checking timer.
  server.close();
}

const pack = promisify(gzip);
const packOnce = madeOnce((body: Buffer) => pack(body));

/** Authenticates requests and dispatches them to the handlers in the API's route table. */
class Desk {
  readonly app = new Hono<Exchange>({ strict: false });
  /** The client behind each open connection. */
  readonly clients = new Map<Socket, Client>();
  readonly #context: DoorContext;
  readonly #api: GuestApi;
  readonly #bearers: Bearers;
  readonly #hosts: HostCheck;
  readonly backing: Backing;
  readonly #waiters = new Waiters();
  readonly #turns: Turns;
  readonly #bodies = new SharedCount(HTTP_BODIES_BYTES_MAX);
  readonly #closing = new AbortController();

  constructor(context: DoorContext, api: GuestApi) {
    const { service, metrics, logger, ownerHash, time } = context;
    const [ports, member] = [portsOf(time), service.status().self.name];
    const fault = faultsTo(logger);
    const given = { service, fault, ports, pulse: new Pulse(ports) };
    this.#context = context;
    this.#api = api;
    this.#hosts = new HostCheck(context);
    this.#bearers = new Bearers({
      member,
      access: service.access,
      ownerHash,
      metrics,
      logger,
      ports,
    });
    const kept = new KeptRegistrations({ ...given, namespace: context.choices?.namespace });
    this.backing = {
      service,
      time,
      rolls: new Rolls(given),
      kept,
      run: (operation, message, party) =>
        converse(given, { party, timeoutMs: 0 }, (talk) => talk.run(operation, message)),
    };
    this.#turns = new Turns(ports, service.connections.unread);
    for (const route of api.routes) this.app.on(route.verb, route.path, this.#answering(route));
    this.app.notFound((c) => {
      const text = `${c.req.method} ${c.req.path} is not supported by Rollcall's ${api.name} compatibility API; see docs/compatibility/${api.name}.md`;
      return this.#send(c, api.refuse(new RollcallError('UNIMPLEMENTED', text)));
    });
    this.app.onError((error, c) => {
      return this.#send(c, api.refuse(isRollcallError(error) ? error : fault(error)));
    });
  }

  close(): void {
    this.#closing.abort();
    this.backing.rolls.close();
  }

  /**
   * Creates the handler for a route. Requests are recorded in metrics, except long polls, whose
   * duration is meaningless.
   */
  #answering(route: GuestRoute): Handler<Exchange> {
    const { metrics, time } = this.#context;
    const name = `${this.#api.name}/${route.verb} ${route.path}`;
    return async (c) => {
      const startedMs = time.nowMs();
      const count = (code: string) =>
        metrics.request(name, code, (time.nowMs() - startedMs) / 1_000);
      let hasWaited = false;
      try {
        const asked = await this.#askedIn(c, () => {
          hasWaited = true;
        });
        if (route.isPublic !== true) await this.#requireRole(asked);
        const answer = await route.answer(asked, this.backing);
        if (!hasWaited) count('OK');
        return await this.#send(c, answer, hasWaited);
      } catch (error) {
        count(isRollcallError(error) ? error.code : 'INTERNAL');
        throw error;
      }
    };
  }

  /** Rejects with DENIED unless the client has a role in the namespace of the request. */
  #requireRole(asked: Asked): Promise<void> {
    const party = this.#api.partyOf?.(asked) ?? { identities: asked.identities };
    return new Promise((resolve, reject) =>
      whenJudged('anyRole', party, this.#context.service, (denial) =>
        denial === undefined ? resolve() : reject(denial),
      ),
    );
  }

  async #askedIn(c: Context<Exchange>, waits: () => void): Promise<Asked> {
    const { incoming } = c.env;
    const { headers } = incoming;
    const query = new URL(c.req.url).searchParams;
    refusePages(incoming);
    const { identities, address } = await this.#identify(incoming, query);
    const misdirected = this.#hosts.validate(incoming, identities);
    if (misdirected !== undefined) throw misdirected;
    return {
      names: c.req.param(),
      query,
      headers,
      identities,
      address,
      text: async () => {
        const body = await readBody(incoming, this.#bodies, HTTP_BODY_BYTES_MAX);
        // Authenticate again, because a client can delay its body until its token has expired or
        // been rotated.
        await this.#identify(incoming, query);
        return body.toString('utf8');
      },
      waiting: async (task) => {
        waits();
        const leave = this.#waiters.enter(incoming.socket, identities);
        try {
          const result = await task(AbortSignal.any([c.req.raw.signal, this.#closing.signal]));
          await this.#turns.wait();
          return result;
        } finally {
          leave();
        }
      },
    };
  }

  async #identify(
    { socket, headers }: IncomingMessage,
    query: URLSearchParams,
  ): Promise<Pick<Asked, 'identities' | 'address'>> {
    const { problem, proven, keep } = this.clients.get(socket)!;
    // The connection was rejected on admission, so no token can help.
    if (problem !== undefined) throw problem;
    const address = plainAddress(socket.remoteAddress ?? '');
    const shown = this.#api.tokenOf({ headers, query });
    const found =
      shown &&
      (await this.#bearers.identify(shown, { address, isLocal: isFromThisMachine(socket) }));
    if (found instanceof RollcallError) throw found;
    const identities = [`ip:${address}`, ...proven, ...(found ? [found.identity] : [])];
    if (keep(identities)) return { identities, address };
    throw full();
  }

  /**
   * Writes the response directly to the connection, bypassing the extra stream that Hono's Node.js
   * adapter would use.
   */
  async #send(
    c: Context<Exchange>,
    { status = 200, headers, body = '' }: Answer,
    hasWaited = false,
  ): Promise<Response> {
    const { incoming, outgoing } = c.env;
    const isLong = Buffer.byteLength(body) >= HTTP_PACKED_BYTES_MIN;
    const isPacked = isLong && /\bgzip\b/.test(String(incoming.headers['accept-encoding']));
    const packed = isPacked && (typeof body === 'string' ? pack(body) : packOnce(body));
    const bytes = packed ? await packed : body;
    const length = Buffer.byteLength(bytes);
    if (length > HTTP_ANSWER_AT_ONCE_BYTES_MAX) await this.#turns.next(length);
    // Pace blocking queries that share a body, because they all resume together when it has been
    // encoded.
    else if (hasWaited) await this.#turns.wait(length);
    outgoing.writeHead(status, {
      ...headers,
      ...(isPacked && { 'content-encoding': 'gzip' }),
      ...(status === 204 ? {} : { 'content-length': length }),
    });
    outgoing.end(bytes);
    return RESPONSE_ALREADY_SENT;
  }
}

/**
 * CSRF protection. Rejects writes that carry an Origin header, because any website could send them
 * through a visitor's browser to a member on that machine.
 */
function refusePages({ method, headers }: IncomingMessage): void {
  if (method === 'GET' || headers.origin === undefined) return;
  throw new RollcallError('DENIED', 'write requests from web pages are not allowed on this port');
}
