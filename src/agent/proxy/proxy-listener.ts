/** One loopback listener, of the proxy or of a fixed port, and its client connections. */

import { createServer, type IncomingMessage, type Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Cancel } from '../../common/lib/environment.js';
import { isLoopback, parseHostPort } from '../../common/lib/net/address.js';
import { invalidArgument } from '../../common/model/errors.js';
import { PRIMARY_ROLE } from '../../common/model/primary.js';
import { drainConnection } from '../../common/rpc/connection-drain.js';
import { type BoundListener, listenOnAll } from '../../common/rpc/tcp-listener.js';
import { RejectionLogThrottle } from '../../common/security/rejection-log-throttle.js';
import type { Listener } from '../context.js';
import { AdmissionQueue } from './admission-queue.js';
import type { ProxiedConnection } from './backlog-limiter.js';
import { Exchange, type FixedRoute } from './exchange.js';
import { formatHead, isUpgradeRequest } from './headers.js';
import * as limits from './limits.js';
import { ProxyError } from './proxy-error.js';
import { parseServiceHost } from './request-target.js';
import { resetConnection } from './reset.js';
import type { ProxyRuntime } from './runtime.js';
import { limitUnsentBytes } from './socket-buffers.js';
import { Tunnel } from './tunnel.js';

/** What a listener does with its connections. Without a route, it is the HTTP proxy. */
export type ListenerMode =
  | { readonly protocol: 'http'; readonly route?: FixedRoute }
  | { readonly protocol: 'tcp'; readonly route: FixedRoute };

interface Connection {
  readonly socket: Socket;
  /** The request or tunnel that is being forwarded. */
  current: Exchange | Tunnel | undefined;
  /** The response of the current request. */
  response: ServerResponse | undefined;
  /** The number of requests whose responses have not ended. */
  requestCount: number;
  /** True until a request has been forwarded. */
  isNew: boolean;
  /** The bytes that had been sent when the client was last seen reading, and the time of that. */
  sentBytes: number;
  sentAtMs: number;
  /** The time since which the route has not allowed the instance of the tunnel. */
  deselectedAtMs?: number | undefined;
}

const CONNECTED = 'HTTP/1.1 200 Connection Established\r\n\r\n';

export class ProxyListener implements Listener {
  address = '';
  readonly #runtime: ProxyRuntime;
  readonly #queue: AdmissionQueue;
  readonly #connections = new Map<Socket, Connection>();
  /** Requests to a former primary that was draining. They outlast its deregistration too. */
  readonly #finishingRequests = new WeakSet<Exchange>();
  readonly #logThrottle = new RejectionLogThrottle();
  /** Undefined until the listener is activated. */
  #mode: ListenerMode | undefined;
  #http: Server | undefined;
  #bound: BoundListener | undefined;
  #removeOwnAddress: Cancel | undefined;
  #cancelSweep: Cancel | undefined;
  #closed: Promise<void> | undefined;

  constructor(runtime: ProxyRuntime) {
    this.#runtime = runtime;
    this.#queue = new AdmissionQueue(runtime.time, () => runtime.metrics.countError('abandoned'));
  }

  async bind(address: string): Promise<void> {
    if (this.#runtime.network === undefined && !isLoopback(parseHostPort(address)?.host ?? ''))
      throw invalidArgument(
        `the proxy cannot listen on "${address}": use a loopback address, such as 127.0.0.1:8658`,
      );
    this.#bound = await listenOnAll(
      address,
      (socket) => this.#accept(socket),
      this.#runtime.inheritedSockets,
    );
    this.address = this.#bound.address;
    // Only the proxy has a mode before it is bound.
    const isFixedPort = this.#mode === undefined;
    this.#removeOwnAddress = this.#runtime.dialer.addOwnAddress(this.address, isFixedPort);
  }

  /** Sets the mode, and closes the connections that were accepted in another one. */
  activate(mode: ListenerMode): void {
    this.#abortAll();
    this.#mode = mode;
  }

  /**
   * Closes the connections to a former primary, which must get no more writes, and returns their
   * number. If it drains, its HTTP requests finish; a tunnel could carry new writes. Connections to
   * other instances that the route no longer allows are drained.
   */
  closeDeselected(): number {
    const selection = this.#mode?.route?.selection;
    if (selection?.role !== PRIMARY_ROLE) {
      if (this.#connections.size > 0) this.#scheduleSweep();
      return 0;
    }
    const deselected = [...this.#connections.values()].filter(({ current }) => {
      if (current?.instance === undefined || selection.allows(current.instance)) return false;
      if (current instanceof Tunnel || current.isUpgraded) return true;
      if (selection.isDrainingStandby(current.instance)) this.#finishingRequests.add(current);
      return !this.#finishingRequests.has(current);
    });
    for (const { current } of deselected) current!.abort();
    return deselected.length;
  }

  /** Drains the connections. Upgraded ones have no end to wait for, and are closed at once. */
  close(timeoutMs: number): Promise<void> {
    this.#closed ??= this.#close(timeoutMs);
    return this.#closed;
  }

  async #close(timeoutMs: number): Promise<void> {
    this.#bound?.close();
    this.#removeOwnAddress?.();
    const { time } = this.#runtime;
    const drain = async (connection: Connection): Promise<void> => {
      const { socket, current, response } = connection;
      if (response !== undefined) response.shouldKeepAlive = false;
      if (timeoutMs === 0 || (current instanceof Exchange && current.isUpgraded)) current?.abort();
      const cancelAbort = time.after(timeoutMs, () => connection.current?.abort());
      await drainConnection(socket, { time, timeoutMs, isBusy: () => isBusy(connection) });
      cancelAbort();
      // After an orderly close, a tunnel may still be sending the client's last bytes.
      if (!socket.readableEnded) connection.current?.abort();
    };
    await Promise.all([...this.#connections.values()].map(drain));
    this.#cancelSweep?.();
    this.#http?.close();
  }

  #abortAll(): void {
    for (const { socket, current } of this.#connections.values()) {
      current?.abort();
      socket.destroy();
    }
  }

  #accept(socket: Socket): void {
    // An error closes the socket, which is handled below.
    socket.on('error', () => {});
    if (this.#runtime.network?.admit(socket) === false) return;
    const mode = this.#mode;
    if (mode === undefined) return void socket.destroy();
    const { size } = this.#connections;
    if (size >= limits.CONNECTIONS_MAX || !this.#runtime.memory.admits(`${socket.localPort}`)) {
      const message = `${size} connections are open: close idle ones`;
      return this.#reject(socket, new ProxyError('overloaded', message));
    }
    this.#queue.onAccepted();
    limitUnsentBytes(socket);
    const connection = this.#track(socket);
    if (mode.protocol === 'http') return this.#serveHttp(socket);
    socket.allowHalfOpen = true;
    const onFailed = (error: ProxyError): void => this.#reject(socket, error);
    const tunnel = new Tunnel(this.#runtime, socket, { onConnected: () => {}, onFailed });
    connection.current = tunnel;
    this.#queue.add({
      isNewConnection: true,
      // The end of the stream may be a half-close, after which the client still reads.
      isAbandoned: () => socket.destroyed,
      start: (error) => (error ? tunnel.fail(error) : tunnel.connectToService(mode.route)),
    });
  }

  #track(socket: Socket): Connection {
    const { metrics, time, memory, backlog } = this.#runtime;
    const quotaKey = `${socket.localPort}`;
    const connection: Connection = {
      socket,
      current: undefined,
      response: undefined,
      requestCount: 0,
      isNew: true,
      sentBytes: 0,
      sentAtMs: time.nowMs(),
    };
    const proxied: ProxiedConnection = {
      getSockets: () => {
        const upstream = connection.current?.upstreamSocket;
        return upstream === undefined ? [socket] : [socket, upstream];
      },
      evict: () => this.#evict(connection),
    };
    this.#connections.set(socket, connection);
    backlog.add(proxied);
    metrics.connections.inc();
    memory.add(quotaKey, limits.CONNECTION_BYTES);
    socket.once('close', () => {
      this.#connections.delete(socket);
      backlog.delete(proxied);
      metrics.connections.dec();
      memory.add(quotaKey, -limits.CONNECTION_BYTES);
    });
    return connection;
  }

  #evict({ socket, current }: Connection): void {
    const message =
      'the agent is short of memory, and its data was read too slowly: give the agent more memory';
    this.#countClosed('slow_client', message);
    current?.abort();
    resetConnection(socket);
  }

  #countClosed(reason: ProxyError['reason'] | 'slow_client', message: string): void {
    const { metrics, logger, time } = this.#runtime;
    metrics.countError(reason);
    if (this.#logThrottle.shouldLog({ peer: this.address, reason }, time.nowMs()))
      logger.warn(
        { event: 'proxy.connection_failed', listener: this.address, reason },
        `closed a connection to ${this.address}: ${message}`,
      );
  }

  /** Closes a connection that the HTTP server does not own. A TCP client gets no explanation. */
  #reject(socket: Socket, error: ProxyError): void {
    this.#countClosed(error.reason, error.message);
    if (this.#mode?.protocol === 'tcp') return void socket.destroy();
    const statusLine = `HTTP/1.1 ${error.status} ${error.statusText}`;
    socket.write(formatHead(statusLine, [...error.headers, 'connection', 'close']));
    socket.resume().end(error.body, () => socket.destroy());
  }

  /** Passes a socket to the HTTP server, with any bytes that were already read from it. */
  #serveHttp(socket: Socket, head?: Buffer): void {
    if (head !== undefined) socket.unshift(head);
    this.#http ??= this.#createHttpServer();
    this.#http.emit('connection', socket);
    this.#scheduleSweep();
  }

  #createHttpServer(): Server {
    // There is no timeout for the whole request, because its body may be a stream.
    const server = createServer({
      requestTimeout: 0,
      headersTimeout: limits.CLIENT_IDLE_MS,
      keepAliveTimeout: limits.CLIENT_IDLE_MS,
      maxHeaderSize: limits.HEADER_BYTES_MAX,
      requireHostHeader: false,
      shouldUpgradeCallback: isUpgradeRequest,
    });
    // Forward all headers. Their total size is still limited.
    server.maxHeadersCount = 0;
    const onRequest = (request: IncomingMessage, response: ServerResponse): void =>
      this.#onRequest(request, response, false);
    // The server must not respond by itself, as it would without a Host header or to an unknown
    // expectation. Such a response would not be counted, and an upgrade would take its socket.
    for (const event of ['request', 'checkContinue', 'checkExpectation'])
      server.on(event, onRequest);
    server.on('upgrade', (request, _, head) => this.#onUpgrade(request, head));
    server.on('connect', (request, _, head) => this.#onConnect(request, head));
    // The server starts to enforce its timeouts on this event.
    server.emit('listening');
    return server;
  }

  #onRequest(request: IncomingMessage, response: ServerResponse, wantsUpgrade: boolean): void {
    const connection = this.#connections.get(request.socket);
    if (connection === undefined || connection.socket.destroyed) return;
    if (++connection.requestCount > limits.PIPELINED_REQUESTS_MAX) {
      this.#runtime.metrics.countError('overloaded');
      return void connection.socket.destroy();
    }
    const start = (error?: ProxyError): void => {
      const exchange = new Exchange(this.#runtime, request, response, connection.isNew);
      connection.isNew = false;
      connection.current = exchange;
      connection.response = response;
      if (this.#closed !== undefined) response.shouldKeepAlive = false;
      response.on('close', () => {
        exchange.onClientClosed();
        connection.requestCount--;
        if (connection.current === exchange) connection.current = undefined;
        if (connection.response === response) connection.response = undefined;
      });
      if (error !== undefined) exchange.fail(error);
      else exchange.start(this.#mode?.route, wantsUpgrade);
    };
    const isAbandoned = (): boolean => !connection.socket.writable;
    const enqueue = (): void =>
      this.#queue.add({ isNewConnection: connection.isNew, isAbandoned, start });
    // A pipelined request starts when the previous response has been sent.
    if (response.socket !== null) enqueue();
    else response.once('socket', enqueue);
  }

  #onUpgrade(request: IncomingMessage, head: Buffer): void {
    const { socket } = request;
    if (this.#connections.get(socket)?.requestCount !== 0) return void socket.destroy();
    socket.unshift(head);
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    response.assignSocket(socket);
    response.on('finish', () => socket.destroySoon());
    socket.on('drain', () => response.emit('drain'));
    this.#onRequest(request, response, true);
  }

  #onConnect({ socket, url = '' }: IncomingMessage, head: Buffer): void {
    const connection = this.#connections.get(socket);
    if (connection?.requestCount !== 0) return void socket.destroy();
    const address = parseHostPort(url);
    if (address === undefined || this.#mode?.route !== undefined) {
      const message = `cannot CONNECT to "${url}": send HOST:PORT to the proxy's port`;
      return this.#reject(socket, new ProxyError('bad_request', message));
    }
    const service = parseServiceHost(url);
    if (service !== undefined && (address.port === 80 || address.port === socket.localPort)) {
      // Some clients tunnel plain HTTP too. Their requests are balanced like any others.
      socket.write(CONNECTED);
      return this.#serveHttp(socket, head);
    }
    socket.allowHalfOpen = true;
    socket.unshift(head);
    const tunnel = new Tunnel(this.#runtime, socket, {
      onConnected: () => socket.write(CONNECTED),
      onFailed: (error) => this.#reject(socket, error),
    });
    connection.current = tunnel;
    if (service === undefined) tunnel.connectToHost({ ...address, isSecure: false });
    else tunnel.connectToService({ service });
  }

  #scheduleSweep(): void {
    const { time } = this.#runtime;
    this.#cancelSweep ??= time.after(limits.SWEEP_MS, () => {
      this.#cancelSweep = undefined;
      const nowMs = time.nowMs();
      for (const connection of this.#connections.values()) this.#checkTimeouts(connection, nowMs);
      if (this.#connections.size > 0) this.#scheduleSweep();
    });
  }

  /** Closes a tunnel whose instance has left. Unlike a request, it has no end to wait for. */
  #checkDrainTimeout(connection: Connection, nowMs: number): void {
    const instance = connection.current?.instance;
    const isDeselected = instance && this.#mode?.route?.selection.allows(instance) === false;
    connection.deselectedAtMs = isDeselected ? (connection.deselectedAtMs ?? nowMs) : undefined;
    if (nowMs - (connection.deselectedAtMs ?? nowMs) >= limits.DRAIN_TIMEOUT_MS)
      connection.current?.abort();
  }

  #checkTimeouts(connection: Connection, nowMs: number): void {
    const { socket, current } = connection;
    if (current instanceof Tunnel || current?.isUpgraded)
      return this.#checkDrainTimeout(connection, nowMs);
    current?.checkTimeout();
    const sentBytes = socket.bytesWritten - socket.writableLength;
    if (socket.writableLength === 0 || sentBytes !== connection.sentBytes) {
      connection.sentBytes = sentBytes;
      connection.sentAtMs = nowMs;
    } else if (nowMs - connection.sentAtMs >= limits.SEND_TIMEOUT_MS) {
      this.#runtime.metrics.countError('slow_client');
      resetConnection(socket);
    }
  }
}

function isBusy({ current, requestCount }: Connection): boolean {
  if (current instanceof Tunnel) return current.isAwaitingResponse;
  return requestCount > 0 && !current?.isUpgraded;
}
