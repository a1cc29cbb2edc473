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
import { failRequest, observeEvents, rewriteHead } from './node-internals.js';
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
  #startedAtMs = 0;
  #latencyMs: number | undefined;
  #statusResult: CallResult = 'cancelled';
  #hasTimedOut = false;

  constructor(request: ClientRequest, deps: ExchangeDeps) {
    this.#request = request;
    this.#deps = deps;
  }

  start(): void {
    const request = this.#request;
    const pickHandle = this.#deps.retries.pick(false);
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
    else if (event === 'timeout') this.#hasTimedOut = true;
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
    const { retries } = this.#deps;
    const pauseMs = retries.recordFailure({ isSent: false, error }, false);
    if (pauseMs === undefined) return false;
    const pickHandle = retries.pick(false);
    if (pickHandle instanceof Error) return false;
    this.#report('cancelled');
    this.#beginAttempt(pickHandle);
    this.#sendAfter(pauseMs);
    return true;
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
    this.#socket?.on('data', this.#wait.restart).on('resume', this.#wait.restart);
    const { location } = response.headers;
    if (location === undefined) return;
    const address = getHttpAddress(this.#pickHandle!.instance);
    const rewrite = (url: string) => rewriteLocation(url, address, this.#request.path);
    response.headers.location = rewrite(location);
    response.rawHeaders = rewriteLocationHeaders(response.rawHeaders, rewrite);
    this.#deps.onRedirect(response.headers.location);
  }

  #onError(error: unknown): void {
    appendResourceLimitHint(error);
    // A request that was destroyed before it failed was aborted by its caller.
    const isAborted = (this.#request.destroyed && !wasTimedOut(error)) || wasAborted(error);
    this.#report(isAborted ? this.#classifyAbort() : classifyError(error));
  }

  #onClose(): void {
    this.#socket?.off('data', this.#wait.restart).off('resume', this.#wait.restart);
    // An upgrade or CONNECT has a response, but no `response` event.
    const { res: response } = this.#request as { readonly res?: IncomingMessage | null };
    if (response && !this.#response) this.#report(classifyHttpStatus(response.statusCode!));
    else if (response?.complete) this.#report(this.#statusResult);
    else this.#report(this.#socket?.readableEnded ? 'error' : this.#classifyAbort());
  }

  #classifyAbort(): CallResult {
    if (this.#hasTimedOut) return 'error';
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
