/** Streams a request body to an instance, and buffers a small one so that it can be sent again. */
import type { ClientRequest, IncomingMessage } from 'node:http';
import { flushHeaders } from './headers.js';
import { REPLAY_BYTES_MAX } from './limits.js';

export class RequestBody {
  readonly #source: IncomingMessage;
  readonly #onProgress: () => void;
  /** The chunks that were read so far, or undefined if they are not all buffered. */
  #chunks: Buffer[] | undefined;
  #byteCount = 0;
  #target: ClientRequest | undefined;
  #isReading = false;

  constructor(source: IncomingMessage, shouldBuffer: boolean, onProgress: () => void) {
    this.#onProgress = onProgress;
    this.#source = source;
    this.#chunks = shouldBuffer ? [] : undefined;
  }

  get isReplayable(): boolean {
    return this.#chunks !== undefined;
  }

  /** The number of bytes that were read from the client. */
  get byteCount(): number {
    return this.#byteCount;
  }

  /** True if the instance has accepted all that the client has sent, and more is to come. */
  get isWaitingForClient(): boolean {
    return !this.#source.complete && !this.#source.isPaused();
  }

  /** Sends the body from its start. Nothing is read before, so a failed connect needs no buffer. */
  sendTo(target: ClientRequest): void {
    const source = this.#source;
    this.#target = target;
    for (const chunk of this.#chunks ?? []) target.write(chunk);
    if (source.readableEnded) return this.#end();
    if (source.readableLength === 0) flushHeaders(target);
    target.on('drain', () => this.#target === target && source.resume());
    if (!this.#isReading)
      source.on('data', (chunk: Buffer) => this.#onData(chunk)).on('end', () => this.#end());
    this.#isReading = true;
    source.resume();
  }

  /** Stops sending until the next `sendTo`. */
  detach(): void {
    this.#target = undefined;
    this.#source.pause();
  }

  /** Discards the rest of the body, so that the client can finish sending and read the response. */
  discard(): void {
    this.#target = undefined;
    this.#chunks = undefined;
    this.#source.resume();
  }

  #onData(chunk: Buffer): void {
    this.#onProgress();
    this.#byteCount += chunk.length;
    if (this.#byteCount > REPLAY_BYTES_MAX) this.#chunks = undefined;
    this.#chunks?.push(chunk);
    if (this.#target?.write(chunk) === false) this.#source.pause();
  }

  #end(): void {
    this.#onProgress();
    forwardTrailers(this.#source, this.#target);
    this.#target?.end();
  }
}

export function forwardTrailers(
  { rawTrailers }: IncomingMessage,
  target: Pick<ClientRequest, 'addTrailers'> | undefined,
): void {
  if (rawTrailers.length === 0) return;
  const names = rawTrailers.filter((_, i) => i % 2 === 0);
  target?.addTrailers(names.map((name, i): [string, string] => [name, rawTrailers[2 * i + 1]!]));
}
