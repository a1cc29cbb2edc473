/**
 * One direction of one proxied connection. Chunks are queued until their delay has elapsed and the
 * direction's rule lets them pass. The close of the connection goes through the same queue, so a
 * blackholed link does not reveal that the peer is gone.
 */
import type { Socket } from 'node:net';

/** The faults applied to traffic in one direction. Unset fields have no effect. */
export interface LinkRule {
  /** Holds back everything, including the close of a connection. */
  readonly isHeld?: boolean;
  /** Resets new connections in this direction immediately. */
  readonly isRefused?: boolean;
  /** Delays each chunk by a random time in this range. Order is preserved. */
  readonly delayMs?: readonly [number, number];
  readonly bytesPerSecond?: number;
  /**
   * Fraction of chunks that are delayed by a TCP retransmission timeout, to simulate packet loss.
   */
  readonly loss?: number;
  /**
   * Closes the connection that carries this byte, counted from when the rule was set, in the middle
   * of its data.
   */
  readonly cutAtByte?: number;
}

/** The state of one direction, shared by all connections between two names. */
export interface Direction {
  rule: LinkRule;
  /** Bytes forwarded since the rule was set. */
  bytes: number;
}

export interface PipeOptions {
  readonly source: Socket;
  readonly sink: Socket;
  readonly direction: Direction;
  readonly random: () => number;
}

interface QueuedChunk {
  readonly dueMs: number;
  /** The data, or a marker that the source has half-closed (`end`) or closed (`close`). */
  readonly payload: Buffer | 'end' | 'close';
}

/** The delay caused by a lost packet: Linux's minimum retransmission timeout. */
const RETRANSMISSION_MS = 200;
/** Simulates network buffers: beyond this many queued bytes, the source is paused. */
const QUEUED_BYTES_MAX = 256 * 1024;

export class LinkPipe {
  readonly #options: PipeOptions;
  readonly #queue: QueuedChunk[] = [];
  #queuedBytes = 0;
  #lastDueMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #isDraining = false;

  constructor(options: PipeOptions) {
    this.#options = options;
    const { source } = options;
    source.on('data', (chunk: Buffer) => this.#push(chunk));
    source.once('end', () => this.#push('end'));
    source.once('close', () => this.#push('close'));
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#queue.length = 0;
  }

  /** Forwards all chunks that are due and not held back. */
  pump(): void {
    clearTimeout(this.#timer);
    const { direction, sink } = this.#options;
    while (this.#queue.length > 0 && !this.#isDraining && direction.rule.isHeld !== true) {
      const waitMs = this.#queue[0]!.dueMs - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.pump(), Math.ceil(waitMs));
        return;
      }
      const { payload } = this.#queue.shift()!;
      if (payload === 'end') sink.end();
      else if (payload === 'close') sink.destroy();
      else this.#writeChunk(payload);
    }
  }

  #push(payload: QueuedChunk['payload']): void {
    this.#queue.push({ dueMs: this.#computeDueMs(payload), payload });
    if (typeof payload !== 'string') this.#queuedBytes += payload.length;
    if (this.#queuedBytes > QUEUED_BYTES_MAX) this.#options.source.pause();
    this.pump();
  }

  #computeDueMs(payload: QueuedChunk['payload']): number {
    const { direction, random } = this.#options;
    const { delayMs = [0, 0], loss = 0, bytesPerSecond } = direction.rule;
    const nowMs = performance.now();
    let dueMs = nowMs + delayMs[0] + random() * (delayMs[1] - delayMs[0]);
    if (loss > 0 && random() < loss) dueMs += RETRANSMISSION_MS;
    dueMs = Math.max(dueMs, this.#lastDueMs);
    if (bytesPerSecond !== undefined && typeof payload !== 'string') {
      dueMs += (payload.length / bytesPerSecond) * 1_000;
    }
    this.#lastDueMs = dueMs;
    return dueMs;
  }

  #writeChunk(chunk: Buffer): void {
    const { direction, source, sink } = this.#options;
    this.#queuedBytes -= chunk.length;
    if (source.isPaused() && this.#queuedBytes <= QUEUED_BYTES_MAX) source.resume();
    if (sink.destroyed) return;
    const { cutAtByte } = direction.rule;
    const start = direction.bytes;
    direction.bytes += chunk.length;
    if (cutAtByte !== undefined && start < cutAtByte && direction.bytes >= cutAtByte) {
      sink.write(chunk.subarray(0, cutAtByte - start), () => sink.destroy());
      source.destroy();
      return;
    }
    if (!sink.write(chunk)) this.#waitForDrain();
  }

  #waitForDrain(): void {
    const { sink } = this.#options;
    this.#isDraining = true;
    const resume = () => {
      sink.off('drain', resume);
      sink.off('close', resume);
      this.#isDraining = false;
      this.pump();
    };
    sink.once('drain', resume);
    sink.once('close', resume);
  }
}
