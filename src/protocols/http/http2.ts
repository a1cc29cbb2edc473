/**
 * HTTP/2 support for TLS clients, which multiplex many requests on one connection. The requests go
 * to the same handler as HTTP/1.1 requests, and are adapted here to what it expects.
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
import type { Clock, Time } from '../../common/lib/environment.js';
import { HTTP_STALL_TIMEOUT_MS } from '../../common/model/limits.js';
import { RequestScheduler } from '../request-scheduler.js';
import type { MonitoredConnection, SlowClientMonitor } from '../slow-clients.js';
import {
  DEFAULT_RESET_LIMIT,
  RESET_SESSION_OPTIONS,
  StreamResetLimiter,
} from '../stream-resets.js';
import { HTTP_REQUEST_MS_MAX, HTTP_STREAMS_MAX, HTTP_STREAMS_MEGABYTES_MAX } from './limits.js';

type RequestHandler = (request: IncomingMessage, response: ServerResponse) => Promise<unknown>;

export class Http2Adapter {
  readonly #handler: RequestHandler;
  readonly #slowClients: SlowClientMonitor;
  readonly #server: Http2Server;
  readonly #time: Time;
  readonly #scheduler: RequestScheduler;
  readonly #connections = new Map<ServerHttp2Session, Http2Connection>();

  constructor(handler: RequestHandler, slowClients: SlowClientMonitor, time: Time) {
    this.#handler = handler;
    this.#slowClients = slowClients;
    this.#time = time;
    this.#scheduler = new RequestScheduler(time);
    this.#server = createServer(
      {
        ...RESET_SESSION_OPTIONS,
        maxSessionMemory: HTTP_STREAMS_MEGABYTES_MAX,
        settings: { maxConcurrentStreams: HTTP_STREAMS_MAX },
      },
      (request, response) => this.#onRequest(request, response),
    );
  }

  accept(socket: Socket): void {
    if (socket.destroyed) return;
    // Disallow half-closed sockets for HTTP/2. A client that has closed its sending side can no
    // longer send flow-control updates, so it is treated as disconnected.
    socket.allowHalfOpen = false;
    this.#server.once('session', (session) => {
      this.#connections.set(session, new Http2Connection(session, socket, this.#time));
      socket.once('close', () => this.#connections.delete(session));
    });
    this.#server.emit('connection', socket);
  }

  /** Closes all sessions gracefully, letting in-flight requests finish. */
  close(): void {
    for (const session of this.#connections.keys()) session.close();
  }

  destroyAll(): void {
    for (const connection of this.#connections.values()) connection.destroy();
  }

  /**
   * Queues the request fairly by source address, so that a client sending a hundred at once does
   * not delay others.
   */
  #onRequest(request: Http2ServerRequest, response: Http2ServerResponse): void {
    const { stream } = request;
    const connection = this.#connections.get(stream.session as ServerHttp2Session)!;
    connection.add(stream);
    response.once('close', () => {
      connection.delete(stream);
      this.#updateSlowClientState(connection);
    });
    if (!normalizeHost(request)) return stream.close(constants.NGHTTP2_PROTOCOL_ERROR);
    applyTimeouts(request);
    // Expose the real socket. Node.js provides a per-stream proxy, which cannot identify the
    // connection across requests.
    Object.defineProperty(request, 'socket', { value: connection.socket });
    this.#scheduler.add(connection.socket.remoteAddress ?? '', () => {
      // The client cancelled the request while it was queued.
      if (stream.closed || stream.destroyed) return;
      const [incoming, outgoing] = [request, response] as unknown as Parameters<RequestHandler>;
      void this.#handler(incoming, outgoing).then(() => this.#updateSlowClientState(connection));
    });
  }

  #updateSlowClientState(connection: Http2Connection): void {
    if (connection.writableLength > 0) this.#slowClients.track(connection);
    else this.#slowClients.untrack(connection);
  }
}

/**
 * Sets the Host header from :authority, so that handlers need to read only one. Returns false if
 * the client sent both and they differ.
 */
function normalizeHost({ authority, headers, rawHeaders }: Http2ServerRequest): boolean {
  if (headers.host !== undefined) return headers.host === authority;
  headers.host = authority;
  rawHeaders.push('host', authority);
  return true;
}

/** Applies the same idle and request timeouts to a stream as an HTTP/1.1 connection has. */
function applyTimeouts(request: Http2ServerRequest): void {
  const { stream, method } = request;
  const cancelStream = (): void => stream.close(constants.NGHTTP2_CANCEL);
  stream.setTimeout(HTTP_STALL_TIMEOUT_MS);
  stream.on('timeout', () => {
    if (stream.state.remoteClose !== 1 || stream.headersSent) cancelStream();
  });
  // Discard the body, which no handler reads for these methods.
  if (method === 'GET' || method === 'HEAD') request.resume();
  if (stream.endAfterHeaders) return;
  const timer = setTimeout(cancelStream, HTTP_REQUEST_MS_MAX);
  for (const eventName of ['end', 'close']) request.once(eventName, () => clearTimeout(timer));
}

/** One HTTP/2 connection and its streams. It closes after a period without requests. */
class Http2Connection implements MonitoredConnection {
  readonly socket: Socket;
  readonly #session: ServerHttp2Session;
  readonly #streams = new Set<ServerHttp2Stream>();
  readonly #resets: StreamResetLimiter;
  readonly #idleTimer: NodeJS.Timeout;

  constructor(session: ServerHttp2Session, socket: Socket, clock: Clock) {
    this.#session = session;
    this.#resets = new StreamResetLimiter(session, clock, DEFAULT_RESET_LIMIT);
    this.socket = socket;
    this.#idleTimer = setTimeout(() => this.#closeIfIdle(), HTTP_STALL_TIMEOUT_MS);
    socket.once('close', () => clearTimeout(this.#idleTimer));
  }

  /** The unsent bytes of completed responses. Event streams account for their own. */
  get writableLength(): number {
    let bytes = 0;
    for (const stream of this.#streams) if (stream.writableEnded) bytes += stream.writableLength;
    return bytes;
  }

  get bytesWritten(): number {
    return this.socket.bytesWritten;
  }

  get destroyed(): boolean {
    return this.socket.destroyed;
  }

  add(stream: ServerHttp2Stream): void {
    this.#streams.add(stream);
  }

  delete(stream: ServerHttp2Stream): void {
    this.#streams.delete(stream);
    this.#resets.onStreamClosed(stream);
    if (this.#streams.size === 0 && !this.socket.destroyed) this.#idleTimer.refresh();
  }

  destroy(): void {
    this.socket.destroy();
  }

  /**
   * Closes an idle connection. The client first gets a GOAWAY, and then one more idle period to
   * read remaining data before the socket is destroyed.
   */
  #closeIfIdle(): void {
    if (this.#streams.size > 0) return;
    if (this.#session.closed) return this.destroy();
    this.#session.close();
    this.#idleTimer.refresh();
  }
}
