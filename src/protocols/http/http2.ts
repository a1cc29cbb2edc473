/**
 * HTTP/2, for clients that come with TLS: many requests on one connection, each on a stream of its own. They are answered by whoever
 * answers those of HTTP/1.1, and find here what that needs to know of them.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  constants,
  createServer,
  type Http2Server,
  type Http2ServerRequest,
  type Http2ServerResponse,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import type { Clock, Time } from '../../lib/environment.js';
import {
  HTTP_REQUEST_MS_MAX,
  HTTP_STREAMS_MAX,
  HTTP_STREAMS_MEGABYTES_MAX,
  HTTP_UNREAD_MS_MAX,
} from '../../model/limits.js';
import { Beginnings } from '../request-scheduler.js';
import type { Reader, Unread } from '../slow-clients.js';

type Answer = (request: IncomingMessage, response: ServerResponse) => Promise<unknown>;

export class Http2 {
  readonly #answer: Answer;
  readonly #unread: Unread;
  readonly #server: Http2Server;
  readonly #time: Time;
  readonly #beginnings: Beginnings;
  readonly #open = new Map<ServerHttp2Session, SharedConnection>();

  constructor(answer: Answer, unread: Unread, time: Time) {
    this.#answer = answer;
    this.#unread = unread;
    this.#time = time;
    this.#beginnings = new Beginnings(time);
    this.#server = createServer(
      {
        maxSessionMemory: HTTP_STREAMS_MEGABYTES_MAX,
        settings: { maxConcurrentStreams: HTTP_STREAMS_MAX },
      },
      (request, response) => this.#begin(request, response),
    );
  }

  take(socket: Socket): void {
    if (socket.destroyed) return;
    // By HTTP/1.1 whoever says no more may still read. Here he could not say that he has: he is gone.
    socket.allowHalfOpen = false;
    this.#server.once('session', (session) => {
      this.#open.set(session, new SharedConnection(session, socket, this.#time));
      socket.once('close', () => this.#open.delete(session));
    });
    this.#server.emit('connection', socket);
  }

  /** Requests under way may finish. */
  close(): void {
    for (const session of this.#open.keys()) session.close();
  }

  cut(): void {
    for (const connection of this.#open.values()) connection.destroy();
  }

  /** Whoever sends a hundred at once does not hold up others. */
  #begin(request: Http2ServerRequest, response: Http2ServerResponse): void {
    const { stream } = request;
    const connection = this.#open.get(stream.session as ServerHttp2Session)!;
    connection.add(stream);
    response.once('close', () => {
      connection.delete(stream);
      this.#account(connection);
    });
    if (!hasOneName(request)) return stream.close(constants.NGHTTP2_PROTOCOL_ERROR);
    boundTime(request);
    // The platform's own stands for the stream, and cannot be recognised from one request to the next.
    Object.defineProperty(request, 'socket', { value: connection.socket });
    this.#beginnings.add(connection.socket.remoteAddress ?? '', () => {
      // Given up while it waited.
      if (stream.closed || stream.destroyed) return;
      const [incoming, outgoing] = [request, response] as unknown as Parameters<Answer>;
      void this.#answer(incoming, outgoing).then(() => this.#account(connection));
    });
  }

  #account(connection: SharedConnection): void {
    if (connection.writableLength > 0) this.#unread.wait(connection);
    else this.#unread.taken(connection);
  }
}

/** One name for all who ask later, whichever of the two the client has used. False: it gave two that differ. */
function hasOneName({ authority, headers, rawHeaders }: Http2ServerRequest): boolean {
  if (headers.host !== undefined) return headers.host === authority;
  headers.host = authority;
  rawHeaders.push('host', authority);
  return true;
}

/** As long as a connection of HTTP/1.1 has for the same. */
function boundTime(request: Http2ServerRequest): void {
  const { stream, method } = request;
  const giveUp = (): void => stream.close(constants.NGHTTP2_CANCEL);
  stream.setTimeout(HTTP_UNREAD_MS_MAX);
  stream.on('timeout', giveUp);
  // Nobody reads what comes with these.
  if (method === 'GET' || method === 'HEAD') request.resume();
  if (stream.endAfterHeaders) return;
  const timer = setTimeout(giveUp, HTTP_REQUEST_MS_MAX);
  for (const end of ['end', 'close']) request.once(end, () => clearTimeout(timer));
}

/** It ends when nothing has been asked on it for a while. */
class SharedConnection implements Reader {
  readonly socket: Socket;
  readonly #session: ServerHttp2Session;
  readonly #streams = new Set<ServerHttp2Stream>();
  readonly #clock: Clock;
  readonly #idle: NodeJS.Timeout;
  /** When the second began in which so many requests were taken back. */
  #secondMs = 0;
  #takenBackThen = 0;

  constructor(session: ServerHttp2Session, socket: Socket, clock: Clock) {
    this.#session = session;
    this.#clock = clock;
    this.socket = socket;
    this.#idle = setTimeout(() => this.#leave(), HTTP_UNREAD_MS_MAX);
    socket.once('close', () => clearTimeout(this.#idle));
  }

  /** Of whole answers. Streams of events keep account of their own. */
  get writableLength(): number {
    let bytes = 0;
    for (const stream of this.#streams) if (stream.writableEnded) bytes += stream.writableLength;
    return bytes;
  }

  get bytesWritten(): number {
    return this.socket.bytesWritten;
  }

  add(stream: ServerHttp2Stream): void {
    this.#streams.add(stream);
  }

  delete(stream: ServerHttp2Stream): void {
    this.#streams.delete(stream);
    if (stream.aborted) this.#takenBack();
    if (this.#streams.size === 0 && !this.socket.destroyed) this.#idle.refresh();
  }

  destroy(): void {
    this.socket.destroy();
  }

  /** Each costs the member more than its client: nobody has a reason to take back more in a second than he may have open. */
  #takenBack(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#secondMs > 1_000) {
      this.#secondMs = nowMs;
      this.#takenBackThen = 0;
    }
    if (++this.#takenBackThen > HTTP_STREAMS_MAX) this.#session.destroy();
  }

  /** Its client hears so first, and has as long again to take what is under way. */
  #leave(): void {
    if (this.#streams.size > 0) return;
    if (this.#session.closed) return this.destroy();
    this.#session.close();
    this.#idle.refresh();
  }
}
