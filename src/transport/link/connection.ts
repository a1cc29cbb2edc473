/**
 * A connection between two members, inbound or outbound. It sends and receives frames, responds to
 * pings, and reports its closure exactly once, with a reason. Sends are written synchronously
 * unless the peer applies backpressure.
 */
import type { Socket } from 'node:net';
import { decodeHello, decodePeerMessages, encodeHello } from '../../codec/peer.js';
import { Fifo } from '../../lib/collections/queue.js';
import {
  PEER_BULK_QUEUE_BYTES_MAX,
  PEER_CHUNK_BYTES,
  PEER_FRAME_BYTES_MAX,
  PEER_TAKEN_BYTES,
  PEER_URGENT_QUEUE_BYTES_MAX,
  PEER_WINDOW_BYTES,
} from '../../model/limits.js';
import type { PeerHello, PeerMessage } from '../../model/peer-messages.js';
import type { Payload, Traffic } from '../transport.js';
import {
  decodeEnd,
  decodeTaken,
  type EndWord,
  encodeEnd,
  encodeFrame,
  encodeTaken,
  type Frame,
  FrameReader,
  PieceJoiner,
  PREFACE,
} from './frame.js';

export interface WireEnd extends EndWord {
  /**
   * True if the peer or its operating system closed the connection: by reset, EOF or an `end`
   * frame.
   */
  readonly byPeer: boolean;
}

interface WireEvents {
  /**
   * Validates the peer's hello. Returns the reason to reject the peer, or undefined to accept it.
   */
  hello(hello: PeerHello): string | undefined;
  messages(messages: readonly PeerMessage[]): void;
  /** Called when the peer responds to a ping. */
  pong(): void;
  /** Called exactly once, as the last event, when the connection closes. */
  ended(end: WireEnd): void;
}

/** Time allowed for the final frames to be flushed and for the peer to close its side. */
const CLOSE_GRACE_MS = 100;

export class Wire {
  readonly #socket: Socket;
  readonly #events: WireEvents;
  readonly #inlet: Inlet;
  readonly outlet: Outlet;
  #isEnded = false;

  constructor(socket: Socket, events: WireEvents) {
    this.#socket = socket;
    this.#events = events;
    this.outlet = new Outlet({ write: (frames, written) => void socket.write(frames, written) });
    this.#inlet = new Inlet({
      hello: (hello) => events.hello(hello),
      // An earlier frame in the same chunk may already have closed the link.
      messages: (messages) => this.#isEnded || events.messages(messages),
      ping: () => this.outlet.signal('pong'),
      pong: () => events.pong(),
      taken: (bytes) => this.outlet.taken(bytes),
      end: (word) => this.#drop({ ...word, byPeer: true }),
    });
    socket.setNoDelay(true);
    socket.write(PREFACE);
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('error', ({ message }) => this.#lost(message));
    socket.on('close', () => this.#lost('closed by the peer'));
    socket.resume();
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  get traffic(): Traffic {
    return { sent: this.outlet.sentBytes, received: this.#inlet.receivedBytes };
  }

  hello(own: PeerHello): void {
    this.outlet.hello(encodeHello(own));
  }

  /**
   * Closes gracefully: sends the reason and flushes what was written. Resolves when the socket has
   * closed.
   */
  end(reason: string, isRefused = false): Promise<void> {
    if (this.#isEnded) return Promise.resolve();
    const socket = this.#socket;
    const gone = new Promise<void>((resolve) => {
      socket.once('close', () => resolve());
    });
    socket.end(encodeEnd({ reason, isRefused }));
    const timer = setTimeout(() => socket.destroy(), CLOSE_GRACE_MS);
    void gone.then(() => clearTimeout(timer));
    this.#finish({ reason, isRefused, byPeer: false });
    return gone;
  }

  /** Destroys the connection without sending an `end` frame, because the peer is unresponsive. */
  giveUp(reason: string): void {
    this.#drop({ reason, isRefused: false, byPeer: false });
  }

  #read(chunk: Buffer): void {
    if (this.#isEnded) return;
    const problem = this.#inlet.push(chunk);
    if (problem !== undefined) void this.end(problem, true);
    else this.outlet.read(this.#inlet.receivedBytes);
  }

  #lost(reason: string): void {
    this.#finish({ reason, isRefused: false, byPeer: true });
  }

  #drop(end: WireEnd): void {
    this.#socket.destroy();
    this.#finish(end);
  }

  #finish(end: WireEnd): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.outlet.close();
    this.#events.ended(end);
  }
}

const NOT_READY = encodeEnd({ reason: 'the member is not ready', isRefused: false });

/**
 * Closes an inbound connection with an `end` frame. By default it says that the member is not
 * ready, and the peer dials again.
 */
export function turnAway(socket: Socket, word: Uint8Array = NOT_READY): void {
  socket.on('error', () => {});
  socket.end(Buffer.concat([PREFACE, word]));
  socket.resume();
}

export interface InletHandler extends Omit<WireEvents, 'ended'> {
  ping(): void;
  /** Called when the peer acknowledges having read `bytes` bytes in total. */
  taken(bytes: number): void;
  /** Called when the peer closes the link with an `end` frame. */
  end(word: EndWord): void;
}

/**
 * Parses the inbound stream of a link: the hello first, then messages. Malformed or out-of-order
 * input closes the link with a reason. Nothing is delivered before the hello is accepted.
 */
export class Inlet {
  readonly #handler: InletHandler;
  readonly #reader = new FrameReader((frame) => this.#take(frame));
  readonly #joiner = new PieceJoiner();
  #isGreeted = false;
  receivedBytes = 0;

  constructor(handler: InletHandler) {
    this.#handler = handler;
  }

  /** Consumes received bytes. Returns an error if the link must be closed, otherwise undefined. */
  push(chunk: Uint8Array): string | undefined {
    this.receivedBytes += chunk.length;
    return this.#reader.push(chunk);
  }

  #take({ kind, payload }: Frame): string | undefined {
    if (kind === 'end') {
      this.#handler.end(decodeEnd(payload));
      return 'the peer closed the link';
    }
    if (this.#isGreeted !== (kind !== 'hello')) return 'hello must be the first frame and must be sent only once';
    switch (kind) {
      case 'hello':
        return this.#takeHello(payload);
      case 'messages':
        return this.#takeMessages(payload);
      case 'piece':
      case 'lastPiece':
        return this.#takePiece(payload, kind === 'lastPiece');
      case 'taken':
        return void this.#handler.taken(decodeTaken(payload));
      case 'introduction':
      case 'proof':
        return 'unexpected peer authentication frame';
      default:
        return void this.#handler[kind]();
    }
  }

  #takeHello(payload: Uint8Array): string | undefined {
    const hello = decodeHello(payload);
    if (hello === undefined) return 'malformed hello frame';
    this.#isGreeted = true;
    return this.#handler.hello(hello);
  }

  #takePiece(payload: Uint8Array, isLast: boolean): string | undefined {
    const whole = this.#joiner.push(payload, isLast);
    if (whole === 'tooLong') return 'message too long';
    return whole === undefined ? undefined : this.#takeMessages(whole);
  }

  #takeMessages(payload: Uint8Array): string | undefined {
    const messages = decodePeerMessages(payload);
    if (messages === undefined) return 'malformed messages frame';
    this.#handler.messages(messages);
    return undefined;
  }
}

interface FrameSink {
  /** Writes frames. `onWritten` is called once the operating system has accepted them. */
  write(frames: Buffer, written?: () => void): void;
}

type Signal = 'ping' | 'pong' | 'taken';

/**
 * Flow control window for votes, heartbeats and responses, which may exceed the bulk window by
 * 100%.
 */
const URGENT_WINDOW_BYTES = 2 * PEER_WINDOW_BYTES;

/**
 * Writes queued messages to a connection with flow control. At most PEER_WINDOW_BYTES of bulk data
 * are in flight (sent but unacknowledged); the peer acknowledges every PEER_TAKEN_BYTES. This
 * bounds the data ahead of a heartbeat, regardless of kernel and network buffers. Frames that are
 * ready together are sent in one write.
 */
export class Outlet {
  readonly #sink: FrameSink;
  readonly #queue = new SendQueue();
  /**
   * Control frames that are still being written. The value is true if another one of that kind was
   * requested meanwhile.
   */
  readonly #signals = new Map<Signal, boolean>();
  /** Number of sent bytes that the peer has acknowledged. */
  #takenBytes = 0;
  /** Number of bytes read from the peer, and the number last acknowledged to it. */
  #readBytes = 0;
  #toldBytes = 0;
  #isOpen = true;
  sentBytes = 0;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** Queues and sends payloads. Returns false if any were dropped because the peer is too slow. */
  send(payloads: readonly Payload[]): boolean {
    let kept = this.#isOpen;
    if (this.#isOpen) for (const payload of payloads) kept = this.#queue.push(payload) && kept;
    this.#flush();
    return kept;
  }

  /**
   * Records that the peer has read `bytes` bytes in total, which reopens the flow control window.
   */
  taken(bytes: number): void {
    this.#takenBytes = Math.min(bytes, this.sentBytes);
    this.#flush();
  }

  /** Records that this side has read `bytes` bytes in total, and acknowledges them when due. */
  read(bytes: number): void {
    this.#readBytes = bytes;
    if (bytes - this.#toldBytes >= PEER_TAKEN_BYTES) this.signal('taken');
  }

  /** Sends the hello frame, bypassing the send queue. */
  hello(payload: Uint8Array): void {
    if (this.#isOpen) this.#write(encodeFrame('hello', [payload]));
  }

  /**
   * Sends a control frame, bypassing the send queue. Frames of one kind are coalesced, so a peer
   * that does not read has at most two pending: one in flight and one after the last call.
   */
  signal(kind: Signal): void {
    const isUnderWay = this.#signals.has(kind);
    this.#signals.set(kind, isUnderWay);
    if (isUnderWay || !this.#isOpen) return;
    if (kind === 'taken') this.#toldBytes = this.#readBytes;
    this.#write(kind === 'taken' ? encodeTaken(this.#readBytes) : encodeFrame(kind), () => {
      const isWanted = this.#signals.get(kind);
      this.#signals.delete(kind);
      if (isWanted) this.signal(kind);
    });
  }

  /** Stops writing. Queued payloads are dropped. */
  close(): void {
    this.#isOpen = false;
  }

  #flush(): void {
    if (!this.#isOpen) return;
    const queue = this.#queue;
    const frames: Buffer[] = [];
    let underWay = this.sentBytes - this.#takenBytes;
    const add = (frame: Buffer): void => {
      frames.push(frame);
      underWay += frame.length;
    };
    while (queue.hasUrgent && underWay < URGENT_WINDOW_BYTES) add(queue.takeUrgentFrame());
    while (queue.hasBulk && underWay < PEER_WINDOW_BYTES) add(queue.takeBulkFrame());
    if (frames.length > 0) this.#write(frames.length === 1 ? frames[0]! : Buffer.concat(frames));
  }

  #write(frames: Buffer, written?: () => void): void {
    this.sentBytes += frames.length;
    this.#sink.write(frames, written);
  }
}

/**
 * Send queue for one peer, with two priorities. Votes, heartbeats and responses are urgent;
 * appends, forwarded writes and reports follow in order. Each priority is bounded in bytes, and a
 * payload that does not fit is dropped entirely. Messages are encoded only once. On dequeue, small
 * payloads are batched into one frame and large ones are fragmented.
 */
export class SendQueue {
  readonly #urgent = new BoundedFifo(PEER_URGENT_QUEUE_BYTES_MAX);
  readonly #bulk = new BoundedFifo(PEER_BULK_QUEUE_BYTES_MAX);
  /** Number of bytes of the first bulk payload that have already been sent as fragments. */
  #cut = 0;

  /**
   * Queues a payload. Returns false if it does not fit and is dropped. A payload that needs
   * fragmentation is never treated as urgent.
   */
  push(payload: Payload): boolean {
    if (payload.bytes.length > PEER_FRAME_BYTES_MAX) return false;
    const isUrgent = payload.lane === 'urgent' && payload.bytes.length <= PEER_CHUNK_BYTES;
    return (isUrgent ? this.#urgent : this.#bulk).push(payload.bytes);
  }

  get hasUrgent(): boolean {
    return this.#urgent.first !== undefined;
  }

  get hasBulk(): boolean {
    return this.#bulk.first !== undefined;
  }

  /** Dequeues a frame of urgent payloads. Call only if `hasUrgent` is true. */
  takeUrgentFrame(): Buffer {
    return encodeFrame('messages', this.#urgent.takeUpTo(PEER_CHUNK_BYTES));
  }

  /**
   * Dequeues a frame with at most PEER_CHUNK_BYTES of bulk payload. Call only if `hasBulk` is true.
   */
  takeBulkFrame(): Buffer {
    const first = this.#bulk.first!;
    if (first.length <= PEER_CHUNK_BYTES) {
      return encodeFrame('messages', this.#bulk.takeUpTo(PEER_CHUNK_BYTES));
    }
    const end = Math.min(this.#cut + PEER_CHUNK_BYTES, first.length);
    const piece = first.subarray(this.#cut, end);
    this.#cut = end === first.length ? 0 : end;
    if (end === first.length) this.#bulk.takeUpTo(0);
    return encodeFrame(end === first.length ? 'lastPiece' : 'piece', [piece]);
  }
}

/** FIFO queue of byte arrays with a limit on their total size. */
class BoundedFifo {
  readonly #bytesMax: number;
  readonly #items = new Fifo<Uint8Array>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get first(): Uint8Array | undefined {
    return this.#items.peek();
  }

  push(bytes: Uint8Array): boolean {
    if (this.#bytes + bytes.length > this.#bytesMax) return false;
    this.#items.push(bytes);
    this.#bytes += bytes.length;
    return true;
  }

  /**
   * Dequeues the first item, plus the following items as long as the total stays within `bytesMax`.
   */
  takeUpTo(bytesMax: number): Uint8Array[] {
    const taken: Uint8Array[] = [];
    let bytes = 0;
    for (let next = this.first; next !== undefined; next = this.first) {
      if (taken.length > 0 && bytes + next.length > bytesMax) break;
      taken.push(next);
      bytes += next.length;
      this.#items.shift();
    }
    this.#bytes -= bytes;
    return taken;
  }
}
