/**
 * A connection between two members, inbound or outbound. It sends and receives frames, responds to
 * pings, and reports its closure exactly once, with a reason. Sends are written synchronously
 * unless the peer applies backpressure.
 */
import type { Socket } from 'node:net';
import {
  decodeHello,
  decodePeerMessages,
  encodeHello,
} from '../../../common/codec/peer-messages.js';
import { Fifo } from '../../../common/lib/collections/queue.js';
import type { PeerHello, PeerMessage } from '../../../common/model/peer-messages.js';
import {
  PEER_BULK_QUEUE_BYTES_MAX,
  PEER_CHUNK_BYTES,
  PEER_FRAME_BYTES_MAX,
  PEER_URGENT_QUEUE_BYTES_MAX,
  PEER_WINDOW_BYTES,
  PEER_WINDOW_UPDATE_BYTES,
} from '../limits.js';
import type { Payload, Traffic } from '../transport.js';
import {
  type CloseReason,
  decodeAck,
  decodeEnd,
  encodeAck,
  encodeEnd,
  encodeFrame,
  FragmentReassembler,
  type Frame,
  FrameReader,
  PREFACE,
} from './frame.js';

export interface ConnectionCloseInfo extends CloseReason {
  /**
   * True if the peer or its operating system closed the connection: by reset, EOF or an `end`
   * frame.
   */
  readonly byPeer: boolean;
}

interface PeerConnectionEvents {
  /**
   * Validates the peer's hello. Returns the reason to reject the peer, or undefined to accept it.
   */
  hello(hello: PeerHello): string | undefined;
  messages(messages: readonly PeerMessage[]): void;
  /** Called when the peer responds to a ping. */
  pong(): void;
  /** Called exactly once, as the last event, when the connection closes. */
  ended(closeInfo: ConnectionCloseInfo): void;
}

/** Time allowed for the final frames to be flushed and for the peer to close its side. */
const CLOSE_GRACE_MS = 100;

export class PeerConnection {
  readonly #socket: Socket;
  readonly #events: PeerConnectionEvents;
  readonly #linkReader: LinkReader;
  readonly writer: LinkWriter;
  #isEnded = false;

  constructor(socket: Socket, events: PeerConnectionEvents) {
    this.#socket = socket;
    this.#events = events;
    this.writer = new LinkWriter({
      write: (frames, onWritten) => void socket.write(frames, onWritten),
    });
    this.#linkReader = new LinkReader({
      hello: (hello) => events.hello(hello),
      // An earlier frame in the same chunk may already have closed the link.
      messages: (messages) => this.#isEnded || events.messages(messages),
      ping: () => this.writer.sendControlFrame('pong'),
      pong: () => events.pong(),
      onAck: (bytes) => this.writer.onAck(bytes),
      end: (closeReason) => this.#destroy({ ...closeReason, byPeer: true }),
    });
    socket.setNoDelay(true);
    socket.write(PREFACE);
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('error', ({ message }) => this.#onConnectionLost(message));
    socket.on('close', () => this.#onConnectionLost('closed by the peer'));
    socket.resume();
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  get traffic(): Traffic {
    return { sent: this.writer.sentBytes, received: this.#linkReader.receivedBytes };
  }

  hello(localHello: PeerHello): void {
    this.writer.hello(encodeHello(localHello));
  }

  /**
   * Closes gracefully: sends the reason and flushes what was written. Resolves when the socket has
   * closed.
   */
  end(reason: string, isRefused = false): Promise<void> {
    if (this.#isEnded) return Promise.resolve();
    const socket = this.#socket;
    const socketClosed = new Promise<void>((resolve) => {
      socket.once('close', () => resolve());
    });
    socket.end(encodeEnd({ reason, isRefused }));
    const timer = setTimeout(() => socket.destroy(), CLOSE_GRACE_MS);
    void socketClosed.then(() => clearTimeout(timer));
    this.#finish({ reason, isRefused, byPeer: false });
    return socketClosed;
  }

  /** Destroys the connection without sending an `end` frame, because the peer is unresponsive. */
  abort(reason: string): void {
    this.#destroy({ reason, isRefused: false, byPeer: false });
  }

  #read(chunk: Buffer): void {
    if (this.#isEnded) return;
    const protocolError = this.#linkReader.push(chunk);
    if (protocolError !== undefined) void this.end(protocolError, true);
    else this.writer.onBytesRead(this.#linkReader.receivedBytes);
  }

  #onConnectionLost(reason: string): void {
    this.#finish({ reason, isRefused: false, byPeer: true });
  }

  #destroy(closeInfo: ConnectionCloseInfo): void {
    this.#socket.destroy();
    this.#finish(closeInfo);
  }

  #finish(closeInfo: ConnectionCloseInfo): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.writer.close();
    this.#events.ended(closeInfo);
  }
}

const NOT_READY_FRAME = encodeEnd({ reason: 'the member is not ready', isRefused: false });

/**
 * Closes an inbound connection with an `end` frame. By default it says that the member is not
 * ready, and the peer dials again.
 */
export function rejectConnection(socket: Socket, closeReason: Uint8Array = NOT_READY_FRAME): void {
  socket.on('error', () => {});
  socket.end(Buffer.concat([PREFACE, closeReason]));
  socket.resume();
}

export interface LinkReaderHandler extends Omit<PeerConnectionEvents, 'ended'> {
  ping(): void;
  /** Called when the peer acknowledges having read `bytes` bytes in total. */
  onAck(bytes: number): void;
  /** Called when the peer closes the link with an `end` frame. */
  end(closeReason: CloseReason): void;
}

/**
 * Parses the inbound stream of a link: the hello first, then messages. Malformed or out-of-order
 * input closes the link with a reason. Nothing is delivered before the hello is accepted.
 */
export class LinkReader {
  readonly #handler: LinkReaderHandler;
  readonly #frameReader = new FrameReader((frame) => this.#handleFrame(frame));
  readonly #reassembler = new FragmentReassembler();
  #hasReceivedHello = false;
  receivedBytes = 0;

  constructor(handler: LinkReaderHandler) {
    this.#handler = handler;
  }

  /** Consumes received bytes. Returns an error if the link must be closed, otherwise undefined. */
  push(chunk: Uint8Array): string | undefined {
    this.receivedBytes += chunk.length;
    return this.#frameReader.push(chunk);
  }

  #handleFrame({ kind, payload }: Frame): string | undefined {
    if (kind === 'end') {
      this.#handler.end(decodeEnd(payload));
      return 'the peer closed the link';
    }
    if (this.#hasReceivedHello !== (kind !== 'hello'))
      return 'hello must be the first frame and must be sent only once';
    switch (kind) {
      case 'hello':
        return this.#handleHello(payload);
      case 'messages':
        return this.#handleMessages(payload);
      case 'fragment':
      case 'lastFragment':
        return this.#handleFragment(payload, kind === 'lastFragment');
      case 'ack':
        return void this.#handler.onAck(decodeAck(payload));
      case 'introduction':
      case 'proof':
        return 'unexpected peer authentication frame';
      default:
        return void this.#handler[kind]();
    }
  }

  #handleHello(payload: Uint8Array): string | undefined {
    const hello = decodeHello(payload);
    if (hello === undefined) return 'malformed hello frame';
    this.#hasReceivedHello = true;
    return this.#handler.hello(hello);
  }

  #handleFragment(payload: Uint8Array, isLast: boolean): string | undefined {
    const reassembledPayload = this.#reassembler.push(payload, isLast);
    if (reassembledPayload === 'tooLong') return 'message too long';
    return reassembledPayload === undefined ? undefined : this.#handleMessages(reassembledPayload);
  }

  #handleMessages(payload: Uint8Array): string | undefined {
    const messages = decodePeerMessages(payload);
    if (messages === undefined) return 'malformed messages frame';
    const releaseError = validateSenderRelease(messages);
    if (releaseError === undefined) this.#handler.messages(messages);
    return releaseError;
  }
}

/** The newest cluster version that release 0.2.0 supports. */
const OLDEST_PEER_VERSION = 14;

/**
 * Returns an error for a member from before 0.2.0, beside which a drain would not wait for all
 * pollers. Its hello has the same peer protocol version as that of 0.2.0, so only its status
 * identifies it. Missing lags are no proof, because an outdated member omits them when it exits.
 */
function validateSenderRelease(messages: readonly PeerMessage[]): string | undefined {
  for (const message of messages) {
    if (message.type !== 'status' || message.readerLags !== undefined) continue;
    if (message.maxSupportedVersion < OLDEST_PEER_VERSION)
      return `${message.name} runs ${message.version}, which cannot run beside this release: upgrade all members to 0.2.0 first`;
  }
  return undefined;
}

interface FrameSink {
  /** Writes frames. `onWritten` is called once the operating system has accepted them. */
  write(frames: Buffer, onWritten?: () => void): void;
}

const PING_FRAME = encodeFrame('ping');

type ControlFrameKind = 'ping' | 'pong' | 'ack';

/**
 * Flow control window for urgent messages (votes, heartbeats and responses). It is twice the window
 * for bulk data, so they can still be sent when that one is full.
 */
const URGENT_WINDOW_BYTES = 2 * PEER_WINDOW_BYTES;

/**
 * Writes queued messages to a peer connection with flow control. At most `PEER_WINDOW_BYTES` of
 * bulk data are sent but unacknowledged; the peer acknowledges every `PEER_WINDOW_UPDATE_BYTES`.
 * This limits how much data a heartbeat can be stuck behind, regardless of kernel and network
 * buffers. Frames that are ready together are sent in one write.
 */
export class LinkWriter {
  readonly #sink: FrameSink;
  readonly #queue = new SendQueue();
  /**
   * The kinds of control frame (ping, pong, ack) that are still being written to the socket. The
   * value is true if another frame of that kind must be sent afterwards.
   */
  readonly #pendingControlFrames = new Map<ControlFrameKind, boolean>();
  /** Number of sent bytes that the peer has acknowledged. */
  #ackedBytes = 0;
  /** Total number of bytes read from the peer. */
  #readBytes = 0;
  /** The value of `#readBytes` that was last acknowledged to the peer. */
  #reportedReadBytes = 0;
  #isOpen = true;
  sentBytes = 0;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /**
   * Queues and sends payloads, after a ping if `withPing` is set. Returns false if any were dropped
   * because the peer is too slow.
   */
  send(payloads: readonly Payload[], withPing = false): boolean {
    let allQueued = this.#isOpen;
    if (this.#isOpen)
      for (const payload of payloads) allQueued = this.#queue.push(payload) && allQueued;
    this.#flush(withPing ? [PING_FRAME] : []);
    return allQueued;
  }

  /**
   * Records that the peer has read `bytes` bytes in total, which reopens the flow control window.
   */
  onAck(bytes: number): void {
    this.#ackedBytes = Math.min(bytes, this.sentBytes);
    this.#flush();
  }

  /** Records that this side has read `bytes` bytes in total, and acknowledges them when due. */
  onBytesRead(bytes: number): void {
    this.#readBytes = bytes;
    if (bytes - this.#reportedReadBytes >= PEER_WINDOW_UPDATE_BYTES) this.sendControlFrame('ack');
  }

  /** Sends the hello frame, bypassing the send queue. */
  hello(payload: Uint8Array): void {
    if (this.#isOpen) this.#write(encodeFrame('hello', [payload]));
  }

  /**
   * Sends a control frame, bypassing the send queue. Frames of one kind are coalesced, so a peer
   * that does not read has at most two pending: one in flight and one after the last call.
   */
  sendControlFrame(kind: ControlFrameKind): void {
    const isInFlight = this.#pendingControlFrames.has(kind);
    this.#pendingControlFrames.set(kind, isInFlight);
    if (isInFlight || !this.#isOpen) return;
    if (kind === 'ack') this.#reportedReadBytes = this.#readBytes;
    this.#write(kind === 'ack' ? encodeAck(this.#readBytes) : encodeFrame(kind), () => {
      const shouldResend = this.#pendingControlFrames.get(kind);
      this.#pendingControlFrames.delete(kind);
      if (shouldResend) this.sendControlFrame(kind);
    });
  }

  /** Stops writing. Queued payloads are dropped. */
  close(): void {
    this.#isOpen = false;
  }

  #flush(frames: Buffer[] = []): void {
    if (!this.#isOpen) return;
    const queue = this.#queue;
    let inFlightBytes = this.sentBytes - this.#ackedBytes;
    const add = (frame: Buffer): void => {
      frames.push(frame);
      inFlightBytes += frame.length;
    };
    while (queue.hasUrgent && inFlightBytes < URGENT_WINDOW_BYTES) add(queue.takeUrgentFrame());
    while (queue.hasBulk && inFlightBytes < PEER_WINDOW_BYTES) add(queue.takeBulkFrame());
    if (frames.length > 0) this.#write(frames.length === 1 ? frames[0]! : Buffer.concat(frames));
  }

  #write(frames: Buffer, onWritten?: () => void): void {
    this.sentBytes += frames.length;
    this.#sink.write(frames, onWritten);
  }
}

/**
 * Send queue for one peer, with two priorities. Votes, heartbeats and responses are urgent;
 * appends, forwarded writes and reports follow in order. Each priority is bounded in bytes, and a
 * payload that does not fit is dropped entirely. Messages are encoded only once. On dequeue, small
 * payloads are batched into one frame and large ones are fragmented.
 */
export class SendQueue {
  readonly #urgent = new BoundedByteQueue(PEER_URGENT_QUEUE_BYTES_MAX);
  readonly #bulk = new BoundedByteQueue(PEER_BULK_QUEUE_BYTES_MAX);
  /** Number of bytes of the first bulk payload that have already been sent as fragments. */
  #fragmentOffset = 0;

  /**
   * Queues a payload. Returns false if it does not fit and is dropped. A payload that needs
   * fragmentation is never treated as urgent.
   */
  push(payload: Payload): boolean {
    if (payload.bytes.length > PEER_FRAME_BYTES_MAX) return false;
    const isUrgent = payload.priority === 'urgent' && payload.bytes.length <= PEER_CHUNK_BYTES;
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
    const firstPayload = this.#bulk.first!;
    if (firstPayload.length <= PEER_CHUNK_BYTES) {
      return encodeFrame('messages', this.#bulk.takeUpTo(PEER_CHUNK_BYTES));
    }
    const end = Math.min(this.#fragmentOffset + PEER_CHUNK_BYTES, firstPayload.length);
    const fragment = firstPayload.subarray(this.#fragmentOffset, end);
    this.#fragmentOffset = end === firstPayload.length ? 0 : end;
    if (end === firstPayload.length) this.#bulk.takeUpTo(0);
    return encodeFrame(end === firstPayload.length ? 'lastFragment' : 'fragment', [fragment]);
  }
}

/** FIFO queue of byte arrays with a limit on their total size. */
class BoundedByteQueue {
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
    const batch: Uint8Array[] = [];
    let bytes = 0;
    for (let nextItem = this.first; nextItem !== undefined; nextItem = this.first) {
      if (batch.length > 0 && bytes + nextItem.length > bytesMax) break;
      batch.push(nextItem);
      bytes += nextItem.length;
      this.#items.shift();
    }
    this.#bytes -= bytes;
    return batch;
  }
}
