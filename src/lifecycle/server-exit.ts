/**
 * How servers of Node end: HTTP without losing a request, HTTP/2 by telling its sessions, others by waiting. Closed by its
 * author, such a server looks closed at once, and listens on until its callers have heard.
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

/** One for each server, however many names it is registered by. */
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
    // What these would cut off has not heard yet.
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

  /** He has not closed it yet: for him it is the first time, and no error. */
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

  /** To its author, who may look, or let it listen again at once. */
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

/** As far as ending it goes. */
interface FastifyClose {
  readonly server: object;
  close(): PromiseLike<unknown>;
}

/**
 * The Fastify instance behind a server. Once its `close()` has begun, Fastify answers 503 to callers who have not heard
 * yet, so it is that call which is to wait, and not the server's. Fastify tells of each instance that it makes.
 */
const instances = new WeakMap<object, FastifyClose>();

subscribe('fastify.initialization', (message) => {
  noteFastify((message as { readonly fastify: FastifyClose }).fastify);
});

/** Made before this module was loaded. */
export function noteFastify(app: FastifyClose): void {
  instances.set(app.server, app);
}

/** Anything that listens. */
interface Closable {
  once(event: string, listener: () => void): unknown;
  close(): unknown;
  address(): unknown;
}

/** Lets a server finish of whose connections nothing is known; those of HTTP/2 are told that they end with what is under way. */
class PlainDrain {
  readonly #server: Closable;
  readonly #sessions = new Set<ServerHttp2Session>();
  #over: () => void = () => undefined;

  constructor(server: Closable) {
    this.#server = server;
    if (isHttp2(server)) server.on('session', this.#onSession);
  }

  /** There is nothing to say it with. */
  begin(): void {}

  /** Resolves when the last connection has ended, or `cut` was called. */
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

/** Node does not export the classes of its HTTP/2 servers. */
export function isHttp2(server: object): server is Http2Server {
  return 'updateSettings' in server;
}
