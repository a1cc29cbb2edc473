/**
 * Minimal ZooKeeper client session for reading a tree, built on the wire codec of the ZooKeeper
 * protocol adapter. Requests are pipelined and responses arrive in order. The connection fails if
 * the server sends nothing for the session timeout.
 */

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Notifier } from '../../../client/core/observable.js';
import { parseHostPort } from '../../../common/lib/net/address.js';
import type { Secret } from '../../../common/lib/secret.js';
import { NAMES_BYTES_MAX } from '../../../common/model/limits.js';
import { AUTH_FAILED, OK } from '../../../protocols/zookeeper/jute/error-codes.js';
import { FrameDecoder } from '../../../protocols/zookeeper/jute/framing.js';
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

const SESSION_TIMEOUT_MS = 30_000;
const CONNECT_TIMEOUT_MS = 5_000;
const PASSWORD_BYTES = 16;
const AUTH_XID = -4;
const RETRY_HINT =
  'check that ZooKeeper is running at that address, then run the command again to continue';

/** An error response from ZooKeeper, with its numeric error code. */
export class ZooKeeperError extends Exit {
  readonly error: number;

  constructor(error: number) {
    super(EXIT.failure, `ZooKeeper returned error ${error}`, RETRY_HINT);
    this.error = error;
  }
}

interface PendingRequest {
  readonly resolve: (body: JuteReader) => void;
  readonly reject: (error: Error) => void;
}

class RequestWriter extends JuteWriter {
  frame(write: (writer: JuteWriter) => void): this {
    this.begin();
    write(this);
    this.end();
    return this;
  }
}

export class ZooKeeperConnection {
  readonly address: string;
  readonly #socket: Socket;
  readonly #frames = new FrameDecoder(NAMES_BYTES_MAX);
  readonly #requests = new RequestWriter();
  #pending: PendingRequest[] = [];
  #completedCount = 0;
  #isHandshakeDone = false;
  #xid = 0;
  #lastReceivedAtMs = performance.now();
  readonly #notifier = new Notifier();
  #changedPaths = new Set<string>();
  #pingTimer: NodeJS.Timeout | undefined;
  #closeError: Error | undefined;

  private constructor(address: string, socket: Socket) {
    this.address = address;
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('error', (error) => this.#fail(error.message));
    socket.on('close', () => this.#fail('the server closed the connection'));
  }

  /**
   * Connects to the first address that responds. `credential` is USER:PASSWORD, or empty for no
   * authentication.
   */
  static async open(
    addresses: readonly string[],
    credential: Secret,
  ): Promise<ZooKeeperConnection> {
    let lastError: unknown;
    for (const address of addresses) {
      try {
        return await ZooKeeperConnection.#openOne(address, credential);
      } catch (error) {
        lastError = error;
      }
    }
    throw lastError;
  }

  static async #openOne(address: string, credential: Secret): Promise<ZooKeeperConnection> {
    const socket = connect({ ...parseHostPort(address)!, noDelay: true });
    const connection = new ZooKeeperConnection(address, socket);
    const timer = setTimeout(() => connection.#fail('connection timed out'), CONNECT_TIMEOUT_MS);
    try {
      await once(socket, 'connect').catch(() => undefined);
      await connection.#handshake();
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
  request(opcode: number, write: (writer: JuteWriter) => void): Promise<JuteReader> {
    return this.#send(++this.#xid, opcode, write);
  }

  /**
   * Waits until at least one watch has fired, and returns the paths of all watches that fired since
   * the last call. Throws if the connection has failed.
   */
  async changes(): Promise<ReadonlySet<string>> {
    while (this.#changedPaths.size === 0) {
      if (this.#closeError !== undefined) throw this.#closeError;
      await this.#notifier.wait();
    }
    const changedPaths = this.#changedPaths;
    this.#changedPaths = new Set();
    return changedPaths;
  }

  close(): void {
    void this.request(CLOSE_SESSION, () => {}).catch(() => {});
    clearInterval(this.#pingTimer);
    queueMicrotask(() => this.#socket.end());
    this.#socket.unref();
  }

  async #handshake(): Promise<void> {
    const connectResponse = await this.#sendAndWait((writer) => {
      writer.int(0);
      writer.long(0);
      writer.int(SESSION_TIMEOUT_MS);
      writer.long(0);
      writer.bytes(new Uint8Array(PASSWORD_BYTES));
      writer.flag(false);
    });
    connectResponse.int();
    const timeoutMs = connectResponse.int();
    if (timeoutMs <= 0) throw this.#fail('the server refused to open a session');
    this.#pingTimer = setInterval(() => this.#ping(timeoutMs), timeoutMs / 3);
  }

  async #authenticate(credential: Secret): Promise<void> {
    const write = (writer: JuteWriter): void => {
      writer.int(0);
      writer.text('digest');
      writer.bytes(Buffer.from(credential.reveal()));
    };
    await this.#send(AUTH_XID, AUTH, write).catch((error: unknown) => {
      const isAuthFailure = error instanceof ZooKeeperError && error.error === AUTH_FAILED;
      throw isAuthFailure ? this.#fail('authentication failed: wrong user or password') : error;
    });
  }

  #ping(timeoutMs: number): void {
    if (performance.now() - this.#lastReceivedAtMs > timeoutMs)
      this.#fail('the server stopped responding');
    else
      this.#write((writer) => {
        writer.int(PING_XID);
        writer.int(PING);
      });
  }

  #send(xid: number, opcode: number, write: (writer: JuteWriter) => void): Promise<JuteReader> {
    return this.#sendAndWait((writer) => {
      writer.int(xid);
      writer.int(opcode);
      write(writer);
    });
  }

  #sendAndWait(write: (writer: JuteWriter) => void): Promise<JuteReader> {
    if (this.#closeError !== undefined) return Promise.reject(this.#closeError);
    this.#write(write);
    return new Promise((resolve, reject) => this.#pending.push({ resolve, reject }));
  }

  /** Buffers a request. All requests made synchronously are sent in a single socket write. */
  #write(write: (writer: JuteWriter) => void): void {
    if (this.#requests.frameCount === 0)
      queueMicrotask(() => this.#socket.write(this.#requests.take()));
    this.#requests.frame(write);
  }

  #read(chunk: Uint8Array): void {
    this.#lastReceivedAtMs = performance.now();
    this.#frames.add(chunk);
    for (let frame = this.#frames.next(); frame !== undefined; frame = this.#frames.next())
      this.#handleFrame(new JuteReader(frame));
    if (this.#frames.rejectedLength !== undefined)
      this.#fail('the server does not speak the ZooKeeper protocol');
  }

  #handleFrame(reader: JuteReader): void {
    // The connect response is the only one without a reply header.
    if (!this.#isHandshakeDone) {
      this.#isHandshakeDone = true;
      this.#takePending()?.resolve(reader);
      return;
    }
    const xid = reader.int();
    reader.long();
    const code = reader.int();
    if (xid === EVENT_XID) this.#onEvent(reader);
    // Do not match events and ping responses to pending requests. A Rollcall member may respond to
    // a ping out of order.
    if (xid === EVENT_XID || xid === PING_XID) return;
    const pendingRequest = this.#takePending();
    if (code === OK) pendingRequest?.resolve(reader);
    else pendingRequest?.reject(new ZooKeeperError(code));
  }

  #takePending(): PendingRequest | undefined {
    const pendingRequest = this.#pending[this.#completedCount++];
    if (this.#completedCount === this.#pending.length) {
      this.#pending = [];
      this.#completedCount = 0;
    }
    return pendingRequest;
  }

  #onEvent(event: JuteReader): void {
    event.int();
    event.int();
    this.#changedPaths.add(event.text());
    this.#notifier.notify();
  }

  #fail(reason: string): Error {
    if (this.#closeError !== undefined) return this.#closeError;
    const error = new Failure(`ZooKeeper at ${this.address}: ${reason}`, RETRY_HINT);
    this.#closeError = error;
    clearInterval(this.#pingTimer);
    this.#socket.destroy();
    for (const { reject } of this.#pending.slice(this.#completedCount)) reject(error);
    this.#notifier.notify();
    return error;
  }
}
