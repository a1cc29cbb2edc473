/**
 * One `node:http` request across its attempts. Each attempt is reported to the load balancer once,
 * and only one that sent nothing is retried.
 */
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { realTimers } from '../../../../common/lib/time/system-clock.js';
import {
  appendResourceLimitHint,
  classifyError,
  classifyHttpStatus,
  wasAborted,
  wasTimedOut,
} from '../../../../common/model/error-classification.js';
import type { CallResult, Instance, PickHandle } from '../../../index.js';
import {
  getHttpAddress,
  prependBasePath,
  rewriteLocation,
  rewriteLocationHeaders,
} from '../address.js';
import { ResponseWait } from '../response-wait.js';
import type { RetryState } from '../retry-policy.js';
import { failRequest, observeDestroy, observeEvents, rewriteHead } from './node-internals.js';
import { forwardSocket, getSocketGuard } from './unsent-request.js';

interface ExchangeDeps {
  readonly retries: RetryState;
  /** The host name by which the caller addressed the service. */
  readonly host: string;
  readonly isFailure: ((statusCode: number) => boolean) | undefined;
  isAgentDestroyed(): boolean;
  /** Requests a socket to the instance. */
  sendTo(instance: Instance): void;
  onConnectFailure(instance: Instance, error: Error): void;
  onRedirect(location: string): void;
}

export class Exchange {
  readonly #request: ClientRequest;
  readonly #deps: ExchangeDeps;
  readonly #wait = new ResponseWait();
  #pickHandle: PickHandle | undefined;
  #isReported = false;
  #socket: Socket | undefined;
  #response: IncomingMessage | undefined;
  /** True if the body had no consumer when the request was destroyed, which discards it. */
  #wasUnread = false;
  #startedAtMs = 0;
  #latencyMs: number | undefined;
  #statusResult: CallResult = 'cancelled';
  /** The result as of the request's `timeout` event, if it has had one. */
  #timeoutResult: CallResult | undefined;

  constructor(request: ClientRequest, deps: ExchangeDeps) {
    this.#request = request;
    this.#deps = deps;
  }

  start(): void {
    const request = this.#request;
    const pickHandle = this.#deps.retries.pick(false);
    if (pickHandle instanceof Promise) return this.#continueAfter(pickHandle, () => this.start());
    if (pickHandle instanceof Error) return failRequest(request, pickHandle);
    observeEvents(request, (event, value) => {
      const isReplacement = event === 'socket' && this.#socket !== undefined;
      this.#onEvent(event, value);
      return !isReplacement;
    });
    this.#beginAttempt(pickHandle);
    this.#deps.sendTo(pickHandle.instance);
  }

  /** Returns whether the request was waiting for `instance`, and now goes to another. */
  reassignFrom(instance: Instance, error: Error): boolean {
    return this.#pickHandle?.instance.id === instance.id && this.#sendElsewhere(error);
  }

  /** Replaces the base path, and a Host header that names the service or the previous instance. */
  #beginAttempt(pickHandle: PickHandle): void {
    const previous = this.#pickHandle && getHttpAddress(this.#pickHandle.instance);
    const address = getHttpAddress(pickHandle.instance);
    const { path } = this.#request;
    const servicePath =
      previous && path.startsWith(previous.base) ? path.slice(previous.base.length) : path;
    rewriteHead(this.#request, prependBasePath(address, servicePath), (host) =>
      host === previous?.authority || host.split(':', 1)[0] === this.#deps.host
        ? address.authority
        : host,
    );
    this.#pickHandle = pickHandle;
    this.#isReported = false;
    this.#startedAtMs = performance.now();
    this.#wait.restart();
  }

  #onEvent(event: string | symbol, value: unknown): void {
    if (event === 'socket') this.#onSocket(value as Socket);
    else if (event === 'finish' && !this.#request.destroyed) this.#wait.restart();
    else if (event === 'response') this.#onResponse(value as IncomingMessage);
    else if (event === 'timeout') this.#timeoutResult = this.#classifyTimeout();
    else if (event === 'error') this.#onError(value);
    else if (event === 'close') this.#onClose();
  }

  #onSocket(socket: Socket): void {
    getSocketGuard(socket)?.hold(this.#request, (error, wasReused) =>
      this.#retry(error, wasReused),
    );
    if (this.#socket !== undefined) forwardSocket(this.#request, this.#socket, socket);
    this.#socket = socket;
  }

  /** Returns whether the request, whose socket failed before the first write, gets another. */
  #retry(error: Error, wasReused: boolean): boolean {
    // A server may reject a connection with a response before it has read a request.
    if (this.#response !== undefined) return false;
    if (wasReused) {
      // The instance has closed an idle connection, which is not a failure.
      this.#sendAfter(0);
      return true;
    }
    const result = classifyError(error);
    this.#report(result);
    if (result === 'error') this.#deps.onConnectFailure(this.#pickHandle!.instance, error);
    return this.#sendElsewhere(error);
  }

  #sendElsewhere(error: Error): boolean {
    const pauseMs = this.#deps.retries.recordFailure({ isSent: false, error }, false);
    return pauseMs !== undefined && this.#pickAgain(error, pauseMs);
  }

  #pickAgain(error: Error, pauseMs: number): boolean {
    const pickHandle = this.#deps.retries.pick(false);
    if (pickHandle instanceof Error) return false;
    this.#report('cancelled');
    if (pickHandle instanceof Promise) {
      this.#continueAfter(pickHandle, () => {
        if (!this.#pickAgain(error, pauseMs)) failRequest(this.#request, error);
      });
      return true;
    }
    this.#beginAttempt(pickHandle);
    this.#sendAfter(pauseMs);
    return true;
  }

  /** Calls `next` after the wait for an overdue list, unless the request is aborted. */
  #continueAfter(wait: Promise<void>, next: () => void): void {
    const request = this.#request;
    const aborted = new Promise<void>((resolve) => observeDestroy(request, resolve));
    void Promise.race([wait, aborted]).then(() => {
      if (request.destroyed || this.#deps.isAgentDestroyed()) failRequest(request.destroy());
      else next();
    });
  }

  #sendAfter(pauseMs: number): void {
    const { sendTo, isAgentDestroyed } = this.#deps;
    realTimers.setTimeout(() => {
      if (this.#request.destroyed || isAgentDestroyed()) failRequest(this.#request.destroy());
      else sendTo(this.#pickHandle!.instance);
    }, pauseMs);
  }

  #onResponse(response: IncomingMessage): void {
    this.#response = response;
    this.#pickHandle!.markResponded();
    observeDestroy(this.#request, () => {
      this.#wasUnread ||= response.readableFlowing === null;
    });
    this.#latencyMs = performance.now() - this.#startedAtMs;
    try {
      this.#statusResult = classifyHttpStatus(response.statusCode!, this.#deps.isFailure);
    } catch (error) {
      // The application's `isFailure` callback threw, which must not interrupt the HTTP parser.
      process.nextTick(() => {
        throw error;
      });
    }
    this.#wait.onHeaders(this.#statusResult, response.headers);
    this.#socket
      ?.on('data', this.#wait.restart)
      .on('pause', this.#onFlow)
      .on('resume', this.#onFlow);
    const { location } = response.headers;
    if (location === undefined) return;
    const address = getHttpAddress(this.#pickHandle!.instance);
    const rewrite = (url: string) => rewriteLocation(url, address, this.#request.path);
    response.headers.location = rewrite(location);
    response.rawHeaders = rewriteLocationHeaders(response.rawHeaders, rewrite);
    this.#deps.onRedirect(response.headers.location);
  }

  /** The `resume` event comes a tick late, when the socket may be paused again. */
  readonly #onFlow = (): void =>
    this.#socket!.isPaused() ? this.#wait.pause() : this.#wait.resume();

  #onError(error: unknown): void {
    appendResourceLimitHint(error);
    if (wasTimedOut(error)) return this.#report(this.#classifyTimeout());
    // A request that was destroyed before it failed was aborted by its caller.
    if (this.#request.destroyed || wasAborted(error)) return this.#report(this.#classifyAbort());
    const result = classifyError(error);
    this.#report(result === 'error' ? this.#wait.classifyBreak() : result);
  }

  #onClose(): void {
    this.#socket
      ?.off('data', this.#wait.restart)
      .off('pause', this.#onFlow)
      .off('resume', this.#onFlow);
    // An upgrade or CONNECT has a response, but no `response` event.
    const { res: response } = this.#request as { readonly res?: IncomingMessage | null };
    if (response && !this.#response) this.#report(classifyHttpStatus(response.statusCode!));
    else if (response?.complete) this.#report(this.#statusResult);
    else if (this.#socket?.readableEnded) this.#report(this.#wait.classifyBreak());
    else this.#report(this.#classifyAbort());
  }

  #classifyTimeout(): CallResult {
    return this.#wait.classifyTimeout(this.#wasUnread || this.#response?.readableFlowing === null);
  }

  #classifyAbort(): CallResult {
    if (this.#timeoutResult !== undefined) return this.#timeoutResult;
    const isBlockedByCaller = !this.#request.writableEnded || this.#socket?.isPaused() === true;
    return this.#wait.classifyAbort(
      this.#pickHandle!,
      isBlockedByCaller || this.#deps.isAgentDestroyed(),
    );
  }

  #report(result: CallResult): void {
    if (this.#isReported) return;
    this.#isReported = true;
    this.#pickHandle!.report(result, this.#latencyMs);
  }
}
