/** One call of the runtime's `fetch` to a picked instance, and its report to the load balancer. */
import type { Dispatcher } from 'undici';
import { IS_BUN, IS_DENO } from '../../../common/lib/runtime.js';
import {
  classifyHttpStatus,
  IDEMPOTENT_METHODS,
  wasConnectFailure,
  wasDenoConnectFailure,
} from '../../../common/model/error-classification.js';
import { isTimeout } from '../../../common/model/errors.js';
import { dispatchBalanced } from '../../attempts/request-observer.js';
import type { PickHandle } from '../../index.js';
import { getHttpAddress, getOrigin } from './address.js';
import { Attempt, type Handler, RequestControl, validateHandler } from './attempt.js';
import type { ServicePools } from './connection-pools.js';
import type { FetchBody } from './fetch-body.js';
import type { DispatcherOptions } from './options.js';
import { type AttemptFailure, HEADERS_TIMEOUT_CODE, isInstanceAtFault } from './retry-policy.js';
import { StreamBody } from './stream-body.js';

/** Whether the runtime's `fetch` accepts an undici dispatcher. */
export const HAS_DISPATCHERS = !IS_BUN && !IS_DENO;

/** Without these options, the `fetch` of Node.js keeps a whole upload in memory. */
const UNRETAINED_BODY = { redirect: 'error', window: null };

/** Deno repeats any request whose reused connection breaks. This client reuses none. */
let unpooledDenoClient: object | undefined;

/** Returns the `client` option that keeps Deno from repeating a request that is not idempotent. */
function getDenoClient({ method, init }: FetchRequest): object | undefined {
  if (!IS_DENO || IDEMPOTENT_METHODS.has(method) || Reflect.get(init, 'client')) return undefined;
  unpooledDenoClient ??= Reflect.get(globalThis, 'Deno').createHttpClient({
    poolMaxIdlePerHost: 0,
  });
  return unpooledDenoClient;
}

export interface FetchRequest {
  readonly url: URL;
  readonly method: string;
  readonly headers: Headers;
  readonly body: FetchBody;
  /** The remaining options, including those that a runtime or a framework adds to `fetch`. */
  readonly init: RequestInit;
}

/** Sends a request without following redirects. */
export function sendOnce(
  url: string,
  request: FetchRequest,
  overrides?: object,
): Promise<Response> {
  const { method, headers, init } = request;
  const body = request.body instanceof StreamBody ? request.body.open() : request.body;
  const fields = { method, headers, body, redirect: 'manual', duplex: 'half' };
  const streaming = HAS_DISPATCHERS && init.redirect === 'error' ? UNRETAINED_BODY : undefined;
  return fetch(url, Object.assign({}, init, fields, streaming, overrides));
}

/**
 * The URL has the instance's address, so any `fetch` reaches it. One that accepts a dispatcher also
 * uses the instance's pool, which reports when the body ends. Otherwise the headers end the attempt.
 */
export class FetchAttempt {
  readonly #service: ServicePools;
  readonly #options: DispatcherOptions;
  readonly #pickHandle: PickHandle;
  readonly #request: FetchRequest;
  #timer: NodeJS.Timeout | undefined;
  #isDispatched = false;
  /** The Response is not retained, because its garbage collection ends an unread request. */
  #responseBody: ReadableStream | null = null;
  /** Set if the attempt failed without a response, and the caller did not abort it. */
  failure: AttemptFailure | undefined;

  constructor(
    service: ServicePools,
    options: DispatcherOptions,
    pickHandle: PickHandle,
    request: FetchRequest,
  ) {
    this.#service = service;
    this.#options = options;
    this.#pickHandle = pickHandle;
    this.#request = request;
  }

  /** `path` includes the instance's base path. */
  async send(path: string): Promise<Response> {
    try {
      const response = await this.#fetch(path).catch((error: Error) => {
        if (!this.#isDispatched) this.#reportError(error);
        throw error;
      });
      if (this.#isDispatched) this.#responseBody = response.body;
      else this.#pickHandle.report(classifyHttpStatus(response.status, this.#options.isFailure));
      return response;
    } finally {
      clearTimeout(this.#timer);
      if (!this.#isDispatched) this.#pickHandle[Symbol.dispose]();
    }
  }

  async #fetch(path: string): Promise<Response> {
    const request = this.#request;
    const dispatcher = HAS_DISPATCHERS ? { dispatch: this.#dispatch } : undefined;
    const client = getDenoClient(request);
    const overrides = { dispatcher, signal: this.#startTimeout(), ...(client && { client }) };
    const origin = getOrigin(getHttpAddress(this.#pickHandle.instance));
    try {
      return await sendOnce(origin + path, request, overrides);
    } catch (error) {
      // Node.js rejects URLs with the ports that browsers block, such as 6000. A pool does not.
      const isPortBlocked = ((error as Error)?.cause as Error)?.message === 'bad port';
      if (!isPortBlocked || !HAS_DISPATCHERS) throw error;
      return sendOnce(request.url.origin + path, request, overrides);
    }
  }

  #startTimeout(): RequestInit['signal'] {
    const { attemptTimeoutMs } = this.#options;
    const { signal } = this.#request.init;
    if (attemptTimeoutMs === undefined) return signal;
    const controller = new AbortController();
    this.#timer = setTimeout(() => {
      const text = `no response headers within ${attemptTimeoutMs} ms`;
      const cause = Object.assign(new Error(text), { code: HEADERS_TIMEOUT_CODE });
      this.failure = { isSent: true, error: cause };
      controller.abort(new TypeError('fetch failed', { cause }));
    }, attemptTimeoutMs);
    return signal ? AbortSignal.any([signal, controller.signal]) : controller.signal;
  }

  #reportError(error: Error): void {
    const { method, init, body } = this.#request;
    const pickHandle = this.#pickHandle;
    if (body instanceof StreamBody && body.hasFailed) return pickHandle.report('cancelled');
    if (init.signal?.aborted)
      return pickHandle.report(
        isTimeout(init.signal.reason) ? 'error' : pickHandle.classifyAbort(),
      );
    const isUnsent =
      wasConnectFailure(error) ||
      (wasDenoConnectFailure(error) &&
        (IDEMPOTENT_METHODS.has(method) || getDenoClient(this.#request) !== undefined));
    this.failure ??= { isSent: !isUnsent, error };
    pickHandle.reportError(error);
  }

  readonly #dispatch = (request: Dispatcher.DispatchOptions, handler: Handler): boolean => {
    validateHandler(handler);
    const { isFailure, attemptTimeoutMs: headersTimeout } = this.#options;
    const pool = this.#service.poolFor(this.#pickHandle.instance);
    // The pool's own timeout excludes the time of the upload.
    clearTimeout(this.#timer);
    this.#isDispatched = true;
    const control: RequestControl = new RequestControl((reason) => {
      attempt.abandon(reason);
      handler.onResponseError?.(control, reason);
    });
    const attempt = new Attempt(this.#pickHandle, {
      control,
      handler,
      isFailure,
      rewriteLocation: (location) => location,
      isFault: (failure) => isInstanceAtFault(request.body, failure),
      isUnread: () => this.#responseBody?.locked === false,
      onFailed: (failure) => {
        this.failure = failure;
        if (control.end()) handler.onResponseError?.(control, failure.error);
      },
    });
    handler.onRequestStart?.(control, undefined);
    if (control.aborted) return true;
    const overrides: object = {
      origin: undefined,
      body: attempt.trackUpload(request.body),
      headersTimeout,
    };
    return dispatchBalanced(() => pool.dispatch(Object.assign({}, request, overrides), attempt));
  };
}
