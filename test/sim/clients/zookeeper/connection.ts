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

export interface Greeting {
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
export type Welcome = Omit<Greeting, 'lastZxid'> & { readonly history: string };

export interface Ear {
  /** Called just before the connect request is sent. */
  connected(): void;
  welcomed(welcome: Welcome): void;
  heard(frame: WireReader): void;
  /**
   * Called at most once, when the connection closes for any reason other than the client's own
   * `close()`.
   */
  lost(): void;
}

export interface ConnectionTerms {
  readonly net: ClientNet;
  readonly caller: Caller;
  readonly endpoint: string;
  readonly random: SeededRandom;
  readonly greeting: Greeting;
  readonly ear: Ear;
}

const FRAME_BYTES_MAX = 4 * 1024 * 1024;
/** One in this many writes arrives in two chunks. */
const CUTS = 6;

export class ClientConnection {
  readonly #terms: ConnectionTerms;
  readonly #link: Link<SocketEnd>;
  readonly #frames = new FrameDecoder(FRAME_BYTES_MAX);
  #isWelcome = false;
  #history = '';
  #isOver = false;

  constructor(terms: ConnectionTerms) {
    const { net, caller, endpoint, ear } = terms;
    this.#terms = terms;
    this.#link = net.dialZooKeeper(caller, endpoint, {
      connected: () => this.#greet(),
      lost: () => {
        if (this.#isOver) return;
        this.#isOver = true;
        ear.lost();
      },
      cut: () => {},
    });
  }

  /** Sends the messages in a single socket write. */
  send(messages: readonly Uint8Array[]): void {
    const writer = new WireWriter();
    for (const message of messages) writer.buffer(message);
    const bytes = writer.done();
    const { random } = this.#terms;
    const cut = random.below(CUTS) === 0 ? random.below(bytes.length) : 0;
    for (const piece of [bytes.subarray(0, cut), bytes.subarray(cut)])
      if (piece.length > 0) this.#link.toMember(piece.length, (member) => member.receive(piece));
  }

  /**
   * Closes the connection. With `vanish`, the client's machine disappears and the member is not
   * notified.
   */
  close(how: 'exit' | 'vanish' = 'exit'): void {
    if (this.#isOver) return;
    this.#isOver = true;
    if (how === 'exit') this.#link.closeByClient();
    else this.#link.vanish();
  }

  #greet(): void {
    if (this.#isOver) return;
    const { greeting, ear, net } = this.#terms;
    const { lastZxid, timeoutMs, session, password } = greeting;
    const writer = new WireWriter().int(0).long(BigInt(lastZxid)).int(timeoutMs);
    writer.long(BigInt(session)).buffer(password).flag(false);
    this.#link.toMember(0, (member) => {
      this.#history = net.history;
      member.toldTo((bytes) => this.#receive(bytes));
    });
    ear.connected();
    this.send([writer.done()]);
  }

  #receive(bytes: Uint8Array): void {
    this.#frames.add(bytes);
    for (let frame = this.#frames.next(); frame !== undefined; frame = this.#frames.next())
      if (!this.#isOver) this.#hear(new WireReader(Buffer.from(frame)));
  }

  #hear(reader: WireReader): void {
    const { ear } = this.#terms;
    if (this.#isWelcome) return ear.heard(reader);
    this.#isWelcome = true;
    reader.int();
    const [timeoutMs, session] = [reader.int(), Number(reader.long())];
    const password = reader.buffer() ?? new Uint8Array(0);
    ear.welcomed({ timeoutMs, session, password, history: this.#history });
  }
}
