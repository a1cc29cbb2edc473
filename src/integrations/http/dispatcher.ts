/**
 * An undici Dispatcher whose hosts are services: `http://web.rollcall/path` goes to an instance of `web`,
 * picked for each request. Every other origin goes where `fetch` would send it without us. What it opened it closes,
 * and nothing of it keeps a process alive.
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

/** Of a dispatcher. */
export interface DispatcherOptions {
  /** What to pick by: a key, a role, tags. */
  readonly pick?: ((request: Request) => PickOptions) | undefined;
  /** Which answers count against an instance; default: 500 and above. */
  readonly isFailure?: ((statusCode: number) => boolean) | undefined;
  /** Attempts in all of what may be sent again. Default 3. */
  readonly maxAttempts?: number | undefined;
  /**
   * For the head of an answer: an instance that takes longer has failed, and what may be done twice is sent elsewhere.
   * Default: undici's `headersTimeout` ends the request.
   */
  readonly attemptTimeoutMs?: number | undefined;
  /** Of the pools, one an instance: TLS, connections, timeouts. A connection may take 2 s to open. */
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
/** A Dispatcher over a service or a client's services. Closing it closes its sockets, not the view it was given. */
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
    // Its last requests end first; it fails only when the client is closing, which closes it as well.
    unused
      ?.close()
      .then(() => unused.discovery.close())
      .catch(() => {});
    return opened;
  }

  /** URLs have their hosts in lower case. */
  #discover(name: string): Discovery {
    const source = this.#source;
    if (!isClient(source)) {
      if (source.service.toLowerCase() === name.toLowerCase()) return source;
      throw new errors.InvalidArgumentError(`it is for ${source.service}, not for ${name}`);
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
 * Made of a client, it reaches every service by name. Made of a discovery, it reaches that service only, and closing
 * the dispatcher leaves the discovery open.
 *
 * ```ts
 * const dispatcher = createDispatcher(roll);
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

/** Node's own `fetch` obeys `http_proxy` and its like only when told to. */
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
 * Its sockets go with the discovery or client; there is nothing of its own to close.
 *
 * ```ts
 * const orders = createFetch(roll.discover('orders'));
 * const answer = await orders('/today');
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

/**
 * One request over its attempts. Its handler hears of one beginning and one end, whatever happens between.
 * Invariant: every pick is reported once, with the time to the head of the response, when its body has
 * ended.
 */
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

class Exchange {
  readonly #host: ExchangeHost;
  readonly #ask: Ask;
  readonly control: RequestControl;
  readonly #tried: string[] = [];
  /** Attempts that have reached nobody. */
  #refused = 0;
  #attempt: Attempt | undefined;

  constructor(host: ExchangeHost, ask: Ask) {
    this.#host = host;
    this.#ask = ask;
    this.control = new RequestControl((reason) => this.#onAbort(reason));
  }

  /** Before anything is waited for, so that the caller can abort from then on. */
  begin(): void {
    this.#ask.handler.onRequestStart?.(this.control, undefined);
  }

  /** Whether its pool takes more requests at once. */
  send(): boolean {
    if (this.control.aborted) return true;
    const picked = this.#pick(false);
    if (!(picked instanceof Error)) return this.#sendTo(picked);
    this.fail(picked);
    return true;
  }

  /** The end, unless it has ended. */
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

  /** The failure says more than "nothing left to pick". */
  #onFailed(failed: Failed): void {
    this.control.follow(undefined);
    const { maxAttempts, attemptTimeoutMs } = this.#host;
    const made = this.#tried.length;
    const hasOwnTime = attemptTimeoutMs !== undefined;
    // Longer each time.
    const pauseMs = limitIn(failed.error) === undefined ? 0 : LIMITED_PAUSE_MS * made;
    if (!failed.isSent && pauseMs === 0) this.#refused++;
    const isLast = wasLastAttempt(maxAttempts, { made, refused: this.#refused });
    if (isLast || !maySendAgain(this.#ask.request, failed, hasOwnTime))
      return this.fail(failed.error);
    if (pauseMs > 0) setTimeout(() => this.#sendAgain(failed), pauseMs);
    else this.#sendAgain(failed);
  }

  /** Unless its caller has left meanwhile. */
  #sendAgain({ isSent, error }: Failed): void {
    if (this.control.aborted) return;
    const picked = this.#pick(isSent);
    if (picked instanceof Error) this.fail(error);
    else this.#sendTo(picked);
  }

  /** Nothing is written yet: the caller need not wait for a connection to end its request. */
  #onAbort(reason: Error): void {
    this.#attempt?.abandon(reason);
    this.#ask.handler.onResponseError?.(this.control, reason);
  }
}

interface AttemptTerms {
  readonly control: RequestControl;
  readonly handler: Handler;
  /** Of a redirect: as its caller has to follow it. */
  readonly locate: (location: string) => string;
  readonly isFailure: ((statusCode: number) => boolean) | undefined;
  /** Of the instance. */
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

  /** By its caller, which is the instance's fault only when the time was up. */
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

  /** An abort is reported before what comes of it. */
  #report(result: CallResult, latencyMs?: number): void {
    if (this.#isReported) return;
    this.#isReported = true;
    this.#picked.report(result, latencyMs);
  }
}

/**
 * What a caller holds of its request: the same through all attempts. It passes on to the attempt under way;
 * an abort that comes when there is none ends the request at once.
 */
class RequestControl implements Controller {
  readonly #onAbort: (reason: Error) => void;
  #current: Controller | undefined;
  /** The answer has a location that its caller has to read differently. */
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

  /** An attempt is being written; one of a request that was aborted goes no further. Undefined: it has failed, and another may follow. */
  follow(controller: Controller | undefined): void {
    this.#current = controller;
    if (this.#reason !== null) controller?.abort(this.#reason);
  }

  /** Whether it had not ended before. */
  end(): boolean {
    const wasOver = this.#isOver;
    this.#isOver = true;
    return !wasOver;
  }
}

type Handler = Dispatcher.DispatchHandler;

/** What undici called before 7. The `fetch` of Node still has it, and undici 8 refuses it. */
interface OldForm {
  onConnect?(abort: (reason?: Error) => void): void;
  onUpgrade?(status: number, headers: Buffer[], socket: Duplex): void;
  onResponseStarted?(): void;
  onHeaders?(status: number, headers: Buffer[], resume: () => void, message: string): boolean;
  onData?(chunk: Buffer): boolean;
  onComplete?(trailers: string[]): void;
  onError?(error: Error): void;
}

/** A handler in the old form, in the one that undici has now. */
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

/** Names and values in turn, as they came over the wire. */
function rawOf<T extends Buffer | string>(headers: Controller['rawHeaders']): T[] {
  return (headers ?? []) as T[];
}

/**
 * What may be sent again, and where that is the instance's fault: pure. A request of which nothing was
 * written is sent elsewhere whatever it is; any other only when twice is as good as once.
 */
const IDEMPOTENT: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE']);
/** The caller's own doing, whichever instance it was to go to. */
const CALLERS: ReadonlySet<string> = new Set([
  'UND_ERR_INVALID_ARG',
  'UND_ERR_NOT_SUPPORTED',
  'UND_ERR_REQ_CONTENT_LENGTH_MISMATCH',
]);
/** Before a request is sent again for which its caller had no descriptor or port: others have to end first. */
const LIMITED_PAUSE_MS = 50;
/** Ours: the pool was retired between pick and dispatch. */
const OURS: ReadonlySet<string> = new Set(['UND_ERR_CLOSED', 'UND_ERR_DESTROYED']);
/** The connection broke. */
const BROKEN: readonly string[] = ['ECONNRESET', 'ECONNABORTED', 'EPIPE', 'UND_ERR_SOCKET'];

/** No answer in time: that of the request, unless each attempt has its own. */
const LATE = 'UND_ERR_HEADERS_TIMEOUT';

interface Failed {
  /** Some of it may have been written. */
  readonly isSent: boolean;
  readonly error: Error;
}

function isInstancesFault({ body }: Request, { error }: Failed): boolean {
  const code = codeOf(error);
  if (CALLERS.has(code) || OURS.has(code) || limitIn(error) !== undefined) return false;
  // What was to be sent could not be read.
  return !(body instanceof Readable && body.errored === error);
}

/** `hasOwnTime`: the attempt; then there is some left for another. */
function maySendAgain(request: Request, failed: Failed, hasOwnTime: boolean): boolean {
  const code = codeOf(failed.error);
  if (!failed.isSent) return !CALLERS.has(code);
  const isIdempotent = request.idempotent ?? IDEMPOTENT.has(request.method);
  const isOver = BROKEN.includes(code) || (hasOwnTime && code === LATE);
  return isIdempotent && isReplayable(request.body) && isOver;
}

/** A stream or an iterable has been read by then. */
function isReplayable(body: unknown): boolean {
  return (
    body === null || body === undefined || typeof body === 'string' || ArrayBuffer.isView(body)
  );
}

function codeOf(error: Error): string {
  const { code } = error as { readonly code?: unknown };
  return typeof code === 'string' ? code : '';
}
