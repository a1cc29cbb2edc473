/**
 * What a handler of the gRPC door is given as its call, in virtual time: the twin of `ServerCall`, with the
 * events, in the order, and with what it says of how a call ended.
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
  /** That the client sent. */
  readonly metadata?: Metadata | undefined;
  readonly write: (bytes: Buffer, taken: () => void) => void;
  readonly finished: (status: CallStatus | undefined) => void;
}

export class ServerCall extends EventEmitter {
  request: unknown;
  /** Sent with the first message. */
  headers: Metadata | undefined;
  /** One message was sent and no more will be. */
  onRequest: () => void = () => undefined;
  endedBy: 'peerClosed' | 'local' = 'peerClosed';
  /** Clients of the simulation cancel by losing their connection. */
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

  /** Nobody shows a token in the simulation. */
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

  /** By the client, or by this side's own end of the connection. */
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

  /** Both sides are done with it. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.emit('close');
    this.emit('cancelled');
  }
}
