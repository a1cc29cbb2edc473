/**
 * An Agent for `node:http` and `node:https` that picks an instance for each request and pools
 * sockets per instance. Sockets to an instance that left, is draining or changed its role are
 * closed once idle.
 */
import {
  Agent,
  type AgentOptions as BaseOptions,
  type ClientRequest,
  type IncomingMessage,
} from 'node:http';
import { Agent as SecureAgent } from 'node:https';
import { connect as connectTcp, isIP, type NetConnectOpts, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { bindAsyncContext } from '../../../../common/lib/async/async-context.js';
import { LruCache } from '../../../../common/lib/collections/lru-cache.js';
import { IS_DENO } from '../../../../common/lib/runtime.js';
import { REDIRECT_HOSTS_MAX } from '../../../../common/model/client-limits.js';
import { invalidArgument } from '../../../../common/model/errors.js';
import type { Discovery, Instance, InstanceSet, PickOptions } from '../../../index.js';
import { getDeadPeerDetector } from '../../shared/dead-peer-detector.js';
import { subscribeWeakly } from '../../shared/weak-subscription.js';
import {
  CREDENTIAL_HEADERS,
  createActivePoolKeys,
  getHttpAddress,
  getPoolKey,
  parseServiceOrigin,
  validateRequestTarget,
  validateViewHost,
} from '../address.js';
import { RetryState } from '../retry-policy.js';
import { Exchange } from './exchange.js';
import { failRequest, observeDestroy, observeEvents } from './node-internals.js';
import { SocketGuard } from './unsent-request.js';

/** How long an idle socket is kept by default, as in Node.js's global Agent. */
const IDLE_TIMEOUT_MS = 5_000;

/**
 * Options for `createAgent`: those of `http.Agent`, plus TLS options for instances that use HTTPS.
 */
export interface AgentOptions
  extends BaseOptions,
    Pick<ConnectionOptions, 'ca' | 'cert' | 'key' | 'servername'> {
  /** Derives the pick options (affinity key, role, tags) from a request. */
  readonly pick?: ((request: ClientRequest) => PickOptions) | undefined;
  /** Returns whether a status code counts as a failure of the instance. Default: 500 and above. */
  readonly isFailure?: ((statusCode: number) => boolean) | undefined;
}

/**
 * The connection options that Node.js passes from a request to its socket, with this agent's
 * additions.
 */
interface SocketOptions extends ConnectionOptions {
  /** Absent for a redirect to another host. */
  readonly instance?: Instance;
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
export class ServiceAgent extends Agent {
  /**
   * Left undefined, unlike in other Agents, so that both `http.request` and `https.request` accept
   * this one.
   */
  readonly protocol = undefined;
  readonly #discovery: Discovery;
  readonly #pick: (request: ClientRequest) => PickOptions;
  readonly #isFailure: AgentOptions['isFailure'];
  readonly #poolKeyBySocket = new WeakMap<object, string>();
  readonly #exchanges = new WeakMap<ClientRequest, Exchange>();
  /**
   * The external URLs that the service has redirected to. Libraries that follow redirects (axios, got,
   * node-fetch) reuse the same Agent, which would otherwise reject the new host.
   */
  readonly #redirectTargets = new LruCache<string, true>(REDIRECT_HOSTS_MAX);
  readonly #timeoutMs: number;
  readonly #subscription: Disposable;
  readonly #activePoolKeys = createActivePoolKeys();
  #isDestroyed = false;

  constructor(discovery: Discovery, { pick, isFailure, ...options }: AgentOptions) {
    super({ keepAlive: true, ...options });
    this.#discovery = discovery;
    this.#pick = pick ?? (() => ({}));
    this.#isFailure = isFailure;
    this.#timeoutMs = options.timeout ?? 0;
    this.#subscription = subscribeWeakly(discovery, this, ServiceAgent.#notify);
  }

  /**
   * Called by Node.js for each new request.
   * @internal
   */
  addRequest(request: ClientRequest, options: SocketOptions): void {
    const target = listPossibleUrls(request, options).find((url) => this.#redirectTargets.get(url));
    if (target && !request.headersSent) return this.#followRedirect(request, options, target);
    const hostError = validateViewHost(this.#discovery.service, options.host ?? '');
    if (hostError !== undefined) return failRequest(request, hostError);
    const pathError = validateRequestTarget(request.method, request.path);
    if (pathError !== undefined) return failRequest(request, new TypeError(pathError));
    if (this.#discovery.state === 'PENDING') this.#assignWhenLoaded(request, options);
    else this.#assign(request, options);
  }

  /**
   * Returns the socket pool name. Sockets are shared only within one registration of one instance,
   * and only between requests with the same TLS options.
   * @internal
   */
  override getName(options: SocketOptions = {}): string {
    const name = (options.isSecure ? SecureAgent : Agent).prototype.getName.call(
      this,
      options as never,
    );
    return `${name}:${options.instance ? getPoolKey(options.instance) : ''}`;
  }

  /** @internal */
  override createConnection(options: SocketOptions): Duplex {
    const { isSecure = false, instance } = options;
    const socket = isSecure ? connectTls(options) : connectTcp(options as NetConnectOpts);
    if (instance === undefined) return socket;
    this.#poolKeyBySocket.set(socket, getPoolKey(instance));
    new SocketGuard(socket, getHttpAddress(instance).authority, () =>
      getDeadPeerDetector(this.#discovery).track(instance, socket, socket),
    );
    return socket;
  }

  override keepSocketAlive(socket: Duplex): boolean {
    const isPoolActive = this.#activePoolKeys.has(this.#poolKeyBySocket.get(socket) ?? '');
    // Node.js applies the server's Keep-Alive header only to an Agent with a timeout. That option
    // would also time out active requests.
    const withTimeout = Object.create(this, {
      options: { value: { timeout: this.#timeoutMs || IDLE_TIMEOUT_MS } },
    });
    // The base method may return undefined although its type says boolean, so compare with false.
    return isPoolActive && super.keepSocketAlive.call(withTimeout, socket) !== (false as never);
  }

  override reuseSocket(socket: Socket, request: ClientRequest): void {
    super.reuseSocket(socket.setTimeout(this.#timeoutMs), request);
  }

  override destroy(): void {
    this.#isDestroyed = true;
    this.#subscription[Symbol.dispose]();
    super.destroy();
  }

  #assignWhenLoaded(request: ClientRequest, options: SocketOptions): void {
    const controller = new AbortController();
    observeDestroy(request, () => controller.abort());
    this.#discovery.ready({ min: 0, signal: controller.signal }).then(
      () => this.#assign(request, options),
      (error: Error) => failRequest(request, request.destroyed ? undefined : error),
    );
  }

  #assign(request: ClientRequest, options: SocketOptions): void {
    let retries: RetryState;
    try {
      retries = new RetryState(this.#discovery, {}, this.#pick(request));
    } catch (error) {
      return failRequest(request, error as Error);
    }
    const exchange = new Exchange(request, {
      retries,
      host: options.host!,
      isFailure: this.#isFailure,
      isAgentDestroyed: () => this.#isDestroyed,
      // Another request's failure can cause the retry, in that request's async context.
      sendTo: bindAsyncContext((instance) =>
        this.#send(request, { ...options, ...getSocketOptions(instance, options) }),
      ),
      onRedirect: (location) => {
        const url = URL.canParse(location) ? new URL(location) : undefined;
        if (url?.host !== `${options.host}:${options.port}`) this.#allowRedirect(url);
      },
      onConnectFailure: (instance, error) => this.#reassignQueued(instance, error),
    });
    this.#exchanges.set(request, exchange);
    exchange.start();
  }

  /** Each request that waits for `maxSockets` would otherwise take its own connect timeout in turn. */
  #reassignQueued(instance: Instance, error: Error): void {
    const queues = this.requests as unknown as Record<string, ClientRequest[]>;
    for (const [name, queue] of Object.entries(queues)) {
      queues[name] = queue.filter((it) => !this.#exchanges.get(it)?.reassignFrom(instance, error));
      if (queues[name].length === 0) delete queues[name];
    }
  }

  /** With a port, the service's name may be the host name of an instance. */
  #allowRedirect(url: URL | undefined): void {
    if (url === undefined || parseServiceOrigin(url.origin) !== undefined) return;
    if (url.host !== this.#discovery.service.toLowerCase())
      this.#redirectTargets.set(url.origin + url.pathname, true);
  }

  #followRedirect(request: ClientRequest, options: SocketOptions, target: string): void {
    // The Agent cannot tell a followed redirect from another request for the same URL.
    for (const name of CREDENTIAL_HEADERS) request.removeHeader(name);
    observeEvents(request, (event, value) => {
      const location = event === 'response' && (value as IncomingMessage).headers.location;
      if (location && URL.canParse(location, target))
        this.#allowRedirect(new URL(location, target));
      return true;
    });
    const isSecure = request.protocol === 'https:';
    const port = Number(new URL(target).port) || (isSecure ? 443 : 80);
    this.#send(request, { ...options, isSecure, port });
  }

  #send(request: ClientRequest, options: SocketOptions): void {
    const baseAgent = Agent.prototype as unknown as NodeAgent;
    try {
      baseAgent.addRequest.call(this, request, options);
    } catch (error) {
      // Invalid TLS options throw, and a retry has no caller that could catch that.
      failRequest(request, error as Error);
    }
    // An idle socket to another instance must not hold the last slot of `maxTotalSockets`.
    if (Number.isFinite(this.maxTotalSockets) && Object.keys(this.requests).length > 0)
      Object.values(this.freeSockets)
        .flat()
        .find((socket) => !socket?.destroyed)
        ?.destroy();
  }

  static #notify(agent: ServiceAgent, instanceSet: InstanceSet): void {
    agent.#onInstanceSet(instanceSet);
  }

  #onInstanceSet({ state, instances }: InstanceSet): void {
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
 * The host in a request's URL must be `SERVICE` or `SERVICE.rollcall`. Any other fails with
 * INVALID_ARGUMENT, unless an instance has redirected the caller to that URL. A request that could not
 * connect, or not within 2 s, goes to another instance. One that was sent is never repeated.
 *
 * @throws {RollcallError} INVALID_ARGUMENT on Deno.
 * @example
 * ```ts
 * http.get('http://orders/today', { agent: createAgent(client.discover('orders')) });
 * ```
 */
export function createAgent(discovery: Discovery, options: AgentOptions = {}): ServiceAgent {
  if (IS_DENO)
    throw invalidArgument('on Deno, an Agent can send a POST twice: use createFetch instead');
  return new ServiceAgent(discovery, options);
}

function getSocketOptions(instance: Instance, options: SocketOptions): SocketOptions {
  const { address, port } = instance;
  const { isSecure } = getHttpAddress(instance);
  const servername = options.servername ?? (isIP(address) === 0 ? address : '');
  const tls = isSecure ? { servername } : {};
  return { host: address, port, instance, isSecure, ...tls };
}

/**
 * Returns the URL of a request without its query, with and without a default port. Node.js gives
 * a URL without a port this Agent's default, 80, also for HTTPS.
 */
function listPossibleUrls(
  { protocol, path }: ClientRequest,
  { host = '', port }: SocketOptions,
): string[] {
  const name = isIP(host) === 6 ? `[${host}]` : host.toLowerCase();
  const mayBeDefault = Number(port) === 80 || (Number(port) === 443 && protocol === 'https:');
  const suffixes = mayBeDefault ? [`:${port}`, ''] : [`:${port}`];
  return suffixes.map((suffix) => `${protocol}//${name}${suffix}${path.split('?', 1)[0]}`);
}
