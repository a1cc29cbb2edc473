/**
 * A raw ZooKeeper protocol connection for tests. It reports everything that it receives, in order,
 * and never retries, pings or reconnects on its own.
 */
import { connect, type Socket } from 'node:net';
import { type NameSession, readBody, readEvent, type Value } from './answers.js';
import { type Ask, encodeAsk, opcodeOf, xidOf } from './asks.js';
import { WireReader, WireWriter } from './wire.js';

export interface Handshake {
  readonly session: bigint;
  readonly password: Uint8Array;
  readonly timeoutMs: number;
  readonly lastZxid: bigint;
  /** The read-only flag. Undefined simulates an old client that does not send this field. */
  readonly isReadOnly: boolean | undefined;
}

export type Welcome = Omit<Handshake, 'lastZxid'>;

export type Heard =
  | { readonly what: 'event'; readonly kind: number; readonly zxid: bigint; readonly body: Value }
  | {
      readonly what: 'answer';
      readonly zxid: bigint;
      readonly ask: Ask;
      /** The error code, or 0 for success. */
      readonly kind: number;
      readonly body: Value;
    }
  | { readonly what: 'closed' }
  /**
   * An expected message timed out (`silence`) or could not be parsed (`garbled`). The connection is
   * closed in both cases.
   */
  | { readonly what: 'silence' }
  | { readonly what: 'garbled'; readonly body: string };

export interface Listener {
  hear(heard: Heard): void;
  readonly nameSession: NameSession;
}

const EVENT_XID = -1;
const AUTH_FAILED = -115;
const UNIMPLEMENTED = -6;
const PATIENCE_MS = 20_000;

export class RawClient {
  readonly #socket: Socket;
  readonly #listener: Listener;
  #unread = Buffer.alloc(0);
  #waiting: { readonly ask: Ask; readonly xid: number }[] = [];
  #welcome: 'awaited' | Welcome | undefined;
  #check = (): void => {};
  #isClosed = false;
  #isUnproven = false;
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
  async greet(handshake: Handshake): Promise<Welcome | undefined> {
    const writer = new WireWriter().int(0).long(handshake.lastZxid).int(handshake.timeoutMs);
    writer.long(handshake.session).buffer(handshake.password);
    if (handshake.isReadOnly !== undefined) writer.flag(handshake.isReadOnly);
    this.#welcome = 'awaited';
    this.#socket.write(framed(writer.done()));
    await this.#until(() => this.#welcome !== 'awaited');
    return this.#welcome === 'awaited' ? undefined : this.#welcome;
  }

  /**
   * Sends the requests in one write. Resolves when all have been answered or the connection has
   * closed. After an authentication failure, it also waits for the server to disconnect.
   */
  async ask(asks: readonly Ask[], relativeZxid: (ask: Ask) => bigint): Promise<void> {
    const frames = asks.map((ask) => {
      const xid = xidOf(ask, ++this.#xid);
      this.#waiting.push({ ask, xid });
      return framed(encodeAsk(ask, xid, relativeZxid(ask)));
    });
    this.#socket.write(Buffer.concat(frames));
    await this.#until(() => this.#waiting.length === 0);
    this.#waiting = [];
    if (this.#isUnproven) await this.untilClosed();
  }

  /** Sends raw invalid bytes and waits for the server to close the connection. */
  async spoil(bytes: Uint8Array): Promise<void> {
    this.#socket.write(bytes);
    await this.untilClosed();
  }

  untilClosed(): Promise<void> {
    return this.#until(() => false);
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
  #until(isDone: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        this.#check = () => {};
        resolve();
      };
      const timer = setTimeout(() => {
        this.#giveUp({ what: 'silence' });
        finish();
      }, PATIENCE_MS);
      this.#check = () => {
        if (this.#isClosed || isDone()) finish();
      };
      this.#check();
    });
  }

  #giveUp(why: Heard): void {
    this.#listener.hear(why);
    this.#isClosed = true;
    this.#socket.destroy();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.hear({ what: 'closed' });
    this.#check();
  }

  #read(bytes: Buffer): void {
    this.#unread = Buffer.concat([this.#unread, bytes]);
    try {
      this.#takeFrames();
    } catch (error) {
      this.#giveUp({ what: 'garbled', body: String(error) });
    }
    this.#check();
  }

  #takeFrames(): void {
    while (this.#unread.length >= 4 && !this.#isClosed) {
      const end = 4 + this.#unread.readInt32BE();
      if (this.#unread.length < end) return;
      this.#take(new WireReader(this.#unread.subarray(4, end)));
      this.#unread = this.#unread.subarray(end);
    }
  }

  #take(reader: WireReader): void {
    if (this.#welcome === 'awaited') {
      this.#welcome = readWelcome(reader);
      return;
    }
    const [xid, zxid, error] = [reader.int(), reader.long(), reader.int()];
    if (xid === EVENT_XID) {
      const event = readEvent(reader);
      this.#listener.hear({ what: 'event', kind: event.type, zxid, body: { error, ...event } });
    } else this.#answer(reader, xid, zxid, error);
  }

  #answer(reader: WireReader, xid: number, zxid: bigint, error: number): void {
    const asked = this.#waiting.shift();
    if (asked === undefined) throw new Error(`received a response with xid ${xid} but no request is pending`);
    const { nameSession } = this.#listener;
    const isSuccess = error === 0;
    this.#isUnproven = error === AUTH_FAILED || error === UNIMPLEMENTED;
    const result = isSuccess ? readBody(reader, opcodeOf(asked.ask), nameSession) : null;
    // Clients never read the bytes after an error code, so ignore them.
    const rest = isSuccess ? reader.rest : 0;
    const body = { isInOrder: xid === asked.xid, error, result, rest };
    this.#listener.hear({ what: 'answer', zxid, ask: asked.ask, kind: error, body });
  }
}

function framed(body: Uint8Array): Buffer {
  return new WireWriter().buffer(body).done();
}

function readWelcome(reader: WireReader): Welcome {
  reader.int();
  const timeoutMs = reader.int();
  const session = reader.long();
  const password = Buffer.from(reader.buffer() ?? []);
  return { timeoutMs, session, password, isReadOnly: reader.rest > 0 ? reader.flag() : undefined };
}
