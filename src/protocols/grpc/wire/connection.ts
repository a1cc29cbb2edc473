/**
 * One connection of a client: its calls begin here, and when nothing comes from it, it is asked for a sign of life. Until it is
 * known who may do something here it holds little.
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

/** Looks at what has come, in the time for which a connection may say nothing. */
const LOOKS = 4;
/**
 * A known client's connection without an open call may be silent this many times longer than others. No session and no watch depends on it,
 * and the SDK pings its spare connection before then.
 */
const SPARE_PATIENCE = 4;
/** The wait for an answer is cut into so many. */
const ANSWER_STEPS = 4;

export interface ConnectionTerms extends CallTerms {
  /** A connection that says nothing for so long is asked for a sign of life, and dropped without one. */
  readonly everyMs: number;
  readonly timeoutMs: number;
  /** Of all connections to this member. */
  readonly calls: SharedCount;
  readonly unread: SharedCount;
  /** Whoever is only this may do nothing here. */
  isStranger(caller: { getPeer(): string; readonly proven: readonly string[] }): boolean;
}

/** By all connections of a server. */
interface Shared {
  readonly routes: ReadonlyMap<string, Route>;
  readonly beginnings: Beginnings;
  /** On connections of which nobody is known yet: open calls, and bytes of requests that have not come whole. */
  readonly unknown: { calls: number; bytes: number };
}

/** Who is behind a connection. */
export interface Caller {
  /** Beside its address, as access lists have it. */
  readonly proven: readonly string[];
  /** He may do something here: his connection stays when others want its place. False: he has too many. */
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
  /** There was something that its client had not taken, at the last look. */
  #owed = false;
  /** Since something came. */
  #quietLooks = 0;
  #isGivenUp = false;
  #unfinishedBytes = 0;
  #calls = 0;
  #isKnown = false;
  /** Whose it is, as far as that is known. */
  #holder: string;
  /** In which its calls wait for their turn, and how many do: they keep their order when it is found out whose they are. */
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

  /** Once its calls are over. */
  close(): void {
    this.#session.close();
  }

  giveUp(): void {
    this.#isGivenUp = true;
    this.#session.destroy();
  }

  #begin(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    // What ends a stream by an error closes it, which is heard.
    stream.on('error', () => {});
    if (!headers['content-type']?.startsWith('application/grpc'))
      return stream.respond({ ':status': 415 }, { endStream: true });
    const { routes, beginnings, unknown } = this.#shared;
    if (this.#lane.calls++ === 0) this.#lane.holder = this.#holder;
    beginnings.add(this.#lane.holder, () => {
      this.#lane.calls--;
      // Given up while it waited: nobody would hear of its end any more.
      if (stream.closed || stream.destroyed) return;
      if (this.#hasTooMany()) return stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
      this.#calls++;
      this.terms.calls.used++;
      if (!this.#isKnown) unknown.calls++;
      new ServerCall(this, routes.get(headers[':path']!), { stream, headers }).begin();
    });
  }

  /** While strangers hold many calls open, each may have a few: enough to say who he is. All others have their share. */
  #hasTooMany(): boolean {
    if (this.#calls >= this.terms.calls.share) return true;
    if (this.#isKnown || this.#calls < STRANGER_CALLS_FREE) return false;
    return this.#shared.unknown.calls >= STRANGERS_CALLS_MAX && this.#isStranger();
  }

  /** The same for what they have sent. */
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

  /** Whoever keeps a session alive is heard anyway: a ping would double what an idle one costs. */
  #look(): void {
    // All that clients leave unread is more than this member keeps: who reads next to nothing gives way.
    if (this.#isUnread() && this.terms.unread.share === 0) return this.giveUp();
    const { bytesRead } = this.#socket;
    this.#quietLooks = bytesRead === this.#bytesRead ? this.#quietLooks + 1 : 0;
    this.#bytesRead = bytesRead;
    const isSpare = this.#isKnown && this.#calls === 0;
    if (this.#quietLooks >= (isSpare ? SPARE_PATIENCE : 1) * LOOKS - 1) this.#ask();
    else this.#timer.refresh();
  }

  /** Something has waited for its client since the last look, and hardly anything went out. */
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
      // The connection has ended meanwhile, by the client's doing: that is no silence.
      if (error !== null) return;
      clearTimeout(this.#timer);
      this.#timer = this.#lookLater();
    });
  }

  /** Step by step: a member that stood still finds one of them over, and still has time to hear the answer. */
  #await(steps: number): void {
    const next = (): void => (steps > 1 ? this.#await(steps - 1) : this.giveUp());
    this.#timer = setTimeout(next, this.terms.timeoutMs / ANSWER_STEPS).unref();
  }
}

export interface WireTerms extends ConnectionTerms {
  readonly streamsMax: number;
  /** Of HTTP/2's state for one connection. */
  readonly sessionMegabytes: number;
}

/**
 * A server of the gRPC protocol on HTTP/2 as the platform has it: what a call costs is most of what a small request costs a
 * member. It only carries calls; what they mean, and who may come in, is said elsewhere.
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

  /** Methods and handlers by the same names. */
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
    // What breaks a connection closes it, which is heard.
    session.on('error', () => {});
    const connection = new Connection({ session, socket, ...client }, this.#shared, this.#terms);
    this.#connections.add(connection);
    session.on('close', () => {
      this.#connections.delete(connection);
      if (this.#connections.size === 0) this.#onEmpty();
    });
  }

  /** Waits for open calls as long as it may, then cuts them; not for a hung client to close its end. */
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
