/**
 * Minimal ZooKeeper wire protocol client on a real socket. It sends only what the test asks for: no
 * retries, pings or reconnects. Received frames are read one at a time, in order.
 */
import { connect, type Socket } from 'node:net';
import * as op from '../../../../src/protocols/zookeeper/jute/opcodes.js';
import { JuteReader } from '../../../../src/protocols/zookeeper/jute/reader.js';
import { JuteWriter } from '../../../../src/protocols/zookeeper/jute/writer.js';
import { PATIENCE_MS } from '../../patience.js';

const OPEN_ACL = { permissions: 31, scheme: 'world', id: 'anyone' };

export interface Greeting {
  readonly session?: number;
  readonly password?: Uint8Array;
  readonly timeoutMs?: number;
  readonly lastZxid?: number;
  /** If undefined, the field is omitted from the connect request. */
  readonly isReadOnly?: boolean | undefined;
}

export interface Welcome {
  readonly timeoutMs: number;
  readonly session: number;
  readonly password: Uint8Array;
  readonly isReadOnly: boolean | undefined;
}

/** A reply or, if `xid` is -1, a watch event. */
export interface Heard {
  readonly xid: number;
  readonly zxid: number;
  readonly code: number;
  /** Reader for the bytes after the reply header. */
  readonly body: JuteReader;
}

export class Asking extends JuteWriter {
  frame(write: (writer: this) => void): this {
    this.begin();
    write(this);
    this.end();
    return this;
  }
}

function socketTo(address: string): Socket {
  const [host, port] = address.split(':');
  return connect({ host: host!, port: Number(port), noDelay: true });
}

export class Talk {
  readonly #socket: Socket;
  #bytes = Buffer.alloc(0);
  /** Received chunks that follow `#bytes` and have not been concatenated yet. */
  #chunks: Buffer[] = [];
  #isOver = false;
  #wake: () => void = () => {};
  #xid = 0;
  welcome!: Welcome;

  /** Opens the TCP connection, or wraps an existing socket, without sending the connect request. */
  constructor(to: string | Socket) {
    this.#socket = typeof to === 'string' ? socketTo(to) : to;
    this.#socket.on('data', (bytes) => {
      this.#chunks.push(bytes);
      this.#wake();
    });
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => {
      this.#isOver = true;
      this.#wake();
    });
  }

  /** Connects and performs the handshake. Throws if the connection closes without a response. */
  static async begin(address: string, greeting: Greeting = {}): Promise<Talk> {
    const talk = new Talk(address);
    await talk.greet(greeting);
    return talk;
  }

  async greet(greeting: Greeting): Promise<Welcome> {
    const { session = 0, password = new Uint8Array(16), timeoutMs = 10_000 } = greeting;
    this.send((writer) => {
      writer.int(0);
      writer.long(greeting.lastZxid ?? 0);
      writer.int(timeoutMs);
      writer.long(session);
      writer.bytes(password);
      if (greeting.isReadOnly !== undefined) writer.flag(greeting.isReadOnly);
    });
    const frame = await this.frame();
    if (frame === undefined) throw new Error('the connection closed before the connect response');
    frame.int();
    const given = {
      timeoutMs: frame.int(),
      session: frame.long(),
      password: Uint8Array.from(frame.bytes()),
    };
    this.welcome = { ...given, isReadOnly: frame.remaining > 0 ? frame.flag() : undefined };
    return this.welcome;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  raw(bytes: Uint8Array): void {
    this.#socket.write(bytes);
  }

  send(...frames: ((writer: Asking) => void)[]): void {
    const writer = new Asking();
    for (const write of frames) writer.frame(write);
    this.raw(writer.take());
  }

  /** Sends several requests in one write. Read their replies with `readReply`. */
  ask(...requests: readonly Request[]): void {
    const numbered = requests.map(([opcode, write, xid = ++this.#xid]) => (writer: Asking) => {
      writer.int(xid);
      writer.int(opcode);
      write?.(writer);
    });
    this.send(...numbered);
  }

  /** Sends one request and returns the next frame. No watch event may arrive before the reply. */
  async do(...request: Request): Promise<Heard> {
    this.ask(request);
    return this.hear();
  }

  /** Sends the requests in one write and returns as many frames. */
  async pipeline(requests: readonly Request[]): Promise<Heard[]> {
    this.ask(...requests);
    const frames: Heard[] = [];
    while (frames.length < requests.length) frames.push(await this.hear());
    return frames;
  }

  async hear(): Promise<Heard> {
    const frame = await this.frame();
    if (frame === undefined) throw new Error('the connection is closed');
    return { xid: frame.int(), zxid: frame.long(), code: frame.int(), body: frame };
  }

  /** Reads the next frame, which must be a watch event, and describes it. */
  async event(): Promise<string> {
    return this.nameEvent(await this.hear());
  }

  nameEvent({ xid, body }: Heard): string {
    if (xid !== op.EVENT_XID) throw new Error(`expected a watch event, got the reply to xid ${xid}`);
    const type = body.int();
    body.int();
    const name = Object.entries(op.EVENT_TYPES).find(([, number]) => number === type)![0];
    return `${name} ${body.text()}`;
  }

  /** Reads the next frame. Returns undefined if the connection has closed. */
  async frame(): Promise<JuteReader | undefined> {
    await this.#until(() => this.#has(4) || this.#isOver);
    const end = this.#has(4) ? 4 + this.#bytes.readInt32BE() : Number.POSITIVE_INFINITY;
    await this.#until(() => this.#has(end) || this.#isOver);
    if (!this.#has(end)) return undefined;
    const frame = this.#bytes.subarray(4, end);
    this.#bytes = this.#bytes.subarray(end);
    return new JuteReader(frame);
  }

  /** Reads and discards `count` bytes. */
  async skip(count: number): Promise<void> {
    await this.#until(() => this.#has(count) || this.#isOver);
    this.#bytes = this.#bytes.subarray(count);
  }

  /** Waits for the connection to close, and returns the remaining bytes as text. */
  async rest(): Promise<string> {
    await this.ended();
    return Buffer.concat([this.#bytes, ...this.#chunks]).toString();
  }

  async ended(): Promise<void> {
    await this.#until(() => this.#isOver);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  close(): void {
    this.#socket.destroy();
  }

  /** Returns whether `count` bytes have arrived. Chunks are concatenated only once they have. */
  #has(count: number): boolean {
    const waiting = this.#chunks.reduce((sum, { length }) => sum + length, this.#bytes.length);
    if (waiting < count) return false;
    if (this.#bytes.length < count)
      this.#bytes = Buffer.concat([this.#bytes, ...this.#chunks.splice(0)]);
    return true;
  }

  async #until(isTrue: () => boolean): Promise<void> {
    const timer = setTimeout(() => this.#socket.destroy(new Error('timed out waiting for data')), PATIENCE_MS);
    while (!isTrue()) await new Promise<void>((resolve) => (this.#wake = resolve));
    clearTimeout(timer);
  }
}

export type Request = readonly [
  opcode: number,
  write?: ((writer: Asking) => void) | undefined,
  xid?: number,
];

// ---- Requests ----

export const create = (path: string, data = '', flags = 0, acl = [OPEN_ACL]): Request => [
  op.CREATE,
  (writer) => {
    writer.text(path);
    writer.bytes(Buffer.from(data));
    writeAcl(writer, acl);
    writer.int(flags);
  },
];

export function writeAcl(writer: Asking, acl: readonly (typeof OPEN_ACL)[]): void {
  writer.int(acl.length);
  for (const { permissions, scheme, id } of acl) {
    writer.int(permissions);
    writer.text(scheme);
    writer.text(id);
  }
}

export const remove = (path: string, version = -1): Request => [
  op.DELETE,
  (writer) => {
    writer.text(path);
    writer.int(version);
  },
];

export const set = (path: string, data: string, version = -1): Request => [
  op.SET_DATA,
  (writer) => {
    writer.text(path);
    writer.bytes(Buffer.from(data));
    writer.int(version);
  },
];

/** Builds a version check for use in a transaction. */
export const check = (path: string, version: number): Request => [
  op.CHECK,
  (writer) => {
    writer.text(path);
    writer.int(version);
  },
];

const read =
  (opcode: number) =>
  (path: string, watch = false): Request => [
    opcode,
    (writer) => {
      writer.text(path);
      writer.flag(watch);
    },
  ];
export const exists = read(op.EXISTS);
export const get = read(op.GET_DATA);
export const children = read(op.GET_CHILDREN);

export const addWatch = (path: string, isRecursive: boolean): Request => [
  op.ADD_WATCH,
  (writer) => {
    writer.text(path);
    writer.int(isRecursive ? 1 : 0);
  },
];

export interface Watched {
  readonly data?: readonly string[];
  readonly exist?: readonly string[];
  readonly child?: readonly string[];
  readonly persistent?: readonly string[];
  readonly recursive?: readonly string[];
}

export const setWatches = (zxid: number, watched: Watched): Request => [
  op.SET_WATCHES_2,
  (writer) => {
    writer.long(zxid);
    for (const kind of ['data', 'exist', 'child', 'persistent', 'recursive'] as const)
      writer.names(watched[kind] ?? []);
  },
  -8,
];

export const auth = (scheme: string, credential: string): Request => [
  op.AUTH,
  (writer) => {
    writer.int(0);
    writer.text(scheme);
    writer.bytes(Buffer.from(credential));
  },
  -4,
];

export const PING: Request = [op.PING, undefined, -2];
export const CLOSE: Request = [op.CLOSE_SESSION];

/** Builds a multi request from write requests. */
export const transaction = (...requests: readonly Request[]): Request => [
  op.MULTI,
  (writer) => {
    for (const [opcode, write] of requests) {
      writePart(writer, opcode, false);
      write?.(writer);
    }
    writePart(writer, -1, true);
  },
];

function writePart(writer: Asking, opcode: number, isEnd: boolean): void {
  writer.int(opcode);
  writer.flag(isEnd);
  writer.int(-1);
}
