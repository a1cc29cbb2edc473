/**
 * The client's side of one gRPC call, on one HTTP/2 stream. A message reaches the listener in the
 * callback that reads it from the socket. The call ends exactly once, with a status.
 */
import {
  type ClientHttp2Stream,
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
} from 'node:http2';
import { unescape as decodePercents } from 'node:querystring';
import { realTimers, systemTime } from '../../common/lib/time/system-clock.js';
import { frameMessage, MessageReader } from '../../common/rpc/grpc-framing.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import { TransferTimer } from '../../common/rpc/transfer-timer.js';
import { RECEIVE_BYTES_MAX } from '../limits.js';
import { type CallStatus, CONNECTION_LOST, STATUS } from './call-status.js';

export interface CallListener<Response> {
  onHeaders?(headers: IncomingHttpHeaders): void;
  onMessage(message: Response): void;
  /** Called for each chunk of a message that arrives in several, with the message's age. */
  onTransfer?(ageMs: number, bytes: number): void;
  onDrain?(): void;
  onEnd(status: CallStatus): void;
}

const TOO_LARGE: CallStatus = {
  code: STATUS.internal,
  details: `received a message of more than ${RECEIVE_BYTES_MAX} bytes`,
};

/** The statuses of the HTTP/2 resets that do not mean a protocol error, as gRPC defines them. */
const RESET_CODES: Readonly<Record<number, number>> = {
  [constants.NGHTTP2_REFUSED_STREAM]: STATUS.unavailable,
  [constants.NGHTTP2_CANCEL]: STATUS.unavailable,
  [constants.NGHTTP2_ENHANCE_YOUR_CALM]: STATUS.resourceExhausted,
};

/** The same for the responses of a server that does not speak gRPC, such as a proxy. */
const HTTP_CODES: Readonly<Record<number, number>> = {
  400: STATUS.internal,
  404: STATUS.unimplemented,
};

export class GrpcCall<Request, Response> {
  readonly headers: OutgoingHttpHeaders;
  readonly #method: Method<Request, Response>;
  readonly #listener: CallListener<Response>;
  readonly #reader = new MessageReader(RECEIVE_BYTES_MAX);
  readonly #transferTimer = new TransferTimer(systemTime);
  #stream: ClientHttp2Stream | undefined;
  /** The messages that were sent before the connection was established. */
  #queued: Buffer[] = [];
  #isHalfClosed = false;
  /** The server's status, which takes effect after its last message. */
  #status: CallStatus | undefined;
  #isFailing = false;
  #isEnded = false;

  constructor(
    method: Method<Request, Response>,
    headers: OutgoingHttpHeaders,
    listener: CallListener<Response>,
  ) {
    this.headers = {
      ':method': 'POST',
      ':path': method.path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...headers,
    };
    this.#method = method;
    this.#listener = listener;
  }

  /** Called by the connection, with a stream that it has opened with `headers`. */
  start(stream: ClientHttp2Stream): void {
    const { session } = stream;
    this.#stream = stream;
    stream.on('response', (headers) => this.#onHeaders(headers));
    stream.on('data', (chunk: Buffer) => this.#onData(chunk));
    stream.on('trailers', (trailers) => {
      this.#status = readStatus(trailers);
    });
    stream.on('drain', () => this.#listener.onDrain?.());
    stream.on('end', () => (this.#status === undefined ? stream.end() : this.end(this.#status)));
    // Every error also closes the stream.
    stream.on('error', () => {});
    stream.on('close', () =>
      this.end(this.#status ?? (session?.destroyed ? CONNECTION_LOST : toResetStatus(stream))),
    );
    for (const frame of this.#queued.splice(0)) stream.write(frame);
    if (this.#isHalfClosed) stream.end();
  }

  /** Sends a message. Returns false if the next should wait for `onDrain`. */
  send(message: Outgoing<Request>): boolean {
    if (this.#isEnded || this.#isFailing || this.#stream?.writable === false) return true;
    let frame: Buffer;
    try {
      frame = frameMessage(this.#method.requestSerialize(message));
    } catch (error) {
      const details = `failed to encode a request: ${(error as Error).message}`;
      realTimers.nextTick(() => this.end({ code: STATUS.internal, details }));
      // Later messages must not overtake the one that failed.
      this.#isFailing = true;
      return true;
    }
    if (this.#stream !== undefined) return this.#stream.write(frame);
    this.#queued.push(frame);
    return true;
  }

  /** Tells the server that no more messages follow. */
  halfClose(): void {
    this.#isHalfClosed = true;
    this.#stream?.end();
  }

  pause(): void {
    this.#stream?.pause();
  }

  resume(): void {
    this.#stream?.resume();
  }

  /** Ends the call with a status, and cancels it on the server unless that has ended it. */
  end(status: CallStatus): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const stream = this.#stream;
    if (stream?.destroyed === false) {
      if (this.#status === undefined) stream.close(constants.NGHTTP2_CANCEL);
      else stream.end();
      // Unread data would keep the stream from closing.
      stream.resume();
    }
    this.#listener.onEnd(status);
  }

  #onHeaders(headers: IncomingHttpHeaders): void {
    const httpStatus = Number(headers[':status']);
    this.#status = readStatus(headers);
    if (this.#status !== undefined) return;
    if (httpStatus === 200) return this.#listener.onHeaders?.(headers);
    const code = HTTP_CODES[httpStatus] ?? STATUS.unavailable;
    this.end({ code, details: `received HTTP status ${httpStatus}` });
  }

  #onData(chunk: Buffer): void {
    if (this.#isEnded) return;
    const messages = this.#reader.read(chunk);
    if (messages === undefined) return this.end(TOO_LARGE);
    const ageMs = this.#transferTimer.recordChunk(messages.length, this.#reader.bufferedBytes);
    if (ageMs !== undefined) this.#listener.onTransfer?.(ageMs, chunk.length);
    for (let i = 0; i < messages.length && !this.#isEnded; i++) {
      let message: Response;
      try {
        message = this.#method.responseDeserialize(messages[i]!);
      } catch (error) {
        const details = `failed to decode a response: ${(error as Error).message}`;
        return this.end({ code: STATUS.internal, details });
      }
      this.#listener.onMessage(message);
    }
  }
}

function readStatus(trailers: IncomingHttpHeaders): CallStatus | undefined {
  const { 'grpc-status': code, 'grpc-message': message = '' } = trailers;
  if (code === undefined) return undefined;
  return { code: Number(code), details: decodePercents(String(message)), trailers };
}

function toResetStatus({ rstCode }: ClientHttp2Stream): CallStatus {
  return {
    code: RESET_CODES[rstCode] ?? STATUS.internal,
    details: `the call ended without a status (HTTP/2 error code ${rstCode})`,
  };
}
