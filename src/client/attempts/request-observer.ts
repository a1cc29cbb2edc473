/**
 * Observes the HTTP requests that the function of `run` sends to its instance, because its return
 * value or error need not show them. Diagnostics channels publish the requests of `fetch`, undici,
 * `node:http` and `node:http2`, and `AsyncLocalStorage` attributes each to its attempt.
 *
 * A queue may run a request in the context of another attempt, or in none. So only the first request of
 * a context is known to be its own. Any other may belong to each attempt at the same server,
 * unless an integration has balanced it, which makes it a call of its own.
 *
 * Other protocols are left to `SocketObserver`. A program that never calls `run` has no subscription
 * to requests.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { bindAsyncContext } from '../../common/lib/async/async-context.js';
import { formatHostPort } from '../../common/lib/net/address.js';
import { IS_BUN, IS_DENO } from '../../common/lib/runtime.js';
import { hasPort, isSameHost } from '../../common/model/connect-target.js';
import type { Instance } from '../../common/model/instance.js';
import { fetchWithResends, getFetchCall } from './fetch-resend.js';
import { subscribeToNodeHttp2 } from './http2-observer.js';
import { detectRefusedStreams, wasStreamRefused } from './refused-streams.js';
import { markAsHttp, markAsUpgraded, SocketObserver } from './socket-observer.js';

interface Target {
  readonly host: string;
  readonly port: number | undefined;
  readonly path: string;
  readonly method?: string;
}

interface ServerAttempts {
  count: number;
  /** The attempts that have no request to the server yet, oldest first. */
  readonly withoutRequest: Set<RequestObserver>;
  /** The number of requests that were sent to the server, and may belong to any attempt. */
  ambiguousSends: number;
}

/** Receives the progress of one request. */
interface RequestListener {
  /** True if the request is known to belong to one call. */
  readonly isAttributed: boolean;
  onSent(): void;
  /** `isRefused`: the server has declared that it did not process the request. */
  onFailed(isRefused: boolean, isNodeHttp2?: boolean): void;
  onResponse(status: number): void;
}

const toServerKey = ({ host, port }: Target): string => `${host} ${port}`;

const storage = new AsyncLocalStorage<RequestObserver>();
/** The attempts in progress, by the host and port of their instance. */
const attemptsByServer = new Map<string, ServerAttempts>();
let isSubscribed = false;
let isNextRequestBalanced = false;

/** Calls `dispatch`, in which an integration hands a request to the pool of an instance. */
export function dispatchBalanced(dispatch: () => boolean): boolean {
  isNextRequestBalanced = true;
  try {
    return dispatch();
  } finally {
    isNextRequestBalanced = false;
  }
}

export class RequestObserver {
  /** True if a request to the instance has failed. Unless `hasSent`, it was not processed. */
  hasFailed = false;
  /**
   * True if the latest request was a stream of `node:http2` that the instance has refused. The
   * function's error need not show it, because got replaces that of the stream.
   */
  wasLastStreamRefused = false;
  /** The first 5xx status from the instance, or else the latest status. */
  status: number | undefined;
  readonly #instance: Instance;
  readonly #serverKey: string;
  #server: ServerAttempts | undefined;
  #ambiguousSendsAtStart = 0;
  /** The requests that were sent to the instance, and not refused. */
  #sentCount = 0;
  #hasOthersSent = false;
  #sockets: SocketObserver | undefined;
  #onResponse: (() => void) | undefined;
  /** The attempt of another `run` from whose function this one was called. */
  #parent: RequestObserver | undefined;

  constructor(instance: Instance, onResponse: () => void) {
    this.#instance = instance;
    this.#serverKey = toServerKey(
      parseTarget(`http://${formatHostPort(instance.address, instance.port)}`),
    );
    this.#onResponse = onResponse;
  }

  /** True if the instance may have processed anything of this attempt. It is valid after `end`. */
  get hasSent(): boolean {
    return this.#sentCount > 0 || this.#hasOthersSent;
  }

  /** Attributes a new request. Returns undefined if it concerns no attempt. */
  static onRequest(target: Target, isBalanced = false): RequestListener | undefined {
    const inContext = storage.getStore();
    const server = attemptsByServer.get(toServerKey(target));
    if (inContext === undefined && server === undefined) return undefined;
    const owner = inContext?.findAttemptAt(server);
    const isFirst = owner !== undefined && server!.withoutRequest.delete(owner);
    const fetchCall = getFetchCall();
    const isAttributed = isFirst || isBalanced || fetchCall?.isResendOfFirst === true;
    fetchCall?.onRequest(isAttributed);
    const isOwnerless = owner === undefined && !isBalanced;
    const [oldest] = isOwnerless && server !== undefined ? server.withoutRequest : [];
    if (oldest !== undefined) server!.withoutRequest.delete(oldest);
    let senders: readonly RequestObserver[] | undefined;
    return {
      isAttributed,
      onSent: () => {
        if (server !== undefined && !isAttributed) server.ambiguousSends++;
        senders ??= inContext?.onSent(target);
      },
      onFailed: (isRefused, isNodeHttp2 = false) => {
        if (isRefused) for (const sender of senders ?? []) sender.#sentCount--;
        senders = undefined;
        inContext?.onFailed(target);
        if (owner !== undefined) owner.wasLastStreamRefused = isRefused && isNodeHttp2;
        if (isRefused && owner !== undefined && !isBalanced)
          fetchCall?.onRefused(target.method, target.path);
      },
      onResponse: (status) => (oldest ?? inContext)?.onResponse(target, status),
    };
  }

  findAttemptAt(server: ServerAttempts | undefined): RequestObserver | undefined {
    const isActive = this.#onResponse !== undefined;
    if (isActive && server !== undefined && this.#server === server) return this;
    return this.#parent?.findAttemptAt(server);
  }

  /** Calls `fn`, and observes the requests of its async context until `end` is called. */
  observe<T>(fn: () => T): T {
    if (!isSubscribed) subscribeToRequests();
    const server = attemptsByServer.getOrInsertComputed(this.#serverKey, () => ({
      count: 0,
      withoutRequest: new Set(),
      ambiguousSends: 0,
    }));
    server.count++;
    server.withoutRequest.add(this);
    this.#server = server;
    this.#ambiguousSendsAtStart = server.ambiguousSends;
    this.#sockets = new SocketObserver(this.#instance);
    this.#parent = storage.getStore();
    return storage.run(this, fn);
  }

  /** Sockets and timers can retain an observer for any time, so it drops its references. */
  end(): void {
    const server = this.#server!;
    const hasWritten = this.#sockets!.end();
    this.#hasOthersSent = hasWritten || server.ambiguousSends > this.#ambiguousSendsAtStart;
    this.#onResponse = this.#parent = this.#server = this.#sockets = undefined;
    server.withoutRequest.delete(this);
    if (--server.count === 0) attemptsByServer.delete(this.#serverKey);
  }

  /** Returns the attempts, of this one and its parents, to whose instance the request was sent. */
  onSent(target: Target): RequestObserver[] {
    this.wasLastStreamRefused = false;
    const senders = this.#parent?.onSent(target) ?? [];
    if (!this.#isInstance(target)) return senders;
    this.#sentCount++;
    return [...senders, this];
  }

  onFailed(target: Target): void {
    if (this.#isInstance(target)) this.hasFailed = true;
  }

  /** Services can share a server, so a status belongs to the innermost attempt with its base path. */
  onResponse(target: Target, status: number): void {
    this.onSent(target);
    if (status < 200) return;
    if (!this.#isInstance(target) || !isUnderBasePath(target.path, this.#instance))
      return this.#parent?.onResponse(target, status);
    if ((this.status ?? 0) < 500) this.status = status;
    this.#onResponse?.();
  }

  #isInstance({ host, port }: Target): boolean {
    return hasPort(this.#instance, port) && isSameHost(host, this.#instance.address);
  }
}

function isUnderBasePath(path: string, { basePath }: Instance): boolean {
  const base = basePath.replace(/^\/+|\/+$/g, '');
  return base === '' || `${path.split('?', 1)[0]}/`.startsWith(`/${encodeURI(base)}/`);
}

/** A subscriber that throws would end the process, so an invalid URL is a target without a port. */
function parseTarget(url: string, path?: string): Target {
  try {
    const { hostname, port, protocol, pathname } = new URL(url);
    const host = hostname.startsWith('[') ? hostname.slice(1, -1) : hostname;
    const defaultPort = protocol === 'https:' ? 443 : 80;
    return { host, port: Number(port) || defaultPort, path: path ?? pathname };
  } catch {
    return { host: '', port: undefined, path: '' };
  }
}

function subscribeToRequests(): void {
  isSubscribed = true;
  detectRefusedStreams();
  subscribeToUndici();
  subscribeToNodeHttp();
  if (!IS_BUN && !IS_DENO)
    subscribeToNodeHttp2({
      onRequest: RequestObserver.onRequest,
      getContext: () => storage.getStore(),
    });
  wrapGlobalFetch(IS_BUN || IS_DENO ? observeFetch : fetchWithResends);
}

interface UndiciMessage {
  readonly request: {
    readonly origin: string | URL;
    readonly path: string;
    readonly method: string;
    readonly upgrade: string | null;
  };
  readonly socket: Socket;
  readonly error: unknown;
  readonly response: { readonly statusCode: number };
}

/** Only the creation of a request is in its caller's context. The rest is in that of its socket. */
function subscribeToUndici(): void {
  const requests = new WeakMap<object, RequestListener>();
  const on = (name: string, listener: (message: UndiciMessage) => void): void =>
    subscribe(`undici:${name}`, (message) => listener(message as UndiciMessage));
  on('request:create', ({ request }) => {
    const isBalanced = isNextRequestBalanced;
    isNextRequestBalanced = false;
    if (attemptsByServer.size === 0) return;
    const target = parseTarget(String(request.origin), request.path);
    const listener = RequestObserver.onRequest({ ...target, method: request.method }, isBalanced);
    if (listener !== undefined) requests.set(request, listener);
  });
  on('client:connected', ({ socket }) => markAsHttp(socket));
  on('client:sendHeaders', ({ request, socket }) => {
    if (request.upgrade || request.method === 'CONNECT') markAsUpgraded(socket);
    else markAsHttp(socket);
    requests.get(request)?.onSent();
  });
  on('request:headers', ({ request, response }) =>
    requests.get(request)?.onResponse(response.statusCode),
  );
  on('request:error', ({ request, error }) =>
    requests.get(request)?.onFailed(wasStreamRefused(error)),
  );
}

interface NodeMessage {
  readonly request: ClientRequest;
  readonly response: IncomingMessage;
}

/** A request counts as sent once it has a connection, even if its body never ends. */
function subscribeToNodeHttp(): void {
  const listeners = new WeakMap<ClientRequest, RequestListener | undefined>();
  subscribe('http.client.request.created', (message) => {
    const { request } = message as NodeMessage;
    const inContext = bindAsyncContext(() => {
      if (attemptsByServer.size === 0) return;
      const listener = RequestObserver.onRequest(getNodeTarget(request));
      listeners.set(request, listener);
      listener?.onSent();
    });
    // The port is known only once the socket has connected.
    const onSocket = (socket: Socket): void => {
      if (mayUpgrade(request)) markAsUpgraded(socket);
      else markAsHttp(socket);
      if (socket.pending) socket.once('connect', inContext);
      else inContext();
    };
    if (request.socket) onSocket(request.socket);
    else request.once('socket', onSocket);
  });
  subscribe('http.client.response.finish', (message) => {
    const { request, response } = message as NodeMessage;
    const status = response.statusCode!;
    if (listeners.has(request)) listeners.get(request)?.onResponse(status);
    else storage.getStore()?.onResponse(getNodeTarget(request), status);
  });
}

/** Node.js detaches a socket only for a listener, and otherwise closes it. */
function mayUpgrade(request: ClientRequest): boolean {
  return request.listenerCount('upgrade') + request.listenerCount('connect') > 0;
}

/** A request to a forward proxy has its URL as its path. */
function getNodeTarget({ host, path, socket }: ClientRequest): Target {
  return /^https?:/.test(path) ? parseTarget(path) : { host, port: socket?.remotePort, path };
}

type Send = (args: readonly unknown[]) => Promise<Response>;
type FetchWrapper = (send: Send, args: unknown[], observer: RequestObserver) => Promise<Response>;

/** The wrapper gets only the calls from the function of a `run`. */
function wrapGlobalFetch(wrapper: FetchWrapper): void {
  const apply = (original: typeof fetch, self: unknown, args: unknown[]): Promise<Response> => {
    const observer = storage.getStore();
    const send: Send = (it) => Reflect.apply(original, self, it);
    return observer === undefined ? send(args) : wrapper(send, args, observer);
  };
  if (typeof fetch === 'function') Reflect.set(globalThis, 'fetch', new Proxy(fetch, { apply }));
}

/** The `fetch` of Deno and of older versions of Bun publishes nothing. */
function observeFetch(send: Send, args: unknown[], observer: RequestObserver): Promise<Response> {
  const result = send(args);
  // No error of Deno shows that a request was not sent.
  if (IS_DENO) observer.onSent(parseTarget(String(Object(args[0]).url ?? args[0])));
  return Promise.resolve(result).then((response) => {
    // A test's replacement for `fetch` may return anything.
    if (response instanceof Response)
      observer.onResponse(parseTarget(response.url), response.status);
    return response;
  });
}
