/**
 * Lets an `http(s).Server` finish without losing a request. Once draining, a response says that its
 * connection ends with it; a connection without a request is closed only after it was quiet for so long
 * that its caller has heard; one with a request keeps until it is answered or somebody cuts it.
 */
import { type IncomingMessage, Server, type ServerResponse } from 'node:http';
import { Server as SecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { intercept } from './graceful-shutdown.js';

/** Those of the machine, whatever a test puts in their place later. */
const { setInterval, clearInterval, setImmediate } = globalThis;
const now = performance.now.bind(performance);

/** How often a server that finishes looks for connections that have become quiet. */
const LOOK_MS = 20;

interface Line {
  requests: number;
  /** Of the request that came last. */
  latest: ServerResponse | undefined;
  /** Ours was the word that its connection ends with it. */
  last: ServerResponse | undefined;
  /** Read when it became idle: more than these is a request that has begun. */
  bytes: number;
  quietSinceMs: number;
}

/** HTTP/1.1: of HTTP/2 each connection knows by itself how to end. */
export function isHttpServer(server: unknown): server is Server | SecureServer {
  return server instanceof Server || server instanceof SecureServer;
}

export class HttpDrain {
  readonly #server: Server | SecureServer;
  readonly #opens: 'connection' | 'secureConnection';
  readonly #lines = new Map<Socket, Line>();
  /** What the operating system has connected, handshakes included. */
  readonly #sockets = new Set<Socket>();
  readonly #shields: (() => void)[] = [];
  #isDraining = false;
  #isFinishing = false;
  #over: () => void = () => undefined;

  constructor(server: Server | SecureServer) {
    this.#server = server;
    this.#opens = server instanceof SecureServer ? 'secureConnection' : 'connection';
    server.on('connection', this.#onSocket);
    // Before those of others, who may end it at once.
    server.prependListener(this.#opens, this.#onOpen);
    // Before the application's own, which may write its head at once.
    server.prependListener('request', this.#onRequest);
  }

  /** From now on responses end their connections; everybody is still served. */
  begin(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    for (const [socket, line] of this.#lines) {
      if (line.requests > 0) markLast(line);
      this.#shield(socket, line);
    }
  }

  /**
   * `close` closes the server. An idle connection is closed once nothing came on it for `quietMs`. Resolves when the last
   * one has ended or was cut, or when the server listens again.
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
   * Who else is told to end the server may end quiet connections at once, and with them requests that are on their way. That
   * is put off: `finish` ends them when their callers have heard.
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
    // What is cut is closed a turn later; what was upgraded before we came never is.
    setImmediate(this.#over);
  }

  /** The server goes on without it. */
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
    // What is left of a body that nobody waited for is no new request.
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

  /** Closing closes idle connections at once, and with them requests that are on their way. */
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
    // Those that were open before we came and have not asked since.
    if (this.#lines.size === 0) this.#server.closeIdleConnections();
    const nowMs = now();
    const quiet = [...this.#lines].filter(
      ([socket, line]) => isIdle(socket, line) && nowMs - line.quietSinceMs >= quietMs,
    );
    if (quiet.length === 0) return;
    // After what has arrived meanwhile was read: we may have been held up for longer than they were.
    setImmediate(() => {
      for (const [socket, line] of quiet) if (isIdle(socket, line)) socket.destroy();
    });
  }
}

function isIdle(socket: Socket, line: Line): boolean {
  return line.requests === 0 && socket.bytesRead === line.bytes;
}

/** Of requests sent one after another without waiting, the last one's response ends the connection. */
function markLast(line: Line): void {
  const { last, latest } = line;
  if (last !== undefined && last !== latest && !last.headersSent) last.shouldKeepAlive = true;
  line.last = undefined;
  if (latest === undefined || latest.headersSent || !latest.shouldKeepAlive) return;
  latest.shouldKeepAlive = false;
  line.last = latest;
}
