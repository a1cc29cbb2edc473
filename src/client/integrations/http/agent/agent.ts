/**
 * An Agent for `node:http` and `node:https` that picks an instance for each request and pools
 * sockets per instance. Sockets to an instance that left, is draining or changed its role are
 * closed once idle. It never retries a request; wrap the request in `Discovery.run` for that.
 */
import { errorMonitor } from 'node:events';
import {
  Agent,
  type AgentOptions as BaseOptions,
  type ClientRequest,
  type IncomingMessage,
} from 'node:http';
import { connect as connectTcp, isIP, type NetConnectOpts } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { LruCache } from '../../../../common/lib/collections/lru-cache.js';
import { REDIRECT_HOSTS_MAX } from '../../../../common/model/client-limits.js';
import {
  appendResourceLimitHint,
  classifyError,
  classifyHttpStatus,
  wasAborted,
  wasTimedOut,
} from '../../../../common/model/error-classification.js';
import type * as api from '../../../index.js';
import {
  CREDENTIAL_HEADERS,
  createActivePoolKeys,
  getHttpAddress,
  getPoolKey,
  prependBasePath,
  rewriteLocation,
  rewriteLocationHeaders,
  validateRequestTarget,
} from '../address.js';
import { ResponseWait } from '../response-wait.js';

/**
 * Options for `createAgent`: those of `http.Agent`, plus TLS options for instances that use HTTPS.
 */
export interface AgentOptions extends BaseOptions, Pick<ConnectionOptions, 'ca' | 'cert' | 'key'> {
  /** Derives the pick options (affinity key, role, tags) from a request. */
  readonly pick?: ((request: ClientRequest) => api.PickOptions) | undefined;
  /** Returns whether a status code counts as a failure of the instance. Default: 500 and above. */
  readonly isFailure?: ((statusCode: number) => boolean) | undefined;
}

/**
 * The connection options that Node.js passes from a request to its socket, with this agent's
 * additions.
 */
interface SocketOptions extends ConnectionOptions {
  readonly poolKey?: string;
  readonly isSecure?: boolean;
}

/**
 * Methods of `http.Agent` that are missing from its type definitions. `https.Agent` relies on them
 * too.
 */
interface NodeAgent {
  addRequest(request: ClientRequest, options: SocketOptions): void;
}

/**
 * An HTTP Agent that load-balances requests over a service. Destroying it closes its sockets but
 * not its `Discovery`.
 */
export class ServiceAgent extends Agent implements NodeAgent {
  /**
   * Left undefined, unlike in other Agents, so that both `http.request` and `https.request` accept
   * this one.
   */
  readonly protocol = undefined;
  readonly #discovery: api.Discovery;
  readonly #pick: (request: ClientRequest) => api.PickOptions;
  readonly #isFailure: AgentOptions['isFailure'];
  readonly #poolKeyBySocket = new WeakMap<object, string>();
  readonly #redirectTargets = new RedirectTargets();
  readonly #subscription: Disposable;
  readonly #activePoolKeys = createActivePoolKeys();
  #isDestroyed = false;

  constructor(discovery: api.Discovery, { pick, isFailure, ...options }: AgentOptions) {
    super({ keepAlive: true, ...options });
    this.#discovery = discovery;
    this.#pick = pick ?? (() => ({}));
    this.#isFailure = isFailure;
    this.#subscription = discovery.subscribe((instanceSet) => this.#onInstanceSet(instanceSet));
  }

  /** Called by Node.js for each new request. */
  addRequest(request: ClientRequest, options: SocketOptions): void {
    const isSecure = request.protocol === 'https:';
    const pathError = validateRequestTarget(request.method, request.path);
    if (pathError !== undefined) return failRequest(request, new TypeError(pathError));
    if (!request.headersSent && this.#redirectTargets.has(options, request.path)) {
      // The Agent cannot tell a followed redirect from another request for the same URL.
      for (const name of CREDENTIAL_HEADERS) request.removeHeader(name);
      return this.#send(request, { ...options, isSecure });
    }
    if (this.#discovery.state !== 'PENDING') return this.#assign(request, options);
    this.#discovery.ready({ min: 0 }).then(
      () => this.#assign(request, options),
      (error: Error) => failRequest(request, error),
    );
  }

  /**
   * Returns the socket pool name. Sockets are shared only within one registration of one instance.
   */
  override getName(options: SocketOptions = {}): string {
    return `${super.getName(options as never)}:${options.poolKey ?? ''}`;
  }

  override createConnection(options: SocketOptions): Duplex {
    const { isSecure = false, poolKey = '' } = options;
    const socket = isSecure ? connectTls(options) : connectTcp(options as NetConnectOpts);
    this.#poolKeyBySocket.set(socket, poolKey);
    return socket;
  }

  override keepSocketAlive(socket: Duplex): boolean {
    const isPoolActive = this.#activePoolKeys.has(this.#poolKeyBySocket.get(socket) ?? '');
    // The base method may return undefined although its type says boolean, so compare with false.
    return isPoolActive && super.keepSocketAlive(socket as never) !== (false as never);
  }

  override destroy(): void {
    this.#isDestroyed = true;
    this.#subscription[Symbol.dispose]();
    super.destroy();
  }

  #assign(request: ClientRequest, options: SocketOptions): void {
    let pickHandle: api.PickHandle;
    try {
      pickHandle = this.#discovery.acquire(this.#pick(request));
    } catch (error) {
      return failRequest(request, error as Error);
    }
    this.#redirectTargets.trackRedirect(request, options, pickHandle.instance);
    const errorMessage = directToInstance(request, pickHandle.instance, options.host ?? '');
    if (errorMessage !== undefined) {
      pickHandle.report('cancelled');
      return failRequest(request, new Error(errorMessage));
    }
    reportOnCompletion(request, pickHandle, this.#isFailure, () => this.#isDestroyed);
    this.#send(request, { ...options, ...getSocketOptions(pickHandle.instance) });
  }

  #send(request: ClientRequest, options: SocketOptions): void {
    const baseAgent = Agent.prototype as unknown as NodeAgent;
    baseAgent.addRequest.call(this, request, options);
  }

  #onInstanceSet({ state, instances }: api.InstanceSet): void {
    this.#activePoolKeys.update(state === 'CLOSED' ? [] : instances);
    for (const sockets of Object.values(this.freeSockets)) {
      for (const socket of [...(sockets ?? [])]) {
        if (!this.#activePoolKeys.has(this.#poolKeyBySocket.get(socket) ?? '')) socket.destroy();
      }
    }
  }
}

/**
 * Creates a load-balancing Agent for `node:http`, `node:https` and libraries that accept an Agent.
 * The host in a request's URL is ignored, unless an instance has redirected the caller to that
 * URL.
 *
 * @example
 * ```ts
 * http.get('http://orders/today', { agent: createAgent(client.discover('orders')) });
 * ```
 */
export function createAgent(discovery: api.Discovery, options: AgentOptions = {}): ServiceAgent {
  return new ServiceAgent(discovery, options);
}

function getSocketOptions(instance: api.Instance): SocketOptions {
  const { address, port } = instance;
  const { isSecure } = getHttpAddress(instance);
  const servername = isIP(address) === 0 ? address : '';
  const tls = isSecure ? { servername } : {};
  return { host: address, port, poolKey: getPoolKey(instance), isSecure, ...tls };
}

/**
 * Points a request at an instance by prepending its base path and replacing the service name in the
 * Host header. Returns an error message if that is not possible.
 */
function directToInstance(
  request: ClientRequest,
  instance: api.Instance,
  serviceHost: string,
): string | undefined {
  const { authority, base } = getHttpAddress(instance);
  const errorMessage =
    'requests to an instance with a base path must pass headers as an object, not an array';
  if (request.headersSent) return base === '' ? undefined : errorMessage;
  request.path = prependBasePath(getHttpAddress(instance), request.path);
  const host = request.getHeader('host');
  const isServiceHost =
    typeof host === 'string' && (host === serviceHost || host.startsWith(`${serviceHost}:`));
  if (isServiceHost) request.setHeader('host', authority);
  return undefined;
}

/** Fails a request in the same way as Node.js does when it cannot create a socket. */
function failRequest(request: ClientRequest, error: Error): void {
  const nodeRequest = request as unknown as { onSocket(socket: undefined, error: Error): void };
  nodeRequest.onSocket(undefined, error);
}

interface HostAndPort {
  readonly host?: string | undefined;
  readonly port?: number | string | undefined;
}

/**
 * Remembers the external URLs that a service has redirected to. Libraries that follow redirects
 * (axios, got, follow-redirects) reuse the same Agent, which would otherwise ignore the new host
 * and send the request back to the service.
 */
class RedirectTargets {
  readonly #targets = new LruCache<string, true>(REDIRECT_HOSTS_MAX);

  has(requestedHost: HostAndPort, path: string): boolean {
    return this.#targets.get(toHostKey(requestedHost) + path.split('?', 1)[0]) === true;
  }

  /**
   * Rewrites the response's Location header before the caller sees it, and records an external
   * host. `requested` is the host that the caller used for the service.
   */
  trackRedirect(request: ClientRequest, requestedHost: HostAndPort, instance: api.Instance): void {
    const instanceAddress = getHttpAddress(instance);
    const path = prependBasePath(instanceAddress, request.path);
    const rewrite = (location: string) => rewriteLocation(location, instanceAddress, path);
    request.prependOnceListener('response', (response: IncomingMessage) => {
      const { location } = response.headers;
      if (location === undefined) return;
      response.headers.location = rewrite(location);
      response.rawHeaders = rewriteLocationHeaders(response.rawHeaders, rewrite);
      const host = getRedirectHostKey(response.headers.location);
      if (host !== undefined && host !== toHostKey(requestedHost))
        this.#targets.set(host + new URL(response.headers.location).pathname, true);
    });
  }
}

function toHostKey({ host = '', port = '' }: HostAndPort): string {
  return `${host.replace(/^\[|\]$/g, '').toLowerCase()} ${port}`;
}

/** Returns the host key of an absolute URL, or undefined for a path within the service. */
function getRedirectHostKey(location: string): string | undefined {
  if (!URL.canParse(location)) return undefined;
  const { protocol, hostname, port } = new URL(location);
  return toHostKey({ host: hostname, port: port || (protocol === 'https:' ? 443 : 80) });
}

/**
 * Reports the result of a `node:http` request to the load balancer, exactly once. The listeners do
 * not change behavior: an unhandled response is still drained, and an unhandled error is still
 * thrown.
 */
function reportOnCompletion(
  request: ClientRequest,
  pickHandle: api.PickHandle,
  isFailure: AgentOptions['isFailure'],
  isAgentDestroyed: () => boolean,
): void {
  const startedAtMs = performance.now();
  let latencyMs: number | undefined;
  let statusResult: api.CallResult = 'cancelled';
  let hasTimedOut = false;
  const wait = new ResponseWait();
  let isReported = false;
  const report = (result: api.CallResult): void => {
    if (isReported) return;
    isReported = true;
    pickHandle.report(result, latencyMs);
  };
  const classifyAbort = (): api.CallResult => {
    if (hasTimedOut) return 'error';
    const isBlockedByCaller = !request.writableEnded || request.socket?.isPaused() === true;
    return wait.classifyAbort(pickHandle, isBlockedByCaller || isAgentDestroyed());
  };
  request.once('finish', () => request.destroyed || wait.restart());
  request.once('response', (response) => {
    latencyMs = performance.now() - startedAtMs;
    if (request.listenerCount('response') === 0) response.resume();
    try {
      statusResult = classifyHttpStatus(response.statusCode!, isFailure);
    } catch (error) {
      // The application's `isFailure` callback threw, which must not interrupt the HTTP parser.
      process.nextTick(() => {
        throw error;
      });
    }
    wait.onHeaders(statusResult, response.headers);
    const socket = response.socket.on('data', wait.restart).on('resume', wait.restart);
    request.once('close', () => socket.off('data', wait.restart).off('resume', wait.restart));
  });
  request.once('timeout', () => {
    hasTimedOut = true;
  });
  // Use errorMonitor to report before the caller's handler runs, because it may retry immediately.
  request.once(errorMonitor, (error) => {
    appendResourceLimitHint(error);
    // A request that was destroyed before it failed was aborted by its caller.
    const isAborted = (request.destroyed && !wasTimedOut(error)) || wasAborted(error);
    report(isAborted ? classifyAbort() : classifyError(error));
  });
  request.once('close', () => {
    // An upgrade or CONNECT has a response but no `response` event, and a listener for its own
    // event would keep Node.js from closing an unwanted connection.
    const { res: response } = request as { readonly res?: IncomingMessage | null };
    if (response && latencyMs === undefined) report(classifyHttpStatus(response.statusCode!));
    else if (response?.complete) report(statusResult);
    else report(request.socket?.readableEnded ? 'error' : classifyAbort());
  });
}
