/**
 * A server-sent events (SSE) stream to one client. Events are written directly to the connection,
 * so a change for a thousand clients is encoded once and written a thousand times. It sends a
 * heartbeat every few seconds, and disconnects a client that stops reading for too long.
 */
import type { ServerResponse } from 'node:http';
import type { Writable } from 'node:stream';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import type { Context } from 'hono';
import { holderOf, type SharedCount } from '../../admission/fair-share.js';
import type { Pulse } from '../../api/shared-ticker.js';
import type { Clock } from '../../lib/environment.js';
import { RollcallError } from '../../model/errors.js';
import { ATTACHMENT_UNSENT_BYTES_MAX, HTTP_UNREAD_MS_MAX } from '../../model/limits.js';
import type { Access } from '../../server/service.js';
import type { Waiters } from '../http-common/request-limits.js';
import type { Exchange } from './auth.js';
import { problemOf } from './problem.js';
import { type Line, lineOf } from './response.js';
import type { UiSession } from './ui-sessions.js';

const ALIVE_MS = 5_000;

const HEADERS = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store',
  // Disables response buffering in proxies such as nginx, which would delay events.
  'x-accel-buffering': 'no',
};

/** Text that is encoded once for all clients that receive it. Both fields share their bytes. */
export interface EncodedText {
  readonly plain: Buffer;
  /** The same text, framed as an HTTP/1.1 chunk. */
  readonly chunk: Buffer;
}

/** `text` must not be empty: an empty chunk ends the response. */
export function encodeText(text: string): EncodedText {
  const framed = frameChunk(text);
  // Not from the buffer pool: a cached event would retain a whole slab of it.
  const chunk = Buffer.alloc(Buffer.byteLength(framed), framed);
  return { plain: chunk.subarray(chunk.indexOf('\n') + 1, -2), chunk };
}

function frameChunk(text: string): string {
  return `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`;
}

export interface StreamParts {
  readonly ports: Clock;
  readonly access: Pick<Access, 'era'>;
  readonly pulse: Pulse;
  readonly waiters: Waiters;
  /** The budget of unsent bytes, shared by all listeners of this member. */
  readonly unread: SharedCount;
}

/**
 * Returns the error that makes a client reconnect, so that it is authenticated and authorized
 * again.
 */
function askAgain(): RollcallError {
  return new RollcallError('UNAVAILABLE', 'the access rules have changed or the token has expired');
}

export class EventStream {
  readonly #out: ServerResponse;
  readonly #line: Line;
  /** The stream that events are written to after the headers have been sent. */
  #sink: Writable;
  /** Whether the sink is the socket of a chunked response, so that the framing is done here. */
  #framesChunks = false;
  readonly #parts: StreamParts;
  readonly #holder: string;
  /** When the client's token expires, in Unix milliseconds. 0 means never. */
  readonly #expiresAt: number;
  /**
   * The web UI session, if any. An open stream keeps the session from idling out, and closes when
   * it expires.
   */
  readonly #session: UiSession | undefined;
  /** Identifies the version of the RBAC rules under which the client was authorized. */
  readonly #era: object;
  readonly #over = new AbortController();
  readonly #begun: Promise<Response>;
  readonly #leave: () => void;
  readonly #stop: () => void;
  #begin: (response: Response) => void = () => {};
  #refuse: (error: RollcallError) => void = () => {};
  /** Whether the send buffer is full because the client has not read earlier writes. */
  #isFull = false;
  #fullSinceMs = 0;
  #isOver = false;
  #owed = 0;
  #place = '';
  /** Called when the send buffer has drained, and when the stream closes. */
  onRoom: () => void = () => {};

  /**
   * `heartbeatMs` is the interval between heartbeats. Throws OVERLOADED if there are too many
   * waiting requests.
   */
  constructor(c: Context<Exchange>, parts: StreamParts, aliveMs = ALIVE_MS) {
    this.#out = c.env.outgoing as ServerResponse;
    this.#sink = this.#out;
    const { identities, expiresAt, session } = c.get('visitor');
    this.#line = lineOf(c.env.incoming!);
    this.#leave = parts.waiters.enter(this.#line, identities);
    this.#parts = parts;
    this.#holder = holderOf(identities);
    this.#expiresAt = expiresAt;
    this.#session = session;
    this.#era = parts.access.era;
    this.#begun = new Promise((resolve, reject) => {
      this.#begin = resolve;
      this.#refuse = reject;
    });
    this.#stop = parts.pulse.add(aliveMs, () => this.#beat());
    this.#out.once('close', () => this.#close());
    if (this.#line.destroyed) this.#close();
  }

  /** Resolves when the first event is sent, or rejects with the error that prevented it. */
  get answer(): Promise<Response> {
    return this.#begun;
  }

  /** Aborts when the client disconnects or the server closes the stream. */
  get signal(): AbortSignal {
    return this.#over.signal;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Whether the send buffer is full, so that further writes would be queued. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * Writes one or more events, each with its terminating blank line, or a chunk of an event whose
   * remainder follows once the buffer drains.
   */
  write(text: string | EncodedText): void {
    if (this.isOver) return;
    if (!this.#out.headersSent) this.#open();
    // An empty chunk would end the response.
    if (this.isOver || text === '') return;
    // Drop the pending ID, since the event being written has its own.
    this.#place = '';
    if (this.#sink.write(this.#framed(text))) return;
    if (!this.#isFull) {
      this.#fullSinceMs = this.#parts.ports.nowMs();
      this.#line.setTimeout(HTTP_UNREAD_MS_MAX);
    }
    this.#isFull = true;
    this.#owe(this.#sink.writableLength);
  }

  /**
   * Records that the client has received everything up to `id`. The ID is sent with the next
   * heartbeat, and the client resumes from it when it reconnects.
   */
  place(id: string): void {
    this.#place = `id: ${id}\n`;
  }

  /**
   * Returns the unsent bytes, which the service uses for backpressure. The result is pushed over
   * the limit when the member's total send buffer is exhausted.
   */
  unsentBytes(): number {
    if (!this.#isFull) return 0;
    const isTooMuch = this.#parts.unread.share < this.#owed;
    return this.#sink.writableLength + (isTooMuch ? ATTACHMENT_UNSENT_BYTES_MAX : 0);
  }

  /** Resolves when the client has read what was written, or has disconnected. */
  async room(): Promise<void> {
    if (!this.#isFull || this.isOver) return;
    await new Promise<void>((resolve) => {
      this.onRoom = resolve;
    });
  }

  /** Writes a final event and closes the stream normally. */
  end(last: string): void {
    if (this.isOver) return;
    this.write(last);
    this.#hangUp();
  }

  /**
   * Fails the stream: with a problem document before the first event, and with an equivalent
   * `problem` event after it.
   */
  fail(error: RollcallError): void {
    if (this.isOver) return;
    if (!this.#out.headersSent) {
      this.#refuse(error);
      return this.#close();
    }
    this.end(`event: problem\ndata: ${JSON.stringify(problemOf(error))}\n\n`);
  }

  #framed(text: string | EncodedText): string | Buffer {
    if (typeof text === 'string') return this.#framesChunks ? frameChunk(text) : text;
    return this.#framesChunks ? text.chunk : text.plain;
  }

  /**
   * Over HTTP/1.1 the response is chunked. Without chunks, some clients wait until their read buffer
   * is full: see findings/requests-buffers-unchunked-streams.sh.
   */
  #open(): void {
    const { httpVersion, httpVersionMajor } = this.#out.req;
    const isShared = httpVersionMajor > 1;
    if (httpVersion !== '1.1') this.#out.removeHeader('transfer-encoding');
    this.#out.writeHead(200, isShared ? HEADERS : { ...HEADERS, connection: 'close' });
    this.#out.flushHeaders();
    // The response would frame each event anew for each client, in four writes, so it is bypassed.
    // That is not possible behind a pipelined request: until its turn it has no socket.
    this.#sink = this.#out.socket ? this.#line : this.#out;
    this.#framesChunks = this.#sink !== this.#out && this.#out.chunkedEncoding === true;
    this.#sink.on('drain', () => this.#drained());
    this.#begin(RESPONSE_ALREADY_SENT);
    // A HEAD request is complete once the headers are sent.
    if (this.#out.req.method === 'HEAD') this.#hangUp();
  }

  #hangUp(): void {
    this.#out.end();
    this.#close();
  }

  #beat(): void {
    const { ports, access } = this.#parts;
    const hasEnded = this.#expiresAt > 0 && this.#expiresAt <= ports.wallMs();
    if (this.#session?.touch() === false)
      return this.fail(
        new RollcallError('UNAUTHENTICATED', 'the session has expired: sign in again'),
      );
    if (hasEnded || access.era !== this.#era) return this.fail(askAgain());
    if (!this.#isFull) return this.write(`${this.#place}: alive\n\n`);
    // Check for a stall here, because an HTTP/2 connection may still be read for other streams and
    // never time out.
    const isStuck = ports.nowMs() - this.#fullSinceMs > HTTP_UNREAD_MS_MAX;
    if (isStuck && this.#parts.unread.share < this.#owed) this.#line.destroy();
  }

  #drained(): void {
    this.#isFull = false;
    this.#line.setTimeout(0);
    this.#owe(0);
    this.onRoom();
  }

  #owe(bytes: number): void {
    const { unread } = this.#parts;
    unread.used += bytes - this.#owed;
    unread.held.add(this.#holder, bytes - this.#owed);
    this.#owed = bytes;
  }

  #close(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#over.abort();
    this.#stop();
    this.#leave();
    this.#owe(0);
    this.#begin(RESPONSE_ALREADY_SENT);
    this.onRoom();
  }
}
