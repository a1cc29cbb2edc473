/**
 * Drains Node.js servers: HTTP/1.1 without losing requests, HTTP/2 by closing sessions gracefully,
 * and others by waiting. When the application closes such a server, it appears closed immediately
 * but keeps listening until its callers have been notified.
 */
import { subscribe } from 'node:diagnostics_channel';
import type { Http2Server, ServerHttp2Session } from 'node:http2';
import {
  Ending,
  type Exit,
  type ExitTerms,
  HeldCalls,
  intercept,
  onWanted,
} from './graceful-shutdown.js';
import { HttpDrain, isHttpServer } from './http-drain.js';

/** One shutdown per server, however many service names it is registered under. */
const endings = new WeakMap<Closable, Ending>();

export function endingOf(server: Closable): Ending {
  const known = endings.get(server);
  if (known?.hasBegun === false) return known;
  const ending = new Ending((terms) => new ServerExit(server, terms));
  endings.set(server, ending);
  return ending;
}

class ServerExit implements Exit {
  readonly #server: Closable;
  readonly #calls: HeldCalls;
  readonly #wanted: () => void;
  readonly #rest: Pick<HttpDrain, 'begin' | 'finish' | 'cut' | 'detach'>;
  #undo: (() => void)[] = [];
  #listensAgain = false;

  constructor(server: Closable, { closed, wanted, left }: ExitTerms) {
    this.#server = server;
    this.#wanted = wanted;
    this.#calls = new HeldCalls(server, left);
    this.#rest = isHttpServer(server) ? new HttpDrain(server) : new PlainDrain(server);
    this.#calls.hold('close', () => {
      this.#seemClosed();
      closed();
    });
    const app = instances.get(server);
    if (app === undefined) return;
    const undo = intercept(app, 'close', (go, given) => {
      closed();
      return left.then(() => go(...given));
    });
    this.#undo.push(undo);
  }

  begin(): void {
    this.#rest.begin();
    // Defer these methods too, because they would disconnect callers that have not been notified
    // yet.
    this.#calls.hold('closeIdleConnections');
    this.#calls.hold('closeAllConnections');
    const place = this.#server.address() as { readonly port?: number } | null;
    if (place?.port !== undefined) this.#undo.push(onWanted(place.port, this.#wanted));
  }

  async finish(quietMs: number): Promise<void> {
    if (this.#listensAgain) return;
    await this.#rest.finish(quietMs, () => {
      this.#seemItself();
      if (this.#calls.release()) return;
      this.#server.close();
      this.#expectAuthor();
    });
  }

  /**
   * The application has not closed the server yet, so its first `close` call must not report an
   * error.
   */
  #expectAuthor(): void {
    const undo = intercept(this.#server, 'close', (go, [done]) => {
      undo();
      return typeof done === 'function' ? go(() => done()) : go();
    });
  }

  cut(): void {
    this.#rest.cut();
  }

  detach(): void {
    this.#rest.detach();
    this.#calls.detach();
    this.#seemItself();
  }

  #seemItself(): void {
    for (const undo of this.#undo.splice(0)) undo();
  }

  /**
   * Makes the server appear closed to the application, which may check `listening` or call `listen`
   * again immediately.
   */
  #seemClosed(): void {
    const server = this.#server;
    Object.defineProperty(server, 'listening', { value: false, configurable: true });
    const undo = intercept(server, 'listen', (go, given) => {
      this.#listensAgain = true;
      this.#calls.release();
      this.detach();
      return go(...given);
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
 * The Fastify instance of each server, learned from Fastify's diagnostics channel. Once its
 * `close()` starts, Fastify responds with 503 to callers that have not been notified yet, so that
 * call must be deferred rather than the server's.
 */
const instances = new WeakMap<object, FastifyClose>();

subscribe('fastify.initialization', (message) => {
  noteFastify((message as { readonly fastify: FastifyClose }).fastify);
});

/**
 * Records a Fastify instance. Call it directly for instances created before this module was loaded.
 */
export function noteFastify(app: FastifyClose): void {
  instances.set(app.server, app);
}

/** Any server that listens and can be closed. */
interface Closable {
  once(event: string, listener: () => void): unknown;
  close(): unknown;
  address(): unknown;
}

/**
 * Drains a server whose connections are not tracked. HTTP/2 sessions are closed gracefully after
 * their current streams.
 */
class PlainDrain {
  readonly #server: Closable;
  readonly #sessions = new Set<ServerHttp2Session>();
  #over: () => void = () => undefined;

  constructor(server: Closable) {
    this.#server = server;
    if (isHttp2(server)) server.on('session', this.#onSession);
  }

  /** Does nothing, because there is no way to signal draining to these clients. */
  begin(): void {}

  /** Resolves when the last connection has closed or `forceClose` was called. */
  finish(_quietMs: number, close: () => void): Promise<void> {
    return new Promise((resolve) => {
      this.#over = resolve;
      this.#server.once('close', resolve);
      close();
      for (const session of this.#sessions) session.close();
    });
  }

  cut(): void {
    for (const session of this.#sessions) session.destroy();
    this.#over();
  }

  detach(): void {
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
