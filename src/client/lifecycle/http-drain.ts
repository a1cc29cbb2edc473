/**
 * Connection draining for an `http(s).Server`, without losing requests. While draining, responses
 * carry "Connection: close". An idle connection is closed only after its caller has had time to see
 * the drain notice. A busy connection stays open until its response is sent or it is force-closed.
 */
import cluster from 'node:cluster';
import { type IncomingMessage, Server, type ServerResponse } from 'node:http';
import { Server as SecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { intercept } from './graceful-shutdown.js';

/** Capture the real timers, in case a test installs fake ones later. */
const { setInterval, clearInterval, setImmediate } = globalThis;
const now = performance.now.bind(performance);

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

export class HttpDrain {
  readonly #server: Server | SecureServer;
  readonly #connectionEvent: 'connection' | 'secureConnection';
  readonly #connections = new Map<Socket, ConnectionState>();
  /** All accepted TCP sockets, including those still in the TLS handshake. */
  readonly #sockets = new Set<Socket>();
  readonly #closeGuards: (() => void)[] = [];
  #isDraining = false;
  #isFinishing = false;
  #resolveFinished: () => void = () => undefined;

  constructor(server: Server | SecureServer) {
    this.#server = server;
    this.#connectionEvent = server instanceof SecureServer ? 'secureConnection' : 'connection';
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
    for (const [socket, state] of this.#connections) {
      if (state.requests > 0) closeAfterLatestResponse(state);
      this.#guardAgainstClose(socket, state);
    }
  }

  /**
   * Closes the server by calling `close`, then closes each connection after it has been idle for
   * `quietMs`. Resolves when the last connection is closed or destroyed, or when the server listens
   * again.
   */
  async finish(quietMs: number, close: () => void = () => this.#server.close()): Promise<void> {
    this.begin();
    this.#isFinishing = true;
    this.#removeCloseGuards();
    // On a shared port, a caller may hold the connection for another instance, and reuse it for as
    // long as the Keep-Alive header allows.
    const idleMs = Math.max(quietMs, cluster.isWorker ? this.#server.keepAliveTimeout : 0);
    const idleTimer = setInterval(
      () => this.#closeIdleConnections(idleMs),
      IDLE_CHECK_INTERVAL_MS,
    ).unref();
    await this.#closeServer(close);
    clearInterval(idleTimer);
    this.detach();
  }

  /**
   * Ignores attempts by other shutdown code to close an idle connection, which would lose requests
   * that are in transit. `finish` closes the connection later, once its client knows that the
   * server is draining.
   */
  #guardAgainstClose(socket: Socket, state: ConnectionState): void {
    const canClose = (): boolean =>
      state.requests > 0 || socket.writableEnded || socket.readableEnded;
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
    for (const socket of [...this.#connections.keys(), ...this.#sockets]) socket.destroy();
    this.#server.closeAllConnections();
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
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  };

  readonly #onOpen = (socket: Socket): void => void this.#getConnectionState(socket);

  readonly #onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request;
    const state = this.#getConnectionState(socket);
    state.requests++;
    state.latestResponse = response;
    if (this.#isDraining) closeAfterLatestResponse(state);
    const markIdle = (): void => {
      state.bytes = socket.bytesRead;
      state.quietSinceMs = now();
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
      quietSinceMs: now(),
    };
    this.#connections.set(socket, state);
    if (this.#isDraining && !this.#isFinishing) this.#guardAgainstClose(socket, state);
    socket.once('close', () => this.#connections.delete(socket));
    return state;
  }

  /**
   * Closes the server with `closeIdleConnections` disabled, because closing idle connections
   * immediately would lose requests in transit.
   */
  async #closeServer(close: () => void): Promise<void> {
    const server = this.#server;
    const finishedPromise = new Promise<void>((resolve) => {
      this.#resolveFinished = resolve;
    });
    server.once('close', this.#resolveFinished).once('listening', this.#resolveFinished);
    const undo = intercept(server, 'closeIdleConnections', () => undefined);
    close();
    undo();
    await finishedPromise;
    server.off('close', this.#resolveFinished).off('listening', this.#resolveFinished);
  }

  #closeIdleConnections(quietMs: number): void {
    // Once all tracked connections are gone, close any idle ones that were opened before tracking
    // began and have sent no request since.
    if (this.#connections.size === 0) this.#server.closeIdleConnections();
    const nowMs = now();
    const idleConnections = [...this.#connections].filter(
      ([socket, state]) => isIdle(socket, state) && nowMs - state.quietSinceMs >= quietMs,
    );
    if (idleConnections.length === 0) return;
    // Let pending data be read first: this process may have been paused while a request arrived.
    setImmediate(() => {
      for (const [socket, state] of idleConnections) if (isIdle(socket, state)) socket.destroy();
    });
  }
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
