/**
 * Minimal ZooKeeper wire protocol client on a real socket. It sends only what the test asks for: no
 * retries, pings or reconnects. Received frames are read one at a time, in order.
 */
import { connect, type Socket } from 'node:net';
import * as op from '../../../../src/protocols/zookeeper/jute/opcodes.js';
import { JuteReader } from '../../../../src/protocols/zookeeper/jute/reader.js';
import { JuteWriter } from '../../../../src/protocols/zookeeper/jute/writer.js';
import { WAIT_TIMEOUT_MS } from '../../runner/timeouts.js';

const OPEN_ACL = { permissions: 31, scheme: 'world', id: 'anyone' };

export interface ConnectRequest {
  readonly session?: number;
  readonly password?: Uint8Array;
  readonly timeoutMs?: number;
  readonly lastZxid?: number;
  /** If undefined, the field is omitted from the connect request. */
  readonly isReadOnly?: boolean | undefined;
}

export interface ConnectResponse {
  readonly timeoutMs: number;
  readonly session: number;
  readonly password: Uint8Array;
  readonly isReadOnly: boolean | undefined;
}

/** A reply or, if `xid` is -1, a watch event. */
export interface ReplyFrame {
  readonly xid: number;
  readonly zxid: number;
  readonly code: number;
  /** Reader for the bytes after the reply header. */
  readonly body: JuteReader;
}

export class RequestWriter extends JuteWriter {
  frame(write: (writer: this) => void): this {
    this.begin();
    write(this);
    this.end();
    return this;
  }
}

function connectSocket(address: string): Socket {
  const [host, port] = address.split(':');
  return connect({ host: host!, port: Number(port), noDelay: true });
}

export class ZooKeeperWireClient {
  readonly #socket: Socket;
  #bytes = Buffer.alloc(0);
  /** Received chunks that follow `#bytes` and have not been concatenated yet. */
  #chunks: Buffer[] = [];
  #isClosed = false;
  #wake: () => void = () => {};
  #xid = 0;
  connectResponse!: ConnectResponse;

  /** Opens the TCP connection, or wraps an existing socket, without sending the connect request. */
  constructor(target: string | Socket) {
    this.#socket = typeof target === 'string' ? connectSocket(target) : target;
    this.#socket.on('data', (bytes) => {
      this.#chunks.push(bytes);
      this.#wake();
    });
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => {
      this.#isClosed = true;
      this.#wake();
    });
  }

  /** Connects and performs the handshake. Throws if the connection closes without a response. */
  static async begin(
    address: string,
    connectRequest: ConnectRequest = {},
  ): Promise<ZooKeeperWireClient> {
    const client = new ZooKeeperWireClient(address);
    await client.handshake(connectRequest);
    return client;
  }

  async handshake(connectRequest: ConnectRequest): Promise<ConnectResponse> {
    const { session = 0, password = new Uint8Array(16), timeoutMs = 10_000 } = connectRequest;
    this.send((writer) => {
      writer.int(0);
      writer.long(connectRequest.lastZxid ?? 0);
      writer.int(timeoutMs);
      writer.long(session);
      writer.bytes(password);
      if (connectRequest.isReadOnly !== undefined) writer.flag(connectRequest.isReadOnly);
    });
    const frame = await this.frame();
    if (frame === undefined) throw new Error('the connection closed before the connect response');
    frame.int();
    const fields = {
      timeoutMs: frame.int(),
      session: frame.long(),
      password: Uint8Array.from(frame.bytes()),
    };
    this.connectResponse = {
      ...fields,
      isReadOnly: frame.remaining > 0 ? frame.flag() : undefined,
    };
    return this.connectResponse;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  writeRaw(bytes: Uint8Array): void {
    this.#socket.write(bytes);
  }

  send(...frames: ((writer: RequestWriter) => void)[]): void {
    const writer = new RequestWriter();
    for (const write of frames) writer.frame(write);
    this.writeRaw(writer.take());
  }

  /** Sends several requests in one write. Read their replies with `readReply`. */
  sendRequests(...requests: readonly Request[]): void {
    const frameWriters = requests.map(
      ([opcode, write, xid = ++this.#xid]) =>
        (writer: RequestWriter) => {
          writer.int(xid);
          writer.int(opcode);
          write?.(writer);
        },
    );
    this.send(...frameWriters);
  }

  /** Sends one request and returns the next frame. No watch event may arrive before the reply. */
  async do(...request: Request): Promise<ReplyFrame> {
    this.sendRequests(request);
    return this.readReply();
  }

  /** Sends the requests in one write and returns as many frames. */
  async pipeline(requests: readonly Request[]): Promise<ReplyFrame[]> {
    this.sendRequests(...requests);
    const frames: ReplyFrame[] = [];
    while (frames.length < requests.length) frames.push(await this.readReply());
    return frames;
  }

  async readReply(): Promise<ReplyFrame> {
    const frame = await this.frame();
    if (frame === undefined) throw new Error('the connection is closed');
    return { xid: frame.int(), zxid: frame.long(), code: frame.int(), body: frame };
  }

  /** Reads the next frame, which must be a watch event, and describes it. */
  async event(): Promise<string> {
    return this.describeEvent(await this.readReply());
  }

  describeEvent({ xid, body }: ReplyFrame): string {
    if (xid !== op.EVENT_XID)
      throw new Error(`expected a watch event, got the reply to xid ${xid}`);
    const type = body.int();
    body.int();
    const name = Object.entries(op.EVENT_TYPES).find(([, number]) => number === type)![0];
    return `${name} ${body.text()}`;
  }

  /** Reads the next frame. Returns undefined if the connection has closed. */
  async frame(): Promise<JuteReader | undefined> {
    await this.#waitUntil(() => this.#hasBytes(4) || this.#isClosed);
    const end = this.#hasBytes(4) ? 4 + this.#bytes.readInt32BE() : Number.POSITIVE_INFINITY;
    await this.#waitUntil(() => this.#hasBytes(end) || this.#isClosed);
    if (!this.#hasBytes(end)) return undefined;
    const frame = this.#bytes.subarray(4, end);
    this.#bytes = this.#bytes.subarray(end);
    return new JuteReader(frame);
  }

  /** Reads and discards `count` bytes. */
  async skip(count: number): Promise<void> {
    await this.#waitUntil(() => this.#hasBytes(count) || this.#isClosed);
    this.#bytes = this.#bytes.subarray(count);
  }

  /** Waits for the connection to close, and returns the remaining bytes as text. */
  async readRemainingText(): Promise<string> {
    await this.ended();
    return Buffer.concat([this.#bytes, ...this.#chunks]).toString();
  }

  async ended(): Promise<void> {
    await this.#waitUntil(() => this.#isClosed);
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
  #hasBytes(count: number): boolean {
    const available = this.#chunks.reduce((sum, { length }) => sum + length, this.#bytes.length);
    if (available < count) return false;
    if (this.#bytes.length < count)
      this.#bytes = Buffer.concat([this.#bytes, ...this.#chunks.splice(0)]);
    return true;
  }

  async #waitUntil(condition: () => boolean): Promise<void> {
    const timer = setTimeout(
      () => this.#socket.destroy(new Error('timed out waiting for data')),
      WAIT_TIMEOUT_MS,
    );
    while (!condition()) await new Promise<void>((resolve) => (this.#wake = resolve));
    clearTimeout(timer);
  }
}

export type Request = readonly [
  opcode: number,
  write?: ((writer: RequestWriter) => void) | undefined,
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

export function writeAcl(writer: RequestWriter, acl: readonly (typeof OPEN_ACL)[]): void {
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

const readRequestBuilder =
  (opcode: number) =>
  (path: string, watch = false): Request => [
    opcode,
    (writer) => {
      writer.text(path);
      writer.flag(watch);
    },
  ];
export const exists = readRequestBuilder(op.EXISTS);
export const get = readRequestBuilder(op.GET_DATA);
export const children = readRequestBuilder(op.GET_CHILDREN);

export const addWatch = (path: string, isRecursive: boolean): Request => [
  op.ADD_WATCH,
  (writer) => {
    writer.text(path);
    writer.int(isRecursive ? 1 : 0);
  },
];

export interface WatchedPaths {
  readonly data?: readonly string[];
  readonly exist?: readonly string[];
  readonly child?: readonly string[];
  readonly persistent?: readonly string[];
  readonly recursive?: readonly string[];
}

export const setWatches = (zxid: number, paths: WatchedPaths): Request => [
  op.SET_WATCHES_2,
  (writer) => {
    writer.long(zxid);
    for (const kind of ['data', 'exist', 'child', 'persistent', 'recursive'] as const)
      writer.names(paths[kind] ?? []);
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
      writeMultiHeader(writer, opcode, false);
      write?.(writer);
    }
    writeMultiHeader(writer, -1, true);
  },
];

function writeMultiHeader(writer: RequestWriter, opcode: number, isEnd: boolean): void {
  writer.int(opcode);
  writer.flag(isEnd);
  writer.int(-1);
}
