/**
 * An undici Dispatcher that load-balances over services: `http://web.rollcall/path` goes to an
 * instance of `web` that is picked per request. Requests to any other origin are sent as `fetch`
 * would send them by default. The dispatcher closes everything that it opened and never keeps the
 * process alive.
 */
import { type Duplex, Readable } from 'node:stream';
import { Agent, Dispatcher, EnvHttpProxyAgent, errors, type Pool } from 'undici';
import type { CallResult, Client, Discovery, PickHandle, PickOptions } from '../../client/index.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import { checkNames, type NamesOf } from '../../model/check-options.js';
import { DISPATCHER_SERVICES_MAX } from '../../model/client-limits.js';
import {
  limitIn,
  nameLimit,
  resultOfStatus,
  wasLastAttempt,
} from '../../model/error-classification.js';
import { isTimeout } from '../../model/errors.js';
import { httpAddressOf, locationFor, relocated } from './address.js';
import { ServicePools } from './pools.js';

type Request = Dispatcher.DispatchOptions;
type Done = () => void;

/** Options for `createDispatcher` and `createFetch`. */
export interface DispatcherOptions {
  /** Returns the pick options for a request: a hash key, a role or tags. */
  readonly pick?: ((request: Request) => PickOptions) | undefined;
  /** Decides which HTTP status codes count as a failure of the instance. Default: 500 and above. */
  readonly isFailure?: ((statusCode: number) => boolean) | undefined;
  /** Maximum number of attempts for a retryable request, including the first. Default 3. */
  readonly maxAttempts?: number | undefined;
  /**
   * Per-attempt timeout for the response headers, in milliseconds. An instance that takes longer
   * has failed, and an idempotent request is retried on another instance. By default, undici's
   * `headersTimeout` fails the whole request.
   */
  readonly attemptTimeoutMs?: number | undefined;
  /**
   * undici options for the connection pool of each instance: TLS, connection count and timeouts.
   * The connect timeout defaults to 2 s.
   */
  readonly pool?: Pool.Options | undefined;
}

const NAMES: NamesOf<DispatcherOptions> = {
  pick: true,
  isFailure: true,
  maxAttempts: true,
  attemptTimeoutMs: true,
  pool: true,
};
const ATTEMPTS_MAX = 3;
const CONNECT_TIMEOUT_MS = 2_000;
const SERVICE_HOST = /^https?:\/\/([^/:]+)\.rollcall(?::\d+)?\/?$/i;
/**
 * A Dispatcher for one service or for all services of a client. Closing it closes its sockets, but
 * not a `Discovery` that was passed in.
 */
export class ServiceDispatcher extends Dispatcher {
  readonly #source: Client | Discovery;
  readonly #options: DispatcherOptions;
  readonly #services = new Recent<string, ServicePools>(DISPATCHER_SERVICES_MAX);
  #others: Dispatcher | undefined;
  #ended: Promise<unknown> | undefined;

  constructor(source: Client | Discovery, options: DispatcherOptions) {
    super();
    this.#source = source;
    this.#options = options;
  }

  override dispatch(request: Request, given: Dispatcher.DispatchHandler): boolean {
    const handler = inNewForm(given);
    const name = SERVICE_HOST.exec(String(request.origin))?.[1];
    if (name === undefined && this.#ended === undefined) {
      this.#others ??= this.#forward(openOthers());
      return this.#others.dispatch(request, handler);
    }
    return this.#dispatchTo(name ?? '', request, handler);
  }

  override close(): Promise<void>;
  override close(callback: Done): void;
  override close(callback?: Done): Promise<void> | void {
    this.#ended ??= this.#end((each) => each.close());
    return settle(this.#ended, callback);
  }

  override destroy(): Promise<void>;
  override destroy(error: Error | null): Promise<void>;
  override destroy(callback: Done): void;
  override destroy(error: Error | null, callback: Done): void;
  override destroy(first?: Error | null | Done, second?: Done): Promise<void> | void {
    const [error, callback] = typeof first === 'function' ? [null, first] : [first, second];
    this.#ended = this.#end((each) => each.destroy(error ?? null));
    return settle(this.#ended, callback);
  }

  #dispatchTo(name: string, request: Request, handler: Dispatcher.DispatchHandler): boolean {
    const { pick, isFailure, maxAttempts = ATTEMPTS_MAX } = this.#options;
    const { attemptTimeoutMs } = this.#options;
    const service = this.#serviceFor(name);
    if (service instanceof Error) return refuse(handler, service);
    const host = { service, maxAttempts, attemptTimeoutMs, isFailure };
    const exchange = new Exchange(host, { request, handler, pick: pick?.(request) ?? {} });
    exchange.begin();
    if (service.isKnown) return exchange.send();
    service.discovery.ready({ min: 0 }).then(
      () => exchange.send(),
      (error: Error) => exchange.fail(error),
    );
    return true;
  }

  #serviceFor(name: string): ServicePools | Error {
    if (this.#ended !== undefined) return new errors.ClientClosedError();
    try {
      return this.#services.get(name) ?? this.#open(name);
    } catch (error) {
      return error as Error;
    }
  }

  #open(name: string): ServicePools {
    const pool: Pool.Options = { connectTimeout: CONNECT_TIMEOUT_MS, ...this.#options.pool };
    const opened = new ServicePools(this.#discover(name), pool, (each) => this.#forward(each));
    const unused = this.#services.set(name, opened);
    // Close the evicted service after its in-flight requests finish. This fails only if the client
    // is closing, which closes the view anyway.
    unused
      ?.close()
      .then(() => unused.discovery.close())
      .catch(() => {});
    return opened;
  }

  /**
   * Returns the view of the named service. Names are compared case-insensitively, because URL hosts
   * are lowercase.
   */
  #discover(name: string): Discovery {
    const source = this.#source;
    if (!isClient(source)) {
      if (source.service.toLowerCase() === name.toLowerCase()) return source;
      throw new errors.InvalidArgumentError(`this dispatcher only serves ${source.service}, not ${name}`);
    }
    return source.discover(name);
  }

  #forward<T extends Dispatcher>(to: T): T {
    to.on('drain', (origin) => this.emit('drain', origin));
    to.on('connect', (origin, targets) => this.emit('connect', origin, [this, ...targets]));
    to.on('disconnect', (origin, targets, error) =>
      this.emit('disconnect', origin, [this, ...targets], error),
    );
    to.on('connectionError', (origin, targets, error) =>
      this.emit('connectionError', origin, [this, ...targets], error),
    );
    return to;
  }

  async #end(end: (each: ServicePools | Dispatcher) => Promise<void>): Promise<void> {
    const services = [...this.#services.values()];
    const others = this.#others === undefined ? [] : [this.#others];
    await Promise.all([...services, ...others].map(end));
    if (isClient(this.#source)) await Promise.all(services.map((each) => each.discovery.close()));
  }
}

/**
 * Creates an undici Dispatcher that sends requests for `http://SERVICE.rollcall` to the service's
 * instances. Given a client, it reaches every service by name. Given a `Discovery`, it reaches only
 * that service, and closing the dispatcher leaves the `Discovery` open.
 *
 * @throws {RollcallError} INVALID_ARGUMENT for an unknown option.
 * @example
 * ```ts
 * const dispatcher = createDispatcher(client);
 * const { body } = await request('http://orders.rollcall/today', { dispatcher });
 * ```
 */
export function createDispatcher(
  source: Client | Discovery,
  options: DispatcherOptions = {},
): ServiceDispatcher {
  checkNames('createDispatcher', options, NAMES);
  return new ServiceDispatcher(source, options);
}

/**
 * Creates the dispatcher for origins that are not services. Like Node's own `fetch`, it honors
 * `http_proxy` and related variables only if NODE_USE_ENV_PROXY is 1.
 */
function openOthers(): Dispatcher {
  return process.env.NODE_USE_ENV_PROXY === '1' ? new EnvHttpProxyAgent() : new Agent();
}

function isClient(source: Client | Discovery): source is Client {
  return 'discover' in source;
}

function refuse(handler: Dispatcher.DispatchHandler, error: Error): boolean {
  handler.onResponseError?.(new RequestControl(() => undefined), error);
  return true;
}

function settle(ended: Promise<unknown>, callback: Done | undefined): Promise<void> | void {
  if (callback === undefined) return ended.then(() => {});
  ended.then(callback, callback);
}

/**
 * Creates a `fetch` function that load-balances over a service's instances. Given a `Discovery`, it
 * resolves relative URLs against that service. It needs no cleanup, because its sockets close with
 * the `Discovery` or client.
 *
 * @example
 * ```ts
 * const orders = createFetch(client.discover('orders'));
 * const response = await orders('/today');
 * ```
 */
export function createFetch(
  source: Client | Discovery,
  options: DispatcherOptions = {},
): typeof fetch {
  const dispatcher = createDispatcher(source, options) as unknown as NonNullable<
    RequestInit['dispatcher']
  >;
  const base = 'service' in source ? `http://${source.service}.rollcall` : undefined;
  return (input, init) => {
    const url = typeof input === 'string' && base !== undefined ? new URL(input, base) : input;
    return fetch(url, { ...init, dispatcher });
  };
}

type Controller = Dispatcher.DispatchController;
type Headers = Parameters<NonNullable<Handler['onResponseStart']>>[2];

interface ExchangeHost {
  readonly service: ServicePools;
  readonly maxAttempts: number;
  readonly attemptTimeoutMs: number | undefined;
  readonly isFailure: ((statusCode: number) => boolean) | undefined;
}

interface Ask {
  readonly request: Request;
  readonly handler: Handler;
  readonly pick: PickOptions;
}

/**
 * One request across all its attempts. The handler sees exactly one start and one end, however many
 * retries occur. Invariant: every pick is reported once, when the response body has ended, with the
 * time to the response headers as its latency.
 */
class Exchange {
  readonly #host: ExchangeHost;
  readonly #ask: Ask;
  readonly control: RequestControl;
  readonly #tried: string[] = [];
  /** The number of attempts that failed before anything was sent. */
  #refused = 0;
  #attempt: Attempt | undefined;

  constructor(host: ExchangeHost, ask: Ask) {
    this.#host = host;
    this.#ask = ask;
    this.control = new RequestControl((reason) => this.#onAbort(reason));
  }

  /**
   * Notifies the handler that the request has started. It is called before any waiting, so that the
   * caller can abort from then on.
   */
  begin(): void {
    this.#ask.handler.onRequestStart?.(this.control, undefined);
  }

  /**
   * Picks an instance and sends the request. Returns whether the instance's pool can take more
   * requests immediately.
   */
  send(): boolean {
    if (this.control.aborted) return true;
    const picked = this.#pick(false);
    if (!(picked instanceof Error)) return this.#sendTo(picked);
    this.fail(picked);
    return true;
  }

  /** Fails the request, unless it has already ended. */
  fail(error: Error): void {
    if (!this.control.end()) return;
    this.#ask.handler.onResponseError?.(this.control, error);
  }

  #pick(repeated: boolean): PickHandle | Error {
    const { pick } = this.#ask;
    const exclude = [...(pick.exclude ?? []), ...this.#tried];
    const attempt = this.#tried.length + 1;
    try {
      return this.#host.service.acquire({ ...pick, exclude, attempt, repeated });
    } catch (error) {
      return error as Error;
    }
  }

  #sendTo(picked: PickHandle): boolean {
    const { instance } = picked;
    this.#tried.push(instance.id);
    const { handler, request } = this.#ask;
    const { origin: _, ...rest } = request;
    const place = httpAddressOf(instance);
    const path = rest.path.startsWith('/') ? `${place.base}${rest.path}` : rest.path;
    const attempt = new Attempt(picked, {
      control: this.control,
      handler,
      locate: (location) => locationFor(location, place, path),
      isFailure: this.#host.isFailure,
      isFault: (failed) => isInstancesFault(request, failed),
      onFailed: (failed) => this.#onFailed(failed),
    });
    this.#attempt = attempt;
    const headersTimeout = this.#host.attemptTimeoutMs ?? rest.headersTimeout;
    try {
      const pool = this.#host.service.poolFor(instance);
      return pool.dispatch({ ...rest, path, headersTimeout } as Request, attempt);
    } catch (cause) {
      const error = new Error(`requests cannot be sent to ${instance.url}`, { cause });
      attempt.onResponseError(this.control, error);
      return true;
    }
  }

  /**
   * Retries a failed attempt or fails the request. The caller gets the attempt's error, which is
   * more informative than "no instance left to pick".
   */
  #onFailed(failed: Failed): void {
    this.control.follow(undefined);
    const { maxAttempts, attemptTimeoutMs } = this.#host;
    const made = this.#tried.length;
    const hasOwnTime = attemptTimeoutMs !== undefined;
    // After a local resource limit error, back off for longer with each attempt.
    const pauseMs = limitIn(failed.error) === undefined ? 0 : LIMITED_PAUSE_MS * made;
    if (!failed.isSent && pauseMs === 0) this.#refused++;
    const isLast = wasLastAttempt(maxAttempts, { made, refused: this.#refused });
    if (isLast || !maySendAgain(this.#ask.request, failed, hasOwnTime))
      return this.fail(failed.error);
    if (pauseMs > 0) setTimeout(() => this.#sendAgain(failed), pauseMs);
    else this.#sendAgain(failed);
  }

  /** Retries on another instance, unless the caller has aborted in the meantime. */
  #sendAgain({ isSent, error }: Failed): void {
    if (this.control.aborted) return;
    const picked = this.#pick(isSent);
    if (picked instanceof Error) this.fail(error);
    else this.#sendTo(picked);
  }

  /**
   * Handles an abort before anything was written. The request ends immediately, without waiting for
   * a connection.
   */
  #onAbort(reason: Error): void {
    this.#attempt?.abandon(reason);
    this.#ask.handler.onResponseError?.(this.control, reason);
  }
}

interface AttemptTerms {
  readonly control: RequestControl;
  readonly handler: Handler;
  /** Rewrites the `Location` header of a redirect into a URL that the caller can follow. */
  readonly locate: (location: string) => string;
  readonly isFailure: ((statusCode: number) => boolean) | undefined;
  /** Returns whether a failure counts against the instance. */
  readonly isFault: (failed: Failed) => boolean;
  readonly onFailed: (failed: Failed) => void;
}

class Attempt implements Handler {
  readonly #picked: PickHandle;
  readonly #terms: AttemptTerms;
  readonly #sentAtMs = performance.now();
  #isSent = false;
  #isAnswered = false;
  #isReported = false;
  #result: CallResult = 'ok';
  #latencyMs = 0;

  constructor(picked: PickHandle, terms: AttemptTerms) {
    this.#picked = picked;
    this.#terms = terms;
  }

  /**
   * Reports an attempt that the caller aborted. It counts against the instance only if the abort
   * was a timeout.
   */
  abandon(reason: Error): void {
    this.#report(isTimeout(reason) ? 'error' : 'cancelled');
  }

  onRequestStart(controller: Controller): void {
    this.#isSent = true;
    this.#terms.control.follow(controller);
  }

  onRequestUpgrade(_: Controller, status: number, headers: Headers, socket: Duplex): void {
    this.#report('ok', performance.now() - this.#sentAtMs);
    const { control, handler } = this.#terms;
    if (control.end()) handler.onRequestUpgrade?.(control, status, headers, socket);
  }

  onResponseStart(_: Controller, status: number, headers: Headers, message?: string): void {
    const { control, handler, locate, isFailure } = this.#terms;
    const { location } = headers;
    if (typeof location === 'string') control.locate = locate;
    const told = typeof location === 'string' ? { location: locate(location) } : undefined;
    if (status >= 200) {
      this.#isAnswered = true;
      this.#latencyMs = performance.now() - this.#sentAtMs;
      this.#result = resultOfStatus(status, isFailure);
    }
    handler.onResponseStart?.(control, status, { ...headers, ...told }, message);
  }

  onResponseData(_: Controller, chunk: Buffer): void {
    const { control, handler } = this.#terms;
    handler.onResponseData?.(control, chunk);
  }

  onResponseEnd(_: Controller, trailers: Headers): void {
    this.#report(this.#result, this.#latencyMs);
    const { control, handler } = this.#terms;
    if (control.end()) handler.onResponseEnd?.(control, trailers);
  }

  onResponseError(_: Controller, error: Error): void {
    const failed = { isSent: this.#isSent, error };
    const { control, handler, isFault, onFailed } = this.#terms;
    nameLimit(error);
    if (control.reason !== null) this.abandon(control.reason);
    else this.#report(isFault(failed) ? 'error' : 'cancelled');
    if (!this.#isAnswered && !control.aborted) onFailed(failed);
    else if (control.end()) handler.onResponseError?.(control, error);
  }

  /**
   * Reports the attempt's result to the load balancer once. An abort is reported first, so the
   * error that it causes is ignored.
   */
  #report(result: CallResult, latencyMs?: number): void {
    if (this.#isReported) return;
    this.#isReported = true;
    this.#picked.report(result, latencyMs);
  }
}

/**
 * The controller that the caller holds for a request, which stays the same across attempts. It
 * delegates to the current attempt. An abort while there is none ends the request immediately.
 */
class RequestControl implements Controller {
  readonly #onAbort: (reason: Error) => void;
  #current: Controller | undefined;
  /** Set if the response has a `Location` header that must be rewritten for the caller. */
  locate: ((location: string) => string) | undefined;
  #reason: Error | null = null;
  #isOver = false;

  constructor(onAbort: (reason: Error) => void) {
    this.#onAbort = onAbort;
  }

  get aborted(): boolean {
    return this.#reason !== null;
  }

  get reason(): Error | null {
    return this.#reason;
  }

  get paused(): boolean {
    return this.#current?.paused ?? false;
  }

  get rawHeaders(): NonNullable<Controller['rawHeaders']> | null {
    const raw = this.#current?.rawHeaders ?? null;
    if (this.locate === undefined || !Array.isArray(raw)) return raw;
    return relocated(raw as Buffer[], this.locate);
  }

  get rawTrailers(): NonNullable<Controller['rawTrailers']> | null {
    return this.#current?.rawTrailers ?? null;
  }

  abort(reason: Error): void {
    if (this.#isOver || this.aborted) return;
    this.#reason = reason;
    if (this.#current !== undefined) this.#current.abort(reason);
    else if (this.end()) this.#onAbort(reason);
  }

  pause(): void {
    this.#current?.pause();
  }

  resume(): void {
    this.#current?.resume();
  }

  /**
   * Sets the controller of the attempt that is being sent, and aborts it if the request was already
   * aborted. Undefined means that the attempt failed and a retry may follow.
   */
  follow(controller: Controller | undefined): void {
    this.#current = controller;
    if (this.#reason !== null) controller?.abort(this.#reason);
  }

  /** Marks the request as finished. Returns false if it already was. */
  end(): boolean {
    const wasOver = this.#isOver;
    this.#isOver = true;
    return !wasOver;
  }
}

type Handler = Dispatcher.DispatchHandler;

/**
 * The handler interface from before undici 7. Node's `fetch` still uses it, and undici 8 rejects
 * it.
 */
interface OldForm {
  onConnect?(abort: (reason?: Error) => void): void;
  onUpgrade?(status: number, headers: Buffer[], socket: Duplex): void;
  onResponseStarted?(): void;
  onHeaders?(status: number, headers: Buffer[], resume: () => void, message: string): boolean;
  onData?(chunk: Buffer): boolean;
  onComplete?(trailers: string[]): void;
  onError?(error: Error): void;
}

/** Adapts a legacy handler to undici's current handler interface. */
function inNewForm(handler: Handler): Handler {
  if (handler.onRequestStart !== undefined) return handler;
  const old = handler as OldForm;
  return {
    onRequestStart: (controller) =>
      old.onConnect?.((reason) => controller.abort(reason ?? new Error('aborted'))),
    onRequestUpgrade: (controller, status, _, socket) =>
      old.onUpgrade?.(status, rawOf<Buffer>(controller.rawHeaders), socket),
    onResponseStarted: () => old.onResponseStarted?.(),
    onResponseStart(controller, status, _, message = '') {
      const raw = rawOf<Buffer>(controller.rawHeaders);
      const goesOn = old.onHeaders?.(status, raw, () => controller.resume(), message);
      if (goesOn === false) controller.pause();
    },
    onResponseData(controller, chunk) {
      if (old.onData?.(chunk) === false) controller.pause();
    },
    onResponseEnd: (controller) => old.onComplete?.(rawOf<string>(controller.rawTrailers)),
    onResponseError: (_, error) => old.onError?.(error),
  } as Handler;
}

/** Returns the raw headers as alternating names and values, as they were received. */
function rawOf<T extends Buffer | string>(headers: Controller['rawHeaders']): T[] {
  return (headers ?? []) as T[];
}

/**
 * The HTTP methods that are safe to repeat. A request of which nothing was written is retried on
 * another instance regardless of its method; any other request is retried only if it is idempotent.
 */
const IDEMPOTENT: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE']);
/** Error codes caused by the caller's request, which would fail on any instance. */
const CALLERS: ReadonlySet<string> = new Set([
  'UND_ERR_INVALID_ARG',
  'UND_ERR_NOT_SUPPORTED',
  'UND_ERR_REQ_CONTENT_LENGTH_MISMATCH',
]);
/**
 * Base delay before retrying a request that failed for lack of a file descriptor or local port.
 * Other requests must finish first.
 */
const LIMITED_PAUSE_MS = 50;
/** Error codes that mean that the dispatcher retired the pool between the pick and the dispatch. */
const OURS: ReadonlySet<string> = new Set(['UND_ERR_CLOSED', 'UND_ERR_DESTROYED']);
/** Error codes that mean that the connection was lost. */
const BROKEN: readonly string[] = ['ECONNRESET', 'ECONNABORTED', 'EPIPE', 'UND_ERR_SOCKET'];

/**
 * The error code for a response header timeout. It applies to the whole request unless
 * `attemptTimeoutMs` is set.
 */
const LATE = 'UND_ERR_HEADERS_TIMEOUT';

interface Failed {
  /** True if part of the request may have been written to the socket. */
  readonly isSent: boolean;
  readonly error: Error;
}

function isInstancesFault({ body }: Request, { error }: Failed): boolean {
  const code = codeOf(error);
  if (CALLERS.has(code) || OURS.has(code) || limitIn(error) !== undefined) return false;
  // An error from reading the request body is not the instance's fault.
  return !(body instanceof Readable && body.errored === error);
}

/**
 * Returns whether a failed attempt may be retried. A header timeout is retryable only with
 * `hasAttemptTimeout`, because otherwise the request's time is used up.
 */
function maySendAgain(request: Request, failed: Failed, hasOwnTime: boolean): boolean {
  const code = codeOf(failed.error);
  if (!failed.isSent) return !CALLERS.has(code);
  const isIdempotent = request.idempotent ?? IDEMPOTENT.has(request.method);
  const isOver = BROKEN.includes(code) || (hasOwnTime && code === LATE);
  return isIdempotent && isReplayable(request.body) && isOver;
}

/**
 * Returns whether a request body can be sent again. A stream or an iterable is consumed by the
 * first attempt.
 */
function isReplayable(body: unknown): boolean {
  return (
    body === null || body === undefined || typeof body === 'string' || ArrayBuffer.isView(body)
  );
}

function codeOf(error: Error): string {
  const { code } = error as { readonly code?: unknown };
  return typeof code === 'string' ? code : '';
}
