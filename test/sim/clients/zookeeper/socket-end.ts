/**
 * Fake socket at the member's end of a simulated connection. Writes are sent in order, and incoming
 * data is buffered while the socket is paused. Like a real socket, it reports the close regardless
 * of which side caused it.
 */
import type {
  ZooKeeperConnection,
  ZooKeeperTransport,
} from '../../../../src/protocols/zookeeper/connection.js';
import type { Link, LinkEnd } from '../net/link.js';
import type { MemberListener, MemberSide } from '../net/listener.js';

/**
 * High-water mark of Node.js sockets. A writer that exceeds it is notified when the buffer has
 * drained.
 */
const HIGH_WATER_BYTES = 16 * 1024;
const PORT = 2181;

interface SocketOptions {
  readonly listener: MemberListener<SocketEnd>;
  readonly link: Link<SocketEnd>;
  readonly open: (wire: ZooKeeperTransport) => ZooKeeperConnection;
}

export class SocketEnd implements MemberSide, ZooKeeperTransport {
  readonly address: string;
  readonly peer: string;
  readonly localPort = PORT;
  readonly authenticatedIdentities = [];

  keep(): boolean {
    return true;
  }

  readonly #options: SocketOptions;
  readonly #connection: ZooKeeperConnection;
  #receiveQueue: Uint8Array[] = [];
  #sendBufferBytes = 0;
  #isFull = false;
  #isPaused = false;
  /** Callback that delivers written bytes to the client. */
  #deliverToClient: (bytes: Uint8Array) => void = () => {};

  constructor(options: SocketOptions) {
    this.#options = options;
    this.peer = options.link.peer;
    this.address = this.peer.slice(0, this.peer.lastIndexOf(':'));
    this.#connection = options.open(this);
  }

  // ---- Called by the simulated network ----

  /** Sets the callback that receives everything the member writes from now on. */
  setClientReceiver(deliver: (bytes: Uint8Array) => void): void {
    this.#deliverToClient = deliver;
  }

  receive(bytes: Uint8Array): void {
    if (this.#isPaused || this.#receiveQueue.length > 0) this.#receiveQueue.push(bytes);
    else this.#connection.receive(bytes);
  }

  ended(_cause: LinkEnd): void {
    const { listener, link } = this.#options;
    listener.forget(link);
    this.#connection.closed();
  }

  // ---- Called by the protocol adapter ----

  write(bytes: Uint8Array): void {
    const { link } = this.#options;
    this.#sendBufferBytes += bytes.length;
    this.#isFull ||= this.#sendBufferBytes >= HIGH_WATER_BYTES;
    link.toClient(
      bytes.length,
      () => this.#deliverToClient(bytes),
      () => this.#onSent(bytes.length),
    );
  }

  unsentBytes(): number {
    return this.#sendBufferBytes;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#options.listener.environment.defer(() => this.#flow());
  }

  end(): void {
    this.#options.link.closeByMember('own');
  }

  #flow(): void {
    while (!this.#isPaused && this.#receiveQueue.length > 0)
      this.#connection.receive(this.#receiveQueue.shift()!);
  }

  #onSent(bytes: number): void {
    this.#sendBufferBytes -= bytes;
    if (!this.#isFull || this.#sendBufferBytes > 0) return;
    this.#isFull = false;
    this.#options.listener.process.run(() => this.#connection.drained());
  }
}
