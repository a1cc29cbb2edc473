/**
 * Forwards one HTTP request and its response. As in the SDK's dispatcher, an attempt is reported
 * when its response has ended, with the time to the response headers as its latency.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Instance } from '../../client/index.js';
import { rewriteLocation, rewriteLocationHeaders } from '../../integrations/http/address.js';
import type { Cancel } from '../../lib/environment.js';
import {
  CONNECTION_BROKEN_CODES,
  classifyHttpStatus,
  IDEMPOTENT_METHODS,
} from '../../model/error-classification.js';
import { Call, type CallHandler, type CallOptions } from './call.js';
import { formatHead, getEndToEndHeaders, getFramingHeader, hasBody } from './headers.js';
import * as limits from './limits.js';
import { ProxyError, toProxyError } from './proxy-error.js';
import { RequestBody } from './request-body.js';
import {
  type Endpoint,
  type ExternalTarget,
  HOPS_HEADER,
  parseTarget,
  type ServiceTarget,
} from './request-target.js';
import type { ResponseHead } from './response-parser.js';
import type { ProxyRuntime } from './runtime.js';
import type { Selection } from './selection.js';
import type { SocketPool } from './socket-pool.js';
import { splice } from './tunnel.js';
import { UpstreamConnection, type UpstreamHandler } from './upstream-connection.js';

/** The destination of all requests of a fixed port. */
export interface FixedRoute extends CallOptions {
  readonly selection: Selection;
}

const REPLACED_FOR_SERVICE = ['host', HOPS_HEADER];
const REPLACED_FOR_EXTERNAL = ['host'];
const NO_BYTES = Buffer.alloc(0);
const NO_HEADERS: readonly string[] = [];

export class Exchange implements CallHandler, UpstreamHandler {
  /** True once the connection has switched protocols. */
  isUpgraded = false;
  readonly #runtime: ProxyRuntime;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #isIdempotent: boolean;
  readonly #body: RequestBody | undefined;
  #wantsUpgrade = false;
  #target!: ServiceTarget | ExternalTarget;
  #call: Call | undefined;
  #pool: SocketPool | undefined;
  #cancelConnect: Cancel | undefined;
  /** The connection of the current attempt, until its response has ended. */
  #upstream: UpstreamConnection | undefined;
  #status = 0;
  #latencyMs = 0;
  #upgradedSocket: Socket | undefined;
  #sentAtMs = 0;
  /** The time from which the response timeout counts, and the body bytes read until then. */
  #progressAtMs = 0;
  #progressBytes = 0;
  #hasContinued = false;

  constructor(runtime: ProxyRuntime, incoming: IncomingMessage, response: ServerResponse) {
    this.#runtime = runtime;
    this.#request = incoming;
    this.#response = response;
    this.#isIdempotent = IDEMPOTENT_METHODS.has(incoming.method!);
    this.#body = hasBody(incoming) ? new RequestBody(incoming, this.#isIdempotent) : undefined;
  }

  get instance(): Instance | undefined {
    return this.#call?.instance;
  }

  start(route: FixedRoute | undefined, wantsUpgrade: boolean): void {
    const { url, headers } = this.#request;
    this.#wantsUpgrade = wantsUpgrade;
    try {
      const target = parseTarget(url!, headers, route?.service);
      this.#target = target;
      if (target.service === undefined)
        return this.#connect(target.endpoint, limits.EXTERNAL_CONNECT_TIMEOUT_MS);
      const key = headers[this.#runtime.stickyHeader]?.toString() || undefined;
      const options = { ...route, service: target.service, key };
      this.#call = new Call(this.#runtime, options, this);
    } catch (error) {
      return this.fail(toProxyError(error));
    }
    this.#call.start();
  }

  onPick(instance: Instance): void {
    const pool = this.#call!.service.getPool(instance);
    this.#pool = pool;
    this.#sentAtMs = this.#runtime.time.nowMs();
    const isRetryable = this.#isIdempotent && this.#body === undefined;
    const connection = pool.take(
      isRetryable ? limits.SOCKET_IDLE_MS : limits.UNRETRYABLE_SOCKET_IDLE_MS,
    );
    if (connection === undefined) this.#connect(pool.endpoint, limits.CONNECT_TIMEOUT_MS);
    else this.#send(connection);
  }

  /** Responds with the error, or closes the connection if the response has already begun. */
  fail(error: ProxyError): void {
    this.end();
    this.#runtime.metrics.countError(error.reason);
    if (this.#response.headersSent) this.#response.destroy();
    else this.#response.writeHead(error.status, error.statusText, error.headers).end(error.body);
  }

  /** Releases what the exchange holds. An unfinished attempt does not count as a failure. */
  end(): void {
    this.#cancelConnect?.();
    this.#dropUpstream();
    this.#body?.discard();
    this.#call?.end();
  }

  abort(): void {
    this.end();
    this.#upgradedSocket?.destroy();
    this.#request.socket.destroy();
  }

  /** Fails the request if its instance has neither read from it nor responded for too long. */
  checkTimeout(nowMs: number): void {
    if (this.#upstream === undefined || this.#response.headersSent) return;
    const { byteCount = 0, isWaitingForClient = false } = this.#body ?? {};
    if (isWaitingForClient || byteCount !== this.#progressBytes) this.#progressAtMs = nowMs;
    this.#progressBytes = byteCount;
    if (nowMs - this.#progressAtMs < limits.RESPONSE_TIMEOUT_MS) return;
    const message = `no response within ${limits.RESPONSE_TIMEOUT_MS / 1000} s`;
    this.#call?.retry(new ProxyError('timeout', message), 'final');
  }

  #connect(endpoint: Endpoint, timeoutMs: number): void {
    this.#cancelConnect = this.#runtime.dialer.connect(endpoint, timeoutMs, (result) => {
      if (result instanceof ProxyError) return this.#failAttempt(result, 'unsent');
      this.#send(this.#pool?.adopt(result) ?? new UpstreamConnection(result));
    });
  }

  #send(upstream: UpstreamConnection): void {
    const { method, headers } = this.#request;
    const path = this.#getPath();
    this.#upstream = upstream;
    // The server has validated the rest of the head, but not the instance's base path.
    if (/[^\x21-\xff]/.test(path))
      return this.fail(
        new ProxyError('bad_request', `the path ${JSON.stringify(path)} is invalid`),
      );
    this.#progressAtMs = this.#runtime.time.nowMs();
    const framing = headers['transfer-encoding'] === undefined ? 'length' : 'chunked';
    const body = this.#body === undefined ? 'none' : framing;
    upstream.send({ method: method!, path, rawHeaders: this.#getRequestHeaders(), body }, this);
    this.#body?.sendTo(upstream);
  }

  #getPath(): string {
    const { path } = this.#target;
    return this.#pool === undefined || path === '*' ? path : this.#pool.address.base + path;
  }

  #getRequestHeaders(): string[] {
    const target = this.#target;
    const { rawHeaders, headers, method } = this.#request;
    const isExternal = target.service === undefined;
    const forwarded = [
      'Host',
      isExternal ? target.authority : this.#pool!.address.authority,
      ...getEndToEndHeaders(rawHeaders, isExternal ? REPLACED_FOR_EXTERNAL : REPLACED_FOR_SERVICE),
      ...getFramingHeader(this.#request, method!),
    ];
    if (!isExternal) forwarded.push(HOPS_HEADER, String(target.hops));
    if (this.#wantsUpgrade) forwarded.push('Connection', 'Upgrade', 'Upgrade', headers.upgrade!);
    else forwarded.push('Connection', isExternal ? 'close' : 'keep-alive');
    return forwarded;
  }

  #onContinue(): void {
    if (this.#hasContinued || this.#request.headers.expect === undefined) return;
    this.#hasContinued = true;
    this.#response.writeContinue();
  }

  onError(error: NodeJS.ErrnoException, mayBeStale: boolean): void {
    const isRepeatable =
      this.#isIdempotent &&
      !this.#response.headersSent &&
      this.#body?.isReplayable !== false &&
      CONNECTION_BROKEN_CODES.includes(error.code ?? '');
    if (isRepeatable && mayBeStale) {
      // The instance probably closed the idle connection, which is not a failure.
      this.#dropUpstream();
      return this.#connect(this.#pool!.endpoint, limits.CONNECT_TIMEOUT_MS);
    }
    this.#failAttempt(toBadResponse(error), isRepeatable ? 'repeatable' : 'final');
  }

  #failAttempt(error: ProxyError, outcome: Parameters<Call['retry']>[1]): void {
    this.#dropUpstream();
    if (this.#call === undefined) this.fail(error);
    else this.#call.retry(error, outcome);
  }

  #dropUpstream(): void {
    if (this.#upstream === undefined) return;
    this.#upstream.destroy();
    this.#upstream = undefined;
    this.#body?.detach();
  }

  onDrain(): void {
    this.#body?.resume();
  }

  onHead({ status, statusText, rawHeaders, hasLength, hasLocation }: ResponseHead): void {
    if (status === 100) this.#onContinue();
    if (status < 200) return;
    this.#status = status;
    this.#latencyMs = this.#runtime.time.nowMs() - this.#sentAtMs;
    const headers = getEndToEndHeaders(rawHeaders, NO_HEADERS);
    this.#response.writeHead(
      status,
      statusText,
      hasLocation ? this.#rewriteLocation(headers) : headers,
    );
    // Send the headers of a stream before its first chunk. `flushHeaders` corrupts non-ASCII ones.
    if (!hasLength) this.#response.write(NO_BYTES);
  }

  onData(chunk: Buffer): void {
    const response = this.#response;
    if (response.write(chunk)) return;
    this.#upstream?.socket.pause();
    if (response.listenerCount('drain') === 0)
      response.on('drain', () => this.#upstream?.socket.resume());
  }

  onEnd(lastChunk: Buffer | undefined, rawTrailers: readonly string[]): void {
    this.#upstream = undefined;
    this.#body?.discard();
    this.#call?.report(classifyHttpStatus(this.#status), this.#latencyMs);
    if (rawTrailers.length > 0) {
      const names = rawTrailers.filter((_, i) => i % 2 === 0);
      this.#response.addTrailers(
        names.map((name, i): [string, string] => [name, rawTrailers[2 * i + 1]!]),
      );
    }
    this.#response.end(lastChunk);
  }

  #rewriteLocation(rawHeaders: string[]): string[] {
    const address = this.#pool?.address;
    if (address === undefined) return rawHeaders;
    const path = this.#getPath();
    return rewriteLocationHeaders(rawHeaders, (url) => rewriteLocation(url, address, path));
  }

  onUpgrade(rawHeaders: readonly string[], socket: Socket, rest: Buffer): void {
    const client = this.#request.socket;
    if (client.destroyed) return void socket.destroy();
    if (!this.#wantsUpgrade) {
      socket.destroy();
      return this.#failAttempt(new ProxyError('bad_response', 'unrequested upgrade'), 'final');
    }
    this.#upstream = undefined;
    this.#upgradedSocket = socket;
    this.isUpgraded = true;
    this.#call?.report('ok');
    client.write(formatHead('HTTP/1.1 101 Switching Protocols', rawHeaders), 'latin1');
    client.write(rest);
    splice(client, socket);
  }
}

function toBadResponse({ message }: Error): ProxyError {
  return new ProxyError('bad_response', `no valid response: ${message}`);
}
