/**
 * One HTTP/2 connection of a gRPC client. It starts the connection's calls and sends keepalive
 * pings when the client is idle. Until the client is authorized, the connection may use few
 * resources.
 */
import {
  constants,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import { holderOf, type SharedCount } from '../../../admission/fair-share.js';
import {
  READ_BYTES_MIN,
  STRANGER_BYTES_FREE,
  STRANGER_CALLS_FREE,
  STRANGERS_CALLS_MAX,
  UNFINISHED_REQUESTS_BYTES_MAX,
} from '../../../model/limits.js';
import { isFromThisMachine } from '../../listener.js';
import { Beginnings } from '../../request-scheduler.js';
import {
  type CallConnection,
  type CallTerms,
  type Route,
  ServerCall,
  type WireHandler,
  type WireMethod,
} from './call.js';
import { roomOf } from './send-budget.js';

/** How many times a connection's activity is checked in each keepalive interval. */
const LOOKS = 4;
/**
 * An authorized client's connection with no open calls may stay idle this many times longer than
 * others. No session or watch depends on it, and the SDK pings its spare connection before then.
 */
const SPARE_PATIENCE = 4;
/** The number of steps into which the ping timeout is divided. */
const ANSWER_STEPS = 4;

export interface ConnectionTerms extends CallTerms {
  /**
   * The keepalive interval. A connection that is idle for this long is pinged, and closed if it
   * does not respond.
   */
  readonly everyMs: number;
  readonly timeoutMs: number;
  /** The budget for open calls, shared by all connections to this member. */
  readonly calls: SharedCount;
  readonly unread: SharedCount;
  /** Returns whether a client with only these identities has no role on this cluster. */
  isStranger(caller: { getPeer(): string; readonly proven: readonly string[] }): boolean;
}

/** State shared by all connections of a server. */
interface Shared {
  readonly routes: ReadonlyMap<string, Route>;
  readonly beginnings: Beginnings;
  /**
   * Open calls and buffered bytes of incomplete requests, summed over connections whose client is
   * not yet authorized.
   */
  readonly unknown: { calls: number; bytes: number };
}

/** The client behind a connection. */
export interface Caller {
  /** The client's authenticated identities other than its address, in ACL format. */
  readonly proven: readonly string[];
  /**
   * Marks the connection as authorized, which protects it from eviction. Returns false if the
   * client has too many connections.
   */
  readonly keep: (identities: readonly string[]) => boolean;
}

interface Client extends Caller {
  readonly session: ServerHttp2Session;
  readonly socket: Socket;
}

export class Connection implements CallConnection {
  readonly peer: string;
  readonly proven: readonly string[];
  readonly isLocal: boolean;
  readonly terms: ConnectionTerms;
  readonly #shared: Shared;
  readonly #session: ServerHttp2Session;
  readonly #socket: Socket;
  #timer: NodeJS.Timeout;
  #bytesRead = 0;
  #bytesWritten = 0;
  /** Whether the connection had unsent data at the last check. */
  #owed = false;
  /** The number of consecutive checks in which nothing was received. */
  #quietLooks = 0;
  #isGivenUp = false;
  #unfinishedBytes = 0;
  #calls = 0;
  #isKnown = false;
  /**
   * The key under which the connection counts against quotas: its address until the client is
   * authorized, then its identity.
   */
  #holder: string;
  /**
   * The fair queue in which this connection's calls wait, and how many are waiting. The queue
   * changes only while empty, so that calls keep their order when the client becomes authorized.
   */
  readonly #lane = { holder: '', calls: 0 };
  readonly #keep: Caller['keep'];

  constructor({ session, socket, proven, keep }: Client, shared: Shared, terms: ConnectionTerms) {
    const { remoteAddress, remotePort } = socket;
    this.isLocal = isFromThisMachine(socket);
    this.peer = `${remoteAddress}:${remotePort}`;
    this.proven = proven;
    this.#holder = holderOf([`ip:${remoteAddress}`]);
    this.#keep = keep;
    this.terms = terms;
    const room = roomOf(this, terms.unread);
    this.#shared = shared;
    this.#session = session;
    this.#socket = socket;
    this.#timer = this.#lookLater();
    session.on('stream', (stream, headers) => this.#begin(stream, headers));
    session.on('close', () => {
      clearTimeout(this.#timer);
      room.over();
    });
  }

  get isGivenUp(): boolean {
    return this.#isGivenUp;
  }

  get isLost(): boolean {
    return this.#socket.destroyed || this.#session.destroyed;
  }

  get isKnown(): boolean {
    return this.#isKnown;
  }

  known(identities: readonly string[]): boolean {
    if (this.#isKnown) return true;
    if (!this.#keep(identities)) return false;
    this.#isKnown = true;
    this.#holder = holderOf(identities);
    roomOf(this).belongTo(this.#holder);
    this.#shared.unknown.calls -= this.#calls;
    this.#shared.unknown.bytes -= this.#unfinishedBytes;
    return true;
  }

  ended(): void {
    this.#calls--;
    this.terms.calls.used--;
    if (!this.#isKnown) this.#shared.unknown.calls--;
  }

  keep(bytes: number): boolean {
    this.#unfinishedBytes += bytes;
    if (!this.#isKnown) this.#shared.unknown.bytes += bytes;
    return this.#unfinishedBytes <= UNFINISHED_REQUESTS_BYTES_MAX && !this.#keepsTooMuch();
  }

  /** Closes the connection gracefully, after its open calls have ended. */
  close(): void {
    this.#session.close();
  }

  giveUp(): void {
    this.#isGivenUp = true;
    this.#session.destroy();
  }

  #begin(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    // Ignore the error: it also closes the stream, and 'close' is handled.
    stream.on('error', () => {});
    if (!headers['content-type']?.startsWith('application/grpc'))
      return stream.respond({ ':status': 415 }, { endStream: true });
    const { routes, beginnings, unknown } = this.#shared;
    if (this.#lane.calls++ === 0) this.#lane.holder = this.#holder;
    beginnings.add(this.#lane.holder, () => {
      this.#lane.calls--;
      // The client cancelled the call while it was queued, so its 'close' event would never be
      // observed.
      if (stream.closed || stream.destroyed) return;
      if (this.#hasTooMany()) return stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
      this.#calls++;
      this.terms.calls.used++;
      if (!this.#isKnown) unknown.calls++;
      new ServerCall(this, routes.get(headers[':path']!), { stream, headers }).begin();
    });
  }

  /**
   * Returns whether the connection has reached its fair share of calls. While unauthorized clients
   * together hold too many calls open, each is limited to a few, enough to authenticate.
   */
  #hasTooMany(): boolean {
    if (this.#calls >= this.terms.calls.share) return true;
    if (this.#isKnown || this.#calls < STRANGER_CALLS_FREE) return false;
    return this.#shared.unknown.calls >= STRANGERS_CALLS_MAX && this.#isStranger();
  }

  /**
   * Returns whether an unauthorized client has too many bytes of incomplete requests buffered,
   * while all such clients together are over the limit.
   */
  #keepsTooMuch(): boolean {
    if (this.#isKnown || this.#unfinishedBytes < STRANGER_BYTES_FREE) return false;
    return this.#shared.unknown.bytes >= UNFINISHED_REQUESTS_BYTES_MAX && this.#isStranger();
  }

  #isStranger(): boolean {
    return this.terms.isStranger({ getPeer: () => this.peer, proven: this.proven });
  }

  #lookLater(): NodeJS.Timeout {
    return setTimeout(() => this.#look(), this.terms.everyMs / LOOKS).unref();
  }

  /**
   * Checks for slow and idle clients. Only idle connections are pinged: a client with a session
   * sends heartbeats anyway, and pings would double the cost of an idle session.
   */
  #look(): void {
    // The member's total send buffer is exhausted, so evict clients that read almost nothing.
    if (this.#isUnread() && this.terms.unread.share === 0) return this.giveUp();
    const { bytesRead } = this.#socket;
    this.#quietLooks = bytesRead === this.#bytesRead ? this.#quietLooks + 1 : 0;
    this.#bytesRead = bytesRead;
    const isSpare = this.#isKnown && this.#calls === 0;
    if (this.#quietLooks >= (isSpare ? SPARE_PATIENCE : 1) * LOOKS - 1) this.#ask();
    else this.#timer.refresh();
  }

  /**
   * Returns whether data has been waiting for the client since the last check while almost nothing
   * was sent.
   */
  #isUnread(): boolean {
    const hasWaited = this.#owed;
    this.#owed = !roomOf(this).isEmpty;
    if (!this.#owed) return false;
    const { bytesWritten } = this.#socket;
    const isRead = bytesWritten - this.#bytesWritten >= READ_BYTES_MIN;
    this.#bytesWritten = bytesWritten;
    return hasWaited && !isRead;
  }

  #ask(): void {
    if (this.#session.destroyed) return;
    this.#await(ANSWER_STEPS);
    this.#session.ping((error) => {
      // The client closed the connection in the meantime, which is not a ping timeout.
      if (error !== null) return;
      clearTimeout(this.#timer);
      this.#timer = this.#lookLater();
    });
  }

  /**
   * Waits for the ping response in several steps, so that a pause of this member uses up only one
   * step and leaves time to receive the response.
   */
  #await(steps: number): void {
    const next = (): void => (steps > 1 ? this.#await(steps - 1) : this.giveUp());
    this.#timer = setTimeout(next, this.terms.timeoutMs / ANSWER_STEPS).unref();
  }
}

export interface WireTerms extends ConnectionTerms {
  readonly streamsMax: number;
  /** Maximum HTTP/2 session memory per connection, in megabytes. */
  readonly sessionMegabytes: number;
}

/**
 * A minimal gRPC server built directly on Node.js HTTP/2, because per-call overhead is most of the
 * cost of a small request. It only transports calls; their handling and authorization are defined
 * elsewhere.
 */
export class WireServer {
  readonly #terms: WireTerms;
  readonly #routes = new Map<string, Route>();
  readonly #shared: Shared;
  readonly #connections = new Set<Connection>();
  #onEmpty: () => void = () => {};

  constructor(terms: WireTerms) {
    this.#terms = terms;
    this.#shared = {
      routes: this.#routes,
      unknown: { calls: 0, bytes: 0 },
      beginnings: new Beginnings(terms.time),
    };
  }

  /** Registers a service. Each method in `definition` is served by the handler of the same name. */
  add(definition: object, handlers: object): void {
    const byName = new Map<string, WireHandler>(Object.entries(handlers));
    for (const [name, method] of Object.entries(definition) as [string, WireMethod][])
      this.#routes.set(method.path, { method, handler: byName.get(name)! });
  }

  accept(socket: Socket, client: Caller): void {
    const { streamsMax, sessionMegabytes } = this.#terms;
    const session = performServerHandshake(socket, {
      maxSessionMemory: sessionMegabytes,
      settings: { maxConcurrentStreams: streamsMax },
    });
    // Ignore the error: it also closes the connection, and 'close' is handled.
    session.on('error', () => {});
    const connection = new Connection({ session, socket, ...client }, this.#shared, this.#terms);
    this.#connections.add(connection);
    session.on('close', () => {
      this.#connections.delete(connection);
      if (this.#connections.size === 0) this.#onEmpty();
    });
  }

  /**
   * Waits up to `withinMs` for open calls to end, then aborts the connections. It does not wait for
   * a hung client to close its side.
   */
  close(withinMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        for (const connection of this.#connections) connection.giveUp();
        resolve();
      }, withinMs);
      this.#onEmpty = () => {
        clearTimeout(timer);
        resolve();
      };
      if (this.#connections.size === 0) this.#onEmpty();
      for (const connection of this.#connections) connection.close();
    });
  }
}
