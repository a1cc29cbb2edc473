/**
 * Fake socket at the member's end of a simulated connection. Writes are sent in order, and incoming
 * data is buffered while the socket is paused. Like a real socket, it reports the close regardless
 * of which side caused it.
 */
import type {
  ZooKeeperConnection,
  ZooKeeperTransport,
} from '../../../../src/protocols/zookeeper/connection.js';
import type { MemberDoor, MemberSide } from '../net/door.js';
import type { Link, LinkEnd } from '../net/link.js';

/**
 * High-water mark of Node.js sockets. A writer that exceeds it is notified when the buffer has
 * drained.
 */
const HIGH_WATER_BYTES = 16 * 1024;
const PORT = 2181;

interface SocketTerms {
  readonly door: MemberDoor<SocketEnd>;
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

  readonly #terms: SocketTerms;
  readonly #connection: ZooKeeperConnection;
  #unread: Uint8Array[] = [];
  #unsent = 0;
  #isFull = false;
  #isPaused = false;
  /** Callback that delivers written bytes to the client. */
  #tell: (bytes: Uint8Array) => void = () => {};

  constructor(terms: SocketTerms) {
    this.#terms = terms;
    this.peer = terms.link.peer;
    this.address = this.peer.slice(0, this.peer.lastIndexOf(':'));
    this.#connection = terms.open(this);
  }

  // ---- Called by the simulated network ----

  /** Sets the callback that receives everything the member writes from now on. */
  toldTo(tell: (bytes: Uint8Array) => void): void {
    this.#tell = tell;
  }

  receive(bytes: Uint8Array): void {
    if (this.#isPaused || this.#unread.length > 0) this.#unread.push(bytes);
    else this.#connection.receive(bytes);
  }

  ended(_how: LinkEnd): void {
    const { door, link } = this.#terms;
    door.forget(link);
    this.#connection.closed();
  }

  // ---- Called by the protocol adapter ----

  write(bytes: Uint8Array): void {
    const { link } = this.#terms;
    this.#unsent += bytes.length;
    this.#isFull ||= this.#unsent >= HIGH_WATER_BYTES;
    link.toClient(
      bytes.length,
      () => this.#tell(bytes),
      () => this.#taken(bytes.length),
    );
  }

  unsentBytes(): number {
    return this.#unsent;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#terms.door.ports.defer(() => this.#flow());
  }

  end(): void {
    this.#terms.link.closeByMember('own');
  }

  #flow(): void {
    while (!this.#isPaused && this.#unread.length > 0)
      this.#connection.receive(this.#unread.shift()!);
  }

  #taken(bytes: number): void {
    this.#unsent -= bytes;
    if (!this.#isFull || this.#unsent > 0) return;
    this.#isFull = false;
    this.#terms.door.process.run(() => this.#connection.drained());
  }
}
