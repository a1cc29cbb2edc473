/**
 * One connection of a simulated ZooKeeper client. It carries bytes in both directions, sometimes
 * fragmented as on a real network. It sends the connect request and then the caller's messages, and
 * never retries.
 */
import { FrameDecoder } from '../../../../src/protocols/zookeeper/jute/framing.js';
import { WireReader, WireWriter } from '../../../support/zookeeper/wire.js';
import type { SeededRandom } from '../../world.js';
import type { Caller, ClientNet } from '../net/client-net.js';
import type { Link } from '../net/link.js';
import type { SocketEnd } from './socket-end.js';

export interface ConnectRequest {
  readonly lastZxid: number;
  readonly timeoutMs: number;
  /** ID of the session to resume, or 0 to request a new one. */
  readonly session: number;
  readonly password: Uint8Array;
}

/**
 * Response to the connect request. A timeout of 0 means that the session has expired. `history` is
 * the responding member's cluster epoch, which the ZooKeeper protocol does not carry.
 */
export type ConnectResponse = Omit<ConnectRequest, 'lastZxid'> & { readonly history: string };

export interface ConnectionListener {
  /** Called just before the connect request is sent. */
  connected(): void;
  onConnectResponse(response: ConnectResponse): void;
  onFrame(frame: WireReader): void;
  /**
   * Called at most once, when the connection closes for any reason other than the client's own
   * `close()`.
   */
  lost(): void;
}

export interface ConnectionOptions {
  readonly net: ClientNet;
  readonly caller: Caller;
  readonly endpoint: string;
  readonly random: SeededRandom;
  readonly connectRequest: ConnectRequest;
  readonly listener: ConnectionListener;
}

const FRAME_BYTES_MAX = 4 * 1024 * 1024;
/** One in this many writes arrives in two chunks. */
const SPLIT_ONE_IN = 6;

export class ClientConnection {
  readonly #options: ConnectionOptions;
  readonly #link: Link<SocketEnd>;
  readonly #frames = new FrameDecoder(FRAME_BYTES_MAX);
  #isHandshakeDone = false;
  #clusterEpoch = '';
  #isClosed = false;

  constructor(options: ConnectionOptions) {
    const { net, caller, endpoint, listener } = options;
    this.#options = options;
    this.#link = net.dialZooKeeper(caller, endpoint, {
      connected: () => this.#sendConnectRequest(),
      lost: () => {
        if (this.#isClosed) return;
        this.#isClosed = true;
        listener.lost();
      },
      cut: () => {},
    });
  }

  /** Sends the messages in a single socket write. */
  send(messages: readonly Uint8Array[]): void {
    const writer = new WireWriter();
    for (const message of messages) writer.buffer(message);
    const bytes = writer.done();
    const { random } = this.#options;
    const splitAt = random.below(SPLIT_ONE_IN) === 0 ? random.below(bytes.length) : 0;
    for (const chunk of [bytes.subarray(0, splitAt), bytes.subarray(splitAt)])
      if (chunk.length > 0) this.#link.toMember(chunk.length, (member) => member.receive(chunk));
  }

  /**
   * Closes the connection. With `vanish`, the client's machine disappears and the member is not
   * notified.
   */
  close(mode: 'exit' | 'vanish' = 'exit'): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (mode === 'exit') this.#link.closeByClient();
    else this.#link.vanish();
  }

  #sendConnectRequest(): void {
    if (this.#isClosed) return;
    const { connectRequest, listener, net } = this.#options;
    const { lastZxid, timeoutMs, session, password } = connectRequest;
    const writer = new WireWriter().int(0).long(BigInt(lastZxid)).int(timeoutMs);
    writer.long(BigInt(session)).buffer(password).flag(false);
    this.#link.toMember(0, (member) => {
      this.#clusterEpoch = net.history;
      member.setClientReceiver((bytes) => this.#receive(bytes));
    });
    listener.connected();
    this.send([writer.done()]);
  }

  #receive(bytes: Uint8Array): void {
    this.#frames.add(bytes);
    for (let frame = this.#frames.next(); frame !== undefined; frame = this.#frames.next())
      if (!this.#isClosed) this.#onFrame(new WireReader(Buffer.from(frame)));
  }

  #onFrame(reader: WireReader): void {
    const { listener } = this.#options;
    if (this.#isHandshakeDone) return listener.onFrame(reader);
    this.#isHandshakeDone = true;
    reader.int();
    const [timeoutMs, session] = [reader.int(), Number(reader.long())];
    const password = reader.buffer() ?? new Uint8Array(0);
    listener.onConnectResponse({ timeoutMs, session, password, history: this.#clusterEpoch });
  }
}
