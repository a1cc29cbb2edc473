/**
 * An undici Dispatcher that load-balances over services: `http://web.rollcall/path` goes to an
 * instance of `web` that is picked per request. The dispatcher closes everything that it opened
 * and never keeps the process alive.
 */

import { Agent, Dispatcher, EnvHttpProxyAgent, errors } from 'undici';
import { bindAsyncContext } from '../../../common/lib/async/async-context.js';
import { IS_BUN } from '../../../common/lib/runtime.js';
import { afterNextPoll } from '../../../common/lib/time/system-clock.js';
import { validateOptionNames } from '../../../common/model/check-options.js';
import { IDEMPOTENT_METHODS } from '../../../common/model/error-classification.js';
import { invalidArgument } from '../../../common/model/errors.js';
import { dispatchBalanced } from '../../attempts/request-observer.js';
import type { Client, Discovery, PickHandle } from '../../index.js';
import {
  getHttpAddress,
  prependBasePath,
  rewriteLocation,
  validateRequestTarget,
} from './address.js';
import { Attempt, type Handler, RequestControl, validateHandler } from './attempt.js';
import type { ServicePools } from './connection-pools.js';
import { DispatchBody } from './dispatch-body.js';
import { DISPATCHER_OPTION_SCHEMA, type DispatcherOptions } from './options.js';
import { type AttemptFailure, isInstanceAtFault, RetryState } from './retry-policy.js';
import { ServiceRouter } from './service-router.js';

type Request = Dispatcher.DispatchOptions;
type Done = () => void;

/**
 * A Dispatcher for one service or for all services of a client. Closing it closes its sockets, but
 * not a `Discovery` that was passed in.
 */
export class ServiceDispatcher extends Dispatcher {
  readonly #router: ServiceRouter;
  readonly #options: DispatcherOptions;
  #fallbackDispatcher: Dispatcher | undefined;
  #shutdownPromise: Promise<unknown> | undefined;

  constructor(source: Client | Discovery, options: DispatcherOptions) {
    super();
    this.#router = new ServiceRouter(source, options.pool, (pool) => this.#forwardEvents(pool));
    this.#options = options;
  }

  override dispatch(
    request: Dispatcher.DispatchOptions,
    handler: Dispatcher.DispatchHandler,
  ): boolean {
    validateHandler(handler);
    const service = this.#resolve(request);
    if (service instanceof Error) return rejectRequest(handler, service);
    if (service !== undefined) return this.#dispatchTo(service, request, handler);
    this.#fallbackDispatcher ??= this.#forwardEvents(createFallbackDispatcher());
    return this.#fallbackDispatcher.dispatch(request, handler);
  }

  override close(): Promise<void>;
  override close(callback: () => void): void;
  override close(callback?: Done): Promise<void> | void {
    this.#shutdownPromise ??= this.#shutDown((target) => target.close());
    return resolveOrCallBack(this.#shutdownPromise, callback);
  }

  override destroy(): Promise<void>;
  override destroy(error: Error | null): Promise<void>;
  override destroy(callback: () => void): void;
  override destroy(error: Error | null, callback: () => void): void;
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

  #dispatchTo(service: ServicePools, request: Request, handler: Handler): boolean {
    const pathError = validateRequestTarget(request.method, request.path);
    if (pathError !== undefined)
      return rejectRequest(handler, new errors.InvalidArgumentError(pathError));
    const exchange = new Exchange({ service, options: this.#options, request, handler });
    exchange.begin();
    if (service.isLoaded && isRepeatable(request)) return exchange.send();
    // A busy caller has not yet read of a drain or a closed connection, which would lose the request.
    if (service.isLoaded) afterNextPoll(() => exchange.send());
    else
      service.discovery.ready({ min: 0 }).then(
        () => exchange.send(),
        (error: Error) => exchange.fail(error),
      );
    return true;
  }

  #resolve({ origin }: Request): ServicePools | Error | undefined {
    if (this.#shutdownPromise !== undefined) return new errors.ClientClosedError();
    try {
      return this.#router.resolve(String(origin));
    } catch (error) {
      return error as Error;
    }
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
    const fallback = this.#fallbackDispatcher;
    await Promise.all([this.#router.close(closeTarget), fallback && closeTarget(fallback)]);
  }
}

/**
 * Creates an undici Dispatcher that sends requests for `http://SERVICE.rollcall` to the service's
 * instances. Given a client, it reaches every service by name, and other hosts as usual. Given a
 * `Discovery`, it reaches only that service, also as `http://SERVICE`, and leaves the `Discovery`
 * open when it closes.
 *
 * @throws {RollcallError} INVALID_ARGUMENT for an unknown option, and on Bun.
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
  if (IS_BUN) throw invalidArgument('Bun ignores dispatchers: use createFetch instead');
  return new ServiceDispatcher(source, options);
}

/**
 * Creates the dispatcher for origins that are not services. Like Node's own `fetch`, it honors
 * `http_proxy` and related variables only with NODE_USE_ENV_PROXY=1 or `--use-env-proxy`.
 */
function createFallbackDispatcher(): Dispatcher {
  const { NODE_USE_ENV_PROXY, NODE_OPTIONS = '' } = process.env;
  const hasFlag = [...process.execArgv, ...NODE_OPTIONS.split(' ')].includes('--use-env-proxy');
  return NODE_USE_ENV_PROXY === '1' || hasFlag ? new EnvHttpProxyAgent() : new Agent();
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

interface DispatchArgs {
  readonly service: ServicePools;
  readonly options: DispatcherOptions;
  readonly request: Request;
  readonly handler: Handler;
}

/**
 * One HTTP request across all its attempts. The undici handler sees exactly one start and one end,
 * however many retries occur. Invariant: each attempt is reported to the load balancer once, when
 * its response body has ended, with the time to the response headers as its latency.
 */
class Exchange {
  readonly #args: DispatchArgs;
  readonly control: RequestControl;
  readonly #retries: RetryState;
  readonly #body: DispatchBody;
  /** A failure arrives in the async context of the request that opened the connection. */
  readonly #retryInContext = bindAsyncContext((failure: AttemptFailure) => this.#retry(failure));
  #attempt: Attempt | undefined;

  constructor(args: DispatchArgs) {
    const { service, options, request } = args;
    this.#retries = new RetryState(service, options, options.pick?.(request));
    this.#args = args;
    this.#body = new DispatchBody(request.body);
    this.control = new RequestControl(
      (reason) => this.#onAbort(reason),
      () => this.#body.end(),
    );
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
    const pickHandle = this.#retries.pick(false);
    if (pickHandle instanceof Promise) void pickHandle.then(() => this.send());
    else if (pickHandle instanceof Error) this.fail(pickHandle);
    else return this.#sendTo(pickHandle);
    return true;
  }

  /** Fails the request, unless it has already ended. */
  fail(error: Error): void {
    if (!this.control.end()) return;
    this.#args.handler.onResponseError?.(this.control, error);
  }

  #sendTo(pickHandle: PickHandle): boolean {
    const { instance } = pickHandle;
    const { service, options, handler, request } = this.#args;
    const address = getHttpAddress(instance);
    const path = prependBasePath(address, request.path);
    const attempt = new Attempt(pickHandle, {
      control: this.control,
      handler,
      rewriteLocation: (location) => rewriteLocation(location, address, path),
      isFailure: options.isFailure,
      isFault: (failure) => !this.#body.hasFailed && isInstanceAtFault(request.body, failure),
      onFailed: (failure) => this.#onFailed(failure),
    });
    this.#attempt = attempt;
    const headersTimeout = options.attemptTimeoutMs ?? request.headersTimeout;
    try {
      const pool = service.poolFor(instance, Boolean(request.upgrade));
      const mayUseHttp2 = address.isSecure || usesH2c(options.pool);
      const body = attempt.trackUpload(this.#body.open(mayUseHttp2));
      const overrides: object = { origin: undefined, path, body, headersTimeout };
      return dispatchBalanced(() => pool.dispatch({ ...request, ...overrides }, attempt));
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
    const pauseMs = this.#retries.recordFailure(failure, isRepeatable(this.#args.request));
    if (pauseMs === undefined || !this.#body.canResend(failure)) return this.fail(failure.error);
    if (pauseMs > 0) setTimeout(() => this.#retryInContext(failure), pauseMs);
    else this.#retryInContext(failure);
  }

  /** Retries on another instance, unless the caller has aborted in the meantime. */
  #retry({ isSent, error }: AttemptFailure): void {
    if (this.control.aborted) return;
    const pickHandle = this.#retries.pick(isSent);
    if (pickHandle instanceof Promise)
      void pickHandle.then(() => this.#retry({ isSent: false, error }));
    else if (pickHandle instanceof Error) this.fail(error);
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

function usesH2c(pool: DispatcherOptions['pool']): boolean {
  return Reflect.get(pool ?? {}, 'useH2c') === true;
}

/** Returns whether a request may be sent again. A stream or an iterable is consumed by an attempt. */
function isRepeatable({
  method,
  idempotent = IDEMPOTENT_METHODS.has(method),
  body,
}: Request): boolean {
  const isEmpty = body === null || body === undefined;
  return idempotent && (isEmpty || typeof body === 'string' || ArrayBuffer.isView(body));
}
