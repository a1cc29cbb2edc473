/**
 * A load-balancing `fetch` for Node.js, Bun and Deno. It follows redirects itself, by the Fetch
 * standard's "HTTP-redirect fetch", so that one within the service may go to any instance.
 */
import { addAbortListener } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { afterNextPoll } from '../../../common/lib/time/system-clock.js';
import { check, validateOptionNames } from '../../../common/model/check-options.js';
import { IDEMPOTENT_METHODS } from '../../../common/model/error-classification.js';
import type { Client, Discovery, PickHandle } from '../../index.js';
import {
  CREDENTIAL_HEADERS,
  getHttpAddress,
  parseServiceOrigin,
  prependBasePath,
  rewriteLocation,
} from './address.js';
import type { ServicePools } from './connection-pools.js';
import { FetchAttempt, type FetchRequest, HAS_DISPATCHERS, sendOnce } from './fetch-attempt.js';
import { toFetchBody } from './fetch-body.js';
import { DISPATCHER_OPTION_SCHEMA, type DispatcherOptions } from './options.js';
import { RetryState } from './retry-policy.js';
import { isClient, ServiceRouter } from './service-router.js';
import { StreamBody } from './stream-body.js';

const REDIRECTS_MAX = 20;
/** `fetch` accepts higher statuses than the Response constructor does. */
const CONSTRUCTIBLE_STATUS_MAX = 599;
const REDIRECT_STATUSES = [301, 302, 303, 307, 308];
const BODY_HEADERS = ['encoding', 'language', 'length', 'location', 'type'].map(
  (it) => `content-${it}`,
);
/** The options that `fetch` takes from a Request, apart from its body. */
const REQUEST_OPTIONS = [
  'method',
  'headers',
  'signal',
  'redirect',
  'cache',
  'integrity',
  'referrer',
] as const;

function createRouter(source: Client | Discovery, pool?: DispatcherOptions['pool']): ServiceRouter {
  return new ServiceRouter(source, pool, () => undefined);
}

/** Functions with `pool` options share nothing, because those may have a client certificate. */
const getSharedRouter = memoizeWeak((source: Client | Discovery) => createRouter(source));

/**
 * Creates a `fetch` function that load-balances over a service's instances. Given a `Discovery`, it
 * takes paths and the hosts `SERVICE` and `SERVICE.rollcall`, and rejects any other host with
 * INVALID_ARGUMENT. Given a client, it takes URLs such as `http://orders.rollcall/`. Its sockets
 * close with the `Discovery` or client, whose functions share them unless they have `pool` options.
 *
 * @throws {RollcallError} INVALID_ARGUMENT for an unknown option, or for `pool` on Bun and Deno.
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
  validateOptionNames('createFetch', options, DISPATCHER_OPTION_SCHEMA);
  const poolHint =
    'omitted on Bun and Deno: pass their own TLS options (`tls`, `client`) with each request';
  check('pool', HAS_DISPATCHERS || options.pool === undefined, poolHint);
  const router = options.pool ? createRouter(source, options.pool) : getSharedRouter(source);
  const origin = isClient(source) ? undefined : `http://${source.service}.rollcall`;
  return async (input, init) => {
    // Frameworks replace the global Request class, so `instanceof` cannot recognize one.
    const inputRequest = typeof input === 'object' && 'url' in input ? input : undefined;
    const url = parseUrl(inputRequest?.url ?? String(input), origin);
    if (router.resolve(url.origin) === undefined) return fetch(input, init);
    const request = await toFetchRequest(url, inputRequest, init ?? {});
    const streamBody = request.body instanceof StreamBody ? request.body : undefined;
    try {
      const response = await followRedirects(request, router, options);
      streamBody?.commit();
      return response;
    } catch (error) {
      streamBody?.cancel(error);
      throw error;
    }
  };
}

function parseUrl(text: string, origin: string | undefined): URL {
  // As in an HTTP request line, "//a/b" is a path. A relative URL would name the host "a".
  const url = origin !== undefined && text.startsWith('/') ? origin + text : text;
  if (!URL.canParse(url, origin)) throw new TypeError(`Failed to parse URL from ${text}`);
  return new URL(url, origin);
}

/** Throws for an invalid request, which would otherwise count against the picked instance. */
async function toFetchRequest(
  url: URL,
  request: Request | undefined,
  callerInit: RequestInit,
): Promise<FetchRequest> {
  // Some callers pass a Request as the options, whose fields are not its own properties.
  const init: RequestInit & Record<string, unknown> = Object.assign(
    {},
    callerInit as object,
  ) as never;
  for (const name of REQUEST_OPTIONS) {
    const value: unknown = Reflect.get(callerInit, name);
    Reflect.set(init, name, value === undefined ? request?.[name] : value);
  }
  const hasBody = (callerInit.body ?? request?.body ?? null) !== null;
  const { method, headers } = new Request(
    url,
    Object.assign({}, init, { body: null, signal: null }),
  );
  if (hasBody && (method === 'GET' || method === 'HEAD'))
    throw new TypeError(`a ${method} request cannot have a body`);
  headers.delete('host');
  return {
    url,
    method,
    headers,
    init,
    body: await toFetchBody(callerInit.body, request, init.signal),
  };
}

interface Hop {
  readonly response: Response;
  /** The Location header in the caller's terms. */
  readonly location: string | null;
}

async function followRedirects(
  firstRequest: FetchRequest,
  router: ServiceRouter,
  options: DispatcherOptions,
): Promise<Response> {
  const { redirect = 'follow' } = firstRequest.init;
  for (let request = firstRequest, count = 0; ; count++) {
    const { origin, href } = request.url;
    const hop = await (origin !== firstRequest.url.origin &&
    parseServiceOrigin(origin) === undefined
      ? sendToHost(request)
      : sendToService(request, router.resolve(origin)!, options));
    const { response, location } = hop;
    if (redirect === 'manual' || location === null || !REDIRECT_STATUSES.includes(response.status))
      return toCallerResponse(hop, href.split('#', 1)[0]!, count > 0);
    response.body?.cancel().catch(() => undefined);
    if (redirect === 'error') throw networkError(new Error('unexpected redirect'));
    if (count === REDIRECTS_MAX) throw networkError(new Error('redirect count exceeded'));
    request = toRedirectedRequest(request, response.status, new URL(location, href));
  }
}

function toRedirectedRequest(request: FetchRequest, status: number, url: URL): FetchRequest {
  if (!/^https?:$/.test(url.protocol))
    throw networkError(new Error(`cannot follow a redirect to ${url.protocol}`));
  const headers = new Headers(request.headers);
  if (url.origin !== request.url.origin)
    for (const name of CREDENTIAL_HEADERS) headers.delete(name);
  const { method } = request;
  if (status === 303 ? method !== 'HEAD' : status < 303 && method === 'POST') {
    for (const name of BODY_HEADERS) headers.delete(name);
    return { ...request, url, headers, method: 'GET', body: null };
  }
  if (!canResend(request))
    throw networkError(new Error('cannot follow a redirect after streaming the body'));
  return { ...request, url, headers };
}

async function sendToHost(request: FetchRequest): Promise<Hop> {
  const response = await sendOnce(request.url.href, request);
  return { response, location: getLocation(response) };
}

async function sendToService(
  request: FetchRequest,
  service: ServicePools,
  options: DispatcherOptions,
): Promise<Hop> {
  const { url, method, headers, body, init } = request;
  const signal = init.signal ?? undefined;
  if (!service.isLoaded)
    await service.discovery.ready({ min: 0, signal }).catch((error: Error) => {
      throw signal?.aborted ? signal.reason : networkError(error);
    });
  const isRepeatable = IDEMPOTENT_METHODS.has(method) && !(body instanceof StreamBody);
  // A busy caller has not yet read of a drain or a closed connection, which would lose the request.
  if (!isRepeatable) await new Promise<void>(afterNextPoll);
  signal?.throwIfAborted();
  const path = url.pathname + url.search;
  const pickOptions = options.pick?.({
    origin: url.origin,
    path,
    method,
    headers: Object.fromEntries(headers),
  });
  const retries = new RetryState(service, options, pickOptions);
  let pickHandle = retries.pick(false);
  if (pickHandle instanceof Promise) pickHandle = await pickAfter(pickHandle, retries, signal);
  if (pickHandle instanceof Error) throw networkError(pickHandle);
  for (;;) {
    const address = getHttpAddress(pickHandle.instance);
    const instancePath = prependBasePath(address, path);
    const attempt: FetchAttempt = new FetchAttempt(service, options, pickHandle, request);
    try {
      const response = await attempt.send(instancePath);
      const location = getLocation(response);
      return { response, location: location && rewriteLocation(location, address, instancePath) };
    } catch (error) {
      const { failure } = attempt;
      const pauseMs = failure && retries.recordFailure(failure, isRepeatable);
      if (pauseMs) await sleep(pauseMs);
      signal?.throwIfAborted();
      if (pauseMs === undefined || !canResend(request)) throw error;
      pickHandle = retries.pick(failure!.isSent);
      if (pickHandle instanceof Promise) pickHandle = await pickAfter(pickHandle, retries, signal);
      // The attempt's error is more informative than "no instance left to pick".
      if (pickHandle instanceof Error) throw error;
    }
  }
}

/** Picks again after the wait for an overdue list. Throws the signal's reason if it aborts first. */
async function pickAfter(
  wait: Promise<void>,
  retries: RetryState,
  signal: AbortSignal | undefined,
): Promise<PickHandle | Error> {
  await new Promise<void>((resolve) => {
    const listener = signal && addAbortListener(signal, () => resolve());
    void wait.then(resolve).then(() => listener?.[Symbol.dispose]());
  });
  signal?.throwIfAborted();
  const pick = retries.pick(false);
  return pick instanceof Promise ? pickAfter(pick, retries, signal) : pick;
}

/** A header has one character per byte, which the URL parser would encode as UTF-8 again. */
function getLocation({ headers }: Response): string | null {
  const encode = (byte: string) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`;
  return headers.get('location')?.replace(/[\x80-\xff]/g, encode) ?? null;
}

function canResend({ body }: FetchRequest): boolean {
  return !(body instanceof StreamBody) || body.canResend;
}

/** Hides the instance's address and base path, as a reverse proxy does. */
function toCallerResponse({ response, location }: Hop, url: string, redirected: boolean): Response {
  let callerResponse = response;
  if (location !== null && response.status <= CONSTRUCTIBLE_STATUS_MAX) {
    // The headers of a received response are immutable.
    const { status, statusText } = response;
    const headers = new Headers(response.headers);
    headers.set('location', location);
    const body = response.body?.pipeThrough(new TransformStream()) ?? null;
    callerResponse = new Response(body, { status, statusText, headers });
  }
  return withUrl(callerResponse, url, redirected);
}

function withUrl(response: Response, url: string, redirected: boolean): Response {
  const { clone } = response;
  return Object.defineProperties(response, {
    url: { value: url, configurable: true },
    redirected: { value: redirected, configurable: true },
    clone: { value: () => withUrl(clone.call(response), url, redirected), configurable: true },
  });
}

function networkError(cause: Error): TypeError {
  return new TypeError('fetch failed', { cause });
}
