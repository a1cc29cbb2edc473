/**
 * Minimal ZooKeeper client session for reading a tree, built on the wire codec of the ZooKeeper
 * protocol adapter. Requests are pipelined and responses arrive in order. The connection fails if
 * the server sends nothing for the session timeout.
 */

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Bell } from '../../../client/core/observable.js';
import { parseHostPort } from '../../../lib/net/address.js';
import type { Secret } from '../../../lib/secret.js';
import { NAMES_BYTES_MAX } from '../../../model/limits.js';
import { AUTH_FAILED, OK } from '../../../protocols/zookeeper/jute/codes.js';
import { Frames } from '../../../protocols/zookeeper/jute/framing.js';
import {
  AUTH,
  CLOSE_SESSION,
  EVENT_XID,
  PING,
  PING_XID,
} from '../../../protocols/zookeeper/jute/opcodes.js';
import { JuteReader } from '../../../protocols/zookeeper/jute/reader.js';
import { JuteWriter } from '../../../protocols/zookeeper/jute/writer.js';
import { EXIT, Exit, Failure } from '../../errors.js';

const SESSION_MS = 30_000;
const CONNECT_MS = 5_000;
const PASSWORD_BYTES = 16;
const AUTH_XID = -4;
const AGAIN = 'check that ZooKeeper is running at that address, then run the command again to continue';

/** An error response from ZooKeeper, with its numeric error code. */
export class Refusal extends Exit {
  readonly error: number;

  constructor(error: number) {
    super(EXIT.failure, `ZooKeeper returned error ${error}`, AGAIN);
    this.error = error;
  }
}

interface Waiting {
  readonly resolve: (body: JuteReader) => void;
  readonly reject: (error: Error) => void;
}

class Requests extends JuteWriter {
  frame(write: (writer: JuteWriter) => void): this {
    this.begin();
    write(this);
    this.end();
    return this;
  }
}

export class Connection {
  readonly address: string;
  readonly #socket: Socket;
  readonly #frames = new Frames(NAMES_BYTES_MAX);
  readonly #requests = new Requests();
  #waiting: Waiting[] = [];
  #answered = 0;
  #isGreeted = false;
  #xid = 0;
  #heardAtMs = performance.now();
  readonly #bell = new Bell();
  #changed = new Set<string>();
  #pings: NodeJS.Timeout | undefined;
  #end: Error | undefined;

  private constructor(address: string, socket: Socket) {
    this.address = address;
    this.#socket = socket;
    socket.on('data', (chunk) => this.#read(chunk));
    socket.on('error', (error) => this.#fail(error.message));
    socket.on('close', () => this.#fail('the server closed the connection'));
  }

  /**
   * Connects to the first address that responds. `credential` is USER:PASSWORD, or empty for no
   * authentication.
   */
  static async open(addresses: readonly string[], credential: Secret): Promise<Connection> {
    let problem: unknown;
    for (const address of addresses) {
      try {
        return await Connection.#openOne(address, credential);
      } catch (error) {
        problem = error;
      }
    }
    throw problem;
  }

  static async #openOne(address: string, credential: Secret): Promise<Connection> {
    const socket = connect({ ...parseHostPort(address)!, noDelay: true });
    const connection = new Connection(address, socket);
    const timer = setTimeout(() => connection.#fail('connection timed out'), CONNECT_MS);
    try {
      await once(socket, 'connect').catch(() => undefined);
      await connection.#greet();
      if (credential.reveal() !== '') await connection.#authenticate(credential);
      return connection;
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Sends a request and resolves with the response body. Rejects with a `ZooKeeperError` for an
   * error response, or with an `Exit` if the connection has failed.
   */
  ask(opcode: number, write: (writer: JuteWriter) => void): Promise<JuteReader> {
    return this.#send(++this.#xid, opcode, write);
  }

  /**
   * Waits until at least one watch has fired, and returns the paths of all watches that fired since
   * the last call. Throws if the connection has failed.
   */
  async changes(): Promise<ReadonlySet<string>> {
    while (this.#changed.size === 0) {
      if (this.#end !== undefined) throw this.#end;
      await this.#bell.rung();
    }
    const changed = this.#changed;
    this.#changed = new Set();
    return changed;
  }

  close(): void {
    void this.ask(CLOSE_SESSION, () => {}).catch(() => {});
    clearInterval(this.#pings);
    queueMicrotask(() => this.#socket.end());
    this.#socket.unref();
  }

  async #greet(): Promise<void> {
    const welcome = await this.#expect((writer) => {
      writer.int(0);
      writer.long(0);
      writer.int(SESSION_MS);
      writer.long(0);
      writer.bytes(new Uint8Array(PASSWORD_BYTES));
      writer.flag(false);
    });
    welcome.int();
    const timeoutMs = welcome.int();
    if (timeoutMs <= 0) throw this.#fail('the server refused to open a session');
    this.#pings = setInterval(() => this.#ping(timeoutMs), timeoutMs / 3);
  }

  async #authenticate(credential: Secret): Promise<void> {
    const write = (writer: JuteWriter): void => {
      writer.int(0);
      writer.text('digest');
      writer.bytes(Buffer.from(credential.reveal()));
    };
    await this.#send(AUTH_XID, AUTH, write).catch((error: unknown) => {
      const isRefused = error instanceof Refusal && error.error === AUTH_FAILED;
      throw isRefused ? this.#fail('authentication failed: wrong user or password') : error;
    });
  }

  #ping(timeoutMs: number): void {
    if (performance.now() - this.#heardAtMs > timeoutMs) this.#fail('the server stopped responding');
    else
      this.#write((writer) => {
        writer.int(PING_XID);
        writer.int(PING);
      });
  }

  #send(xid: number, opcode: number, write: (writer: JuteWriter) => void): Promise<JuteReader> {
    return this.#expect((writer) => {
      writer.int(xid);
      writer.int(opcode);
      write(writer);
    });
  }

  #expect(write: (writer: JuteWriter) => void): Promise<JuteReader> {
    if (this.#end !== undefined) return Promise.reject(this.#end);
    this.#write(write);
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** Buffers a request. All requests made synchronously are sent in a single socket write. */
  #write(write: (writer: JuteWriter) => void): void {
    if (this.#requests.frames === 0)
      queueMicrotask(() => this.#socket.write(this.#requests.take()));
    this.#requests.frame(write);
  }

  #read(chunk: Uint8Array): void {
    this.#heardAtMs = performance.now();
    this.#frames.add(chunk);
    for (let frame = this.#frames.next(); frame !== undefined; frame = this.#frames.next())
      this.#answer(new JuteReader(frame));
    if (this.#frames.refusedLength !== undefined) this.#fail('the server does not speak the ZooKeeper protocol');
  }

  #answer(reader: JuteReader): void {
    // The connect response is the only one without a reply header.
    if (!this.#isGreeted) {
      this.#isGreeted = true;
      this.#next()?.resolve(reader);
      return;
    }
    const xid = reader.int();
    reader.long();
    const code = reader.int();
    if (xid === EVENT_XID) this.#onEvent(reader);
    // Do not match events and ping responses to pending requests. A Rollcall member may respond to
    // a ping out of order.
    if (xid === EVENT_XID || xid === PING_XID) return;
    const next = this.#next();
    if (code === OK) next?.resolve(reader);
    else next?.reject(new Refusal(code));
  }

  #next(): Waiting | undefined {
    const next = this.#waiting[this.#answered++];
    if (this.#answered === this.#waiting.length) {
      this.#waiting = [];
      this.#answered = 0;
    }
    return next;
  }

  #onEvent(event: JuteReader): void {
    event.int();
    event.int();
    this.#changed.add(event.text());
    this.#bell.ring();
  }

  #fail(why: string): Error {
    if (this.#end !== undefined) return this.#end;
    const error = new Failure(`ZooKeeper at ${this.address}: ${why}`, AGAIN);
    this.#end = error;
    clearInterval(this.#pings);
    this.#socket.destroy();
    for (const { reject } of this.#waiting.slice(this.#answered)) reject(error);
    this.#bell.ring();
    return error;
  }
}
