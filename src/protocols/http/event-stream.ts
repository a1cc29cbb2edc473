/**
 * Server-sent events to one reader, written straight to his connection: a change for a thousand of them is one text and a thousand
 * writes. Says every few seconds that it is alive. Who takes nothing for long is cut off.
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
  // Proxies that would keep events until they have enough of them.
  'x-accel-buffering': 'no',
};

/** Text that is encoded once for all clients that receive it. Both fields share their bytes. */
export interface EncodedText {
  readonly plain: Buffer;
  /** As a chunk of HTTP/1.1. */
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
  /** Bytes that clients of this member have not taken, over all its doors. */
  readonly unread: SharedCount;
}

/** What has changed for him he hears when he comes again. */
function askAgain(): RollcallError {
  return new RollcallError('UNAVAILABLE', 'the rules of access have changed, or a token has ended');
}

export class EventStream {
  readonly #out: ServerResponse;
  readonly #line: Line;
  /** Where events go once the headers have gone. */
  #sink: Writable;
  /** Whether the sink is the socket of a chunked response, so that the framing is done here. */
  #framesChunks = false;
  readonly #parts: StreamParts;
  readonly #holder: string;
  /** When what he has shown ends, milliseconds since 1970; 0: never. */
  readonly #expiresAt: number;
  /** An open stream keeps its UI session from idling, and ends with it. */
  readonly #session: UiSession | undefined;
  /** Of the rules by which he was let in. */
  readonly #era: object;
  readonly #over = new AbortController();
  readonly #begun: Promise<Response>;
  readonly #leave: () => void;
  readonly #stop: () => void;
  #begin: (response: Response) => void = () => {};
  #refuse: (error: RollcallError) => void = () => {};
  /** He has not taken what was written. */
  #isFull = false;
  #fullSinceMs = 0;
  #isOver = false;
  #owed = 0;
  #place = '';
  /** Called when there is room again, and when it is over. */
  onRoom: () => void = () => {};

  /** `aliveMs`: how often he hears that nothing has changed. Throws OVERLOADED. */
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

  /** When the first event goes, or rejects with why there is none. */
  get answer(): Promise<Response> {
    return this.#begun;
  }

  /** Aborts when the reader has gone, or was sent away. */
  get signal(): AbortSignal {
    return this.#over.signal;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** What is written now would wait. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** One event or several, each with its empty line; or a piece of one whose others follow as soon as there is room. */
  write(text: string | EncodedText): void {
    if (this.isOver) return;
    if (!this.#out.headersSent) this.#open();
    // An empty chunk would end the response.
    if (this.isOver || text === '') return;
    // What comes now has an id of its own.
    this.#place = '';
    if (this.#sink.write(this.#framed(text))) return;
    if (!this.#isFull) {
      this.#fullSinceMs = this.#parts.ports.nowMs();
      this.#line.setTimeout(HTTP_UNREAD_MS_MAX);
    }
    this.#isFull = true;
    this.#owe(this.#sink.writableLength);
  }

  /** He has been told everything up to there, and hears so with the next sign of life: it is where he goes on when he comes again. */
  place(id: string): void {
    this.#place = `id: ${id}\n`;
  }

  /** For a service that holds back what he would not take. Past its bound when all clients together leave too much unread. */
  unsentBytes(): number {
    if (!this.#isFull) return 0;
    const isTooMuch = this.#parts.unread.share < this.#owed;
    return this.#sink.writableLength + (isTooMuch ? ATTACHMENT_UNSENT_BYTES_MAX : 0);
  }

  /** Until he has taken what was written, or is gone. */
  async room(): Promise<void> {
    if (!this.#isFull || this.isOver) return;
    await new Promise<void>((resolve) => {
      this.onRoom = resolve;
    });
  }

  /** Nothing went wrong, and this is the last that he hears. */
  end(last: string): void {
    if (this.isOver) return;
    this.write(last);
    this.#hangUp();
  }

  /** Before the first event he gets a problem document, afterwards an event that says the same. */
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
    // Who asks for the headers alone has them.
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
        new RollcallError('UNAUTHENTICATED', 'the session has ended: sign in again'),
      );
    if (hasEnded || access.era !== this.#era) return this.fail(askAgain());
    if (!this.#isFull) return this.write(`${this.#place}: alive\n\n`);
    // Its connection may be read all the same, for the sake of others on it.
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
