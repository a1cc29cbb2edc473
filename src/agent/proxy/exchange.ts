/**
 * Forwards one HTTP request and its response. As in the SDK's dispatcher, an attempt is reported
 * when its response has ended, with the time to the response headers as its latency.
 */

import {
  type ClientRequest,
  type IncomingMessage,
  type InformationEvent,
  request,
  type ServerResponse,
  STATUS_CODES,
} from 'node:http';
import type { Socket } from 'node:net';
import type { Instance } from '../../client/index.js';
import { prependBasePath, rewriteLocationHeaders } from '../../client/integrations/http/address.js';
import { ResponseWait } from '../../client/integrations/http/response-wait.js';
import type { Cancel } from '../../common/lib/environment.js';
import {
  CONNECTION_BROKEN_CODES,
  classifyHttpStatus,
  IDEMPOTENT_METHODS,
} from '../../common/model/error-classification.js';
import { needsOwnHost } from '../host-header.js';
import { type Affinity, Call, type CallHandler, type CallOptions } from './call.js';
import { FORWARDED_HEADERS, getForwardedHeaders, toCallerLocation } from './forwarding.js';
import {
  flushHeaders,
  formatHead,
  getEndToEndHeaders,
  getFramingHeader,
  getTrailerHeader,
  hasBody,
  hasExpectation,
} from './headers.js';
import * as limits from './limits.js';
import { createNotAServiceError, ProxyError, toProxyError } from './proxy-error.js';
import { forwardTrailers, RequestBody } from './request-body.js';
import {
  checkOrigin,
  type Endpoint,
  type ExternalTarget,
  HOPS_HEADER,
  parseTarget,
  type ServiceTarget,
} from './request-target.js';
import { resetConnection } from './reset.js';
import type { ProxyRuntime } from './runtime.js';
import type { Selection } from './selection.js';
import type { Service } from './services.js';
import type { SocketPool } from './socket-pool.js';
import { StickyCookie } from './sticky-cookie.js';
import { splice } from './tunnel.js';

/** The destination of all requests of a fixed port. */
export interface FixedRoute extends CallOptions {
  readonly selection: Selection;
}

const REPLACED_FOR_SERVICE = ['host', HOPS_HEADER, ...FORWARDED_HEADERS];
const REPLACED_FOR_EXTERNAL = ['host'];
const NO_HEADERS: readonly string[] = [];

export class Exchange implements CallHandler {
  /** True once the connection has switched protocols. */
  isUpgraded = false;
  readonly #runtime: ProxyRuntime;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #isIdempotent: boolean;
  readonly #body: RequestBody | undefined;
  /**
   * True if the request gets a connection of its own. An instance may close an idle connection just
   * as it is reused, which fails a request that cannot be retried. A caller with a new connection
   * does not expect that (`http-reuse safe` in HAProxy).
   */
  readonly #needsOwnConnection: boolean;
  readonly #wait: ResponseWait;
  #wantsUpgrade = false;
  #target!: ServiceTarget | ExternalTarget;
  #call: Call | undefined;
  #cookie: StickyCookie | undefined;
  #pool: SocketPool | undefined;
  #cancelConnect: Cancel | undefined;
  /** The request of the current attempt. Events of any other are ignored. */
  #upstream: ClientRequest | undefined;
  #upstreamResponse: IncomingMessage | undefined;
  #upgradedSocket: Socket | undefined;
  #sentAtMs = 0;
  /** The time to the response headers, once they have arrived. */
  #latencyMs: number | undefined;
  /** The time from which the response timeout counts, and the body bytes read until then. */
  #progressAtMs = 0;
  #progressBytes = 0;
  #hasContinued = false;
  /** True if the request cannot be retried, and failed on a connection that may have been stale. */
  #wasConnectionStale = false;

  constructor(
    runtime: ProxyRuntime,
    incoming: IncomingMessage,
    response: ServerResponse,
    isNewConnection: boolean,
  ) {
    this.#runtime = runtime;
    this.#request = incoming;
    this.#response = response;
    this.#isIdempotent = IDEMPOTENT_METHODS.has(incoming.method!);
    this.#wait = new ResponseWait(runtime.runningClock.nowMs);
    this.#body = hasBody(incoming)
      ? new RequestBody(incoming, this.#isIdempotent, this.#wait.restart)
      : undefined;
    this.#needsOwnConnection = isNewConnection && !this.#isRetryable;
  }

  get #isRetryable(): boolean {
    return this.#isIdempotent && this.#body === undefined;
  }

  get instance(): Instance | undefined {
    return this.#call?.instance;
  }

  get upstreamSocket(): Socket | undefined {
    return this.#upgradedSocket ?? this.#upstream?.socket ?? undefined;
  }

  start(route: FixedRoute | undefined, wantsUpgrade: boolean): void {
    const { url, headers } = this.#request;
    this.#wantsUpgrade = wantsUpgrade;
    try {
      const target = parseTarget(url!, headers, route?.service, this.#runtime.allowedHosts);
      if (target.service === undefined && this.#runtime.network)
        throw createNotAServiceError(target.endpoint.host);
      this.#target = target;
      if (target.service === undefined)
        return this.#connect(target.endpoint, limits.EXTERNAL_CONNECT_TIMEOUT_MS);
      const options = { ...route, service: target.service };
      this.#call = new Call(this.#runtime, options, this);
    } catch (error) {
      return this.fail(toProxyError(error));
    }
    this.#call.start();
  }

  prepare({ config, discovery }: Service): Affinity {
    const { headers } = this.#request;
    checkOrigin(headers, config.allowedOrigins);
    const key = headers[this.#runtime.stickyHeader]?.toString() || undefined;
    if (!config.hasStickyCookie) return { key };
    const cookie = new StickyCookie(discovery.service, headers.cookie);
    this.#cookie = cookie;
    const prefer = discovery.instances.find((instance) => cookie.names(instance))?.id;
    return { key: key ?? cookie.key, prefer };
  }

  onPick(instance: Instance): void {
    const pool = this.#call!.service.getPool(instance);
    this.#pool = pool;
    this.#sentAtMs = this.#runtime.runningClock.nowMs();
    this.#wait.restart();
    const socket = this.#needsOwnConnection ? undefined : pool.take(this.#isRetryable);
    if (socket === undefined) this.#connect(pool.endpoint, limits.CONNECT_TIMEOUT_MS);
    else this.#send(socket, true);
  }

  /**
   * Responds with the error, or resets the connection if the response has already begun. A stale
   * connection resets it too: the caller then decides whether to send its request again, as it does
   * without a proxy.
   */
  fail(error: ProxyError): void {
    this.end();
    this.#runtime.metrics.countError(error.reason);
    if (this.#response.headersSent || this.#wasConnectionStale)
      resetConnection(this.#request.socket);
    else this.#response.writeHead(error.status, error.statusText, error.headers).end(error.body);
  }

  /** Releases what the exchange holds. An unfinished attempt does not count as a failure. */
  end(): void {
    this.#cancelConnect?.();
    this.#dropUpstream();
    this.#body?.discard();
    this.#call?.end();
  }

  /** Ends the exchange. If its attempt has not been reported yet, the client has aborted it. */
  onClientClosed(): void {
    const isBlockedByClient =
      this.#body?.isWaitingForClient === true || this.#upstreamResponse?.isPaused() === true;
    this.#call?.report(this.#wait.classifyAbort(this.#call, isBlockedByClient), this.#latencyMs);
    this.end();
  }

  abort(): void {
    this.end();
    if (this.#upgradedSocket) resetConnection(this.#upgradedSocket);
    resetConnection(this.#request.socket);
  }

  /** Fails the request if its instance has neither read from it nor responded for too long. */
  checkTimeout(): void {
    // This reading also keeps the clock running for the whole exchange.
    const nowMs = this.#runtime.runningClock.nowMs();
    if (this.#upstream === undefined || this.#response.headersSent) return;
    const { byteCount = 0, isWaitingForClient = false } = this.#body ?? {};
    if (isWaitingForClient || byteCount !== this.#progressBytes) this.#progressAtMs = nowMs;
    this.#progressBytes = byteCount;
    const timeoutMs = this.#call?.service.config.responseTimeoutMs ?? Number.POSITIVE_INFINITY;
    if (nowMs - this.#progressAtMs < timeoutMs) return;
    const message = `no response within ${timeoutMs / 1000} s: to wait longer, set proxy.responseTimeoutMs`;
    this.#call?.retry(new ProxyError('timeout', message), 'final');
  }

  #connect(endpoint: Endpoint, timeoutMs: number): void {
    this.#cancelConnect = this.#runtime.dialer.connect(endpoint, timeoutMs, (result) => {
      if (result instanceof ProxyError) return this.#failAttempt(result, 'unsent');
      this.#pool?.adopt(result);
      this.#call?.trackSocket(result);
      this.#send(result, false);
    });
  }

  #send(socket: Socket, isReused: boolean): void {
    const { bytesRead } = socket;
    let upstream: ClientRequest;
    try {
      upstream = request({
        method: this.#request.method,
        path: this.#getPath(),
        headers: this.#getRequestHeaders(socket) as never,
        maxHeaderSize: limits.HEADER_BYTES_MAX,
        createConnection: () => socket,
      });
    } catch (error) {
      socket.destroy();
      const message = `the request cannot be forwarded: ${(error as Error).message}`;
      return this.fail(new ProxyError('bad_request', message));
    }
    // Without an `Agent`, Node.js closes the socket after the response unless this is set.
    upstream.shouldKeepAlive = this.#pool !== undefined && !this.#needsOwnConnection;
    upstream.maxHeadersCount = 0;
    this.#upstream = upstream;
    this.#progressAtMs = this.#runtime.runningClock.nowMs();
    upstream.on('response', (response) => this.#onResponse(upstream, response));
    upstream.on('error', (error) => {
      if (this.#upstream !== upstream) return;
      if (!this.#response.headersSent)
        return this.#onError(error, isReused && socket.bytesRead === bytesRead);
      // Node.js ends a body without a length normally, even after this error.
      if (!this.#upstreamResponse?.complete) this.#failIncomplete(upstream);
    });
    upstream.on('information', (interim) => this.#onInterimResponse(interim));
    upstream.on('upgrade', (response, _, head) => this.#onUpgrade(response, socket, head));
    if (this.#body === undefined) return void upstream.end();
    upstream.on('continue', () => this.#onContinue());
    this.#body.sendTo(upstream);
  }

  #getPath(): string {
    const { path } = this.#target;
    return this.#pool === undefined ? path : prependBasePath(this.#pool.address, path);
  }

  #getHost(): string {
    const call = this.#call;
    const rewritesHost = call && needsOwnHost(call.instance!, call.service.config.rewriteHost);
    return rewritesHost ? this.#pool!.address.authority : this.#target.authority;
  }

  #getRequestHeaders(socket: Socket): string[] {
    const target = this.#target;
    const { rawHeaders, headers, method } = this.#request;
    const isExternal = target.service === undefined;
    const replaced = isExternal ? REPLACED_FOR_EXTERNAL : REPLACED_FOR_SERVICE;
    const ignoresExpect = headers.expect !== undefined && !hasExpectation(this.#request);
    const forwarded = [
      'Host',
      this.#getHost(),
      ...getEndToEndHeaders(rawHeaders, ignoresExpect ? [...replaced, 'expect'] : replaced),
      ...getFramingHeader(this.#request, method!),
      ...getTrailerHeader(this.#request),
    ];
    if (headers.te?.includes('trailers')) forwarded.push('TE', 'trailers');
    if (!isExternal)
      forwarded.push(
        HOPS_HEADER,
        String(target.hops),
        ...getForwardedHeaders(this.#request, target.authority, socket),
      );
    // The side that closes first keeps the port in TIME_WAIT, so leave that to the instance if the
    // caller does.
    const wantsClose = isExternal || (this.#needsOwnConnection && !this.#response.shouldKeepAlive);
    if (this.#wantsUpgrade) forwarded.push('Connection', 'Upgrade', 'Upgrade', headers.upgrade!);
    else forwarded.push('Connection', wantsClose ? 'close' : 'keep-alive');
    return forwarded;
  }

  #onContinue(): void {
    if (this.#hasContinued || !hasExpectation(this.#request)) return;
    this.#hasContinued = true;
    this.#response.writeContinue();
  }

  /** Forwards a response such as 103 Early Hints. It is optional, so a slow client gets none. */
  #onInterimResponse({ statusCode, rawHeaders }: InformationEvent): void {
    const { socket, httpVersion } = this.#request;
    if (statusCode === 100 || httpVersion !== '1.1' || socket.writableNeedDrain) return;
    const statusLine = `HTTP/1.1 ${statusCode} ${STATUS_CODES[statusCode] ?? ''}`;
    socket.write(formatHead(statusLine, getEndToEndHeaders(rawHeaders, NO_HEADERS)));
  }

  /** Handles an error before the response. `mayBeStale`: a reused connection returned no byte. */
  #onError(error: NodeJS.ErrnoException, mayBeStale: boolean): void {
    const isBroken = CONNECTION_BROKEN_CODES.includes(error.code ?? '');
    const isRepeatable = isBroken && this.#isIdempotent && this.#body?.isReplayable !== false;
    this.#wasConnectionStale = isBroken && mayBeStale && !isRepeatable;
    if (isRepeatable && mayBeStale && !this.#pool!.isRetired) {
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

  #onResponse(upstream: ClientRequest, source: IncomingMessage): void {
    if (this.#upstream !== upstream) return;
    const response = this.#response;
    const status = source.statusCode!;
    this.#latencyMs = this.#runtime.runningClock.nowMs() - this.#sentAtMs;
    try {
      if (status < 200) throw new Error(`unexpected status ${status}`);
      // Node.js parses some responses that it refuses to send.
      response.writeHead(status, source.statusMessage, this.#getResponseHeaders(source));
    } catch (error) {
      return this.#failAttempt(toBadResponse(error as Error), 'final');
    }
    // Some servers, such as uvicorn, close the connection after an exception without announcing it.
    if (status >= 500) upstream.shouldKeepAlive = false;
    this.#upstreamResponse = source;
    this.#call?.markResponded();
    this.#wait.onHeaders(classifyHttpStatus(status), source.headers);
    // The first chunk of a body may come much later than its headers.
    process.nextTick(() => {
      if (this.#upstream === upstream && !source.complete) flushHeaders(response);
    });
    let lastChunk: Buffer | undefined;
    source.on('data', (chunk: Buffer) => {
      this.#wait.restart();
      // Hold back the last chunk, so that one write sends it and ends the response.
      if (source.complete && source.readableLength === 0) lastChunk = chunk;
      if (lastChunk !== undefined || response.write(chunk)) return;
      source.pause();
      this.#wait.pause();
      if (response.listenerCount('drain') === 0) response.on('drain', () => this.#resumeResponse());
    });
    source.on('end', () => {
      if (this.#upstream !== upstream) return;
      this.#call?.report(classifyHttpStatus(status), this.#latencyMs);
      // If the instance responded before it had the whole request, the connection is not reusable.
      if (upstream.writableFinished) this.#upstream = undefined;
      forwardTrailers(source, response);
      this.#runtime.writeBatch.add(() => response.end(lastChunk));
    });
    source.on('error', () => this.#failIncomplete(upstream));
  }

  #resumeResponse(): void {
    this.#wait.resume();
    this.#upstreamResponse!.resume();
  }

  #failIncomplete(upstream: ClientRequest): void {
    if (this.#upstream !== upstream) return;
    const result = this.#wait.classifyBreak();
    if (result !== 'error') this.#call?.report(result, this.#latencyMs);
    this.#failAttempt(new ProxyError('bad_response', 'the response is incomplete'), 'final');
  }

  #getResponseHeaders(source: IncomingMessage): string[] {
    const { rawHeaders, headers, statusCode } = source;
    const { method, httpVersion } = this.#request;
    const forwarded = getEndToEndHeaders(rawHeaders, NO_HEADERS);
    const hasContent = method !== 'HEAD' && statusCode !== 204 && statusCode !== 304;
    if (hasContent && httpVersion === '1.1') forwarded.push(...getTrailerHeader(source));
    if (this.#cookie !== undefined) forwarded.push(...this.#cookie.getHeader(this.instance!));
    const address = this.#pool?.address;
    if (address === undefined || headers.location === undefined) return forwarded;
    const sent = { authority: this.#target.authority, path: this.#getPath() };
    return rewriteLocationHeaders(forwarded, (url) => toCallerLocation(url, address, sent));
  }

  #onUpgrade({ rawHeaders }: IncomingMessage, socket: Socket, head: Buffer): void {
    const client = this.#request.socket;
    if (this.#upstream === undefined || client.destroyed) return void socket.destroy();
    if (!this.#wantsUpgrade) {
      socket.destroy();
      return this.#failAttempt(new ProxyError('bad_response', 'unrequested upgrade'), 'final');
    }
    this.#upstream = undefined;
    this.#upgradedSocket = socket;
    this.isUpgraded = true;
    this.#call?.report('ok');
    const headers = [...rawHeaders, ...(this.#cookie?.getHeader(this.instance!) ?? [])];
    client.write(Buffer.concat([formatHead('HTTP/1.1 101 Switching Protocols', headers), head]));
    splice(client, socket);
  }
}

function toBadResponse({ message }: Error): ProxyError {
  return new ProxyError('bad_response', `no valid response: ${message}`);
}
