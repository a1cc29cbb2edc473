/**
 * One connection between two members, whoever dialed it: what is sent, what comes, and one end with its reason. What is
 * sent leaves within the call, unless the other side does not keep up. Pings are answered here.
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
  /** The other side closed it, or its process did: reset, end of the connection, or by a word of its own. */
  readonly byPeer: boolean;
}

interface WireEvents {
  /** Why the peer is refused, or undefined to go on. */
  hello(hello: PeerHello): string | undefined;
  messages(messages: readonly PeerMessage[]): void;
  /** It has answered a ping. */
  pong(): void;
  /** Once, and last. */
  ended(end: WireEnd): void;
}

/** For the last frames to leave, and for the other side to end as well. */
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
      // What came before them in the same piece may have ended the link.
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

  /** Says why, lets what was sent go out, and ends. Resolves when the connection is gone. */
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

  /** Without a word: nobody listens at the other side. */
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

/** A member that is not ready yet says so; whoever dialed tries again. */
export function turnAway(socket: Socket, word: Uint8Array = NOT_READY): void {
  socket.on('error', () => {});
  socket.end(Buffer.concat([PREFACE, word]));
  socket.resume();
}

export interface InletHandler extends Omit<WireEvents, 'ended'> {
  ping(): void;
  /** Of what was sent there so many bytes were read. */
  taken(bytes: number): void;
  /** The other side ends the link. */
  end(word: EndWord): void;
}

/**
 * Reads what a connection brings: the hello first, then messages. Anything that is not a frame, a message or in its
 * place ends the link with a reason; nothing is delivered before the hello was accepted.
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

  /** Why the link must end, or undefined. */
  push(chunk: Uint8Array): string | undefined {
    this.receivedBytes += chunk.length;
    return this.#reader.push(chunk);
  }

  #take({ kind, payload }: Frame): string | undefined {
    if (kind === 'end') {
      this.#handler.end(decodeEnd(payload));
      return 'the peer has ended the link';
    }
    if (this.#isGreeted !== (kind !== 'hello')) return 'hello must come first, and once';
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
        return 'a proof that nobody asked for';
      default:
        return void this.#handler[kind]();
    }
  }

  #takeHello(payload: Uint8Array): string | undefined {
    const hello = decodeHello(payload);
    if (hello === undefined) return 'hello cannot be read';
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
    if (messages === undefined) return 'messages cannot be read';
    this.#handler.messages(messages);
    return undefined;
  }
}

interface FrameSink {
  /** `written`: once the system has taken it. */
  write(frames: Buffer, written?: () => void): void;
}

type Signal = 'ping' | 'pong' | 'taken';

/** Votes, heartbeats and answers may go beyond the window of bulk by as much again. */
const URGENT_WINDOW_BYTES = 2 * PEER_WINDOW_BYTES;

/**
 * Writes a queue to one connection without ever having more than PEER_WINDOW_BYTES of bulk on the way: sent, and not
 * yet read by the other side, which says every PEER_TAKEN_BYTES how far it is. That is all a heartbeat can find ahead
 * of it, whatever the system and the network would hold. What is due at once leaves as one write.
 */
export class Outlet {
  readonly #sink: FrameSink;
  readonly #queue = new SendQueue();
  /** Not written out yet, and whether another one was wanted since. */
  readonly #signals = new Map<Signal, boolean>();
  /** Read there of what was sent. */
  #takenBytes = 0;
  /** Read here of what came, and as far as the other side knows. */
  #readBytes = 0;
  #toldBytes = 0;
  #isOpen = true;
  sentBytes = 0;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** False when at least one payload was dropped: the other side is too slow. */
  send(payloads: readonly Payload[]): boolean {
    let kept = this.#isOpen;
    if (this.#isOpen) for (const payload of payloads) kept = this.#queue.push(payload) && kept;
    this.#flush();
    return kept;
  }

  /** The other side has read so much of what was sent. */
  taken(bytes: number): void {
    this.#takenBytes = Math.min(bytes, this.sentBytes);
    this.#flush();
  }

  /** This side has read so much of what came. */
  read(bytes: number): void {
    this.#readBytes = bytes;
    if (bytes - this.#toldBytes >= PEER_TAKEN_BYTES) this.signal('taken');
  }

  /** Past every queue. */
  hello(payload: Uint8Array): void {
    if (this.#isOpen) this.#write(encodeFrame('hello', [payload]));
  }

  /** Past every queue. Whoever reads none of them gets two at most: one that is under way, and one after the last call. */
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

  /** What is queued is dropped; nothing is written from here on. */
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
 * What waits for one peer, in two lanes: votes, heartbeats and answers go first; appends, forwards and reports
 * keep their order behind them. Bounded in bytes per lane: what does not fit is refused whole. Messages are
 * encoded once, here; taking joins small payloads into one frame and cuts long ones into pieces.
 */
export class SendQueue {
  readonly #urgent = new BoundedFifo(PEER_URGENT_QUEUE_BYTES_MAX);
  readonly #bulk = new BoundedFifo(PEER_BULK_QUEUE_BYTES_MAX);
  /** How much of the first bulk payload has gone out as pieces. */
  #cut = 0;

  /** False when it does not fit and is dropped. What needs pieces is never urgent. */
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

  /** Call only when there is one. */
  takeUrgentFrame(): Buffer {
    return encodeFrame('messages', this.#urgent.takeUpTo(PEER_CHUNK_BYTES));
  }

  /** At most PEER_CHUNK_BYTES of payload. Call only when there is one. */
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

/** First in, first out, bounded in bytes. */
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

  /** The first item, and those behind it that fit into `bytesMax` together with it. */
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
