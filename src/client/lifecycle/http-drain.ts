/**
 * Connection draining for an `http(s).Server`, without losing requests. While draining, responses
 * carry "Connection: close". An idle connection stays open for the time that the server offered,
 * because a caller whose event loop is busy sees neither the drain nor a closed socket before it
 * sends. A busy connection stays open until its response is sent or it is force-closed.
 */
import { type IncomingMessage, Server, type ServerResponse } from 'node:http';
import { Server as SecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { type TLSSocket, Server as TlsServer } from 'node:tls';
import { IS_BUN } from '../../common/lib/runtime.js';
import { intercept } from './intercept.js';
import { DRAIN_IDLE_MS_MAX } from './limits.js';

/** Capture the real timers, in case a test installs fake ones later. */
const { setInterval, clearInterval, setImmediate, setTimeout } = globalThis;
const realNowMs = performance.now.bind(performance);

/** Interval at which a closing server checks for idle connections. */
const IDLE_CHECK_INTERVAL_MS = 20;

interface ConnectionState {
  requests: number;
  /** The response to the most recent request. */
  latestResponse: ServerResponse | undefined;
  /** The response on which we set "Connection: close". */
  closingResponse: ServerResponse | undefined;
  /**
   * Bytes read when the connection became idle. A higher count means that a new request has
   * started.
   */
  bytes: number;
  quietSinceMs: number;
}

/** Returns whether this is an HTTP/1.1 server. HTTP/2 servers drain through GOAWAY instead. */
export function isHttpServer(server: unknown): server is Server | SecureServer {
  return server instanceof Server || server instanceof SecureServer;
}

/** On an HTTP/2 server with `allowHTTP1`, it drains only the HTTP/1.1 connections. */
export class HttpDrain {
  readonly #server: Server | SecureServer;
  readonly #connectionEvent: 'connection' | 'secureConnection';
  readonly #connections = new Map<Socket, ConnectionState>();
  /** All accepted TCP sockets, including those still in the TLS handshake. */
  readonly #sockets = new Set<Socket>();
  readonly #closeGuards: (() => void)[] = [];
  readonly #nowMs: () => number;
  readonly #attachedAtMs: number;
  #beganAtMs = 0;
  #acceptedCount = 0;
  #isDraining = false;
  #hasOnlyStreams = false;
  #isFinishing = false;
  #resolveFinished: () => void = () => undefined;

  constructor(server: Server | SecureServer, nowMs = realNowMs) {
    this.#server = server;
    this.#nowMs = nowMs;
    this.#attachedAtMs = nowMs();
    this.#connectionEvent = server instanceof TlsServer ? 'secureConnection' : 'connection';
    server.on('connection', this.#onSocket);
    // Run before other listeners, which may close the connection immediately.
    server.prependListener(this.#connectionEvent, this.#onOpen);
    // Run before the application's handler, which may send the response headers immediately.
    server.prependListener('request', this.#onRequest);
  }

  /**
   * Starts draining: each response now closes its connection, but all requests are still served.
   */
  begin(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.#beganAtMs = this.#nowMs();
    this.#closeGuards.push(
      // `server.close()` calls this method too.
      intercept(this.#server, 'closeIdleConnections', () => undefined),
    );
    if ('closeAllConnections' in this.#server)
      this.#closeGuards.push(
        intercept(this.#server, 'closeAllConnections', (callOriginal) => {
          this.#removeCloseGuards();
          return callOriginal();
        }),
      );
    for (const [socket, state] of this.#connections) {
      if (state.requests > 0) closeAfterLatestResponse(state);
      this.#guardAgainstClose(socket, state);
    }
  }

  /**
   * Waits for an iteration of the event loop that accepts no connection. Node.js may accept only one
   * in each iteration.
   */
  async acceptBacklog(timeoutMs: number): Promise<void> {
    // The current iteration may have polled already.
    await new Promise((resolve) => setImmediate(resolve));
    const deadlineMs = this.#nowMs() + timeoutMs;
    for (let count = -1; count < this.#acceptedCount && this.#nowMs() < deadlineMs;) {
      count = this.#acceptedCount;
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /**
   * Closes the server by calling `close`, then closes each idle connection when it expires, which
   * takes at least `quietMs`. Calls `onOnlyStreams` while only upgraded connections and event
   * streams are left. Resolves when the last connection is closed or destroyed, or when the server
   * listens again.
   */
  async finish(
    quietMs: number,
    close: () => void = () => this.#server.close(),
    onOnlyStreams: () => void = () => undefined,
  ): Promise<void> {
    this.begin();
    this.#isFinishing = true;
    const idleTimer = setInterval(() => {
      this.#closeIdleConnections(quietMs);
      this.#checkStreams(quietMs, onOnlyStreams);
    }, IDLE_CHECK_INTERVAL_MS).unref();
    await this.#closeServer(close);
    clearInterval(idleTimer);
    this.detach();
  }

  /**
   * Ignores attempts by other shutdown code to close an idle connection, which would lose requests
   * that are in transit. `finish` closes the connection when it expires.
   */
  #guardAgainstClose(socket: Socket, state: ConnectionState): void {
    const canClose = (): boolean =>
      // `finish` never closes a connection with half a request, so the application must be able to.
      (this.#isFinishing ? !isIdle(socket, state) : state.requests > 0) ||
      isUpgraded(socket) ||
      socket.writableEnded ||
      socket.readableEnded;
    for (const name of ['end', 'destroy']) {
      const undo = intercept(socket, name, (callOriginal, args) =>
        canClose() || args.length > 0 ? callOriginal(...args) : socket,
      );
      this.#closeGuards.push(undo);
    }
  }

  #removeCloseGuards(): void {
    for (const undo of this.#closeGuards.splice(0)) undo();
  }

  forceClose(): void {
    this.#removeCloseGuards();
    for (const socket of [...this.#connections.keys(), ...this.#sockets]) socket.destroy();
    this.#server.closeAllConnections?.();
    // Destroyed sockets close in the next event-loop iteration, so finish then. Do not wait for the
    // server's `close` event: connections that were upgraded (such as WebSockets) before tracking
    // began never close.
    setImmediate(this.#resolveFinished);
  }

  /** Removes all listeners and patches, and leaves the server running. */
  detach(): void {
    this.#removeCloseGuards();
    this.#server.off('connection', this.#onSocket);
    this.#server.off(this.#connectionEvent, this.#onOpen);
    this.#server.off('request', this.#onRequest);
  }

  readonly #onSocket = (socket: Socket): void => {
    this.#acceptedCount++;
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  };

  readonly #onOpen = (socket: Socket): void => {
    if ((socket as TLSSocket).alpnProtocol !== 'h2') this.#getConnectionState(socket);
  };

  readonly #onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    if (request.httpVersionMajor === 2) return;
    const { socket } = request;
    const state = this.#getConnectionState(socket);
    state.requests++;
    state.latestResponse = response;
    if (this.#isDraining) closeAfterLatestResponse(state);
    const markIdle = (): void => {
      state.bytes = socket.bytesRead;
      state.quietSinceMs = this.#nowMs();
    };
    response.once('close', () => {
      state.requests--;
      markIdle();
    });
    // The remainder of an unread request body must not count as a new request.
    request.once('close', markIdle);
  };

  #getConnectionState(socket: Socket): ConnectionState {
    const existingState = this.#connections.get(socket);
    if (existingState !== undefined) return existingState;
    const state: ConnectionState = {
      requests: 0,
      latestResponse: undefined,
      closingResponse: undefined,
      bytes: socket.bytesRead,
      quietSinceMs: this.#nowMs(),
    };
    this.#connections.set(socket, state);
    if (this.#closeGuards.length > 0) this.#guardAgainstClose(socket, state);
    socket.once('close', () => this.#connections.delete(socket));
    return state;
  }

  async #closeServer(close: () => void): Promise<void> {
    const server = this.#server;
    const finishedPromise = new Promise<void>((resolve) => {
      this.#resolveFinished = resolve;
    });
    server.once('close', this.#resolveFinished).once('listening', this.#resolveFinished);
    // Bun's `close` truncates a response that is still buffered after `end()`.
    while (IS_BUN && [...this.#connections.values()].some(isFlushing))
      await new Promise((resolve) => setTimeout(resolve, IDLE_CHECK_INTERVAL_MS));
    close();
    await finishedPromise;
    server.off('close', this.#resolveFinished).off('listening', this.#resolveFinished);
  }

  /** Returns whether a connection that has been idle since the given time may be closed. */
  #hasExpired(quietSinceMs: number, quietMs: number): boolean {
    // The application may be shutting down, so a stream's connection must not bring more requests.
    const offeredMs = this.#hasOnlyStreams ? 0 : this.#server.keepAliveTimeout || Infinity;
    const limitMs = Math.min(quietSinceMs + offeredMs, this.#beganAtMs + DRAIN_IDLE_MS_MAX);
    return this.#nowMs() >= Math.max(quietSinceMs + quietMs, limitMs);
  }

  #closeIdleConnections(quietMs: number): void {
    const idleConnections = [...this.#connections].filter(
      ([socket, state]) => isIdle(socket, state) && this.#hasExpired(state.quietSinceMs, quietMs),
    );
    if (idleConnections.length === 0) return;
    // Let pending data be read first: this process may have been paused while a request arrived.
    setImmediate(() => {
      // A call with an argument passes the guard.
      for (const [socket, state] of idleConnections)
        if (isIdle(socket, state)) socket.destroy(undefined);
    });
  }

  #checkStreams(quietMs: number, onOnlyStreams: () => void): void {
    for (const [socket, state] of this.#connections)
      if (!isUpgraded(socket) && !isEventStream(state)) return;
    // Only the server knows the connections that have sent no request since tracking began.
    if (this.#hasExpired(this.#attachedAtMs, quietMs)) {
      this.#removeCloseGuards();
      this.#server.closeIdleConnections?.();
    }
    const streams = this.#connections.size;
    if (streams === 0) return;
    this.#server.getConnections((_, count) => {
      if (count > streams) return;
      this.#hasOnlyStreams = true;
      onOnlyStreams();
    });
  }
}

/**
 * Node.js detaches its parser from an upgraded connection. A listener for `upgrade` is no
 * alternative, because its presence changes how the server responds.
 */
function isUpgraded(socket: Socket): boolean {
  return Reflect.get(socket, 'parser') === null;
}

/** Returns whether the connection's only request is an open stream of server-sent events. */
function isEventStream({ requests, latestResponse: response }: ConnectionState): boolean {
  if (requests !== 1 || response === undefined || response.writableEnded) return false;
  // `getHeader` does not return the headers that were passed to `writeHead`.
  const headers =
    Reflect.get(response, '_header') ?? `content-type: ${response.getHeader('content-type')}`;
  return /^content-type: text\/event-stream/im.test(headers);
}

function isFlushing({ latestResponse: response }: ConnectionState): boolean {
  return response?.writableEnded === true && !response.writableFinished;
}

function isIdle(socket: Socket, state: ConnectionState): boolean {
  return state.requests === 0 && socket.bytesRead === state.bytes;
}

/**
 * Sets "Connection: close" on the latest response only, so that earlier pipelined requests are
 * still served.
 */
function closeAfterLatestResponse(state: ConnectionState): void {
  const { closingResponse, latestResponse } = state;
  if (
    closingResponse !== undefined &&
    closingResponse !== latestResponse &&
    !closingResponse.headersSent
  )
    closingResponse.shouldKeepAlive = true;
  state.closingResponse = undefined;
  if (latestResponse === undefined || latestResponse.headersSent || !latestResponse.shouldKeepAlive)
    return;
  latestResponse.shouldKeepAlive = false;
  state.closingResponse = latestResponse;
}
