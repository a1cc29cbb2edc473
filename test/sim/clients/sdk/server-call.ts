/**
 * Simulated counterpart of the production `ServerCall` that gRPC handlers receive. It emits the
 * same events in the same order, and reports the end of a call in the same way.
 */
import { EventEmitter } from 'node:events';
import { Metadata } from '@grpc/grpc-js';
import type { Method } from '../../../../src/common/rpc/message-types.js';
import type { CallStatus } from '../../../../src/protocols/grpc-common/error-status.js';

export interface ServerCallDeps {
  readonly method: Method<unknown, unknown>;
  readonly connection: object;
  readonly deadline: number;
  readonly peer: string;
  readonly token?: string | undefined;
  /** The request metadata that the client sent. */
  readonly metadata?: Metadata | undefined;
  readonly write: (bytes: Buffer, onFlushed: () => void) => void;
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
  readonly #deps: ServerCallDeps;
  #isFinished = false;
  #isClosed = false;
  #unflushedCount = 0;
  #beforeWrite: ((messageBytes: number) => void) | undefined;
  #isMessageAllowed = (): boolean => true;
  /** The input that has arrived since `pause`. */
  #deferredInput: (() => void)[] | undefined;

  constructor(deps: ServerCallDeps) {
    super();
    this.#deps = deps;
    this.on('error', (status: CallStatus) => this.#finish(status));
  }

  get connection(): object {
    return this.#deps.connection;
  }

  get isOver(): boolean {
    return this.#isFinished || this.#isClosed;
  }

  readonly authenticatedIdentities: string[] = [];
  readonly isLocal = false;
  readonly isAuthorized = true;

  markAuthorized(): boolean {
    return true;
  }

  addIdentities(identities: readonly string[]): void {
    this.authenticatedIdentities.push(...identities);
  }

  setMessageGuard(isAllowed: () => boolean): void {
    this.#isMessageAllowed = isAllowed;
  }

  revoke(status: CallStatus): void {
    this.emit('error', status);
  }

  pause(): void {
    this.#deferredInput ??= [];
  }

  resume(): void {
    const input = this.#deferredInput ?? [];
    this.#deferredInput = undefined;
    for (const deliver of input) deliver();
  }

  getPeer(): string {
    return this.#deps.peer;
  }

  getDeadline(): number {
    return this.#deps.deadline;
  }

  header(name: string): string | undefined {
    const { token } = this.#deps;
    if (name === 'authorization') return token && `Bearer ${token}`;
    return this.#deps.metadata?.get(name)[0] as string | undefined;
  }

  sendHeaders(headers: Readonly<Record<string, string>>): void {
    this.headers ??= Metadata.fromHttp2Headers(headers);
  }

  message(bytes: Buffer): void {
    if (this.#deferredInput) return void this.#deferredInput.push(() => this.message(bytes));
    if (!this.#isMessageAllowed()) return;
    const { method } = this.#deps;
    const message = method.requestDeserialize(bytes);
    if (method.requestStream) this.emit('data', message);
    else this.request = message;
  }

  halfClose(): void {
    if (this.#deferredInput) return void this.#deferredInput.push(() => this.halfClose());
    if (this.#deps.method.requestStream) this.emit('end');
    else this.onRequest();
  }

  setWriteListener(listener: (messageBytes: number) => void): void {
    this.#beforeWrite = listener;
  }

  get hasUnsentData(): boolean {
    return this.#unflushedCount > 0;
  }

  write(message: Buffer, onFlushed?: () => void): boolean {
    if (this.isOver || !this.#isMessageAllowed()) return false;
    const bytes = this.#deps.method.responseSerialize(message);
    this.#beforeWrite?.(bytes.length);
    this.#unflushedCount++;
    this.#deps.write(bytes, () => {
      this.#unflushedCount--;
      onFlushed?.();
    });
    return true;
  }

  end(): void {
    this.#finish(undefined);
  }

  /** Cancels the call, because either the client or the member closed the connection. */
  cancel(cause: 'peerClosed' | 'local'): void {
    if (this.#isClosed) return;
    this.endedBy = cause;
    this.close();
  }

  #finish(status: CallStatus | undefined): void {
    if (this.isOver) return;
    this.#isFinished = true;
    this.#deps.finished(status);
  }

  /** Closes the call after both sides have finished with it. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.emit('close');
    this.emit('cancelled');
  }
}
