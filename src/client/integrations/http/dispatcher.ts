/**
 * An undici Dispatcher that load-balances over services: `http://web.rollcall/path` goes to an
 * instance of `web` that is picked per request. Requests to any other origin are sent as `fetch`
 * would send them by default. The dispatcher closes everything that it opened and never keeps the
 * process alive.
 */
import { EventEmitter } from 'node:events';
import { type Duplex, Readable } from 'node:stream';
import { Agent, Dispatcher, EnvHttpProxyAgent, errors, type Pool } from 'undici';
import { LruCache } from '../../../common/lib/collections/lru-cache.js';
import { type OptionSchemaFor, validateOptionNames } from '../../../common/model/check-options.js';
import { DISPATCHER_SERVICES_MAX } from '../../../common/model/client-limits.js';
import {
  appendResourceLimitHint,
  CONNECTION_BROKEN_CODES,
  classifyHttpStatus,
  findResourceLimitHint,
  IDEMPOTENT_METHODS,
  wasLastAttempt,
} from '../../../common/model/error-classification.js';
import { isTimeout } from '../../../common/model/errors.js';
import type { CallResult, Client, Discovery, PickHandle, PickOptions } from '../../index.js';
import { getHttpAddress, rewriteLocation, rewriteLocationHeaders } from './address.js';
import { ServicePools } from './connection-pools.js';
import { ResponseWait } from './response-wait.js';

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

const DISPATCHER_OPTION_SCHEMA: OptionSchemaFor<DispatcherOptions> = {
  pick: true,
  isFailure: true,
  maxAttempts: true,
  attemptTimeoutMs: true,
  pool: true,
};
const DEFAULT_MAX_ATTEMPTS = 3;
const CONNECT_TIMEOUT_MS = 2_000;
const SERVICE_HOST = /^https?:\/\/([^/:]+)\.rollcall(?::\d+)?\/?$/i;
/**
 * A Dispatcher for one service or for all services of a client. Closing it closes its sockets, but
 * not a `Discovery` that was passed in.
 */
export class ServiceDispatcher extends Dispatcher {
  readonly #source: Client | Discovery;
  readonly #options: DispatcherOptions;
  readonly #services = new LruCache<string, ServicePools>(DISPATCHER_SERVICES_MAX);
  #fallbackDispatcher: Dispatcher | undefined;
  #shutdownPromise: Promise<unknown> | undefined;

  constructor(source: Client | Discovery, options: DispatcherOptions) {
    super();
    this.#source = source;
    this.#options = options;
  }

  override dispatch(request: Request, rawHandler: Dispatcher.DispatchHandler): boolean {
    const handler = adaptLegacyHandler(rawHandler);
    const name = SERVICE_HOST.exec(String(request.origin))?.[1];
    if (name === undefined && this.#shutdownPromise === undefined) {
      this.#fallbackDispatcher ??= this.#forwardEvents(createFallbackDispatcher());
      return this.#fallbackDispatcher.dispatch(request, handler);
    }
    return this.#dispatchTo(name ?? '', request, handler);
  }

  override close(): Promise<void>;
  override close(callback: Done): void;
  override close(callback?: Done): Promise<void> | void {
    this.#shutdownPromise ??= this.#shutDown((target) => target.close());
    return resolveOrCallBack(this.#shutdownPromise, callback);
  }

  override destroy(): Promise<void>;
  override destroy(error: Error | null): Promise<void>;
  override destroy(callback: Done): void;
  override destroy(error: Error | null, callback: Done): void;
  override destroy(
    errorOrCallback?: Error | null | Done,
    optionalCallback?: Done,
  ): Promise<void> | void {
    const [error, callback] =
      typeof errorOrCallback === 'function'
        ? [null, errorOrCallback]
        : [errorOrCallback, optionalCallback];
    this.#shutdownPromise = this.#shutDown((target) => target.destroy(error ?? null));
    return resolveOrCallBack(this.#shutdownPromise, callback);
  }

  #dispatchTo(name: string, request: Request, handler: Dispatcher.DispatchHandler): boolean {
    const { pick, isFailure, maxAttempts = DEFAULT_MAX_ATTEMPTS } = this.#options;
    const { attemptTimeoutMs } = this.#options;
    const service = this.#getServicePools(name);
    if (service instanceof Error) return rejectRequest(handler, service);
    const deps = { service, maxAttempts, attemptTimeoutMs, isFailure };
    const exchange = new Exchange(deps, { request, handler, pick: pick?.(request) ?? {} });
    exchange.begin();
    if (service.isLoaded) return exchange.send();
    service.discovery.ready({ min: 0 }).then(
      () => exchange.send(),
      (error: Error) => exchange.fail(error),
    );
    return true;
  }

  #getServicePools(name: string): ServicePools | Error {
    if (this.#shutdownPromise !== undefined) return new errors.ClientClosedError();
    try {
      return this.#services.get(name) ?? this.#open(name);
    } catch (error) {
      return error as Error;
    }
  }

  #open(name: string): ServicePools {
    const poolOptions: Pool.Options = { connectTimeout: CONNECT_TIMEOUT_MS, ...this.#options.pool };
    const servicePools = new ServicePools(this.#discover(name), poolOptions, (target) =>
      this.#forwardEvents(target),
    );
    const evictedPools = this.#services.set(name, servicePools);
    // Close the evicted service's pools after its in-flight requests finish. This fails only if the
    // client is closing, which closes the service's `Discovery` anyway.
    evictedPools
      ?.close()
      .then(() => evictedPools.discovery.close())
      .catch(() => {});
    return servicePools;
  }

  /**
   * Returns the `Discovery` for the named service. Names are compared case-insensitively, because
   * URL hosts are lowercase.
   */
  #discover(name: string): Discovery {
    const source = this.#source;
    if (!isClient(source)) {
      if (source.service.toLowerCase() === name.toLowerCase()) return source;
      throw new errors.InvalidArgumentError(
        `this dispatcher only serves ${source.service}, not ${name}`,
      );
    }
    return source.discover(name);
  }

  #forwardEvents<T extends Dispatcher>(innerDispatcher: T): T {
    innerDispatcher.on('drain', (origin) => this.emit('drain', origin));
    innerDispatcher.on('connect', (origin, targets) =>
      this.emit('connect', origin, [this, ...targets]),
    );
    innerDispatcher.on('disconnect', (origin, targets, error) =>
      this.emit('disconnect', origin, [this, ...targets], error),
    );
    innerDispatcher.on('connectionError', (origin, targets, error) =>
      this.emit('connectionError', origin, [this, ...targets], error),
    );
    return innerDispatcher;
  }

  async #shutDown(
    closeTarget: (target: ServicePools | Dispatcher) => Promise<void>,
  ): Promise<void> {
    const services = [...this.#services.values()];
    const fallbacks = this.#fallbackDispatcher === undefined ? [] : [this.#fallbackDispatcher];
    await Promise.all([...services, ...fallbacks].map(closeTarget));
    if (isClient(this.#source))
      await Promise.all(services.map((target) => target.discovery.close()));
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
  validateOptionNames('createDispatcher', options, DISPATCHER_OPTION_SCHEMA);
  return new ServiceDispatcher(source, options);
}

/**
 * Creates the dispatcher for origins that are not services. Like Node's own `fetch`, it honors
 * `http_proxy` and related variables only if NODE_USE_ENV_PROXY is 1.
 */
function createFallbackDispatcher(): Dispatcher {
  return process.env.NODE_USE_ENV_PROXY === '1' ? new EnvHttpProxyAgent() : new Agent();
}

function isClient(source: Client | Discovery): source is Client {
  return 'discover' in source;
}

function rejectRequest(handler: Dispatcher.DispatchHandler, error: Error): boolean {
  handler.onResponseError?.(new RequestControl(() => undefined), error);
  return true;
}

function resolveOrCallBack(
  shutdown: Promise<unknown>,
  callback: Done | undefined,
): Promise<void> | void {
  if (callback === undefined) return shutdown.then(() => {});
  shutdown.then(callback, callback);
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

interface ExchangeDeps {
  readonly service: ServicePools;
  readonly maxAttempts: number;
  readonly attemptTimeoutMs: number | undefined;
  readonly isFailure: ((statusCode: number) => boolean) | undefined;
}

interface DispatchArgs {
  readonly request: Request;
  readonly handler: Handler;
  readonly pick: PickOptions;
}

/**
 * One HTTP request across all its attempts. The undici handler sees exactly one start and one end,
 * however many retries occur. Invariant: each attempt is reported to the load balancer once, when
 * its response body has ended, with the time to the response headers as its latency.
 */
class Exchange {
  readonly #deps: ExchangeDeps;
  readonly #args: DispatchArgs;
  readonly control: RequestControl;
  readonly #triedIds: string[] = [];
  /** The number of attempts that failed before anything was sent. */
  #connectFailures = 0;
  #attempt: Attempt | undefined;

  constructor(deps: ExchangeDeps, args: DispatchArgs) {
    this.#deps = deps;
    this.#args = args;
    this.control = new RequestControl((reason) => this.#onAbort(reason));
  }

  /**
   * Notifies the handler that the request has started. It is called before any waiting, so that the
   * caller can abort from then on.
   */
  begin(): void {
    this.#args.handler.onRequestStart?.(this.control, undefined);
  }

  /**
   * Picks an instance and sends the request. Returns whether the instance's pool can take more
   * requests immediately.
   */
  send(): boolean {
    if (this.control.aborted) return true;
    const pickHandle = this.#pick(false);
    if (!(pickHandle instanceof Error)) return this.#sendTo(pickHandle);
    this.fail(pickHandle);
    return true;
  }

  /** Fails the request, unless it has already ended. */
  fail(error: Error): void {
    if (!this.control.end()) return;
    this.#args.handler.onResponseError?.(this.control, error);
  }

  #pick(repeated: boolean): PickHandle | Error {
    const { pick } = this.#args;
    const exclude = [...(pick.exclude ?? []), ...this.#triedIds];
    const attempt = this.#triedIds.length + 1;
    try {
      return this.#deps.service.acquire(Object.assign({}, pick, { exclude, attempt, repeated }));
    } catch (error) {
      return error as Error;
    }
  }

  #sendTo(pickHandle: PickHandle): boolean {
    const { instance } = pickHandle;
    this.#triedIds.push(instance.id);
    const { handler, request } = this.#args;
    const address = getHttpAddress(instance);
    const path = request.path.startsWith('/') ? `${address.base}${request.path}` : request.path;
    const attempt = new Attempt(pickHandle, {
      control: this.control,
      handler,
      rewriteLocation: (location) => rewriteLocation(location, address, path),
      isFailure: this.#deps.isFailure,
      isFault: (failure) => isInstanceAtFault(request, failure),
      onFailed: (failure) => this.#onFailed(failure),
    });
    this.#attempt = attempt;
    const headersTimeout = this.#deps.attemptTimeoutMs ?? request.headersTimeout;
    try {
      const pool = this.#deps.service.poolFor(instance);
      const body = attempt.trackUpload(request.body);
      // A spread with further fields would create a hidden class for each request on Node.js 20.
      const overrides: object = { origin: undefined, path, body, headersTimeout };
      return pool.dispatch(Object.assign({}, request, overrides), attempt);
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
  #onFailed(failure: AttemptFailure): void {
    this.control.setCurrentAttempt(undefined);
    const { maxAttempts, attemptTimeoutMs } = this.#deps;
    const attemptCount = this.#triedIds.length;
    const hasAttemptTimeout = attemptTimeoutMs !== undefined;
    // After a local resource limit error, back off for longer with each attempt.
    const pauseMs =
      findResourceLimitHint(failure.error) === undefined
        ? 0
        : RESOURCE_LIMIT_BACKOFF_MS * attemptCount;
    if (!failure.isSent && pauseMs === 0) this.#connectFailures++;
    const isLast = wasLastAttempt(maxAttempts, {
      made: attemptCount,
      refused: this.#connectFailures,
    });
    if (isLast || !canRetry(this.#args.request, failure, hasAttemptTimeout))
      return this.fail(failure.error);
    if (pauseMs > 0) setTimeout(() => this.#retry(failure), pauseMs);
    else this.#retry(failure);
  }

  /** Retries on another instance, unless the caller has aborted in the meantime. */
  #retry({ isSent, error }: AttemptFailure): void {
    if (this.control.aborted) return;
    const pickHandle = this.#pick(isSent);
    if (pickHandle instanceof Error) this.fail(error);
    else this.#sendTo(pickHandle);
  }

  /**
   * Handles an abort before anything was written. The request ends immediately, without waiting for
   * a connection.
   */
  #onAbort(reason: Error): void {
    this.#attempt?.abandon(reason);
    this.#args.handler.onResponseError?.(this.control, reason);
  }
}

interface AttemptOptions {
  readonly control: RequestControl;
  readonly handler: Handler;
  /** Rewrites the `Location` header of a redirect into a URL that the caller can follow. */
  readonly rewriteLocation: (location: string) => string;
  readonly isFailure: ((statusCode: number) => boolean) | undefined;
  /** Returns whether a failure counts against the instance. */
  readonly isFault: (failure: AttemptFailure) => boolean;
  readonly onFailed: (failure: AttemptFailure) => void;
}

class Attempt implements Handler {
  readonly #pickHandle: PickHandle;
  readonly #options: AttemptOptions;
  readonly #sentAtMs = performance.now();
  readonly #wait = new ResponseWait();
  #isSent = false;
  #isUploading = false;
  #hasResponse = false;
  #isReported = false;
  #result: CallResult = 'ok';
  #latencyMs = 0;

  constructor(pickHandle: PickHandle, options: AttemptOptions) {
    this.#pickHandle = pickHandle;
    this.#options = options;
  }

  /** Reports an attempt that the caller aborted. An explicit timeout always counts as a failure. */
  abandon(reason: Error): void {
    if (isTimeout(reason)) return this.#report('error');
    const isBlockedByCaller = this.#isUploading || this.#options.control.paused;
    const result = this.#wait.classifyAbort(this.#pickHandle, isBlockedByCaller);
    this.#report(result, result === this.#result ? this.#latencyMs : undefined);
  }

  onRequestStart(controller: Controller): void {
    this.#isSent = true;
    this.#options.control.onResume = this.#wait.restart;
    this.#options.control.setCurrentAttempt(controller);
  }

  /**
   * Returns the body to send, and notes when the caller has produced all of it, which undici does
   * not tell a handler. `fetch` passes every body as an async iterable.
   */
  trackUpload(body: unknown): unknown {
    if (!(Symbol.asyncIterator in Object(body))) return body;
    this.#isUploading = true;
    const onEnd = (): void => {
      this.#isUploading = false;
      this.#wait.restart();
    };
    // undici reads the length of a stream and destroys it after an error, so it is not wrapped.
    if (body instanceof EventEmitter) return body.once('end', onEnd);
    return (async function* () {
      yield* body as AsyncIterable<unknown>;
      onEnd();
    })();
  }

  onRequestUpgrade(_: Controller, status: number, headers: Headers, socket: Duplex): void {
    this.#report(classifyHttpStatus(status), performance.now() - this.#sentAtMs);
    const { control, handler } = this.#options;
    if (control.end()) handler.onRequestUpgrade?.(control, status, headers, socket);
  }

  onResponseStart(_: Controller, status: number, headers: Headers, message?: string): void {
    const { control, handler, rewriteLocation, isFailure } = this.#options;
    const { location } = headers;
    if (typeof location === 'string') control.rewriteLocation = rewriteLocation;
    const rewrittenHeaders =
      typeof location === 'string' ? { ...headers, location: rewriteLocation(location) } : headers;
    if (status >= 200) {
      this.#hasResponse = true;
      this.#latencyMs = performance.now() - this.#sentAtMs;
      this.#result = classifyHttpStatus(status, isFailure);
      this.#wait.onHeaders(this.#result, headers);
    }
    handler.onResponseStart?.(control, status, rewrittenHeaders, message);
  }

  onResponseData(_: Controller, chunk: Buffer): void {
    this.#wait.restart();
    const { control, handler } = this.#options;
    handler.onResponseData?.(control, chunk);
  }

  onResponseEnd(_: Controller, trailers: Headers): void {
    this.#report(this.#result, this.#latencyMs);
    const { control, handler } = this.#options;
    if (control.end()) handler.onResponseEnd?.(control, trailers);
  }

  onResponseError(_: Controller, error: Error): void {
    const failure = { isSent: this.#isSent, error };
    const { control, handler, isFault, onFailed } = this.#options;
    appendResourceLimitHint(error);
    if (control.reason !== null) this.abandon(control.reason);
    else this.#report(isFault(failure) ? 'error' : 'cancelled');
    if (!this.#hasResponse && !control.aborted) onFailed(failure);
    else if (control.end()) handler.onResponseError?.(control, error);
  }

  /**
   * Reports the attempt's result to the load balancer. Only the first report counts, so an error
   * that results from an already reported abort is ignored.
   */
  #report(result: CallResult, latencyMs?: number): void {
    if (this.#isReported) return;
    this.#isReported = true;
    this.#pickHandle.report(result, latencyMs);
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
  rewriteLocation: ((location: string) => string) | undefined;
  /** Called when the caller reads on after a pause. */
  onResume: Done | undefined;
  #reason: Error | null = null;
  #isFinished = false;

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
    const rawHeaderList = this.#current?.rawHeaders ?? null;
    if (this.rewriteLocation === undefined || !Array.isArray(rawHeaderList)) return rawHeaderList;
    return rewriteLocationHeaders(rawHeaderList as Buffer[], this.rewriteLocation);
  }

  get rawTrailers(): NonNullable<Controller['rawTrailers']> | null {
    return this.#current?.rawTrailers ?? null;
  }

  abort(reason: Error): void {
    if (this.#isFinished || this.aborted) return;
    this.#reason = reason;
    if (this.#current !== undefined) this.#current.abort(reason);
    else if (this.end()) this.#onAbort(reason);
  }

  pause(): void {
    this.#current?.pause();
  }

  resume(): void {
    if (this.paused) this.onResume?.();
    this.#current?.resume();
  }

  /**
   * Sets the controller of the attempt that is being sent, and aborts it if the request was already
   * aborted. Undefined means that the attempt failed and a retry may follow.
   */
  setCurrentAttempt(controller: Controller | undefined): void {
    this.#current = controller;
    if (this.#reason !== null) controller?.abort(this.#reason);
  }

  /** Marks the request as finished. Returns false if it already was. */
  end(): boolean {
    const wasFinished = this.#isFinished;
    this.#isFinished = true;
    return !wasFinished;
  }
}

type Handler = Dispatcher.DispatchHandler;

/**
 * The handler interface from before undici 7. Node's `fetch` still uses it, and undici 8 rejects
 * it.
 */
interface LegacyHandler {
  onConnect?(abort: (reason?: Error) => void): void;
  onUpgrade?(status: number, headers: Buffer[], socket: Duplex): void;
  onResponseStarted?(): void;
  onHeaders?(status: number, headers: Buffer[], resume: () => void, message: string): boolean;
  onData?(chunk: Buffer): boolean;
  onComplete?(trailers: string[]): void;
  onError?(error: Error): void;
}

/** Adapts a legacy handler to undici's current handler interface. */
function adaptLegacyHandler(handler: Handler): Handler {
  if (handler.onRequestStart !== undefined) return handler;
  const legacyHandler = handler as LegacyHandler;
  return {
    onRequestStart: (controller) =>
      legacyHandler.onConnect?.((reason) => controller.abort(reason ?? new Error('aborted'))),
    onRequestUpgrade: (controller, status, _, socket) =>
      legacyHandler.onUpgrade?.(status, toRawHeaders<Buffer>(controller.rawHeaders), socket),
    onResponseStarted: () => legacyHandler.onResponseStarted?.(),
    onResponseStart(controller, status, _, message = '') {
      const rawHeaderList = toRawHeaders<Buffer>(controller.rawHeaders);
      const shouldContinue = legacyHandler.onHeaders?.(
        status,
        rawHeaderList,
        () => controller.resume(),
        message,
      );
      if (shouldContinue === false) controller.pause();
    },
    onResponseData(controller, chunk) {
      if (legacyHandler.onData?.(chunk) === false) controller.pause();
    },
    onResponseEnd: (controller) =>
      legacyHandler.onComplete?.(toRawHeaders<string>(controller.rawTrailers)),
    onResponseError: (_, error) => legacyHandler.onError?.(error),
  } as Handler;
}

/** Returns the raw headers as alternating names and values, as they were received. */
function toRawHeaders<T extends Buffer | string>(headers: Controller['rawHeaders']): T[] {
  return (headers ?? []) as T[];
}

/** Error codes caused by the caller's request, which would fail on any instance. */
const CALLER_ERROR_CODES: ReadonlySet<string> = new Set([
  'UND_ERR_INVALID_ARG',
  'UND_ERR_NOT_SUPPORTED',
  'UND_ERR_REQ_CONTENT_LENGTH_MISMATCH',
]);
/**
 * Base delay before retrying a request that failed for lack of a file descriptor or local port.
 * Other requests must finish first.
 */
const RESOURCE_LIMIT_BACKOFF_MS = 50;
/** Error codes that mean that the dispatcher retired the pool between the pick and the dispatch. */
const POOL_CLOSED_CODES: ReadonlySet<string> = new Set(['UND_ERR_CLOSED', 'UND_ERR_DESTROYED']);

/**
 * The error code for a response header timeout. It applies to the whole request unless
 * `attemptTimeoutMs` is set.
 */
const HEADERS_TIMEOUT_CODE = 'UND_ERR_HEADERS_TIMEOUT';

interface AttemptFailure {
  /** True if part of the request may have been written to the socket. */
  readonly isSent: boolean;
  readonly error: Error;
}

function isInstanceAtFault({ body }: Request, { error }: AttemptFailure): boolean {
  const code = getErrorCode(error);
  if (
    CALLER_ERROR_CODES.has(code) ||
    POOL_CLOSED_CODES.has(code) ||
    findResourceLimitHint(error) !== undefined
  )
    return false;
  // An error from reading the request body is not the instance's fault.
  return !(body instanceof Readable && body.errored === error);
}

/**
 * Returns whether a failed attempt may be retried. A header timeout is retryable only with
 * `hasAttemptTimeout`, because otherwise the request's time is used up.
 */
function canRetry(request: Request, failure: AttemptFailure, hasAttemptTimeout: boolean): boolean {
  const code = getErrorCode(failure.error);
  if (!failure.isSent) return !CALLER_ERROR_CODES.has(code);
  const isIdempotent = request.idempotent ?? IDEMPOTENT_METHODS.has(request.method);
  const isRetryableFailure =
    CONNECTION_BROKEN_CODES.includes(code) || (hasAttemptTimeout && code === HEADERS_TIMEOUT_CODE);
  return isIdempotent && isReplayable(request.body) && isRetryableFailure;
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

function getErrorCode(error: Error): string {
  const { code } = error as { readonly code?: unknown };
  return typeof code === 'string' ? code : '';
}
