/**
 * An Agent for `node:http` and `node:https` that picks an instance for each request and pools
 * sockets per instance. Sockets to an instance that left, is draining or changed its role are
 * closed once idle.
 */
import { Agent, type AgentOptions as BaseOptions, type ClientRequest } from 'node:http';
import { connect as connectTcp, isIP, type NetConnectOpts } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { LruCache } from '../../../../common/lib/collections/lru-cache.js';
import { REDIRECT_HOSTS_MAX } from '../../../../common/model/client-limits.js';
import { getDeadPeerDetector } from '../../../discovery/dead-peer-detector.js';
import type * as api from '../../../index.js';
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
import { failRequest } from './node-internals.js';
import { PendingConnection } from './pending-connection.js';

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
  /** Absent for a redirect to another host. */
  readonly instance?: api.Instance;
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
    if (!request.headersSent && this.#redirectTargets.has(options, request.path)) {
      // The Agent cannot tell a followed redirect from another request for the same URL.
      for (const name of CREDENTIAL_HEADERS) request.removeHeader(name);
      return this.#send(request, { ...options, isSecure });
    }
    const hostError = validateViewHost(this.#discovery.service, options.host ?? '');
    if (hostError !== undefined) return failRequest(request, hostError);
    const pathError = validateRequestTarget(request.method, request.path);
    if (pathError !== undefined) return failRequest(request, new TypeError(pathError));
    if (this.#discovery.state === 'PENDING') this.#assignWhenLoaded(request, options);
    else this.#assign(request, options);
  }

  /**
   * Returns the socket pool name. Sockets are shared only within one registration of one instance.
   */
  override getName(options: SocketOptions = {}): string {
    return `${super.getName(options as never)}:${options.instance ? getPoolKey(options.instance) : options.isSecure}`;
  }

  override createConnection(options: SocketOptions): Duplex {
    const { isSecure = false, instance } = options;
    const socket = isSecure ? connectTls(options) : connectTcp(options as NetConnectOpts);
    if (instance === undefined) return socket;
    this.#poolKeyBySocket.set(socket, getPoolKey(instance));
    new PendingConnection(socket, getHttpAddress(instance).authority, () =>
      getDeadPeerDetector(this.#discovery).track(instance, socket, socket),
    );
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

  #assignWhenLoaded(request: ClientRequest, options: SocketOptions): void {
    // Node.js does not notify an Agent when a request without a socket is aborted.
    const controller = new AbortController();
    const { destroy } = request;
    request.destroy = (error) => {
      controller.abort();
      return destroy.call(request, error);
    };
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
    new Exchange(request, {
      retries,
      host: options.host!,
      isFailure: this.#isFailure,
      isAgentDestroyed: () => this.#isDestroyed,
      sendTo: (instance) => this.#send(request, { ...options, ...getSocketOptions(instance) }),
      onRedirect: (location) => this.#redirectTargets.add(options, location),
    }).start();
  }

  #send(request: ClientRequest, options: SocketOptions): void {
    const baseAgent = Agent.prototype as unknown as NodeAgent;
    try {
      baseAgent.addRequest.call(this, request, options);
    } catch (error) {
      // Invalid TLS options throw, and a retry has no caller that could catch that.
      failRequest(request, error as Error);
    }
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
 * The host in a request's URL must be `SERVICE` or `SERVICE.rollcall`. Any other fails with
 * INVALID_ARGUMENT, unless an instance has redirected the caller to that URL. A request that could not
 * connect, or not within 2 s, goes to another instance. One that was sent is never repeated.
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
  return { host: address, port, instance, isSecure, ...tls };
}

interface HostAndPort {
  readonly host?: string | undefined;
  readonly port?: number | string | undefined;
}

/**
 * Remembers the external URLs that a service has redirected to. Libraries that follow redirects
 * (axios, got, follow-redirects) reuse the same Agent, which would otherwise reject the new host.
 */
class RedirectTargets {
  readonly #targets = new LruCache<string, true>(REDIRECT_HOSTS_MAX);

  has(requestedHost: HostAndPort, path: string): boolean {
    return this.#targets.get(toHostKey(requestedHost) + path.split('?', 1)[0]) === true;
  }

  /** Records a location, unless it is a path, the host of the request, or a service. */
  add(requestedHost: HostAndPort, location: string): void {
    if (!URL.canParse(location)) return;
    const { origin, protocol, hostname, port, pathname } = new URL(location);
    const host = toHostKey({ host: hostname, port: port || (protocol === 'https:' ? 443 : 80) });
    if (host !== toHostKey(requestedHost) && parseServiceOrigin(origin) === undefined)
      this.#targets.set(host + pathname, true);
  }
}

function toHostKey({ host = '', port = '' }: HostAndPort): string {
  return `${host.replace(/^\[|\]$/g, '').toLowerCase()} ${port}`;
}
