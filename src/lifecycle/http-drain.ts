/**
 * Connection draining for an `http(s).Server`, without losing requests. While draining, responses
 * carry "Connection: close". An idle connection is closed only after its caller has had time to see
 * the drain notice. A busy connection stays open until its response is sent or it is force-closed.
 */
import { type IncomingMessage, Server, type ServerResponse } from 'node:http';
import { Server as SecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { intercept } from './graceful-shutdown.js';

/** Capture the real timers, in case a test installs fake ones later. */
const { setInterval, clearInterval, setImmediate } = globalThis;
const now = performance.now.bind(performance);

/** Interval at which a closing server checks for idle connections. */
const LOOK_MS = 20;

interface Line {
  requests: number;
  /** The response to the most recent request. */
  latest: ServerResponse | undefined;
  /** The response on which we set "Connection: close". */
  last: ServerResponse | undefined;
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
  readonly #opens: 'connection' | 'secureConnection';
  readonly #lines = new Map<Socket, Line>();
  /** All accepted TCP sockets, including those still in the TLS handshake. */
  readonly #sockets = new Set<Socket>();
  readonly #shields: (() => void)[] = [];
  #isDraining = false;
  #isFinishing = false;
  #over: () => void = () => undefined;

  constructor(server: Server | SecureServer) {
    this.#server = server;
    this.#opens = server instanceof SecureServer ? 'secureConnection' : 'connection';
    server.on('connection', this.#onSocket);
    // Run before other listeners, which may close the connection immediately.
    server.prependListener(this.#opens, this.#onOpen);
    // Run before the application's handler, which may send the response headers immediately.
    server.prependListener('request', this.#onRequest);
  }

  /**
   * Starts draining: each response now closes its connection, but all requests are still served.
   */
  begin(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    for (const [socket, line] of this.#lines) {
      if (line.requests > 0) markLast(line);
      this.#shield(socket, line);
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
    this.#unshield();
    const looking = setInterval(() => this.#closeQuiet(quietMs), LOOK_MS).unref();
    await this.#closed(close);
    clearInterval(looking);
    this.detach();
  }

  /**
   * Ignores attempts by other shutdown code to close an idle connection, which would lose requests
   * that are in transit. `finish` closes it once its caller has been notified.
   */
  #shield(socket: Socket, line: Line): void {
    const mayEnd = (): boolean => line.requests > 0 || socket.writableEnded || socket.readableEnded;
    for (const name of ['end', 'destroy']) {
      const undo = intercept(socket, name, (go, given) =>
        mayEnd() || given.length > 0 ? go(...given) : socket,
      );
      this.#shields.push(undo);
    }
  }

  #unshield(): void {
    for (const undo of this.#shields.splice(0)) undo();
  }

  cut(): void {
    for (const socket of [...this.#lines.keys(), ...this.#sockets]) socket.destroy();
    this.#server.closeAllConnections();
    // Destroyed sockets close in the next event-loop iteration. Connections upgraded before we
    // attached never close, so do not wait for them.
    setImmediate(this.#over);
  }

  /** Removes all listeners and patches, and leaves the server running. */
  detach(): void {
    this.#unshield();
    this.#server.off('connection', this.#onSocket);
    this.#server.off(this.#opens, this.#onOpen);
    this.#server.off('request', this.#onRequest);
  }

  readonly #onSocket = (socket: Socket): void => {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  };

  readonly #onOpen = (socket: Socket): void => void this.#line(socket);

  readonly #onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request;
    const line = this.#line(socket);
    line.requests++;
    line.latest = response;
    if (this.#isDraining) markLast(line);
    const rest = (): void => {
      line.bytes = socket.bytesRead;
      line.quietSinceMs = now();
    };
    response.once('close', () => {
      line.requests--;
      rest();
    });
    // The remainder of an unread request body must not count as a new request.
    request.once('close', rest);
  };

  #line(socket: Socket): Line {
    const known = this.#lines.get(socket);
    if (known !== undefined) return known;
    const line: Line = {
      requests: 0,
      latest: undefined,
      last: undefined,
      bytes: socket.bytesRead,
      quietSinceMs: now(),
    };
    this.#lines.set(socket, line);
    if (this.#isDraining && !this.#isFinishing) this.#shield(socket, line);
    socket.once('close', () => this.#lines.delete(socket));
    return line;
  }

  /**
   * Closes the server with `closeIdleConnections` disabled, because closing idle connections
   * immediately would lose requests in transit.
   */
  async #closed(close: () => void): Promise<void> {
    const server = this.#server;
    const over = new Promise<void>((resolve) => {
      this.#over = resolve;
    });
    server.once('close', this.#over).once('listening', this.#over);
    const undo = intercept(server, 'closeIdleConnections', () => undefined);
    close();
    undo();
    await over;
    server.off('close', this.#over).off('listening', this.#over);
  }

  #closeQuiet(quietMs: number): void {
    // Close the idle connections that were opened before we attached and have sent no request
    // since.
    if (this.#lines.size === 0) this.#server.closeIdleConnections();
    const nowMs = now();
    const quiet = [...this.#lines].filter(
      ([socket, line]) => isIdle(socket, line) && nowMs - line.quietSinceMs >= quietMs,
    );
    if (quiet.length === 0) return;
    // Let pending data be read first: this process may have been paused while a request arrived.
    setImmediate(() => {
      for (const [socket, line] of quiet) if (isIdle(socket, line)) socket.destroy();
    });
  }
}

function isIdle(socket: Socket, line: Line): boolean {
  return line.requests === 0 && socket.bytesRead === line.bytes;
}

/**
 * Sets "Connection: close" on the latest response only, so that earlier pipelined requests are
 * still served.
 */
function markLast(line: Line): void {
  const { last, latest } = line;
  if (last !== undefined && last !== latest && !last.headersSent) last.shouldKeepAlive = true;
  line.last = undefined;
  if (latest === undefined || latest.headersSent || !latest.shouldKeepAlive) return;
  latest.shouldKeepAlive = false;
  line.last = latest;
}
