/**
 * The streamed body of a request. `fetch` reads from a stream before it has connected, and an HTTP/2
 * server can refuse a request whose upload has begun, so the first chunks are retained for the next
 * attempt.
 */
import { setImmediate } from 'node:timers/promises';

/** Chunks are discarded once both limits are exceeded. A body in memory is often one large chunk. */
const RETAINED_BYTES_MAX = 1024 * 1024;
const RETAINED_CHUNKS_MAX = 4;

export class StreamBody {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  /** Every read so far, while the body can be sent again. The end is an undefined chunk. */
  #reads: Promise<Uint8Array | undefined>[] | undefined = [];
  #bytes = 0;
  #currentStream: ReadableStream | undefined;
  #isLastAttempt = false;
  #isCancelled = false;
  /** True if the caller's stream has failed, which is not the fault of an instance. */
  hasFailed = false;

  constructor(stream: ReadableStream<Uint8Array>) {
    this.#reader = stream.getReader();
  }

  get canResend(): boolean {
    return this.#reads !== undefined && !this.hasFailed;
  }

  /** Returns the stream for the next attempt. That of an earlier attempt fails on its next read. */
  open(): ReadableStream<Uint8Array> {
    let position = 0;
    const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
      if (this.#currentStream !== stream) throw new Error('the request was sent again');
      const chunk = await this.#read(position++);
      // A cancelled reader reports the end, and the server would accept the truncated body.
      if (this.#isCancelled) throw new Error('the request was cancelled');
      if (chunk === undefined) controller.close();
      else controller.enqueue(chunk);
    };
    const cancel = (reason: unknown): void => {
      if (this.#currentStream !== stream) return;
      this.#currentStream = undefined;
      if (this.#isLastAttempt) this.cancel(reason);
    };
    const stream: ReadableStream = new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
    this.#currentStream = stream;
    return stream;
  }

  /** Marks the current attempt as the last, so that its cancellation reaches the caller's stream. */
  commit(): void {
    this.#isLastAttempt = true;
    if (this.#currentStream === undefined) this.cancel(undefined);
  }

  cancel(reason: unknown): void {
    this.#isCancelled = true;
    // The rejection is that of a stream that has already failed.
    this.#reader.cancel(reason).catch(() => undefined);
  }

  /** Returns the whole body if it is available in this event-loop iteration, and can be retained. */
  async readIfComplete(): Promise<Uint8Array | undefined> {
    const nextIteration = setImmediate('pending' as const);
    const chunks: Uint8Array[] = [];
    while (!this.#isFull) {
      const chunk = await Promise.race([this.#read(chunks.length), nextIteration]);
      if (chunk === undefined) return Buffer.concat(chunks);
      if (typeof chunk === 'string') return undefined;
      chunks.push(chunk);
    }
    return undefined;
  }

  get #isFull(): boolean {
    return this.#bytes > RETAINED_BYTES_MAX && (this.#reads?.length ?? 0) > RETAINED_CHUNKS_MAX;
  }

  #read(position: number): Promise<Uint8Array | undefined> {
    const retainedRead = this.#reads?.[position];
    if (retainedRead !== undefined) return retainedRead;
    if (this.#isFull) this.#reads = undefined;
    const read = this.#reader.read().then(
      ({ value }) => {
        this.#bytes += value?.length ?? 0;
        return value;
      },
      (error: unknown) => {
        this.hasFailed = true;
        throw error;
      },
    );
    this.#reads?.push(read);
    return read;
  }
}
