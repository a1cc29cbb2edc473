/** One attempt of an HTTP request on an undici pool, and its report to the load balancer. */

import { EventEmitter } from 'node:events';
import type { Duplex } from 'node:stream';
import type { Dispatcher } from 'undici';
import {
  appendResourceLimitHint,
  classifyHttpStatus,
} from '../../../common/model/error-classification.js';
import { invalidArgument, isTimeout } from '../../../common/model/errors.js';
import {
  detectRefusedStreams,
  wasOnlyStreamRefused,
  wasStreamRefused,
} from '../../attempts/refused-streams.js';
import type { CallResult, PickHandle } from '../../index.js';
import { rewriteLocationHeaders } from './address.js';
import { ResponseWait } from './response-wait.js';

import type { AttemptFailure } from './retry-policy.js';

type Controller = Dispatcher.DispatchController;
type Headers = Parameters<NonNullable<Handler['onResponseStart']>>[2];

interface AttemptOptions {
  readonly control: RequestControl;
  readonly handler: Handler;
  /** Rewrites the `Location` header of a redirect into a URL that the caller can follow. */
  readonly rewriteLocation: (location: string) => string;
  readonly isFailure: ((statusCode: number) => boolean) | undefined;
  /** Returns whether a failure counts against the instance. */
  readonly isFault: (failure: AttemptFailure) => boolean;
  readonly onFailed: (failure: AttemptFailure) => void;
  /** Returns whether the caller has received the response, but has not asked for its body. */
  readonly isUnread?: () => boolean;
}

export class Attempt implements Handler {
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
    detectRefusedStreams();
  }

  /** Reports an attempt that the caller aborted, or whose timeout expired. */
  abandon(reason: Error): void {
    const { control, isUnread } = this.#options;
    const result = isTimeout(reason)
      ? this.#wait.classifyTimeout(isUnread?.())
      : this.#wait.classifyAbort(this.#pickHandle, this.#isUploading || control.paused);
    this.#reportIncomplete(result);
  }

  onRequestStart(controller: Controller): void {
    this.#isSent = true;
    this.#options.control.wait = this.#wait;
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
      this.#pickHandle.markResponded();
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
    const isSent = this.#isSent && !wasStreamRefused(error);
    const failure = { isSent, isStreamRefused: wasOnlyStreamRefused(error), error };
    const { control, handler, isFault, onFailed } = this.#options;
    appendResourceLimitHint(error);
    if (control.reason !== null) this.abandon(control.reason);
    else this.#reportIncomplete(isFault(failure) ? this.#wait.classifyBreak() : 'cancelled');
    if (!this.#hasResponse && !control.aborted) onFailed(failure);
    else if (control.end()) handler.onResponseError?.(control, error);
  }

  /** If the status stands, so does the latency of the headers. */
  #reportIncomplete(result: CallResult): void {
    this.#report(result, result === this.#result ? this.#latencyMs : undefined);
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
export class RequestControl implements Controller {
  readonly #onAbort: (reason: Error) => void;
  readonly #onEnd: (() => void) | undefined;
  #current: Controller | undefined;
  /** Set if the response has a `Location` header that must be rewritten for the caller. */
  rewriteLocation: ((location: string) => string) | undefined;
  /** The wait of the current attempt, which is notified when the caller pauses or reads on. */
  wait: ResponseWait | undefined;
  #reason: Error | null = null;
  #isFinished = false;

  constructor(onAbort: (reason: Error) => void, onEnd?: () => void) {
    this.#onAbort = onAbort;
    this.#onEnd = onEnd;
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
    const rawHeaderList = toHeaderList(this.#current?.rawHeaders);
    if (this.rewriteLocation === undefined || rawHeaderList === null) return rawHeaderList;
    return rewriteLocationHeaders(rawHeaderList, this.rewriteLocation);
  }

  get rawTrailers(): NonNullable<Controller['rawTrailers']> | null {
    return toHeaderList(this.#current?.rawTrailers);
  }

  abort(reason: Error): void {
    if (this.#isFinished || this.aborted) return;
    this.#reason = reason;
    if (this.#current !== undefined) this.#current.abort(reason);
    else if (this.end()) this.#onAbort(reason);
  }

  pause(): void {
    this.wait?.pause();
    this.#current?.pause();
  }

  resume(): void {
    if (this.paused) this.wait?.resume();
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
    if (this.#isFinished) return false;
    this.#isFinished = true;
    this.#onEnd?.();
    return true;
  }
}

/** Returns alternating names and values. Over HTTP/2, undici 8 provides an object instead. */
function toHeaderList(headers: Controller['rawHeaders']): Buffer[] | null {
  if (!headers || Array.isArray(headers)) return (headers ?? null) as Buffer[] | null;
  return Object.entries(headers)
    .filter(([name]) => !name.startsWith(':'))
    .flatMap(([name, values]) => [values].flat().flatMap((value) => [name, String(value)]))
    .map((text) => Buffer.from(text, 'latin1'));
}

export type Handler = Dispatcher.DispatchHandler;

/**
 * Rejects the handler of a `fetch` or `request` from before undici 8. It has other callbacks, so it
 * would never receive the response.
 */
export function validateHandler(handler: Handler): void {
  if (handler.onRequestStart !== undefined) return;
  throw invalidArgument(
    'the request comes from undici 7 or older, whose handlers have no onRequestStart: upgrade it to undici 8, or use the fetch of Node.js',
  );
}
