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
import type * as api from '../../../client/index.js';
import { Recent } from '../../../lib/collections/lru-cache.js';
import { REDIRECT_HOSTS_MAX } from '../../../model/client-limits.js';
import {
  nameLimit,
  resultOf,
  resultOfStatus,
  wasLate,
} from '../../../model/error-classification.js';
import { httpAddressOf, isOpenFor, locationFor, relocated, stayOf } from '../address.js';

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
interface SocketTerms extends ConnectionOptions {
  readonly stay?: string;
  readonly isSecure?: boolean;
}

/**
 * Methods of `http.Agent` that are missing from its type definitions. `https.Agent` relies on them
 * too.
 */
interface NodeAgent {
  addRequest(request: ClientRequest, options: SocketTerms): void;
}

/**
 * An HTTP Agent that load-balances requests over a service. Destroying it closes its sockets but
 * not its discovery view.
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
  readonly #stayOf = new WeakMap<object, string>();
  readonly #elsewhere = new Elsewhere();
  readonly #subscription: Disposable;
  #stays: ReadonlySet<string> = new Set();

  constructor(discovery: api.Discovery, { pick, isFailure, ...options }: AgentOptions) {
    super({ keepAlive: true, ...options });
    this.#discovery = discovery;
    this.#pick = pick ?? (() => ({}));
    this.#isFailure = isFailure;
    this.#subscription = discovery.subscribe((set) => this.#onSet(set));
  }

  /** Called by Node.js for each new request. */
  addRequest(request: ClientRequest, options: SocketTerms): void {
    const isSecure = request.protocol === 'https:';
    if (this.#elsewhere.has(options)) return this.#send(request, { ...options, isSecure });
    if (this.#discovery.state !== 'PENDING') return this.#assign(request, options);
    this.#discovery.ready({ min: 0 }).then(
      () => this.#assign(request, options),
      (error: Error) => refuse(request, error),
    );
  }

  /**
   * Returns the socket pool name. Sockets are shared only within one registration of one instance.
   */
  override getName(options: SocketTerms = {}): string {
    return `${super.getName(options as never)}:${options.stay ?? ''}`;
  }

  override createConnection(options: SocketTerms): Duplex {
    const { isSecure = false, stay = '' } = options;
    const socket = isSecure ? connectTls(options) : connectTcp(options as NetConnectOpts);
    this.#stayOf.set(socket, stay);
    return socket;
  }

  override keepSocketAlive(socket: Duplex): boolean {
    const isKept = this.#stays.has(this.#stayOf.get(socket) ?? '');
    // The base method may return undefined although its type says boolean, so compare with false.
    return isKept && super.keepSocketAlive(socket as never) !== (false as never);
  }

  override destroy(): void {
    this.#subscription[Symbol.dispose]();
    super.destroy();
  }

  #assign(request: ClientRequest, options: SocketTerms): void {
    let picked: api.PickHandle;
    try {
      picked = this.#discovery.acquire(this.#pick(request));
    } catch (error) {
      return refuse(request, error as Error);
    }
    this.#elsewhere.follow(request, options, picked.instance);
    const problem = direct(request, picked.instance, options.host ?? '');
    if (problem !== undefined) {
      picked.report('cancelled');
      return refuse(request, new Error(problem));
    }
    reportAtEnd(request, picked, this.#isFailure);
    this.#send(request, { ...options, ...termsFor(picked.instance) });
  }

  #send(request: ClientRequest, options: SocketTerms): void {
    const base = Agent.prototype as unknown as NodeAgent;
    base.addRequest.call(this, request, options);
  }

  #onSet({ state, instances }: api.InstanceSet): void {
    const open = state === 'CLOSED' ? [] : instances.filter(isOpenFor);
    this.#stays = new Set(open.map(stayOf));
    for (const sockets of Object.values(this.freeSockets)) {
      for (const socket of [...(sockets ?? [])]) {
        if (!this.#stays.has(this.#stayOf.get(socket) ?? '')) socket.destroy();
      }
    }
  }
}

/**
 * Creates a load-balancing Agent for `node:http`, `node:https` and libraries that accept an Agent.
 * The host in a request's URL is ignored, unless an instance has redirected the caller to that
 * host.
 *
 * @example
 * ```ts
 * http.get('http://orders/today', { agent: createAgent(client.discover('orders')) });
 * ```
 */
export function createAgent(discovery: api.Discovery, options: AgentOptions = {}): ServiceAgent {
  return new ServiceAgent(discovery, options);
}

function termsFor(instance: api.Instance): SocketTerms {
  const { address, port } = instance;
  const { isSecure } = httpAddressOf(instance);
  const servername = isIP(address) === 0 ? address : '';
  const tls = isSecure ? { servername } : {};
  return { host: address, port, stay: stayOf(instance), isSecure, ...tls };
}

/**
 * Points a request at an instance by prepending its base path and replacing the service name in the
 * Host header. Returns an error message if that is not possible.
 */
function direct(request: ClientRequest, instance: api.Instance, named: string): string | undefined {
  const { authority, base } = httpAddressOf(instance);
  const problem = 'requests to an instance with a base path must pass headers as an object, not an array';
  if (request.headersSent) return base === '' ? undefined : problem;
  request.path = `${base}${request.path}`;
  const host = request.getHeader('host');
  const isNamed = typeof host === 'string' && (host === named || host.startsWith(`${named}:`));
  if (isNamed) request.setHeader('host', authority);
  return undefined;
}

/** Fails a request in the same way as Node.js does when it cannot create a socket. */
function refuse(request: ClientRequest, error: Error): void {
  const node = request as unknown as { onSocket(socket: undefined, error: Error): void };
  node.onSocket(undefined, error);
}

interface Named {
  readonly host?: string | undefined;
  readonly port?: number | string | undefined;
}

/**
 * Remembers the external hosts that a service has redirected to. Libraries that follow redirects
 * (axios, got, follow-redirects) reuse the same Agent, which would otherwise ignore the new host
 * and send the request back to the service.
 */
class Elsewhere {
  readonly #hosts = new Recent<string, true>(REDIRECT_HOSTS_MAX);

  has(named: Named): boolean {
    return this.#hosts.get(keyOf(named)) === true;
  }

  /**
   * Rewrites the response's Location header before the caller sees it, and records an external
   * host. `requested` is the host that the caller used for the service.
   */
  follow(request: ClientRequest, named: Named, instance: api.Instance): void {
    const place = httpAddressOf(instance);
    const path = `${place.base}${request.path}`;
    const locate = (location: string) => locationFor(location, place, path);
    request.prependOnceListener('response', (response: IncomingMessage) => {
      const { location } = response.headers;
      if (location === undefined) return;
      response.headers.location = locate(location);
      response.rawHeaders = relocated(response.rawHeaders, locate);
      const host = hostOf(response.headers.location);
      if (host !== undefined && host !== keyOf(named)) this.#hosts.set(host, true);
    });
  }
}

function keyOf({ host = '', port = '' }: Named): string {
  return `${host.replace(/^\[|\]$/g, '').toLowerCase()} ${port}`;
}

/** Returns the host key of an absolute URL, or undefined for a path within the service. */
function hostOf(location: string): string | undefined {
  if (!URL.canParse(location)) return undefined;
  const { protocol, hostname, port } = new URL(location);
  return keyOf({ host: hostname, port: port || (protocol === 'https:' ? 443 : 80) });
}

/**
 * Reports the result of a `node:http` request to its pick, exactly once. The listeners do not
 * change behavior: an unhandled response is still drained, and an unhandled error is still thrown.
 */
function reportAtEnd(
  request: ClientRequest,
  picked: api.PickHandle,
  isFailure: AgentOptions['isFailure'],
): void {
  const beganAtMs = performance.now();
  let latencyMs: number | undefined;
  let answer: IncomingMessage | undefined;
  let isOver = false;
  const report = (result: api.CallResult): void => {
    if (isOver) return;
    isOver = true;
    picked.report(result, latencyMs);
  };
  request.once('response', (response) => {
    answer = response;
    latencyMs = performance.now() - beganAtMs;
    if (request.listenerCount('response') === 0) response.resume();
  });
  let isLate = false;
  request.once('timeout', () => {
    isLate = true;
  });
  // Use errorMonitor to report before the caller's handler runs, because it may retry immediately.
  request.once(errorMonitor, (error) => {
    nameLimit(error);
    // A request that was destroyed before it failed was cancelled by its caller, unless that was
    // due to a timeout.
    const isLeft = request.destroyed && !isLate && !wasLate(error);
    report(isLeft ? 'cancelled' : resultOf(error));
  });
  request.once('close', () => {
    try {
      report(judge(answer, isFailure));
    } catch (error) {
      // The application's `isFailure` callback threw. End the pick and rethrow.
      report('cancelled');
      throw error;
    }
  });
}

/**
 * Classifies a closed request. No response and no error means a protocol upgrade. An incomplete
 * response counts as a failure only if it has an error; otherwise the caller cancelled it.
 */
function judge(
  answer: IncomingMessage | undefined,
  isFailure: AgentOptions['isFailure'],
): api.CallResult {
  if (answer === undefined) return 'ok';
  const result = resultOfStatus(answer.statusCode ?? 0, isFailure);
  if (result === 'error' || answer.complete) return result;
  return answer.errored === null ? 'cancelled' : 'error';
}
