/**
 * An Agent for `node:http` and `node:https` that picks an instance for each request and keeps sockets per
 * instance. Sockets of an instance that left, drains or changed its role are closed as soon as they are
 * idle. It sends nothing twice: a request belongs to its caller, who may use `run` around it.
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

/** Of an agent: those of `http.Agent`, and what TLS needs where instances speak it. */
export interface AgentOptions extends BaseOptions, Pick<ConnectionOptions, 'ca' | 'cert' | 'key'> {
  /** What to pick by: a key, a role, tags. */
  readonly pick?: ((request: ClientRequest) => api.PickOptions) | undefined;
  /** Which answers count against an instance; default: 500 and above. */
  readonly isFailure?: ((statusCode: number) => boolean) | undefined;
}

/** What Node hands from the request to the socket, and what is added here. */
interface SocketTerms extends ConnectionOptions {
  readonly stay?: string;
  readonly isSecure?: boolean;
}

/** Parts of Node's that its types leave out; `https.Agent` is built on the same. */
interface NodeAgent {
  addRequest(request: ClientRequest, options: SocketTerms): void;
}

/** An Agent over a service. Destroying it closes its sockets, not the view it was given. */
export class ServiceAgent extends Agent implements NodeAgent {
  /** Unset, as for no other Agent: then `http.request` and `https.request` both take it. */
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

  /** Called by Node as a request is made. */
  addRequest(request: ClientRequest, options: SocketTerms): void {
    const isSecure = request.protocol === 'https:';
    if (this.#elsewhere.has(options)) return this.#send(request, { ...options, isSecure });
    if (this.#discovery.state !== 'PENDING') return this.#assign(request, options);
    this.#discovery.ready({ min: 0 }).then(
      () => this.#assign(request, options),
      (error: Error) => refuse(request, error),
    );
  }

  /** Sockets are shared within one stay of one instance only. */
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
    // The base says nothing where its types promise a boolean.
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
 * For requests of `node:http` and `node:https`, and libraries that take an Agent. The host of the URL is of no
 * account, unless an instance has redirected its caller there.
 *
 * ```ts
 * http.get('http://orders/today', { agent: createAgent(roll.discover('orders')) });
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

/** The host that the caller named is the service's; the instance is told its own. */
function direct(request: ClientRequest, instance: api.Instance, named: string): string | undefined {
  const { authority, base } = httpAddressOf(instance);
  const problem = 'an instance with a base path needs headers as an object, not as a list';
  if (request.headersSent) return base === '' ? undefined : problem;
  request.path = `${base}${request.path}`;
  const host = request.getHeader('host');
  const isNamed = typeof host === 'string' && (host === named || host.startsWith(`${named}:`));
  if (isNamed) request.setHeader('host', authority);
  return undefined;
}

/** As Node does when it has no socket for a request. */
function refuse(request: ClientRequest, error: Error): void {
  const node = request as unknown as { onSocket(socket: undefined, error: Error): void };
  node.onSocket(undefined, error);
}

interface Named {
  readonly host?: string | undefined;
  readonly port?: number | string | undefined;
}

/**
 * Redirects of requests over an Agent. Whoever follows one (axios, got, follow-redirects) asks the same Agent again, for
 * which the host of a URL is of no account: so it must remember the hosts to which a service has sent its callers.
 */
class Elsewhere {
  readonly #hosts = new Recent<string, true>(REDIRECT_HOSTS_MAX);

  has(named: Named): boolean {
    return this.#hosts.get(keyOf(named)) === true;
  }

  /** Before the caller hears of the answer. `named`: by the caller, who means the service with it. */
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

/** Undefined: it is a path of the service. */
function hostOf(location: string): string | undefined {
  if (!URL.canParse(location)) return undefined;
  const { protocol, hostname, port } = new URL(location);
  return keyOf({ host: hostname, port: port || (protocol === 'https:' ? 443 : 80) });
}

/**
 * What becomes of a request of `node:http`, told to the pick it was made for, once. Listening changes nothing
 * for its caller: an answer that nobody takes is read past, an error that nobody handles is still thrown.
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
  // Before its caller hears of it, who may ask again at once.
  request.once(errorMonitor, (error) => {
    nameLimit(error);
    // Only its caller destroys a request before it has failed, and a caller who waited in vain has a reason.
    const isLeft = request.destroyed && !isLate && !wasLate(error);
    report(isLeft ? 'cancelled' : resultOf(error));
  });
  request.once('close', () => {
    try {
      report(judge(answer, isFailure));
    } catch (error) {
      // The caller's own judge has thrown.
      report('cancelled');
      throw error;
    }
  });
}

/** No answer and no error: it was upgraded. An answer that broke off by itself has an error. */
function judge(
  answer: IncomingMessage | undefined,
  isFailure: AgentOptions['isFailure'],
): api.CallResult {
  if (answer === undefined) return 'ok';
  const result = resultOfStatus(answer.statusCode ?? 0, isFailure);
  if (result === 'error' || answer.complete) return result;
  return answer.errored === null ? 'cancelled' : 'error';
}
