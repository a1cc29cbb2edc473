/**
 * One gRPC call as its handler has it: the request or its messages, what the caller said beside them, and the answer.
 * A call ends once, with a status; whoever ends it, its handler hears `cancelled` and `close`.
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

/** As service definitions have it. */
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

/** What a call needs to know of its connection. */
export interface CallConnection {
  /** HOST:PORT of the client. */
  readonly peer: string;
  /** What else its client has proven to be, as access lists have it. */
  readonly proven: readonly string[];
  /** The client is on this machine. */
  readonly isLocal: boolean;
  /** Ended by this side, without a word of the client. */
  readonly isGivenUp: boolean;
  /** Whoever ended it. */
  readonly isLost: boolean;
  /** Its client may do something here. */
  readonly isKnown: boolean;
  known(identities: readonly string[]): boolean;
  /** One of its calls is over. */
  ended(): void;
  readonly terms: CallTerms;
  /** So much more, or less, of requests that have not come whole. False: it is too much for one connection. */
  keep(bytes: number): boolean;
}

export interface CallTerms {
  readonly time: Time;
  /** Of one request. */
  readonly messageBytesMax: number;
  /** What is said of a fault of this program. */
  fault(error: unknown): WireStatus;
}

export interface Route {
  readonly method: WireMethod;
  readonly handler: WireHandler;
}

/** Of what is not there. */
const UNKNOWN: Route = {
  method: {
    path: '',
    requestStream: true,
    responseStream: true,
    requestDeserialize: (bytes) => bytes,
    responseSerialize: (message) => message,
  },
  handler: (call) =>
    call.emit('error', { code: status.UNIMPLEMENTED, details: 'there is no such method here' }),
};
/** A larger message goes out in two pieces, which costs less than a copy. */
const COPIED_BYTES_MAX = 64 * 1024;
const OK: WireStatus = { code: status.OK, details: '' };
const HEADERS = { ':status': 200, 'content-type': 'application/grpc+proto' };
const TOO_LARGE = { code: status.RESOURCE_EXHAUSTED, details: 'the message is too large' };
const TOO_MUCH = {
  code: status.RESOURCE_EXHAUSTED,
  details: 'too many unfinished requests on this connection: finish some first',
};
const COMPRESSED = { code: status.UNIMPLEMENTED, details: 'compression is not supported' };
const LATE = {
  code: status.DEADLINE_EXCEEDED,
  details: 'the request did not come whole in time',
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
  /** For a request of somebody who is not known yet. */
  #patience: NodeJS.Timeout | undefined;
  #answerHeaders: OutgoingHttpHeaders = HEADERS;
  #proven: readonly string[];
  #messages = 0;
  /** Of the request, until its handler has it. */
  #keptBytes = 0;
  /** Of its one answer, until the connection has taken it. */
  #owedBytes = 0;
  #status: WireStatus | undefined;
  #isOver = false;
  #isTurnedOut = false;
  /** With its connection. */
  #wasLost = false;
  /** What its handler waits for. */
  #waits = 0;
  #isListening = false;

  /** Without a route it is answered that there is no such method. */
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

  /** Its handler comes later: what the client sends stays in the stream, which has a bound, until `proceed`. */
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

  /** Of this call alone. */
  prove(identity: string): void {
    this.#proven = [...this.#proven, identity];
  }

  /** By the wall clock; Infinity when there is none. */
  getDeadline(): number {
    return this.#deadline;
  }

  header(name: string): string | undefined {
    return this.#headers[name] as string | undefined;
  }

  /** Over, whoever ended it: there is nobody to answer any more. */
  get isOver(): boolean {
    return this.#status !== undefined || this.#isOver || this.#stream.closed;
  }

  /** Whose doing its end is: only the client's own begins a disconnect grace. */
  get endedBy(): 'peerClosed' | 'local' {
    if (this.#isTurnedOut) return 'peerClosed';
    return this.connection.isGivenUp || this.#status !== undefined ? 'local' : 'peerClosed';
  }

  /** By its client, who is still there: it cancelled the call, or let its deadline pass. A lost connection looks the same to a stream. */
  get isCancelled(): boolean {
    if (this.#status !== undefined) return this.#status === LATE_ANSWER;
    return this.#stream.rstCode === constants.NGHTTP2_CANCEL && !this.#wasLost;
  }

  /** To go out with the first message. */
  sendHeaders(headers: OutgoingHttpHeaders): void {
    this.#answerHeaders = { ...HEADERS, ...headers };
  }

  /** `taken`: the connection has it, or was cut off, after 'close'. False when it has much to send already. */
  write(message: Response, taken?: () => void): boolean {
    if (this.isOver) return false;
    return this.#send(this.#route.method.responseSerialize(message as never), taken);
  }

  end(): void {
    this.#finish(OK);
  }

  /** What its client came in by is worth nothing any more: to the cluster he has gone, until he comes with something better. */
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

  /** Messages come from now on, in a later turn. */
  #listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    this.#stream.on('data', (piece: Buffer) => this.#contained(() => this.#take(piece)));
    const ended = (): void => this.#contained(() => this.#ended());
    // One without a message has ended, and said so, though nobody has read it.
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
      else return this.#finish({ code: status.UNIMPLEMENTED, details: 'one request was expected' });
    }
  }

  #ended(): void {
    if (this.isOver) return;
    if (this.#route.method.requestStream) this.emit('end');
    else if (this.request !== undefined) this.#runInRoom();
    else this.#finish({ code: status.UNIMPLEMENTED, details: 'a request was expected' });
  }

  #keep(bytes: number): boolean {
    const more = bytes - this.#keptBytes;
    this.#keptBytes = bytes;
    return more === 0 || this.connection.keep(more);
  }

  /** Whoever takes none of his answers is not asked what else he wants. */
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

  /** What throws ends this call and nothing else. */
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

/** What was cut in the middle of a character is sent all the same: an answer that cannot be written never comes. */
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

/** Infinity when the caller set none, undefined when it makes no sense. */
function timeoutMs(header: string | undefined): number | undefined {
  if (header === undefined) return Number.POSITIVE_INFINITY;
  const [, digits, unit] = TIMEOUT.exec(header) ?? [];
  return digits === undefined ? undefined : Math.floor(Number(digits) * UNIT_MS[unit!]!);
}

/**
 * One byte that says "compressed", four of length. The first means nothing here: other encodings than none are refused
 * before a message is read.
 */
const HEAD_BYTES = 5;
const NOTHING: readonly Buffer[] = [];
const EMPTY = Buffer.alloc(0);

/**
 * Puts messages together again from the pieces in which they come. What comes whole is not copied. Of the rest only the bytes
 * are kept, so that tiny pieces cost no more than large ones.
 */
export class MessageReader {
  readonly #bytesMax: number;
  /** Begins with a message that is not whole yet. */
  #kept = EMPTY;
  #length = 0;
  #wanted = HEAD_BYTES;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Of a message that is not whole yet. */
  get keptBytes(): number {
    return this.#length;
  }

  /** The messages that this piece completes; undefined when one is longer than it may be. */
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

  /** Everything that is kept, with this. */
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

/** Subscribers of a service are handed the very same message, one after the other: it is framed once for all. */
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

/** What stands in front of a message of so many bytes. */
function headOf(length: number): Buffer {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  writeHead(head, length);
  return head;
}

function writeHead(bytes: Buffer, length: number): void {
  bytes[0] = 0;
  bytes.writeUInt32BE(length, 1);
}
