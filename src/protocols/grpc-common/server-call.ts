/**
 * One gRPC call as its handler sees it: the request or request stream, the request headers, and the
 * response. A call ends exactly once, with a status. Whichever side ends it, the handler receives
 * `cancelled` and `close`. Before the `data` event of a message that arrives in several chunks, it
 * receives a `transfer` event for each, with the message's age and whether it is complete.
 */

import { EventEmitter } from 'node:events';
import {
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { status } from '@grpc/grpc-js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import type { ConnectionFence } from '../../common/model/command.js';
import { overloadedError } from '../../common/model/errors.js';
import { createFrameHeader, frameMessage, MessageReader } from '../../common/rpc/grpc-framing.js';
import type { Method } from '../../common/rpc/message-types.js';
import { TransferTimer } from '../../common/rpc/transfer-timer.js';
import { getSendBudget, type SendBudget } from '../send-budget.js';
import { toCallStatus } from './error-status.js';
import { UNAUTHORIZED_REQUEST_MS_MAX } from './limits.js';

/** The parts of a service definition's method that the wire layer uses. */
export type WireMethod = Pick<
  Method<unknown, never>,
  'path' | 'requestStream' | 'responseStream' | 'requestDeserialize' | 'responseSerialize'
>;

export interface WireStatus {
  readonly code: status;
  readonly details: string;
  readonly metadata?: { toHttp2Headers(): OutgoingHttpHeaders };
}

export type WireReply = (status: WireStatus | null, message?: unknown) => void;
export type WireHandler = (call: ServerCall, reply?: WireReply) => unknown;

/** The parts of a connection that a call depends on. */
export interface CallConnection {
  /** HOST:PORT of the client. */
  readonly peer: string;
  /** The client's authenticated identities other than its address, in ACL format. */
  readonly authenticatedIdentities: readonly string[];
  /** Whether the client runs on the same machine as this member. */
  readonly isLocal: boolean;
  readonly fence: ConnectionFence | undefined;
  /** Whether the server aborted the connection, rather than the client closing it. */
  readonly isAbortedLocally: boolean;
  /** Whether the connection is closed, by either side. */
  readonly isLost: boolean;
  /** Whether the client is known to have a role on this cluster. */
  readonly isAuthorized: boolean;
  markAuthorized(identities: readonly string[]): boolean;
  /** Called when one of the connection's calls ends. */
  onCallEnded(): void;
  /** Called when the client has reset a stream, or is about to. */
  onStreamReset(): void;
  readonly options: CallOptions;
  /**
   * Adjusts the bytes buffered for incomplete requests by `bytes`, which may be negative. Returns
   * false if the connection exceeds its limit.
   */
  reserveRequestBytes(bytes: number): boolean;
  /** Called with the size of each chunk of a message that arrives in several. */
  onTransfer(bytes: number): void;
  /** Pings the client at every check while it has calls, so that `isPingOverdue` is prompt. */
  pingFrequently(): void;
  /** Whether the client has sent nothing for a part of the keepalive timeout after a ping. */
  readonly isPingOverdue: boolean;
}

export interface CallOptions {
  readonly time: Time;
  /** Maximum size of one request message. */
  readonly messageBytesMax: number;
  /** Converts an unexpected internal error to the status that the client receives. */
  fault(error: unknown): WireStatus;
}

export interface Route {
  readonly method: WireMethod;
  readonly handler: WireHandler;
}

/** The route for unknown methods, which responds with UNIMPLEMENTED. */
const UNKNOWN_METHOD_ROUTE: Route = {
  method: {
    path: '',
    requestStream: true,
    responseStream: true,
    requestDeserialize: (bytes) => bytes,
    responseSerialize: (message) => message,
  },
  handler: (call) => call.emit('error', { code: status.UNIMPLEMENTED, details: 'unknown method' }),
};
/**
 * Messages up to this size are copied into one frame. Larger ones are written as header and body,
 * which costs less than a copy.
 */
const COPIED_BYTES_MAX = 64 * 1024;
const OK: WireStatus = { code: status.OK, details: '' };
const HEADERS = { ':status': 200, 'content-type': 'application/grpc+proto' };
const TOO_LARGE = { code: status.RESOURCE_EXHAUSTED, details: 'the message is too large' };
const TOO_MANY_PARTIAL_REQUESTS =
  'too many incomplete requests from this client for the available memory: retry, or try another member';
/** gRPC requires the header, by which a client tells this rejection from an unknown method. */
const COMPRESSED: WireStatus = {
  code: status.UNIMPLEMENTED,
  details: 'compression is not supported: send the request uncompressed',
  metadata: { toHttp2Headers: () => ({ 'grpc-accept-encoding': 'identity' }) },
};
const REQUEST_TIMED_OUT = {
  code: status.DEADLINE_EXCEEDED,
  details: 'timed out waiting for the complete request',
};
const DEADLINE_EXCEEDED = { code: status.DEADLINE_EXCEEDED, details: 'Deadline exceeded' };

export class ServerCall<Request = unknown, Response = unknown> extends EventEmitter {
  request: Request = undefined as Request;
  readonly connection: CallConnection;
  readonly #stream: ServerHttp2Stream;
  readonly #headers: IncomingHttpHeaders;
  readonly #route: Route;
  readonly #reader: MessageReader;
  readonly #transferTimer: TransferTimer;
  readonly #sendBudget: SendBudget;
  #deadline = Number.POSITIVE_INFINITY;
  #cancelDeadline: Cancel | undefined;
  /** Limits how long a client that is not yet authorized may take to send its request. */
  #requestTimer: NodeJS.Timeout | undefined;
  #responseHeaders: OutgoingHttpHeaders = HEADERS;
  #authenticatedIdentities: readonly string[];
  #messagesSent = 0;
  /**
   * Buffered bytes of this call's request, which count against the connection's limit on incomplete
   * requests.
   */
  #bufferedRequestBytes = 0;
  /** Bytes of the unary response, counted until the connection has sent them. */
  #unsentResponseBytes = 0;
  #status: WireStatus | undefined;
  #isOver = false;
  #isRevoked = false;
  #isMessageAllowed: (() => boolean) | undefined;
  #beforeWrite: ((messageBytes: number) => void) | undefined;
  /** Whether the call ended because its connection was lost. */
  #wasLost = false;
  /** The number of `pause` calls not yet matched by `resume`. */
  #pauseCount = 0;
  /** The chunks that have arrived while the call was paused. Null is the end of the request. */
  #heldChunks: (Buffer | null)[] | undefined;

  /** If `route` is undefined, the call fails with UNIMPLEMENTED. */
  constructor(
    connection: CallConnection,
    route: Route | undefined,
    {
      stream,
      headers,
    }: { readonly stream: ServerHttp2Stream; readonly headers: IncomingHttpHeaders },
  ) {
    super();
    this.connection = connection;
    this.#sendBudget = getSendBudget(connection);
    this.#authenticatedIdentities = connection.authenticatedIdentities;
    this.#stream = stream;
    this.#headers = headers;
    this.#route = route ?? UNKNOWN_METHOD_ROUTE;
    this.#reader = new MessageReader(connection.options.messageBytesMax);
    this.#transferTimer = new TransferTimer(connection.options.time);
    this.on('error', (finalStatus: WireStatus) => this.#finish(finalStatus));
  }

  begin(): void {
    this.#stream.on('close', () => this.#end());
    const errorStatus = this.#applyRequestHeaders();
    if (errorStatus !== undefined) this.#finish(errorStatus);
    else if (this.#route.method.requestStream) this.#runGuarded(() => this.#run());
    else if (!this.connection.isAuthorized)
      this.#requestTimer = setTimeout(
        () => this.#finish(REQUEST_TIMED_OUT),
        UNAUTHORIZED_REQUEST_MS_MAX,
      );
    this.#stream.on('data', (chunk: Buffer) => this.#receive(chunk));
    // A stream without any data may already have emitted 'end', even though it was never read.
    if (this.#stream.readableEnded) this.#receive(null);
    else this.#stream.on('end', () => this.#receive(null));
  }

  /**
   * Defers the client's messages until `resume` is called, because the handler is not ready. The
   * call holds them itself, because the stream's buffer would not count against any budget.
   */
  pause(): void {
    this.#pauseCount++;
  }

  resume(): void {
    if (--this.#pauseCount > 0) return;
    const chunks = this.#heldChunks ?? [];
    this.#heldChunks = undefined;
    for (const chunk of chunks) this.#receive(chunk);
  }

  getPeer(): string {
    return this.connection.peer;
  }

  get authenticatedIdentities(): readonly string[] {
    return this.#authenticatedIdentities;
  }

  get isLocal(): boolean {
    return this.connection.isLocal;
  }

  get isAuthorized(): boolean {
    return this.connection.isAuthorized;
  }

  markAuthorized(identities: readonly string[]): boolean {
    return this.connection.markAuthorized(identities);
  }

  /** Adds an authenticated identity to this call only, not to its connection. */
  addIdentities(identities: readonly string[]): void {
    this.#authenticatedIdentities = [...this.#authenticatedIdentities, ...identities];
  }

  /**
   * Discards each message of a stream, in either direction, for which `isAllowed` returns false. The
   * caller must then end the call.
   */
  setMessageGuard(isAllowed: () => boolean): void {
    this.#isMessageAllowed = isAllowed;
  }

  /** Calls `listener` before each message of a stream is written. It may write another one first. */
  setWriteListener(listener: (messageBytes: number) => void): void {
    this.#beforeWrite = listener;
  }

  /** Whether a message has been written that the connection has not accepted yet. */
  get hasUnsentData(): boolean {
    return this.#stream.writableLength > 0;
  }

  /** Returns the deadline in wall-clock milliseconds, or Infinity if there is none. */
  getDeadline(): number {
    return this.#deadline;
  }

  header(name: string): string | undefined {
    return this.#headers[name] as string | undefined;
  }

  /** Whether the call has ended, by either side, so that no response can be sent. */
  get isOver(): boolean {
    return this.#status !== undefined || this.#isOver || this.#stream.closed;
  }

  /**
   * The side that ended the call. Only a close by the client starts the session's disconnect grace
   * period.
   */
  get endedBy(): 'peerClosed' | 'local' {
    if (this.#isRevoked) return 'peerClosed';
    return this.connection.isAbortedLocally || this.#status !== undefined ? 'local' : 'peerClosed';
  }

  /**
   * Whether the client itself cancelled the call or let its deadline pass. It is false if the call
   * ended because the connection was lost, although that resets the HTTP/2 stream in the same way.
   */
  get isCancelled(): boolean {
    if (this.#status !== undefined) return this.#status === DEADLINE_EXCEEDED;
    return this.#stream.rstCode === constants.NGHTTP2_CANCEL && !this.#wasLost;
  }

  /** Sets the response headers, which are sent with the first message. */
  sendHeaders(headers: OutgoingHttpHeaders): void {
    this.#responseHeaders = { ...HEADERS, ...headers };
  }

  /**
   * Writes a response message. `onWritten` is called once the connection has accepted it, or after
   * 'close' if the connection was cut. Returns false if the send buffer is full.
   */
  write(message: Response, onWritten?: () => void): boolean {
    if (this.isOver || this.#isMessageAllowed?.() === false) return false;
    const bytes = this.#route.method.responseSerialize(message as never);
    this.#beforeWrite?.(bytes.length);
    return !this.isOver && this.#send(bytes, onWritten);
  }

  /**
   * Ends a unary call with the message that consists of `chunks`, without copying them. They do not
   * count against the send budget, because calls share them; the caller must account for them.
   */
  respondWithChunks(chunks: readonly Uint8Array[]): void {
    if (this.isOver) return;
    const stream = this.#stream;
    this.#messagesSent++;
    stream.respond(this.#responseHeaders, { waitForTrailers: true });
    stream.cork();
    stream.write(createFrameHeader(chunks.reduce((sum, { length }) => sum + length, 0)));
    for (const chunk of chunks) stream.write(chunk);
    this.#finish(OK);
  }

  /** Resets the stream. Unlike a status, this does not wait for the client to read. */
  reset(): void {
    this.#stream.close(constants.NGHTTP2_CANCEL);
  }

  /** Buffers the following messages until `uncork` is called or the call ends. */
  cork(): void {
    this.#stream.cork();
  }

  uncork(): void {
    this.#stream.uncork();
  }

  end(): void {
    this.#finish(OK);
  }

  /**
   * Fails the call because the client's token is no longer valid. The cluster treats this as a
   * disconnect by the client, so its session's grace period starts.
   */
  revoke(callStatus: WireStatus): void {
    this.#isRevoked = true;
    this.emit('error', callStatus);
  }

  #send(message: Buffer, onWritten?: () => void): boolean {
    const stream = this.#stream;
    if (this.#messagesSent++ === 0)
      stream.respond(this.#responseHeaders, { waitForTrailers: true });
    const onWriteComplete = (error?: Error | null): void => {
      if (!error) onWritten?.();
    };
    if (message.length <= COPIED_BYTES_MAX)
      return stream.write(frameCached(message), onWriteComplete);
    stream.cork();
    stream.write(createFrameHeader(message.length));
    const hasCapacity = stream.write(message, onWriteComplete);
    stream.uncork();
    return hasCapacity;
  }

  #applyRequestHeaders(): WireStatus | undefined {
    const encoding = this.header('grpc-encoding');
    if (encoding !== undefined && encoding !== 'identity') return COMPRESSED;
    const header = this.header('grpc-timeout');
    const timeout = parseGrpcTimeout(header);
    if (timeout === undefined)
      return { code: status.INTERNAL, details: `invalid grpc-timeout: ${header}` };
    if (timeout === Number.POSITIVE_INFINITY) return undefined;
    const { time } = this.connection.options;
    this.#deadline = time.wallMs() + timeout;
    this.#cancelDeadline = time.after(timeout, () => {
      // The client's own timer resets the stream, and Node.js reports no reset of a closed one.
      this.connection.onStreamReset();
      this.#finish(DEADLINE_EXCEEDED);
    });
    return undefined;
  }

  #receive(chunk: Buffer | null): void {
    if (this.isOver) return;
    if (this.#pauseCount === 0)
      return this.#runGuarded(() => (chunk === null ? this.#onRequestEnd() : this.#onData(chunk)));
    this.#heldChunks ??= [];
    this.#heldChunks.push(chunk);
    if (!this.#setBufferedBytes(this.#bufferedRequestBytes + (chunk?.length ?? 0)))
      this.#finish(toCallStatus(overloadedError(TOO_MANY_PARTIAL_REQUESTS)));
  }

  #onData(chunk: Buffer): void {
    const messages = this.#reader.read(chunk);
    if (messages === undefined) return this.#finish(TOO_LARGE);
    const { requestStream, requestDeserialize } = this.#route.method;
    const unaryRequestBytes = requestStream
      ? 0
      : messages.reduce((sum, { length }) => sum + length, 0);
    if (!this.#setBufferedBytes(this.#reader.bufferedBytes + unaryRequestBytes))
      return this.#finish(toCallStatus(overloadedError(TOO_MANY_PARTIAL_REQUESTS)));
    const ageMs = this.#transferTimer.recordChunk(messages.length, this.#reader.bufferedBytes);
    if (ageMs !== undefined) {
      this.connection.onTransfer(chunk.length);
      this.emit('transfer', ageMs, messages.length > 0);
    }
    for (const bytes of messages) {
      if (this.#isMessageAllowed?.() === false) return;
      const message = requestDeserialize(bytes);
      if (requestStream) this.emit('data', message);
      else if (this.request === undefined) this.request = message as Request;
      else
        return this.#finish({
          code: status.UNIMPLEMENTED,
          details: 'expected exactly one request message',
        });
    }
  }

  #onRequestEnd(): void {
    if (this.#route.method.requestStream) this.emit('end');
    else if (this.request !== undefined) this.#runWhenBudgetAllows();
    else this.#finish({ code: status.UNIMPLEMENTED, details: 'the request message is missing' });
  }

  #setBufferedBytes(bytes: number): boolean {
    const delta = bytes - this.#bufferedRequestBytes;
    this.#bufferedRequestBytes = bytes;
    return delta === 0 || this.connection.reserveRequestBytes(delta);
  }

  /**
   * Runs the handler once the connection's send budget allows it. A client that reads no responses
   * gets no further requests processed (backpressure).
   */
  #runWhenBudgetAllows(): void {
    const sendBudget = this.#sendBudget;
    if (!sendBudget.isOverfull) return this.#run();
    const retry = (): void => this.#runGuarded(() => this.#runWhenBudgetAllows());
    sendBudget.wait(retry);
    this.once('close', () => sendBudget.cancelWait(retry));
  }

  #run(): void {
    clearTimeout(this.#requestTimer);
    const { handler, method } = this.#route;
    if (method.responseStream) handler(this);
    else handler(this, (errorStatus, message) => this.#respond(errorStatus, message as Response));
  }

  #respond(errorStatus: WireStatus | null, message: Response): void {
    if (errorStatus !== null) return this.#finish(errorStatus);
    if (this.isOver) return;
    const bytes = this.#route.method.responseSerialize(message as never);
    this.#unsentResponseBytes = bytes.length;
    this.#sendBudget.reserve(bytes.length);
    this.#send(bytes);
    this.#finish(OK);
  }

  /** Runs the action. An exception fails only this call. */
  #runGuarded(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.#finish(this.connection.options.fault(error));
    }
  }

  #finish(finalStatus: WireStatus): void {
    if (this.isOver) return;
    this.#status = finalStatus;
    this.#cancelDeadline?.();
    const trailers = toTrailers(finalStatus);
    if (this.#messagesSent === 0) {
      this.#stream.respond({ ...HEADERS, ...trailers }, { endStream: true });
      return this.#end();
    }
    this.#stream.on('wantTrailers', () => {
      this.#stream.sendTrailers(trailers);
      this.#end();
    });
    this.#stream.end();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#wasLost = this.connection.isLost;
    this.#cancelDeadline?.();
    clearTimeout(this.#requestTimer);
    // The client may keep its side of the stream open. Unread data would prevent it from closing.
    this.#reader.clear();
    this.#heldChunks = undefined;
    this.#stream.resume();
    this.#setBufferedBytes(0);
    if (this.#unsentResponseBytes > 0) this.#sendBudget.release(this.#unsentResponseBytes);
    this.connection.onCallEnded();
    process.nextTick(() => {
      this.emit('cancelled');
      this.emit('close');
    });
  }
}

/**
 * Converts a gRPC status to HTTP/2 trailers. Lone surrogates in the message (left by truncation)
 * are replaced first, because `encodeURI` would throw on them and the response would never be sent.
 */
export function toTrailers({ code, details, metadata }: WireStatus): OutgoingHttpHeaders {
  const trailers = { 'grpc-status': code, ...metadata?.toHttp2Headers() };
  return details === ''
    ? trailers
    : { ...trailers, 'grpc-message': encodeURI(details.toWellFormed()) };
}

const TIMEOUT = /^(\d{1,8})([HMSmun])$/;
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};

/**
 * Parses the grpc-timeout header into milliseconds. Returns Infinity if it is absent and undefined
 * if it is invalid.
 */
function parseGrpcTimeout(header: string | undefined): number | undefined {
  if (header === undefined) return Number.POSITIVE_INFINITY;
  const [, digits, unit] = TIMEOUT.exec(header) ?? [];
  return digits === undefined ? undefined : Math.floor(Number(digits) * UNIT_MS[unit!]!);
}

let lastMessage: Buffer = Buffer.alloc(0);
let lastFrame = frameMessage(lastMessage);

/**
 * Frames a message, caching the last result. Subscribers of a service are sent the same message
 * consecutively, so it is framed once for all of them.
 */
function frameCached(message: Buffer): Buffer {
  if (message !== lastMessage) lastFrame = frameMessage(message);
  lastMessage = message;
  return lastFrame;
}
