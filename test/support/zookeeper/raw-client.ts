/**
 * A raw ZooKeeper protocol connection for tests. It reports everything that it receives, in order,
 * and never retries, pings or reconnects on its own.
 */
import { connect, type Socket } from 'node:net';
import { encodeRequest, getOpcode, getXid, type ZkRequest } from './requests.js';
import { readBody, readEvent, type SessionNamer, type Value } from './responses.js';
import { WireReader, WireWriter } from './wire.js';

export interface Handshake {
  readonly session: bigint;
  readonly password: Uint8Array;
  readonly timeoutMs: number;
  readonly lastZxid: bigint;
  /** The read-only flag. Undefined simulates an old client that does not send this field. */
  readonly isReadOnly: boolean | undefined;
}

export type HandshakeResponse = Omit<Handshake, 'lastZxid'>;

export type ClientObservation =
  | { readonly what: 'event'; readonly kind: number; readonly zxid: bigint; readonly body: Value }
  | {
      readonly what: 'answer';
      readonly zxid: bigint;
      readonly ask: ZkRequest;
      /** The error code, or 0 for success. */
      readonly kind: number;
      readonly body: Value;
    }
  | { readonly what: 'closed' }
  /**
   * An expected message timed out (`silence`) or could not be parsed (`onProtocolError`). The connection is
   * closed in both cases.
   */
  | { readonly what: 'silence' }
  | { readonly what: 'garbled'; readonly body: string };

export interface Listener {
  onObservation(observation: ClientObservation): void;
  readonly nameSession: SessionNamer;
}

const EVENT_XID = -1;
const AUTH_FAILED = -115;
const UNIMPLEMENTED = -6;
const RESPONSE_TIMEOUT_MS = 20_000;

export class RawClient {
  readonly #socket: Socket;
  readonly #listener: Listener;
  #buffer = Buffer.alloc(0);
  #pending: { readonly ask: ZkRequest; readonly xid: number }[] = [];
  #handshakeResponse: 'awaited' | HandshakeResponse | undefined;
  #checkDone = (): void => {};
  #isClosed = false;
  #isAuthFailed = false;
  #xid = 0;

  constructor(port: number, listener: Listener) {
    this.#listener = listener;
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true });
    this.#socket.on('data', (bytes) => this.#read(bytes));
    // A socket error is always followed by 'close', and tests compare only that.
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => this.#close());
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Sends the connect request. Resolves with undefined if the server closes the connection instead
   * of responding.
   */
  async sendHandshake(handshake: Handshake): Promise<HandshakeResponse | undefined> {
    const writer = new WireWriter().int(0).long(handshake.lastZxid).int(handshake.timeoutMs);
    writer.long(handshake.session).buffer(handshake.password);
    if (handshake.isReadOnly !== undefined) writer.flag(handshake.isReadOnly);
    this.#handshakeResponse = 'awaited';
    this.#socket.write(toFrame(writer.done()));
    await this.#waitUntil(() => this.#handshakeResponse !== 'awaited');
    return this.#handshakeResponse === 'awaited' ? undefined : this.#handshakeResponse;
  }

  /**
   * Sends the requests in one write. Resolves when all have been answered or the connection has
   * closed. After an authentication failure, it also waits for the server to disconnect.
   */
  async ask(
    requests: readonly ZkRequest[],
    relativeZxid: (ask: ZkRequest) => bigint,
  ): Promise<void> {
    const frames = requests.map((ask) => {
      const xid = getXid(ask, ++this.#xid);
      this.#pending.push({ ask, xid });
      return toFrame(encodeRequest(ask, xid, relativeZxid(ask)));
    });
    this.#socket.write(Buffer.concat(frames));
    await this.#waitUntil(() => this.#pending.length === 0);
    this.#pending = [];
    if (this.#isAuthFailed) await this.untilClosed();
  }

  /** Sends raw invalid bytes and waits for the server to close the connection. */
  async sendInvalidBytes(bytes: Uint8Array): Promise<void> {
    this.#socket.write(bytes);
    await this.untilClosed();
  }

  untilClosed(): Promise<void> {
    return this.#waitUntil(() => false);
  }

  /**
   * Drops the connection without closing the session, as a killed process would. Nothing more is
   * reported.
   */
  async abandon(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const closed = new Promise<void>((resolve) => void this.#socket.once('close', () => resolve()));
    this.#socket.destroy();
    await closed;
  }

  /** Waits until the condition holds, the connection closes or the timeout expires. */
  #waitUntil(isDone: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        this.#checkDone = () => {};
        resolve();
      };
      const timer = setTimeout(() => {
        this.#abort({ what: 'silence' });
        finish();
      }, RESPONSE_TIMEOUT_MS);
      this.#checkDone = () => {
        if (this.#isClosed || isDone()) finish();
      };
      this.#checkDone();
    });
  }

  #abort(observation: ClientObservation): void {
    this.#listener.onObservation(observation);
    this.#isClosed = true;
    this.#socket.destroy();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.onObservation({ what: 'closed' });
    this.#checkDone();
  }

  #read(bytes: Buffer): void {
    this.#buffer = Buffer.concat([this.#buffer, bytes]);
    try {
      this.#processFrames();
    } catch (error) {
      this.#abort({ what: 'garbled', body: String(error) });
    }
    this.#checkDone();
  }

  #processFrames(): void {
    while (this.#buffer.length >= 4 && !this.#isClosed) {
      const end = 4 + this.#buffer.readInt32BE();
      if (this.#buffer.length < end) return;
      this.#processFrame(new WireReader(this.#buffer.subarray(4, end)));
      this.#buffer = this.#buffer.subarray(end);
    }
  }

  #processFrame(reader: WireReader): void {
    if (this.#handshakeResponse === 'awaited') {
      this.#handshakeResponse = readHandshakeResponse(reader);
      return;
    }
    const [xid, zxid, error] = [reader.int(), reader.long(), reader.int()];
    if (xid === EVENT_XID) {
      const event = readEvent(reader);
      this.#listener.onObservation({
        what: 'event',
        kind: event.type,
        zxid,
        body: { error, ...event },
      });
    } else this.#processResponse(reader, xid, zxid, error);
  }

  #processResponse(reader: WireReader, xid: number, zxid: bigint, error: number): void {
    const pendingRequest = this.#pending.shift();
    if (pendingRequest === undefined)
      throw new Error(`received a response with xid ${xid} but no request is pending`);
    const { nameSession } = this.#listener;
    const isSuccess = error === 0;
    this.#isAuthFailed = error === AUTH_FAILED || error === UNIMPLEMENTED;
    const result = isSuccess ? readBody(reader, getOpcode(pendingRequest.ask), nameSession) : null;
    // Clients never read the bytes after an error code, so ignore them.
    const rest = isSuccess ? reader.rest : 0;
    const body = { isInOrder: xid === pendingRequest.xid, error, result, rest };
    this.#listener.onObservation({
      what: 'answer',
      zxid,
      ask: pendingRequest.ask,
      kind: error,
      body,
    });
  }
}

function toFrame(body: Uint8Array): Buffer {
  return new WireWriter().buffer(body).done();
}

function readHandshakeResponse(reader: WireReader): HandshakeResponse {
  reader.int();
  const timeoutMs = reader.int();
  const session = reader.long();
  const password = Buffer.from(reader.buffer() ?? []);
  return { timeoutMs, session, password, isReadOnly: reader.rest > 0 ? reader.flag() : undefined };
}
