/**
 * One request or TCP connection across its attempts. The SDK's load balancer picks the instance of
 * each attempt, enforces the retry budget, and receives each result.
 */

import type { Socket } from 'node:net';
import type { AcquireOptions, CallResult, Instance, PickHandle } from '../../client/index.js';
import { getDeadPeerDetector } from '../../client/integrations/shared/dead-peer-detector.js';
import { findResourceLimitHint, wasLastAttempt } from '../../common/model/error-classification.js';
import { LOAD_TIMEOUT_MS } from './limits.js';
import { ProxyError, toProxyError } from './proxy-error.js';
import type { ProxyRuntime } from './runtime.js';
import type { Selection } from './selection.js';
import type { Service } from './services.js';

export interface CallOptions {
  readonly service: string;
  readonly selection?: Selection | undefined;
  /** True for a tunnel, whose requests and responses the proxy does not see. */
  readonly connectOnly?: boolean | undefined;
}

export type Affinity = Pick<AcquireOptions, 'key' | 'prefer'>;

export interface CallHandler {
  /** Called before the first pick, when the service's settings are known. Throws to reject the call. */
  prepare?(service: Service): Affinity;
  /** Starts an attempt. It must end with `report`, `retry` or `end`. */
  onPick(instance: Instance): void;
  fail(error: ProxyError): void;
}

export class Call {
  service: Service;
  /** The instance of the latest attempt. */
  instance: Instance | undefined;
  readonly #runtime: ProxyRuntime;
  readonly #options: CallOptions;
  readonly #handler: CallHandler;
  readonly #tried: Instance[] = [];
  #affinity: Affinity | undefined;
  #refusedCount = 0;
  #pick: PickHandle | undefined;
  #hasEnded = false;

  /** Throws if the service name is invalid, or too many services are in use. */
  constructor(runtime: ProxyRuntime, options: CallOptions, handler: CallHandler) {
    this.service = runtime.services.retain(options.service);
    this.#runtime = runtime;
    this.#options = options;
    this.#handler = handler;
  }

  start(): void {
    const { resolveServiceName } = this.#runtime;
    if (resolveServiceName === undefined || this.service.hasInstances)
      return this.#startWhenLoaded();
    const { otherSpelling } = this.service;
    const name = otherSpelling?.hasInstances
      ? Promise.resolve(otherSpelling.discovery.service)
      : resolveServiceName(this.#options.service);
    name
      .then((spelling) => this.#startAs(spelling))
      .catch((error: unknown) => this.#fail(toProxyError(error)));
  }

  #startAs(spelling: string): void {
    if (this.#hasEnded) return;
    const requested = this.service;
    if (spelling !== this.#options.service) {
      this.service = this.#runtime.services.retain(spelling);
      requested.otherSpelling = this.service;
      requested.release();
    }
    this.#startWhenLoaded();
  }

  #startWhenLoaded(): void {
    const { discovery } = this.service;
    if (discovery.state !== 'PENDING') return this.#startAttempt(false);
    discovery.ready({ min: 0, timeoutMs: LOAD_TIMEOUT_MS }).then(
      () => this.#startAttempt(false),
      (error: unknown) => this.#fail(toProxyError(error)),
    );
  }

  /** Starts dead peer detection for a new connection of the current attempt. */
  trackSocket(socket: Socket): void {
    getDeadPeerDetector(this.service.discovery).track(
      this.instance!,
      socket,
      socket,
      this.#options.connectOnly,
    );
  }

  /** Reports the result of the current attempt. Only the first report counts. */
  report(result: CallResult, latencyMs?: number): void {
    if (this.#pick === undefined) return;
    this.#pick.report(result, latencyMs);
    this.#pick = undefined;
    this.#runtime.metrics.attempts.inc({ service: this.service.discovery.service, result });
  }

  markResponded(): void {
    this.#pick?.markResponded();
  }

  classifyAbort(waitedMs?: number): CallResult {
    return this.#pick?.classifyAbort(waitedMs) ?? 'cancelled';
  }

  /** Reports a failed attempt, and retries on another instance if that is safe and allowed. */
  retry(cause: ProxyError, outcome: 'unsent' | 'repeatable' | 'final'): void {
    const isLocalFailure = findResourceLimitHint(cause) !== undefined;
    this.report(isLocalFailure ? 'cancelled' : 'error');
    if (outcome === 'unsent') this.#refusedCount++;
    const attempts = { made: this.#tried.length, refused: this.#refusedCount };
    const message = `${this.service.discovery.service}, instance ${this.instance!.id}: ${cause.message}`;
    const error = new ProxyError(cause.reason, message);
    if (
      outcome === 'final' ||
      isLocalFailure ||
      wasLastAttempt(this.service.config.maxAttempts, attempts)
    )
      this.#fail(error);
    else this.#startAttempt(outcome === 'repeatable', error);
  }

  /** Ends the call. An attempt that was not reported does not count against its instance. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.report('cancelled');
    this.service.release();
  }

  #startAttempt(repeated: boolean, previousError?: ProxyError): void {
    if (this.#hasEnded) return;
    const { service } = this.service.discovery;
    const { selection, connectOnly } = this.#options;
    const tried = this.#tried;
    const attempt = tried.length + 1;
    try {
      this.#affinity ??= this.#handler.prepare?.(this.service);
      const options = {
        key: this.#affinity?.key,
        prefer: this.#affinity?.prefer,
        role: selection?.role,
        attempt,
        repeated,
        connectOnly,
      };
      const pick = this.service.discovery.acquireOrWait(options, tried);
      if (pick instanceof Promise)
        return void pick.then(() => this.#startAttempt(false, previousError));
      this.#pick = pick;
    } catch (error) {
      // The previous attempt's error is more useful than "no instance left".
      return this.#fail(previousError ?? toProxyError(error));
    }
    if (attempt > 1) this.#runtime.metrics.retries.inc({ service });
    this.instance = this.#pick.instance;
    tried.push(this.instance);
    this.#handler.onPick(this.instance);
  }

  #fail(error: ProxyError): void {
    if (!this.#hasEnded) this.#handler.fail(error);
  }
}
