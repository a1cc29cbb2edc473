/** An HTTP/1.1 client connection, which carries one request at a time. */
import type { Socket } from 'node:net';
import { formatHead } from './headers.js';
import { type ResponseHead, ResponseParser, type ResponseSink } from './response-parser.js';

/** Receives the events of one request. None follows `onEnd`, `onUpgrade`, `onError` or `destroy`. */
export interface UpstreamHandler extends ResponseSink {
  onEnd(lastChunk: Buffer | undefined, rawTrailers: readonly string[]): void;
  /** Takes over the socket after a 101 response. `rest` was received after its headers. */
  onUpgrade(rawHeaders: readonly string[], socket: Socket, rest: Buffer): void;
  /** `mayBeStale` is true if a reused connection returned no byte. */
  onError(error: NodeJS.ErrnoException, mayBeStale: boolean): void;
  onDrain(): void;
}

export interface UpstreamRequest {
  readonly method: string;
  readonly path: string;
  readonly rawHeaders: readonly string[];
  readonly body: 'none' | 'length' | 'chunked';
}

export class UpstreamConnection implements ResponseSink {
  readonly socket: Socket;
  readonly #onFree: ((connection: UpstreamConnection) => void) | undefined;
  #handler: UpstreamHandler | undefined;
  #parser: ResponseParser | undefined;
  #upgradeHeaders: readonly string[] | undefined;
  #isChunked = false;
  #isSending = false;
  #mayBeStale = false;

  /** `onFree` is called whenever the connection can take another request. */
  constructor(socket: Socket, onFree?: (connection: UpstreamConnection) => void) {
    this.socket = socket;
    this.#onFree = onFree;
    socket.on('data', this.#onBytes).on('end', this.#onSocketEnd);
    socket.on('error', (error) => this.#fail(error));
    socket.on('drain', () => this.#handler?.onDrain());
  }

  /** Sends the head of a request. A body must follow through `write` and `end`. */
  send({ method, path, rawHeaders, body }: UpstreamRequest, handler: UpstreamHandler): void {
    this.#handler = handler;
    this.#parser = new ResponseParser(this, method === 'HEAD');
    this.#isChunked = body === 'chunked';
    this.#isSending = body !== 'none';
    if (this.#isSending) {
      // Send the head together with the part of the body that has already arrived.
      this.socket.cork();
      setImmediate(() => this.socket.uncork());
    }
    this.socket.write(formatHead(`${method} ${path} HTTP/1.1`, rawHeaders), 'latin1');
  }

  /** Returns false if the caller should wait for `onDrain`. */
  write(chunk: Buffer): boolean {
    const { socket } = this;
    if (!this.#isChunked) return socket.write(chunk);
    socket.cork();
    socket.write(`${chunk.length.toString(16)}\r\n`);
    socket.write(chunk);
    const hasCapacity = socket.write('\r\n');
    socket.uncork();
    return hasCapacity;
  }

  end(rawTrailers: readonly string[]): void {
    this.#isSending = false;
    if (this.#isChunked) this.socket.write(formatHead('0', rawTrailers), 'latin1');
  }

  destroy(): void {
    this.#handler = undefined;
    this.socket.destroy();
  }

  onHead(head: ResponseHead): void {
    if (head.status === 101) this.#upgradeHeaders = head.rawHeaders;
    else this.#handler?.onHead(head);
  }

  onData(chunk: Buffer): void {
    this.#handler?.onData(chunk);
  }

  readonly #onBytes = (chunk: Buffer): void => {
    // Bytes on an idle connection would be taken for the response to the next request.
    if (this.#handler === undefined) return this.destroy();
    this.#mayBeStale = false;
    let rest: Buffer | undefined;
    try {
      rest = this.#parser!.push(chunk);
    } catch (error) {
      return this.#fail(error as Error);
    }
    if (rest === undefined) return;
    if (this.#upgradeHeaders === undefined) return this.#complete(rest.length === 0);
    const handler = this.#handler;
    this.#handler = undefined;
    this.socket.off('data', this.#onBytes).off('end', this.#onSocketEnd);
    handler.onUpgrade(this.#upgradeHeaders, this.socket, rest);
  };

  readonly #onSocketEnd = (): void => {
    if (this.#parser?.endsAtClose) return this.#complete(false);
    this.#fail(Object.assign(new Error('the connection was closed'), { code: 'ECONNRESET' }));
  };

  #complete(isIntact: boolean): void {
    const handler = this.#handler;
    const { isKeepAlive, lastChunk, rawTrailers } = this.#parser!;
    this.#handler = undefined;
    this.#parser = undefined;
    // A server may respond before it has the whole request, and then the rest is not sent.
    const isSent = !this.#isSending && this.socket.writableLength === 0;
    if (isIntact && isKeepAlive && isSent && this.#onFree !== undefined) {
      this.#mayBeStale = true;
      this.socket.resume();
      this.#onFree(this);
    } else this.socket.destroy();
    handler?.onEnd(lastChunk, rawTrailers);
  }

  #fail(error: Error): void {
    const handler = this.#handler;
    this.destroy();
    handler?.onError(error, this.#mayBeStale);
  }
}
