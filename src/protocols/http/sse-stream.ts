/**
 * A server-sent events (SSE) stream to one client. Events are written directly to the connection,
 * so a change for a thousand clients is encoded once and written a thousand times. It sends a
 * heartbeat every few seconds, and disconnects a client that stops reading for too long.
 */
import type { ServerResponse } from 'node:http';
import type { Writable } from 'node:stream';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import type { Context } from 'hono';
import { quotaKey, type SharedBudget } from '../../common/admission/fair-share.js';
import type { Clock } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import {
  ATTACHMENT_UNSENT_BYTES_MAX,
  HTTP_STALL_TIMEOUT_MS,
  SEND_BYTES_GUARANTEED,
} from '../../common/model/limits.js';
import type { TokenValidator } from '../../common/security/auth/token-authenticator.js';
import { validateHeartbeatInterval } from '../api/heartbeat-interval.js';
import type { SharedTicker } from '../api/shared-ticker.js';
import { HTTP_WRITE_STALL_MS } from '../http-common/limits.js';
import type { LongPollLimiter } from '../http-common/request-limits.js';
import type { HttpEnv } from './auth.js';
import { toProblemDocument } from './problem-details.js';
import { getHttpChannel, type HttpChannel } from './response-writer.js';
import type { UiSession } from './ui-sessions.js';

const HEARTBEAT_MS = 5_000;
/** A browser's EventSource reports no comments, so a client that asks for heartbeats gets events. */
const HEARTBEAT_EVENT = 'event: heartbeat\ndata: {}\n\n';
const HEARTBEAT_COMMENT = ': alive\n\n';

const HEADERS = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store',
  // Disables response buffering in proxies such as nginx, which would delay events.
  'x-accel-buffering': 'no',
};

/**
 * Event text that is encoded once for all clients that receive it, both plain and with HTTP/1.1
 * chunk framing. The two buffers share the same memory.
 */
export interface EncodedText {
  readonly plain: Buffer;
  /** The same text, framed as an HTTP/1.1 chunk. */
  readonly chunk: Buffer;
  /** False for a part of an event that continues. */
  readonly endsEvent: boolean;
}

/**
 * Encodes event text for sending to many clients. `text` must not be empty, because an empty HTTP
 * chunk ends the response.
 */
export function encodeText(text: string): EncodedText {
  const framedText = frameChunk(text);
  // Allocate outside Node's shared buffer pool, because a cached event would otherwise keep a whole
  // pool slab in memory.
  const chunk = Buffer.alloc(Buffer.byteLength(framedText), framedText);
  return {
    plain: chunk.subarray(chunk.indexOf('\n') + 1, -2),
    chunk,
    endsEvent: text.endsWith('\n'),
  };
}

function frameChunk(text: string): string {
  return `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`;
}

export interface EventStreamDeps {
  readonly deps: Clock;
  readonly ticker: SharedTicker;
  readonly longPollLimiter: LongPollLimiter;
  /** The budget of unsent bytes, shared by all listeners of this member. */
  readonly sendBufferBudget: SharedBudget;
}

export class EventStream {
  readonly #response: ServerResponse;
  readonly #connection: HttpChannel;
  /** The stream that events are written to after the headers have been sent. */
  #sink: Writable;
  /**
   * Whether events are written directly to the socket of a chunked HTTP/1.1 response, in which case
   * this class must add the chunk framing itself.
   */
  #framesChunks = false;
  readonly #deps: EventStreamDeps;
  readonly #quotaKey: string;
  readonly #validateToken: TokenValidator | undefined;
  /**
   * The web UI session, if any. An open stream keeps the session from idling out, and closes when
   * it expires.
   */
  readonly #session: UiSession | undefined;
  readonly #abortController = new AbortController();
  readonly #started: Promise<Response>;
  readonly #releaseSlot: () => void;
  readonly #stopHeartbeat: () => void;
  readonly #heartbeatText: string;
  #resolveStarted: (response: Response) => void = () => {};
  #rejectStarted: (error: RollcallError) => void = () => {};
  /** Whether the send buffer is full because the client has not read earlier writes. */
  #isFull = false;
  #fullSinceMs = 0;
  #isOver = false;
  #unsentBytes = 0;
  #pendingIdLine = '';
  /** Whether only a part of an event has been written. Nothing else may be written until its end. */
  #isInsideEvent = false;
  /** Called when the send buffer has drained, and when the stream closes. */
  onDrained: () => void = () => {};
  /** Checked at each heartbeat. If it returns true, the stream ends with a retryable error. */
  mustReconnect: () => boolean = () => false;

  /**
   * `heartbeatMs` is the longest interval between heartbeats; the request may ask for a shorter one.
   * Throws INVALID_ARGUMENT if that is too short, and OVERLOADED if too many requests are waiting.
   */
  constructor(c: Context<HttpEnv>, streamDeps: EventStreamDeps, heartbeatMs = HEARTBEAT_MS) {
    const requestedMs = Number(c.req.query('heartbeatIntervalMs')) || 0;
    const intervalError = validateHeartbeatInterval('heartbeatIntervalMs', requestedMs);
    if (intervalError !== undefined) throw intervalError;
    this.#heartbeatText = requestedMs === 0 ? HEARTBEAT_COMMENT : HEARTBEAT_EVENT;
    this.#response = c.env.outgoing as ServerResponse;
    this.#sink = this.#response;
    const { identities, validate, session } = c.get('client');
    this.#connection = getHttpChannel(c.env.incoming!);
    this.#releaseSlot = streamDeps.longPollLimiter.acquire(
      this.#connection,
      identities,
      (error) => this.fail(error),
      this.#response,
    );
    this.#deps = streamDeps;
    this.#quotaKey = quotaKey(identities);
    this.#validateToken = validate;
    this.#session = session;
    this.#started = new Promise((resolve, reject) => {
      this.#resolveStarted = resolve;
      this.#rejectStarted = reject;
    });
    const intervalMs = Math.min(requestedMs || heartbeatMs, heartbeatMs);
    this.#stopHeartbeat = streamDeps.ticker.add(intervalMs, () => this.#onHeartbeat());
    this.#response.once('close', () => this.#close());
    if (this.#connection.destroyed) this.#close();
  }

  /** Resolves when the first event is sent, or rejects with the error that prevented it. */
  get response(): Promise<Response> {
    return this.#started;
  }

  /** Aborts when the client disconnects or the server closes the stream. */
  get signal(): AbortSignal {
    return this.#abortController.signal;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Whether the send buffer is full, so that further writes would be queued. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** When the send buffer became full, or undefined if it is not full. */
  get fullSinceMs(): number | undefined {
    return this.#isFull ? this.#fullSinceMs : undefined;
  }

  /**
   * Writes one or more events, each with its terminating blank line, or a chunk of an event whose
   * remainder follows once the buffer drains.
   */
  write(text: string | EncodedText): void {
    if (!this.#failIfTokenInvalid()) this.#write(text);
  }

  /**
   * While a session lasts, or without one, the error is retryable, because the client may have a
   * newer token when it reconnects.
   */
  #failIfTokenInvalid(): boolean {
    const cause = this.#validateToken?.();
    if (cause === undefined) return false;
    const text = 'the token of this stream is no longer valid: reconnect with a current one';
    const isSignedOut = this.#session?.touch() === false;
    this.fail(isSignedOut ? cause : new RollcallError('UNAVAILABLE', text, { cause }));
    return true;
  }

  #write(text: string | EncodedText): void {
    if (this.isOver) return;
    if (!this.#response.headersSent) this.#open();
    // An empty chunk would end the response.
    if (this.isOver || text === '') return;
    // Discard the event ID that was waiting for the next heartbeat, because the event being written
    // carries its own ID.
    this.#pendingIdLine = '';
    this.#isInsideEvent = !(typeof text === 'string' ? text.endsWith('\n') : text.endsEvent);
    if (this.#sink.write(this.#frame(text))) return;
    if (!this.#isFull) {
      this.#fullSinceMs = this.#deps.deps.nowMs();
      this.#connection.setTimeout(HTTP_STALL_TIMEOUT_MS);
    }
    this.#isFull = true;
    this.#setUnsentBytes(this.#sink.writableLength);
  }

  /**
   * Records that the client has received everything up to `id`. The ID is sent with the next
   * heartbeat, and the client resumes from it when it reconnects.
   */
  setLastEventId(id: string): void {
    this.#pendingIdLine = `id: ${id}\n`;
  }

  /**
   * Returns the unsent bytes of this stream, for backpressure. When the member's total send buffer
   * is exhausted, returns a value above the per-connection limit so that no more events are
   * produced.
   */
  unsentBytes(measureNext: () => number): number {
    if (!this.#isFull) return this.hasCapacity(measureNext) ? 0 : Infinity;
    const isOverBudget = this.#deps.sendBufferBudget.share < this.#unsentBytes;
    return this.#sink.writableLength + (isOverBudget ? ATTACHMENT_UNSENT_BYTES_MAX : 0);
  }

  /** Returns whether an event may be written. If not, `onDrained` is called later. */
  hasCapacity(measureNext: () => number): boolean {
    if (this.#isFull || this.isOver) return false;
    const { sendBufferBudget } = this.#deps;
    if (sendBufferBudget.isWithinShare(this.#quotaKey) || measureNext() <= SEND_BYTES_GUARANTEED)
      return true;
    sendBufferBudget.waitForShare(this.#quotaKey, this.#wake);
    return false;
  }

  readonly #wake = (): void => this.onDrained();

  /** Writes a final event and closes the stream normally. */
  end(lastEvent: string): void {
    if (this.isOver) return;
    this.write(lastEvent);
    if (!this.isOver) this.#endResponse();
  }

  /**
   * Fails the stream: with a problem document before the first event, and with an equivalent
   * `problem` event after it. Inside an event it only ends the stream, so that the client discards
   * the incomplete event.
   */
  fail(error: RollcallError): void {
    if (this.isOver) return;
    if (!this.#response.headersSent) {
      this.#rejectStarted(error);
      return this.#close();
    }
    if (!this.#isInsideEvent)
      this.#write(`event: problem\ndata: ${JSON.stringify(toProblemDocument(error))}\n\n`);
    this.#endResponse();
  }

  #frame(text: string | EncodedText): string | Buffer {
    if (typeof text === 'string') return this.#framesChunks ? frameChunk(text) : text;
    return this.#framesChunks ? text.chunk : text.plain;
  }

  /**
   * Sends the response headers and starts the stream. Over HTTP/1.1 it uses chunked encoding,
   * because some clients, such as Python's `requests`, otherwise hold back events until their read
   * buffer is full.
   */
  #open(): void {
    const { httpVersion, httpVersionMajor } = this.#response.req;
    const isHttp2 = httpVersionMajor > 1;
    if (httpVersion !== '1.1') this.#response.removeHeader('transfer-encoding');
    this.#response.writeHead(200, isHttp2 ? HEADERS : { ...HEADERS, connection: 'close' });
    this.#response.flushHeaders();
    // Write directly to the connection, because ServerResponse would add chunk framing to each
    // event separately for every client, in four writes. A pipelined request that is still waiting
    // for its turn has no socket, and must use the response object.
    this.#sink = this.#response.socket ? this.#connection : this.#response;
    this.#framesChunks = this.#sink !== this.#response && this.#response.chunkedEncoding === true;
    this.#sink.on('drain', () => this.#onDrain());
    this.#resolveStarted(RESPONSE_ALREADY_SENT);
    // A HEAD request is complete once the headers are sent.
    if (this.#response.req.method === 'HEAD') this.#endResponse();
  }

  #endResponse(): void {
    this.#response.end();
    this.#close();
  }

  #onHeartbeat(): void {
    const { deps } = this.#deps;
    if (this.#failIfTokenInvalid()) return;
    if (this.mustReconnect())
      return this.fail(
        new RollcallError('UNAVAILABLE', 'the access rules have changed: reconnect'),
      );
    this.#deps.sendBufferBudget.wakeWaiters();
    if (!this.#isFull) {
      if (!this.#isInsideEvent) this.write(this.#pendingIdLine + this.#heartbeatText);
      return;
    }
    // Detect a stalled client here instead of relying on the socket timeout, which never fires on
    // an HTTP/2 connection whose other streams are still active.
    const isStuck = deps.nowMs() - this.#fullSinceMs > HTTP_WRITE_STALL_MS;
    const budget = this.#deps.sendBufferBudget;
    if (isStuck && (budget.queuedCount > 0 || !budget.isWithinShare(this.#quotaKey)))
      this.#connection.destroy();
  }

  #onDrain(): void {
    this.#isFull = false;
    this.#connection.setTimeout(0);
    this.#setUnsentBytes(0);
    this.onDrained();
  }

  #setUnsentBytes(bytes: number): void {
    const { sendBufferBudget } = this.#deps;
    sendBufferBudget.add(this.#quotaKey, bytes - this.#unsentBytes);
    const isReleased = bytes < this.#unsentBytes;
    this.#unsentBytes = bytes;
    if (isReleased) sendBufferBudget.wakeWaiters();
  }

  #close(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#abortController.abort();
    this.#stopHeartbeat();
    this.#releaseSlot();
    this.#deps.sendBufferBudget.cancelWait(this.#wake);
    this.#setUnsentBytes(0);
    this.#resolveStarted(RESPONSE_ALREADY_SENT);
    this.onDrained();
  }
}
