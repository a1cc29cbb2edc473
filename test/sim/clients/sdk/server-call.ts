/**
 * Simulated counterpart of the production `ServerCall` that gRPC handlers receive. It emits the
 * same events in the same order, and reports the end of a call in the same way.
 */
import { EventEmitter } from 'node:events';
import { Metadata } from '@grpc/grpc-js';
import type { CallStatus } from '../../../../src/protocols/grpc/status.js';
import type { Method } from '../../../../src/rpc/message-types.js';

export interface ServerCallTerms {
  readonly method: Method<unknown, unknown>;
  readonly connection: object;
  readonly deadline: number;
  readonly peer: string;
  /** The request metadata that the client sent. */
  readonly metadata?: Metadata | undefined;
  readonly write: (bytes: Buffer, taken: () => void) => void;
  readonly finished: (status: CallStatus | undefined) => void;
}

export class ServerCall extends EventEmitter {
  request: unknown;
  /** The response headers, which are sent with the first message. */
  headers: Metadata | undefined;
  /** Called when the client has sent its single request message and half-closed. */
  onRequest: () => void = () => undefined;
  endedBy: 'peerClosed' | 'local' = 'peerClosed';
  /** Always false, because simulated clients cancel only by losing their connection. */
  readonly isCancelled = false;
  readonly #terms: ServerCallTerms;
  #isFinished = false;
  #isClosed = false;

  constructor(terms: ServerCallTerms) {
    super();
    this.#terms = terms;
    this.on('error', (status: CallStatus) => this.#finish(status));
  }

  get connection(): object {
    return this.#terms.connection;
  }

  get isOver(): boolean {
    return this.#isFinished || this.#isClosed;
  }

  readonly authenticatedIdentities = [];
  readonly isLocal = false;
  readonly isAuthorized = true;

  markAuthorized(): boolean {
    return true;
  }

  /** Does nothing, because simulated clients never present a token. */
  addIdentity(): void {}
  pause(): void {}
  resume(): void {}

  getPeer(): string {
    return this.#terms.peer;
  }

  getDeadline(): number {
    return this.#terms.deadline;
  }

  header(name: string): string | undefined {
    return this.#terms.metadata?.get(name)[0] as string | undefined;
  }

  sendHeaders(headers: Readonly<Record<string, string>>): void {
    this.headers ??= Metadata.fromHttp2Headers(headers);
  }

  message(bytes: Buffer): void {
    const { method } = this.#terms;
    const message = method.requestDeserialize(bytes);
    if (method.requestStream) this.emit('data', message);
    else this.request = message;
  }

  halfClose(): void {
    if (this.#terms.method.requestStream) this.emit('end');
    else this.onRequest();
  }

  write(message: Buffer, taken: () => void): boolean {
    if (this.isOver) return false;
    this.#terms.write(this.#terms.method.responseSerialize(message), taken);
    return true;
  }

  end(): void {
    this.#finish(undefined);
  }

  /** Cancels the call, because either the client or the member closed the connection. */
  cancel(by: 'peerClosed' | 'local'): void {
    if (this.#isClosed) return;
    this.endedBy = by;
    this.close();
  }

  #finish(status: CallStatus | undefined): void {
    if (this.isOver) return;
    this.#isFinished = true;
    this.#terms.finished(status);
  }

  /** Closes the call after both sides have finished with it. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.emit('close');
    this.emit('cancelled');
  }
}
