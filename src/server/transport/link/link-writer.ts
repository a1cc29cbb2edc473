/**
 * The sending side of a peer connection: two priorities and flow control, so that heartbeats wait
 * behind little bulk data, however slow the link is.
 */
import { Fifo } from '../../../common/lib/collections/queue.js';
import {
  PEER_BULK_QUEUE_BYTES_MAX,
  PEER_CHUNK_BYTES,
  PEER_FRAME_BYTES_MAX,
  PEER_URGENT_QUEUE_BYTES_MAX,
  PEER_WINDOW_BYTES,
  PEER_WINDOW_BYTES_MIN,
  PEER_WINDOW_MS,
  PEER_WINDOW_UPDATE_BYTES,
} from '../limits.js';
import type { Payload } from '../transport.js';
import { encodeAck, encodeFrame } from './frame.js';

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

/** The flow control window for bulk data, which follows the rate at which the peer receives it. */
class BulkWindow {
  readonly #nowMs: () => number;
  /** The acknowledged bytes, with exponential decay. */
  #recentBytes = 0;
  #ackedAtMs = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  hasCapacity(inFlightBytes: number): boolean {
    if (inFlightBytes < PEER_WINDOW_BYTES_MIN) return true;
    return inFlightBytes < Math.min(this.#getRecentBytes(), PEER_WINDOW_BYTES);
  }

  onAcked(bytes: number): void {
    this.#recentBytes = this.#getRecentBytes() + bytes;
    this.#ackedAtMs = this.#nowMs();
  }

  #getRecentBytes(): number {
    return this.#recentBytes * Math.exp((this.#ackedAtMs - this.#nowMs()) / PEER_WINDOW_MS);
  }
}

/**
 * Writes queued messages to a peer connection with flow control. At most one `BulkWindow` of
 * bulk data is sent but unacknowledged; the peer acknowledges every `PEER_WINDOW_UPDATE_BYTES`.
 * This limits how much data a heartbeat can be stuck behind, regardless of kernel and network
 * buffers. Frames that are ready together are sent in one write.
 */
export class LinkWriter {
  readonly #sink: FrameSink;
  readonly #queue = new SendQueue();
  readonly #window: BulkWindow;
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

  constructor(sink: FrameSink, nowMs = () => performance.now()) {
    this.#window = new BulkWindow(nowMs);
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
    const ackedBytes = Math.min(bytes, this.sentBytes);
    this.#window.onAcked(Math.max(0, ackedBytes - this.#ackedBytes));
    this.#ackedBytes = ackedBytes;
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
    while (queue.hasBulk && this.#window.hasCapacity(inFlightBytes)) add(queue.takeBulkFrame());
    if (frames.length > 0) this.#write(frames.length === 1 ? frames[0]! : Buffer.concat(frames));
  }

  #write(frames: Buffer, onWritten?: () => void): void {
    this.sentBytes += frames.length;
    this.#sink.write(frames, onWritten);
  }
}

/**
 * Send queue for one peer, with two priorities. Votes, heartbeats and responses are urgent;
 * appends, forwarded writes and large reports follow in order. Each is bounded in bytes, and a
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
