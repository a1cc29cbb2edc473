/**
 * Drains Node.js servers: HTTP/1.1 without losing requests, HTTP/2 by closing sessions gracefully,
 * and others by waiting. When the application closes such a server, it appears closed immediately
 * but keeps listening until its callers have been notified.
 */
import { subscribe } from 'node:diagnostics_channel';
import type { Http2Server, ServerHttp2Session } from 'node:http2';
import type { Server as SecureServer } from 'node:https';
import { Server as TlsServer } from 'node:tls';
import { DeferredCalls } from './deferred-calls.js';
import {
  GracefulShutdown,
  type ServerDrainer,
  type ServerDrainerHooks,
} from './graceful-shutdown.js';
import { HttpDrain, isHttpServer } from './http-drain.js';
import { intercept } from './intercept.js';
import { onPortRequested } from './port-requests.js';

/** One shutdown per server, however many service names it is registered under. */
const shutdownsByServer = new WeakMap<object, GracefulShutdown>();

export function getGracefulShutdown(server: Closable): GracefulShutdown {
  const existingShutdown = shutdownsByServer.get(server);
  if (existingShutdown?.acceptsParticipants) return existingShutdown;
  const shutdown = new GracefulShutdown((hooks) => new NodeServerDrainer(server, hooks));
  shutdownsByServer.set(server, shutdown);
  return shutdown;
}

/** Returns the server's most recent shutdown, even if it has begun. */
export function findGracefulShutdown(server: object): GracefulShutdown | undefined {
  return shutdownsByServer.get(server);
}

class NodeServerDrainer implements ServerDrainer {
  readonly #server: Closable;
  readonly #deferredCalls: DeferredCalls;
  readonly #onPortNeeded: () => void;
  readonly #drain: HttpDrain | GenericDrain;
  #undo: (() => void)[] = [];
  #restoreApplication: (() => void) | undefined;
  #listensAgain = false;

  constructor(server: Closable, hooks: ServerDrainerHooks) {
    const { onCloseCalled, onPortNeeded, deregistered, waitForCallers } = hooks;
    this.#server = server;
    this.#onPortNeeded = onPortNeeded;
    this.#deferredCalls = new DeferredCalls(server, deregistered);
    this.#drain = isHttpServer(server) ? new HttpDrain(server) : new GenericDrain(server);
    this.#deferredCalls.defer('close', () => {
      this.#simulateClosed();
      onCloseCalled();
    });
    const app = fastifyByServer.get(server);
    if (app === undefined) return;
    this.#restoreApplication = intercept(app, 'close', (callOriginal, args) => {
      onCloseCalled();
      return waitForCallers().then(() => callOriginal(...args));
    });
  }

  begin(): void {
    this.#drain.begin();
    // Defer this method too, because it would disconnect callers that have not been notified yet.
    this.#deferredCalls.defer('closeAllConnections');
    const address = this.#server.address() as { readonly port?: number } | null;
    if (address?.port !== undefined)
      this.#undo.push(onPortRequested(address.port, this.#onPortNeeded));
  }

  acceptBacklog(timeoutMs: number): Promise<void> {
    return this.#drain.acceptBacklog(timeoutMs);
  }

  async finish(quietMs: number, onOnlyStreams: () => void): Promise<void> {
    if (this.#listensAgain) return;
    const close = (): void => {
      this.#restoreServer();
      if (this.#deferredCalls.release()) return;
      this.#server.close();
      this.#tolerateLaterClose();
    };
    await this.#drain.finish(quietMs, close, onOnlyStreams);
    this.#restoreApplication?.();
  }

  /**
   * Makes the application's next `server.close()` succeed. The graceful shutdown has already closed
   * the server, so the call would otherwise report an error.
   */
  #tolerateLaterClose(): void {
    const undo = intercept(this.#server, 'close', (callOriginal, [done]) => {
      undo();
      return typeof done === 'function' ? callOriginal(() => done()) : callOriginal();
    });
  }

  forceClose(): void {
    this.#drain.forceClose();
  }

  detach(): void {
    this.#drain.detach();
    this.#deferredCalls.detach();
    this.#restoreServer();
    this.#restoreApplication?.();
  }

  async closeApplication(): Promise<void> {
    if (!this.#listensAgain) await fastifyByServer.get(this.#server)?.close();
  }

  #restoreServer(): void {
    for (const undo of this.#undo.splice(0)) undo();
  }

  /**
   * Makes the server appear closed to the application, which may check `listening` or call `listen`
   * again immediately.
   */
  #simulateClosed(): void {
    const server = this.#server;
    Object.defineProperty(server, 'listening', { value: false, configurable: true });
    const undo = intercept(server, 'listen', (callOriginal, args) => {
      this.#listensAgain = true;
      this.#deferredCalls.release();
      this.detach();
      return callOriginal(...args);
    });
    this.#undo.push(undo, () => Reflect.deleteProperty(server, 'listening'));
  }
}

/** The part of a Fastify instance that is needed for shutdown. */
interface FastifyClose {
  readonly server: object;
  close(): PromiseLike<unknown>;
}

/**
 * The Fastify instance of each server, learned from Fastify's diagnostics channel. Shutdown must
 * defer Fastify's own `close()`, not just the server's, because Fastify responds with 503 as soon
 * as it is called.
 */
const fastifyByServer = new WeakMap<object, FastifyClose>();

subscribe('fastify.initialization', (message) => {
  const { fastify } = message as { readonly fastify: FastifyClose };
  fastifyByServer.set(fastify.server, fastify);
});

/** Any server that listens and can be closed. */
interface Closable {
  once(event: string, listener: () => void): unknown;
  close(): unknown;
  address(): unknown;
}

/**
 * Drains any server other than one for HTTP/1.1. HTTP/2 sessions are closed gracefully after their
 * current streams. Other connections are not tracked.
 */
class GenericDrain {
  readonly #server: Closable;
  readonly #sessions = new Set<ServerHttp2Session>();
  /** Set for an HTTP/2 server that may also serve HTTP/1.1, as with `allowHTTP1`. */
  readonly #http1: HttpDrain | undefined;
  #resolveFinished: () => void = () => undefined;

  constructor(server: Closable) {
    this.#server = server;
    if (!isHttp2(server)) return;
    server.on('session', this.#onSession);
    // HttpDrain adds a `request` listener. On a server without one, that would enable Node's HTTP/2
    // compatibility API, so such a server is skipped.
    if (server instanceof TlsServer && server.listenerCount('request') > 0)
      this.#http1 = new HttpDrain(server as TlsServer as SecureServer);
  }

  /** Only HTTP/1.1 responses can tell clients that the server is draining. */
  begin(): void {
    this.#http1?.begin();
  }

  async acceptBacklog(timeoutMs: number): Promise<void> {
    await this.#http1?.acceptBacklog(timeoutMs);
  }

  /** Resolves when the last connection has closed or `forceClose` was called. */
  finish(quietMs: number, close: () => void, onOnlyStreams: () => void): Promise<void> {
    const closeWithSessions = (): void => {
      close();
      for (const session of this.#sessions) session.close();
    };
    if (this.#http1) return this.#http1.finish(quietMs, closeWithSessions, onOnlyStreams);
    return new Promise((resolve) => {
      this.#resolveFinished = resolve;
      this.#server.once('close', resolve);
      closeWithSessions();
    });
  }

  forceClose(): void {
    for (const session of this.#sessions) session.destroy();
    this.#http1?.forceClose();
    this.#resolveFinished();
  }

  detach(): void {
    this.#http1?.detach();
    if (isHttp2(this.#server)) this.#server.off('session', this.#onSession);
  }

  readonly #onSession = (session: ServerHttp2Session): void => {
    this.#sessions.add(session);
    session.once('close', () => this.#sessions.delete(session));
  };
}

/** Detects an HTTP/2 server by duck typing, because Node.js does not export those classes. */
export function isHttp2(server: object): server is Http2Server {
  return 'updateSettings' in server;
}
