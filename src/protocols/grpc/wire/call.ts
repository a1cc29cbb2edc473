/**
 * One gRPC call as its handler sees it: the request or request stream, the request headers, and the
 * response. A call ends exactly once, with a status. Whichever side ends it, the handler receives
 * `cancelled` and `close`.
 */

import { EventEmitter } from 'node:events';
import {
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { status } from '@grpc/grpc-js';
import type { Cancel, Time } from '../../../lib/environment.js';
import { STRANGER_REQUEST_MS_MAX } from '../../../model/limits.js';
import type { Method } from '../../../rpc/message-types.js';
import { roomOf, type UnsentRoom } from './send-budget.js';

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
  readonly proven: readonly string[];
  /** The client is on this machine. */
  readonly isLocal: boolean;
  /** Whether the server aborted the connection, rather than the client closing it. */
  readonly isGivenUp: boolean;
  /** Whether the connection is closed, by either side. */
  readonly isLost: boolean;
  /** Whether the client is known to have a role on this cluster. */
  readonly isKnown: boolean;
  known(identities: readonly string[]): boolean;
  /** Called when one of the connection's calls ends. */
  ended(): void;
  readonly terms: CallTerms;
  /**
   * Adjusts the bytes buffered for incomplete requests by `bytes`, which may be negative. Returns
   * false if the connection exceeds its limit.
   */
  keep(bytes: number): boolean;
}

export interface CallTerms {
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
const UNKNOWN: Route = {
  method: {
    path: '',
    requestStream: true,
    responseStream: true,
    requestDeserialize: (bytes) => bytes,
    responseSerialize: (message) => message,
  },
  handler: (call) =>
    call.emit('error', { code: status.UNIMPLEMENTED, details: 'unknown method' }),
};
/**
 * Messages up to this size are copied into one frame. Larger ones are written as header and body,
 * which costs less than a copy.
 */
const COPIED_BYTES_MAX = 64 * 1024;
const OK: WireStatus = { code: status.OK, details: '' };
const HEADERS = { ':status': 200, 'content-type': 'application/grpc+proto' };
const TOO_LARGE = { code: status.RESOURCE_EXHAUSTED, details: 'the message is too large' };
const TOO_MUCH = {
  code: status.RESOURCE_EXHAUSTED,
  details: 'too many incomplete requests on this connection: finish sending some first',
};
const COMPRESSED = { code: status.UNIMPLEMENTED, details: 'compression is not supported' };
const LATE = {
  code: status.DEADLINE_EXCEEDED,
  details: 'timed out waiting for the complete request',
};
const LATE_ANSWER = { code: status.DEADLINE_EXCEEDED, details: 'Deadline exceeded' };

export class ServerCall<Request = unknown, Response = unknown> extends EventEmitter {
  request: Request = undefined as Request;
  readonly connection: CallConnection;
  readonly #stream: ServerHttp2Stream;
  readonly #headers: IncomingHttpHeaders;
  readonly #route: Route;
  readonly #reader: MessageReader;
  readonly #room: UnsentRoom;
  #deadline = Number.POSITIVE_INFINITY;
  #cancelDeadline: Cancel | undefined;
  /** Limits how long a client that is not yet authorized may take to send its request. */
  #patience: NodeJS.Timeout | undefined;
  #answerHeaders: OutgoingHttpHeaders = HEADERS;
  #proven: readonly string[];
  #messages = 0;
  /** Bytes of the request that count against the connection's limit. */
  #keptBytes = 0;
  /** Bytes of the unary response, counted until the connection has sent them. */
  #owedBytes = 0;
  #status: WireStatus | undefined;
  #isOver = false;
  #isTurnedOut = false;
  /** Whether the call ended because its connection was lost. */
  #wasLost = false;
  /** The number of `pause` calls not yet matched by `resume`. */
  #waits = 0;
  #isListening = false;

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
    this.#room = roomOf(connection);
    this.#proven = connection.proven;
    this.#stream = stream;
    this.#headers = headers;
    this.#route = route ?? UNKNOWN;
    this.#reader = new MessageReader(connection.terms.messageBytesMax);
    this.on('error', (ended: WireStatus) => this.#finish(ended));
  }

  begin(): void {
    this.#stream.on('close', () => this.#end());
    const problem = this.#problem();
    if (problem !== undefined) this.#finish(problem);
    else if (this.#route.method.requestStream) this.#contained(() => this.#run());
    else if (!this.connection.isKnown)
      this.#patience = setTimeout(() => this.#finish(LATE), STRANGER_REQUEST_MS_MAX);
    if (this.#waits === 0) this.#listen();
  }

  /**
   * Defers reading until `resume` is called, because the handler is not ready. Data from the client
   * stays in the stream's bounded buffer.
   */
  wait(): void {
    this.#waits++;
  }

  proceed(): void {
    if (--this.#waits === 0) this.#listen();
  }

  getPeer(): string {
    return this.connection.peer;
  }

  get proven(): readonly string[] {
    return this.#proven;
  }

  get isLocal(): boolean {
    return this.connection.isLocal;
  }

  get isKnown(): boolean {
    return this.connection.isKnown;
  }

  known(identities: readonly string[]): boolean {
    return this.connection.known(identities);
  }

  /** Adds an authenticated identity to this call only, not to its connection. */
  prove(identity: string): void {
    this.#proven = [...this.#proven, identity];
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
    if (this.#isTurnedOut) return 'peerClosed';
    return this.connection.isGivenUp || this.#status !== undefined ? 'local' : 'peerClosed';
  }

  /**
   * Whether a client that is still connected cancelled the call or let its deadline pass. A lost
   * connection resets the stream in the same way, so it is excluded explicitly.
   */
  get isCancelled(): boolean {
    if (this.#status !== undefined) return this.#status === LATE_ANSWER;
    return this.#stream.rstCode === constants.NGHTTP2_CANCEL && !this.#wasLost;
  }

  /** Sets the response headers, which are sent with the first message. */
  sendHeaders(headers: OutgoingHttpHeaders): void {
    this.#answerHeaders = { ...HEADERS, ...headers };
  }

  /**
   * Writes a response message. `onWritten` is called once the connection has accepted it, or after
   * 'close' if the connection was cut. Returns false if the send buffer is full.
   */
  write(message: Response, taken?: () => void): boolean {
    if (this.isOver) return false;
    return this.#send(this.#route.method.responseSerialize(message as never), taken);
  }

  end(): void {
    this.#finish(OK);
  }

  /**
   * Fails the call because the client's credential is no longer valid. The cluster treats this as a
   * disconnect by the client, until it reconnects with a valid one.
   */
  turnOut(why: WireStatus): void {
    this.#isTurnedOut = true;
    this.emit('error', why);
  }

  #send(message: Buffer, taken?: () => void): boolean {
    const stream = this.#stream;
    if (this.#messages++ === 0) stream.respond(this.#answerHeaders, { waitForTrailers: true });
    const written = (error?: Error | null): void => {
      if (!error) taken?.();
    };
    if (message.length <= COPIED_BYTES_MAX) return stream.write(sharedFrame(message), written);
    stream.cork();
    stream.write(headOf(message.length));
    const hasRoom = stream.write(message, written);
    stream.uncork();
    return hasRoom;
  }

  #problem(): WireStatus | undefined {
    const encoding = this.header('grpc-encoding');
    if (encoding !== undefined && encoding !== 'identity') return COMPRESSED;
    const header = this.header('grpc-timeout');
    const timeout = timeoutMs(header);
    if (timeout === undefined)
      return { code: status.INTERNAL, details: `invalid grpc-timeout: ${header}` };
    if (timeout === Number.POSITIVE_INFINITY) return undefined;
    const { time } = this.connection.terms;
    this.#deadline = time.wallMs() + timeout;
    this.#cancelDeadline = time.after(timeout, () => this.#finish(LATE_ANSWER));
    return undefined;
  }

  /** Starts reading the request. Messages are delivered from a later event-loop iteration on. */
  #listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    this.#stream.on('data', (piece: Buffer) => this.#contained(() => this.#take(piece)));
    const ended = (): void => this.#contained(() => this.#ended());
    // A stream without any data may already have emitted 'end', even though it was never read.
    if (this.#stream.readableEnded) ended();
    else this.#stream.on('end', ended);
  }

  #take(piece: Buffer): void {
    if (this.isOver) return;
    const messages = this.#reader.read(piece);
    if (messages === undefined) return this.#finish(TOO_LARGE);
    const { requestStream, requestDeserialize } = this.#route.method;
    const whole = requestStream ? 0 : messages.reduce((sum, { length }) => sum + length, 0);
    if (!this.#keep(this.#reader.keptBytes + whole)) return this.#finish(TOO_MUCH);
    for (const bytes of messages) {
      const message = requestDeserialize(bytes);
      if (requestStream) this.emit('data', message);
      else if (this.request === undefined) this.request = message as Request;
      else return this.#finish({ code: status.UNIMPLEMENTED, details: 'expected exactly one request message' });
    }
  }

  #ended(): void {
    if (this.isOver) return;
    if (this.#route.method.requestStream) this.emit('end');
    else if (this.request !== undefined) this.#runInRoom();
    else this.#finish({ code: status.UNIMPLEMENTED, details: 'the request message is missing' });
  }

  #keep(bytes: number): boolean {
    const more = bytes - this.#keptBytes;
    this.#keptBytes = bytes;
    return more === 0 || this.connection.keep(more);
  }

  /**
   * Runs the handler once the connection's send budget allows it. A client that reads no responses
   * gets no further requests processed (backpressure).
   */
  #runInRoom(): void {
    const room = this.#room;
    if (!room.isOverfull) return this.#run();
    const goOn = (): void => this.#contained(() => this.#runInRoom());
    room.wait(goOn);
    this.once('close', () => room.forget(goOn));
  }

  #run(): void {
    clearTimeout(this.#patience);
    const { handler, method } = this.#route;
    if (method.responseStream) handler(this);
    else handler(this, (problem, message) => this.#answer(problem, message as Response));
  }

  #answer(problem: WireStatus | null, message: Response): void {
    if (problem !== null) return this.#finish(problem);
    if (this.isOver) return;
    const bytes = this.#route.method.responseSerialize(message as never);
    this.#owedBytes = bytes.length;
    this.#room.handed(bytes.length);
    this.#send(bytes);
    this.#finish(OK);
  }

  /** Runs the action. An exception fails only this call. */
  #contained(act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#finish(this.connection.terms.fault(error));
    }
  }

  #finish(ended: WireStatus): void {
    if (this.isOver) return;
    this.#status = ended;
    this.#cancelDeadline?.();
    const trailers = trailersOf(ended);
    if (this.#messages === 0) {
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
    clearTimeout(this.#patience);
    this.#keep(0);
    if (this.#owedBytes > 0) this.#room.taken(this.#owedBytes);
    this.connection.ended();
    process.nextTick(() => {
      this.emit('cancelled');
      this.emit('close');
    });
  }
}

/**
 * Converts a status to HTTP/2 trailers. A message truncated in the middle of a character is
 * repaired first, because encoding it would throw and the response would never be sent.
 */
export function trailersOf({ code, details, metadata }: WireStatus): OutgoingHttpHeaders {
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
function timeoutMs(header: string | undefined): number | undefined {
  if (header === undefined) return Number.POSITIVE_INFINITY;
  const [, digits, unit] = TIMEOUT.exec(header) ?? [];
  return digits === undefined ? undefined : Math.floor(Number(digits) * UNIT_MS[unit!]!);
}

/**
 * Size of a gRPC frame header: a one-byte compression flag and a four-byte length. The flag is
 * ignored, because compressed calls are rejected before any message is read.
 */
const HEAD_BYTES = 5;
const NOTHING: readonly Buffer[] = [];
const EMPTY = Buffer.alloc(0);

/**
 * Reassembles gRPC messages from stream chunks. A message that arrives in one chunk is not copied.
 * Partial messages are copied into a single buffer, so that many tiny chunks cost no more than a
 * few large ones.
 */
export class MessageReader {
  readonly #bytesMax: number;
  /** Holds the start of a message that has not fully arrived. */
  #kept = EMPTY;
  #length = 0;
  #wanted = HEAD_BYTES;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The number of buffered bytes of an incomplete message. */
  get keptBytes(): number {
    return this.#length;
  }

  /** Returns the messages that this chunk completes, or undefined if one exceeds the size limit. */
  read(piece: Buffer): readonly Buffer[] | undefined {
    const bytes = this.#length === 0 ? piece : this.#keep(piece);
    if (bytes.length < this.#wanted) {
      if (this.#length === 0) this.#keep(piece);
      return NOTHING;
    }
    return this.#split(bytes);
  }

  #split(bytes: Buffer): readonly Buffer[] | undefined {
    const messages: Buffer[] = [];
    let at = 0;
    this.#wanted = HEAD_BYTES;
    while (bytes.length - at >= HEAD_BYTES) {
      const length = bytes.readUInt32BE(at + 1);
      if (length > this.#bytesMax) return undefined;
      this.#wanted = HEAD_BYTES + length;
      if (bytes.length - at < this.#wanted) break;
      messages.push(bytes.subarray(at + HEAD_BYTES, at + this.#wanted));
      at += this.#wanted;
      this.#wanted = HEAD_BYTES;
    }
    this.#kept = EMPTY;
    this.#length = 0;
    if (at < bytes.length) this.#keep(bytes.subarray(at));
    return messages;
  }

  /** Appends the chunk to the buffer and returns all buffered bytes. */
  #keep(piece: Buffer): Buffer {
    const length = this.#length + piece.length;
    if (length > this.#kept.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(length, 2 * this.#kept.length));
      this.#kept.copy(grown, 0, 0, this.#length);
      this.#kept = grown;
    }
    this.#kept.set(piece, this.#length);
    this.#length = length;
    return this.#kept.subarray(0, length);
  }
}

let lastMessage: Buffer = EMPTY;
let lastFrame = framed(EMPTY);

/**
 * Frames a message, caching the last result. Subscribers of a service are sent the same message
 * consecutively, so it is framed once for all of them.
 */
function sharedFrame(message: Buffer): Buffer {
  if (message !== lastMessage) lastFrame = framed(message);
  lastMessage = message;
  return lastFrame;
}

export function framed(message: Buffer): Buffer {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  writeHead(frame, message.length);
  frame.set(message, HEAD_BYTES);
  return frame;
}

/** Returns the frame header for a message of the given length. */
function headOf(length: number): Buffer {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  writeHead(head, length);
  return head;
}

function writeHead(bytes: Buffer, length: number): void {
  bytes[0] = 0;
  bytes.writeUInt32BE(length, 1);
}
